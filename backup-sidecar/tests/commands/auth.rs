//! An etcd whose authentication is on.

use std::path::{Path, PathBuf};

use etcd::{Endpoint, MemberClient, Timeouts, Tls};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tempfile::TempDir;
use testbed::{
    cluster::Cluster,
    member::{Place, Process},
    programs::Version,
    until,
};

use crate::harness::{Archive, Run};

testbed::on_each_version!(with_a_password_only_root_takes_backups);

async fn with_a_password_only_root_takes_backups(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let archive = Archive::in_a_folder();
    let early = archive.take(&cluster, &["--user", "root:secret"]).await;
    assert!(!early.auth_enabled);
    cluster.etcdctl("user add root:secret");
    cluster.etcdctl("user grant-role root root");
    cluster.etcdctl("user add gardener:plums");
    cluster.etcdctl("auth enable");
    let remedies = ["check the user name and password", "use a user that has permission"];
    for (more, words) in [
        (&[][..], "user name is empty"),
        (&["--user", "root:guessed"], "authentication failed"),
        (&["--user", "gardener:plums"], "permission denied"),
    ] {
        let run = Run::of(archive.once(&cluster, more).spawn().unwrap()).await;
        let sentence = run.fails(1);
        assert!(
            sentence.contains(words) && remedies.iter().any(|it| sentence.contains(it)),
            "{sentence}"
        );
        assert!(sentence.contains("the role root"), "{sentence}");
        assert!(!sentence.contains("guessed") && !sentence.contains("plums"), "{sentence}");
    }
    assert_eq!(archive.ids().await.len(), 1);

    let scheduled = ["--user", "root", "--password", "secret", "--reason=scheduled"];
    // Each login counts as a change, so a hash of all keys would never be compared.
    for _ in 0..2 {
        let manifest = archive.take(&cluster, &scheduled).await;
        assert!(manifest.auth_enabled && manifest.keys_hash.is_none());
    }
    let mut by_environment = archive.once(&cluster, &[]);
    by_environment.env("ETCDCTL_USER", "root").env("ETCDCTL_PASSWORD", "secret");
    let run = Run::of(by_environment.spawn().unwrap()).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    let help =
        archive.command(&["once", "--help"]).env("ETCDCTL_PASSWORD", "secret").output().await;
    assert!(!String::from_utf8(help.unwrap().stdout).unwrap().contains("secret"));
}

/// A login needs a quorum, so the program must not log in if authentication is off.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_survivor_is_backed_up_with_an_unneeded_password() {
    let mut cluster = Cluster::start(VERSION, 3).await;
    cluster.client(0).await.put(b"plum", b"red").await.unwrap();
    cluster.members[0].kill();
    cluster.members[1].kill();
    let archive = Archive::in_a_folder();
    archive.take(&cluster, &["--reason", "before-recovery", "--user", "root:secret"]).await;
}

/// Members that require client certificates. The common names in them are etcd users.
struct Orchard {
    members: Vec<Process>,
    folder: TempDir,
}

const VERSION: Version = Version::V3_6;

impl Orchard {
    async fn start(size: usize) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut places: Vec<_> = (0..size).map(|n| Place::new(&format!("quince-{n}"))).collect();
        for place in &mut places {
            place.client_url = place.client_url.replace("http://", "https://");
        }
        certificates(folder.path(), &places);
        let entry = |place: &Place| format!("{}={}", place.name, place.peer_url);
        let initial = places.iter().map(entry).collect::<Vec<_>>().join(",");
        let [ca, certificate, key] = ["ca.crt", "server.crt", "server.key"]
            .map(|name| folder.path().join(name).display().to_string());
        let flags = ["--initial-cluster", &initial, "--client-cert-auth", "--trusted-ca-file", &ca];
        let flags = [&flags[..], &["--cert-file", &certificate, "--key-file", &key]].concat();
        let start = |place| Process::start(VERSION, place, folder.path(), &flags);
        let members = places.iter().map(start).collect();
        let orchard = Self { members, folder };
        until("the members serve", async || orchard.ctl("root", &["get", "x"]).then_some(())).await;
        orchard
    }

    fn urls(&self) -> String {
        let urls = self.members.iter().map(|member| member.place.client_url.as_str());
        urls.collect::<Vec<_>>().join(",")
    }

    /// The flags of a client with the certificate of this user; etcdctl's are the same.
    fn flags(&self, user: &str) -> Vec<String> {
        [vec!["--endpoints".to_owned(), self.urls()], self.certificate_flags(user)].concat()
    }

    fn certificate_flags(&self, user: &str) -> Vec<String> {
        let path = |name: String| self.folder.path().join(name).display().to_string();
        let [ca, certificate, key] =
            ["ca.crt".to_owned(), format!("{user}.crt"), format!("{user}.key")].map(path);
        let flags = ["--cacert", &ca, "--cert", &certificate, "--key", &key];
        flags.map(str::to_owned).into()
    }

    fn ctl(&self, user: &str, words: &[&str]) -> bool {
        let mut ctl = VERSION.etcdctl_command(&self.urls(), words);
        ctl.args(self.certificate_flags(user)).output().unwrap().status.success()
    }

    /// Whether a member answers a status call of this user but refuses the hash of a future revision.
    async fn is_refused(&self, user: &str) -> bool {
        let path = |name: String| self.folder.path().join(name);
        let own = (path(format!("{user}.crt")), path(format!("{user}.key")));
        let tls = Tls::from_files(&path("ca.crt".into()), Some((&own.0, &own.1))).unwrap();
        let url = self.members[0].place.client_url.clone();
        let endpoint = Endpoint { url, server_name: None };
        let client = MemberClient::connect_tls(&endpoint, &tls, &Timeouts::default()).await;
        let client = client.unwrap();
        client.status().await.unwrap();
        let asked = client.hash_of_keys(i64::MAX, Timeouts::default().read).await;
        matches!(asked, Err(etcd::Error::AuthRequired(_)))
    }

    async fn once(&self, archive: &Archive, user: &str, more: &[&str]) -> Run {
        let mut once = archive.command(&["once", "--cluster", "kv"]);
        Run::of(once.args(self.flags(user)).args(more).spawn().unwrap()).await
    }
}

/// Writes a CA, the servers' certificate and the certificates of two users.
fn certificates(folder: &Path, places: &[Place]) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let write = |name: PathBuf, text: String| std::fs::write(folder.join(name), text).unwrap();
    write("ca.crt".into(), authority.pem());
    let address =
        |place: &Place| url::Url::parse(&place.client_url).unwrap().host_str().unwrap().to_owned();
    let addresses: Vec<_> = places.iter().map(address).collect();
    for (name, hosts) in [("server", addresses), ("root", Vec::new()), ("gardener", Vec::new())] {
        let mut params = CertificateParams::new(hosts).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().unwrap();
        let signed = params.signed_by(&key, &authority).unwrap();
        write(format!("{name}.crt").into(), signed.pem());
        write(format!("{name}.key").into(), key.serialize_pem());
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn by_certificate_root_takes_backups_without_a_password_and_without_quorum() {
    let mut orchard = Orchard::start(3).await;
    let archive = Archive::in_a_folder();
    for words in [
        &["user", "add", "root:secret"][..],
        &["user", "grant-role", "root", "root"],
        &["user", "add", "gardener", "--no-password"],
        &["auth", "enable"],
    ] {
        until("etcd does it", async || orchard.ctl("root", words).then_some(())).await;
    }
    let run = orchard.once(&archive, "gardener", &[]).await;
    assert!(run.fails(1).contains("permission denied"), "{}", run.stderr);
    // The operator uses this to find out whether it needs a login.
    assert!(orchard.is_refused("gardener").await && !orchard.is_refused("root").await);
    let run = orchard.once(&archive, "root", &["--reason", "scheduled"]).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    // A login by certificate writes nothing into etcd's log, so nothing has changed.
    let run = orchard.once(&archive, "root", &["--reason", "scheduled"]).await;
    assert!(run.stdout.contains("unchanged"), "{run:?}");

    orchard.members[0].kill();
    orchard.members[1].kill();
    let run = orchard.once(&archive, "root", &["--reason", "before-recovery"]).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    let by_password = ["--reason", "before-recovery", "--user", "root:secret"];
    // A login needs a quorum, and this certificate is not root's.
    let run = orchard.once(&archive, "gardener", &by_password).await;
    assert!(run.fails(1).contains("permission denied"), "{}", run.stderr);
    assert_eq!(archive.ids().await.len(), 2);
}
