//! `export`: the manifests that rebuild a Cluster, and every reason to print none.

mod changed_spec;
mod rehearsal;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use api::decisions::export_command::{AFTER_REVIEW, ExportCommand};
use api::init_protocol::drill;
use archive::formats::manifest::{Manifest, Reason};
use base64::prelude::{BASE64_STANDARD, Engine};
use encryption::Keys;
use jiff::SignedDuration;
use serde_json::{Value, json};
use testbed::{programs::Version, s3::Server};

use crate::{
    followed::Followed,
    harness::{Archive, Run, add_key, flip, output},
    logged::stop,
};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/escrowed");
const MANUAL: &str = include_str!("../../../docs/rebuild.md");
/// Texts that YAML would read as something else.
const TEXTS: [&str; 8] =
    ["no", "on", "0777", "1e3", "12:30", "~", "a\n---\nkind: Pod\n", "\tb: #c"];

/// The cluster shop/kv, whose backups have the attachments that the operator's sidecar gives them.
struct Site {
    log: Followed,
    escrow_key: PathBuf,
    recipient: String,
    key_file: PathBuf,
}

impl Site {
    async fn new() -> Self {
        let log = Followed::new(Version::V3_6, Archive::in_a_folder()).await;
        let [escrow_key, key_file] = ["escrow.txt", "key.txt"].map(|it| log.archive.scratch(it));
        let site = Self { recipient: add_key(&escrow_key), log, escrow_key, key_file };
        site.replace_key();
        site.write("spec", &spec().to_string());
        site.write("password", "first");
        site.write("ca", "first CA");
        site
    }

    fn write(&self, name: &str, content: &str) {
        fs::write(self.log.archive.scratch(name), content).unwrap();
    }

    fn replace_key(&self) {
        self.write("key.txt", &Keys::generate());
    }

    fn key_id(&self) -> String {
        Keys::read(&self.key_file).unwrap().current().unwrap().to_string()
    }

    /// For the commands that write.
    fn variables(&self, uid: &str) -> [(&'static str, String); 5] {
        let [spec, password, ca] =
            ["spec", "password", "ca"].map(|it| self.log.archive.scratch(it).display().to_string());
        let files = format!(
            "cluster/spec.json={spec},secrets/root/password={password},secrets/client-ca/tls.key={ca}"
        );
        [
            ("ETCD_BACKUP_NAMESPACE", "shop".to_owned()),
            ("ETCD_BACKUP_UID", uid.to_owned()),
            ("ETCD_BACKUP_KEY_FILE", self.key_file.display().to_string()),
            ("ETCD_BACKUP_ESCROW", self.recipient.clone()),
            ("ETCD_BACKUP_ATTACH", files),
        ]
    }

    async fn take(&self, uid: &str) -> Manifest {
        self.take_from(&self.log, &self.log.archive, uid).await
    }

    async fn take_from(&self, etcd: &Followed, into: &Archive, uid: &str) -> Manifest {
        let mut once = into.once(&etcd.cluster, &["--json"]);
        let run = Run::of(once.envs(self.variables(uid)).spawn().unwrap()).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        serde_json::from_str(&run.stdout).unwrap()
    }

    async fn export(&self, id: &str, more: &[&str]) -> Run {
        let key = ["--escrow-key", self.escrow_key.to_str().unwrap(), "--key-id", id];
        export(&self.log.archive, &[&key[..], more].concat()).await
    }

    fn object(&self, backup: &Manifest, name: &str) -> PathBuf {
        let key = backup.archive().unwrap().object(backup.id, name).unwrap();
        self.log.archive.scratch(key.as_str())
    }
}

fn spec() -> Value {
    let annotations = TEXTS.map(|text| (text.to_owned(), Value::from(text)));
    json!({
        "size": 3, "version": "3.7.0", "paused": true, "hibernated": true, "fromTheFuture": {"a": 1},
        "restore": {"backupClusterName": "older"},
        "TLS": {"auto": {}},
        "pod": {"annotations": annotations.into_iter().collect::<Value>(), "serviceAccountName": "etcd"},
        "backup": {
            "pv": {"volumeSizeInMB": 64},
            "encryption": {"escrow": ["age1x"]},
            "copy": {"s3": {"bucket": "far", "prefix": "backups", "endpoint": "http://inside:8333",
                            "region": "eu", "credentialsSecret": "far-credentials"}},
        },
    })
}

async fn export(archive: &Archive, more: &[&str]) -> Run {
    archive.run(&[&["export", "--namespace=shop", "--cluster=kv"], more].concat()).await
}

#[track_caller]
fn objects(run: &Run) -> Vec<Value> {
    assert_eq!(run.code, Some(0), "{run:?}");
    serde_saphyr::from_multiple(&run.stdout).unwrap()
}

fn names(objects: &[Value]) -> Vec<&str> {
    objects.iter().map(|it| it["metadata"]["name"].as_str().unwrap()).collect()
}

fn entry(objects: &[Value], secret: &str, key: &str) -> String {
    let secret = objects.iter().find(|it| it["metadata"]["name"] == secret).unwrap();
    String::from_utf8(BASE64_STANDARD.decode(secret["data"][key].as_str().unwrap()).unwrap())
        .unwrap()
}

fn key_ids(objects: &[Value]) -> Vec<String> {
    let file = entry(objects, "kv-backup-key", "key.txt");
    Keys::parse("key.txt", file.as_bytes()).unwrap().ids().map(String::from).collect()
}

fn restore(objects: &[Value]) -> &Value {
    &objects.last().unwrap()["spec"]["restore"]
}

#[track_caller]
fn assert_refused(run: &Run, code: i32, words: &str) {
    assert!(run.fails(code).contains(words), "{run:?}");
    assert_eq!((run.stdout.as_str(), run.stderr.lines().count()), ("", 1), "{run:?}");
}

#[tokio::test]
#[ignore = "needs etcd and SeaweedFS"]
async fn the_copy_and_the_escrow_key_give_the_cluster_and_its_secrets() {
    let (site, server) = tokio::join!(Site::new(), Server::start());
    let far = Archive::on(&server, "far").await;
    let backup = site.take_from(&site.log, &far, "u-1").await;
    let (escrow_key, id) = (site.escrow_key.to_str().unwrap(), site.key_id());
    let more = ["--with-store-credentials", "--managed-by=helm"];
    let run = export(&far, &[["--escrow-key", escrow_key], ["--key-id", &id], more].concat()).await;
    let all = objects(&run);
    let expected = ["shop", "far-credentials", "kv-client-ca", "kv-root", "kv-backup-key", "kv"];
    assert_eq!(names(&all), expected);
    assert!(all[1..].iter().all(|it| it["metadata"]["namespace"] == "shop"));
    assert!(!entry(&all, "far-credentials", "AWS_SECRET_ACCESS_KEY").is_empty());
    assert_eq!(key_ids(&all), [id]);

    let mut wanted = spec();
    wanted.as_object_mut().unwrap().retain(|name, _| name != "paused" && name != "hibernated");
    wanted["version"] = backup.source.etcd_version.into();
    wanted["restore"] = json!({
        "location": {"clusterName": "kv", "uid": "u-1", "s3": wanted["backup"]["copy"]["s3"]},
        "target": {"revision": 2}, "keySecret": "kv-backup-key",
        "keepRevisions": false,
    });
    assert_eq!(all[5]["spec"], wanted);
    let annotations =
        json!({"etcd.coreos.com/latest-revision": "2", "etcd.coreos.com/hand-over-to": "helm"});
    assert_eq!(all[5]["metadata"]["annotations"], annotations);
    assert!(run.stderr.starts_with("shop/kv: revision 2 as of "), "{run:?}");
    assert_eq!(run.stderr.matches("revision 2 ").count(), 1, "{run:?}");
    let notes = [": ServiceAccount etcd\n", "volume kv-pvc", "is stopped", "remove spec.restore"];
    assert!(notes.iter().all(|note| run.stderr.contains(note)), "{run:?}");

    let (_, next_steps) = run.stderr.split_once("remove spec.restore: ").unwrap();
    assert!(next_steps.lines().all(|line| MANUAL.contains(line)), "{next_steps}");
    let (_, after_rebuild) = MANUAL.split_once("## After the rebuild\n").unwrap();
    assert!(after_rebuild.contains(next_steps.lines().next().unwrap()), "{next_steps}");
}

#[test]
fn the_manual_shows_the_command_that_the_plugin_and_the_operator_print() {
    let bucket =
        json!({"bucket": "etcd-backups", "region": "us-east-1", "credentialsSecret": "far"});
    let key_id = Some("a2b97ac8db19def0");
    let command =
        ExportCommand { namespace: "shop", cluster: "kv", key_id, ..ExportCommand::default() };
    let words: Vec<_> = MANUAL.split_whitespace().filter(|word| *word != "\\").collect();
    for encryption in [json!({"escrow": ["age1x"]}), json!(null)] {
        let policy = json!({"encryption": encryption, "copy": {"s3": bucket}});
        let printed = command.line(&serde_json::from_value(policy).unwrap(), drill::COPY).unwrap();
        assert!(words.join(" ").contains(&printed), "{printed}");
    }
    assert!(MANUAL.contains(AFTER_REVIEW));
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn a_wrong_key_or_an_altered_attachment_is_refused() {
    let site = Site::new().await;
    let (archive, id) = (&site.log.archive, site.key_id());
    let first = site.take("u-1").await;
    site.log.client.put(b"/fig", b"later").await.unwrap();
    let second = site.take("u-1").await;
    // Nothing reads the databases.
    for backup in [&first, &second] {
        flip(&site.object(backup, "data.db.gz.age"), 0);
    }
    let stored = archive.files_with_unfinished();
    let checked = site.export(&id, &["--check"]).await;
    assert!(objects(&checked).is_empty() && checked.stderr.contains("check passed"), "{checked:?}");
    assert_eq!(archive.files_with_unfinished(), stored);

    let run = site.export("0123456789abcdef", &[]).await;
    assert_refused(&run, 1, "lacks the key 0123456789abcdef");
    assert!(!run.stderr.contains(&id), "a forger's ID must not be offered: {run:?}");
    let other = archive.scratch("other.txt");
    add_key(&other);
    let other = other.to_str().unwrap();
    let run = export(archive, &["--escrow-key", other, "--key-id", &id]).await;
    assert_refused(&run, 1, "the escrow key does not open");
    assert_refused(&export(archive, &["--key-file", other]).await, 1, "needs the key");
    assert_refused(&export(archive, &["--escrow-key", other]).await, 2, "needs --key-id");
    let pasted = site.export("KEY_ID", &[]).await;
    assert!(
        pasted.code == Some(2) && pasted.stderr.contains("saved rebuild command"),
        "{pasted:?}"
    );

    let earlier = first.id.to_string();
    let files = site.object(&second, "files.age");
    flip(&files, 300);
    assert_refused(&site.export(&id, &[]).await, 1, &format!("--files-from {earlier}"));
    assert_refused(&site.export(&id, &["--check"]).await, 1, "were altered");
    fs::remove_file(files).unwrap();
    assert_refused(&site.export(&id, &["--secrets-only"]).await, 1, "are missing");
    assert_eq!(
        names(&objects(&site.export(&id, &["--key-only"]).await)),
        ["shop", "kv-backup-key"]
    );
    let all = objects(&site.export(&id, &["--files-from", &earlier]).await);
    assert_eq!(restore(&all)["target"]["revision"], 3);

    fs::remove_file(site.object(&second, "key.age")).unwrap();
    assert_eq!(key_ids(&objects(&site.export(&id, &["--key-only"]).await)), [id.as_str()]);
    assert_refused(&site.export(&id, &["--key-only", "--check"]).await, 1, "an older backup");
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn a_running_source_is_refused_and_the_log_gives_the_revision() {
    let site = Site::new().await;
    let (archive, id) = (&site.log.archive, site.key_id());
    let child = site.log.command().envs(site.variables("u-1")).spawn().unwrap();
    let revision = async |more: &[&str]| {
        let run = site.export(&id, more).await;
        (run.code == Some(0)).then(|| restore(&objects(&run))["target"]["revision"].clone())
    };
    let allowed = ["--allow-running-source"];
    testbed::until("the log has its backup", async || revision(&allowed).await).await;
    site.log.client.put(b"/fig", b"a").await.unwrap();
    let last = site.log.client.put(b"/fig", b"b").await.unwrap();
    let has_it = async || revision(&allowed).await.filter(|it| *it == last);
    testbed::until("the log has the puts", has_it).await;
    assert_refused(&site.export(&id, &[]).await, 1, "may still be running");
    for exempt in ["--check", "--secrets-only"] {
        assert_eq!(site.export(&id, &[exempt]).await.code, Some(0), "{exempt}");
    }
    stop(child).await;
    archive.age(1);
    assert_eq!(revision(&[]).await, Some(last.into()));
    let earlier = (last - 1).to_string();
    assert_eq!(revision(&["--at", &earlier]).await, Some((last - 1).into()));

    // A cluster that was rebuilt from it has the same key.
    let rebuilt = site.log.command().envs(site.variables("u-2")).spawn().unwrap();
    let chosen = ["--uid=u-1", "--at", &earlier];
    let is_refused = async || Some(site.export(&id, &chosen).await).filter(|it| it.code != Some(0));
    let run = testbed::until("the rebuilt cluster has a change log", is_refused).await;
    assert_refused(&run, 1, "the cluster with UID u-2 may still be running");
    stop(rebuilt).await;
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn passwords_are_from_the_restored_backup_and_keys_from_the_newest() {
    let site = Site::new().await;
    let old = site.key_id();
    let first = site.take("u-1").await.id.to_string();
    site.log.client.put(b"/fig", b"later").await.unwrap();
    site.write("password", "second");
    site.write("ca", "second CA");
    add_key(&site.key_file);
    site.take("u-1").await;
    let text = fs::read_to_string(&site.key_file).unwrap();
    site.write("key.txt", text.split_once('\n').unwrap().1);
    site.log.client.put(b"/fig", b"last").await.unwrap();
    site.take("u-1").await;
    let new = site.key_id();

    assert_refused(&site.export(&old, &[]).await, 1, &format!("lacks the key {old}"));
    let all = objects(&site.export(&new, &[]).await);
    assert_eq!(key_ids(&all), [new.as_str()]);
    assert_eq!(entry(&all, "kv-root", "password"), "second");
    assert_refused(&site.export(&new, &["--at", &first]).await, 1, &format!("needs the key {old}"));
    let all = objects(&site.export(&new, &["--at", &first, "--key-id", &old]).await);
    assert_eq!(key_ids(&all), [old, new]);
    assert_eq!(entry(&all, "kv-root", "password"), "first");
    assert_eq!(entry(&all, "kv-client-ca", "tls.key"), "second CA");
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn a_removed_key_is_recovered_although_an_earlier_cluster_still_has_it() {
    let site = Site::new().await;
    let old = site.key_id();
    site.take("u-1").await;
    site.log.client.put(b"/fig", b"later").await.unwrap();
    let wanted = site.take("u-2").await.id.to_string();
    site.replace_key();
    site.log.client.put(b"/fig", b"last").await.unwrap();
    site.take("u-2").await;
    let new = site.key_id();

    let all = objects(&site.export(&old, &["--uid=u-2", "--at", &wanted]).await);
    assert_eq!(key_ids(&all), [old.as_str()]);
    let all = objects(&site.export(&new, &["--uid=u-2", "--at", &wanted, "--key-id", &old]).await);
    assert_eq!(key_ids(&all), [old, new]);
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn the_key_id_tells_the_lost_cluster_from_an_empty_one() {
    let (site, empty) = tokio::join!(Site::new(), Followed::in_a_folder());
    let (archive, id) = (&site.log.archive, site.key_id());
    let key_file = fs::read_to_string(&site.key_file).unwrap();
    site.log.client.put(b"/fig", b"later").await.unwrap();
    let lost = site.take("u-1").await;
    // The next backup must be dated later.
    let is_later = async || {
        site.replace_key();
        drop(fs::remove_dir_all(archive.scratch("v1/shop/kv/u-2")));
        (site.take_from(&empty, archive, "u-2").await.id.start() > lost.id.start()).then_some(())
    };
    testbed::until("the empty cluster has a later backup", is_later).await;
    assert_refused(&site.export(&id, &[]).await, 1, "pass --uid u-1");
    let run = site.export(&id, &["--uid=u-1"]).await;
    assert!(run.stderr.contains("UID u-2") && !run.stderr.contains("add that key"), "{run:?}");
    assert_eq!(run.stderr.matches("warning: ").count(), 1, "{run:?}");
    for run in [&run, &site.export(&id, &["--at", &lost.id.to_string(), "--strict=false"]).await] {
        let notes = ["(UID u-2, with another key)", "do not pass --force-conflicts", "not empty"];
        assert!(notes.iter().all(|note| run.stderr.contains(note)), "{run:?}");
    }
    let all = objects(&run);
    assert_eq!(restore(&all)["location"]["uid"], "u-1");
    assert_eq!(key_ids(&all), [id.as_str()]);

    // Git may also supply the key.
    site.write("key.txt", &key_file);
    site.take_from(&empty, archive, "u-3").await;
    let run = site.export(&id, &[]).await;
    assert_refused(&run, 1, "choose one with --uid");
    assert!(run.stderr.contains("UID u-1") && run.stderr.contains("UID u-3"), "{run:?}");
    let all = objects(&site.export(&id, &["--uid=u-1"]).await);
    assert_eq!(restore(&all)["location"]["uid"], "u-1");

    // A rebuilt cluster has far higher revisions. Its data is not passed over because its key is another.
    let manifest = archive.scratch("v1/shop/kv/u-4/snapshots/20991231T000000Z");
    fs::create_dir_all(&manifest).unwrap();
    fs::write(manifest.join("data.db.gz.age"), "").unwrap();
    fs::write(manifest.join("manifest-0000001000000003.json"), "{\"format\": 99}").unwrap();
    assert_refused(&site.export(&id, &[]).await, 1, "UID u-4");
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn what_may_be_forged_goes_only_into_a_private_file() {
    let site = Site::new().await;
    let (archive, escrow_key) = (&site.log.archive, site.escrow_key.to_str().unwrap());
    site.take("u-1").await;
    let trusting = ["--escrow-key", escrow_key, "--trust-store"];
    assert_refused(&export(archive, &trusting).await, 2, "--output FILE");
    let into = async |file: &str| export(archive, &[&trusting[..], &["-o", file]].concat()).await;
    assert_refused(&into("/dev/stdout").await, 1, "a new file");
    let file = archive.scratch("kv.yaml");
    let run = into(file.to_str().unwrap()).await;
    assert!(objects(&run).is_empty() && run.stderr.contains("review spec.repository"), "{run:?}");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    let words = format!(
        "export --namespace shop --cluster kv --key-file {}; true",
        site.key_file.display()
    );
    let shown = archive.on_a_terminal(&words, "").await;
    assert!(shown.contains("not printed to a terminal") && !shown.contains("kind"), "{shown}");
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn an_unencrypted_backup_gives_its_spec_only_to_those_who_trust_the_store() {
    let log = Followed::in_a_folder().await;
    let archive = &log.archive;
    let mut manifest = archive.take(&log.cluster, &["--namespace=shop", "--uid=u-1"]).await;
    let file = archive.scratch("kv.yaml");
    let trusting = ["--trust-store", "--output", file.to_str().unwrap()];
    assert_refused(&export(archive, &[]).await, 2, "--trust-store");
    assert_refused(&export(archive, &trusting).await, 1, "has no saved spec");
    manifest.spec = Some(json!({"size": 1, "backup": {"pv": {"volumeSizeInMB": 64}}}));
    fs::write(archive.file("manifest-"), manifest.to_bytes().unwrap()).unwrap();
    assert_eq!(export(archive, &trusting).await.code, Some(0));
    let all: Vec<Value> = serde_saphyr::from_multiple(&fs::read_to_string(file).unwrap()).unwrap();
    assert_eq!(names(&all), ["shop", "kv"]);
    assert_eq!(restore(&all)["location"]["pv"]["claimName"], "kv-pvc");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_cluster_that_has_ended_with_a_backup_needs_no_wait() {
    let log = Followed::in_a_folder().await;
    let archive = &log.archive;
    let child = log.command().args(["--namespace=shop", "--uid=u-1"]).spawn().unwrap();
    testbed::until("the log has its backup", async || archive.ids().await.pop()).await;
    log.put("/fig", "last").await;
    stop(child).await;
    let (path, file) = (archive.file("manifest-"), archive.scratch("kv.yaml"));
    let mut manifest: Manifest = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    (manifest.spec, manifest.reason) = (Some(json!({"size": 1})), Reason::Final);
    let mut export_after = async |hours| {
        manifest.finished += SignedDuration::from_hours(hours);
        fs::write(&path, manifest.to_bytes().unwrap()).unwrap();
        export(archive, &["--trust-store", "--output", file.to_str().unwrap()]).await
    };
    // A log that went on long after that backup belongs to a cluster that was resumed.
    assert_refused(&export_after(-1).await, 1, "may still be running");
    let run = export_after(2).await;
    assert!(objects(&run).is_empty() && !run.stderr.contains("is stopped"), "{run:?}");
}

#[tokio::test]
async fn a_wrong_name_or_store_gets_advice_for_reading() {
    let archive = Archive::in_a_folder();
    let key = format!("--key-file={GOLDEN}/escrow.txt");
    assert_refused(&export(&archive, &[&key]).await, 1, "run `list` with only --store");
    let missing = format!("--store={}", archive.scratch("missing").display());
    assert_refused(&export(&archive, &[&key, &missing]).await, 1, "does not exist; check the name");
}

#[tokio::test]
async fn a_backup_from_before_attachments_still_gives_its_key() {
    let archive = Archive::in_a_folder();
    output("cp", &["-r", &format!("{GOLDEN}/v1"), archive.scratch(".").to_str().unwrap()]);
    let key = ["--escrow-key", &format!("{GOLDEN}/escrow.txt"), "--key-id", "66bb6ebfa706aca5"];
    let run = export(&archive, &key).await;
    assert_refused(&run, 1, "--secrets-only");
    assert!(run.stderr.contains(r#""uid":"0e1f-77""#), "{run:?}");
    let all = objects(&export(&archive, &[&key[..], &["--secrets-only"]].concat()).await);
    assert_eq!(names(&all), ["shop", "kv-backup-key"]);
    assert_eq!(key_ids(&all), ["66bb6ebfa706aca5"]);
}

#[tokio::test]
async fn later_data_is_not_passed_over_until_the_uid_is_named() {
    let archive = Archive::in_a_folder();
    output("cp", &["-r", &format!("{GOLDEN}/v1"), archive.scratch(".").to_str().unwrap()]);
    let key = format!("--escrow-key={GOLDEN}/escrow.txt");
    let flags = [&key, "--key-id=66BB6EBFA706ACA5", "--secrets-only"];
    let run = async |more: &[&str]| export(&archive, &[&flags[..], more].concat()).await;
    let expected = objects(&run(&["--strict"]).await);

    let damaged = archive.scratch("v1/shop/kv/u-2/snapshots/20261230T050000Z");
    fs::create_dir_all(&damaged).unwrap();
    fs::write(damaged.join("data.db.gz.age"), "").unwrap();
    fs::write(damaged.join("manifest-0000000000000009.json"), "{").unwrap();
    let lenient = run(&["--strict=false"]).await;
    assert!(objects(&lenient) == expected && lenient.stderr.contains("warning: "), "{lenient:?}");
    assert_refused(&run(&[]).await, 1, "pass --uid 0e1f-77");
    assert_eq!(objects(&run(&["--uid=0e1f-77"]).await), expected);
}

#[tokio::test]
async fn it_fails_if_the_only_backup_is_known_to_be_damaged() {
    let archive = Archive::in_a_folder();
    output("cp", &["-r", &format!("{GOLDEN}/v1"), archive.scratch(".").to_str().unwrap()]);
    let data = archive.scratch("v1/shop/kv/0e1f-77/snapshots/20261230T043845Z/data.db.gz.age");
    fs::write(data, "cut off").unwrap();
    let key = format!("--escrow-key={GOLDEN}/escrow.txt");
    let checked = export(&archive, &[&key, "--key-id=66bb6ebfa706aca5", "--check"]).await;
    assert_refused(&checked, 1, "is damaged");
    assert_refused(&export(&archive, &[&key, "--key-id=66bb6ebfa706aca5"]).await, 1, "is damaged");
}
