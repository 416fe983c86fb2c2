//! Today's binary reads, copies, prunes and continues the archives that each release has stored in `tests/golden`.

mod fields;
mod held;
mod table;

use std::{
    collections::BTreeSet,
    fs,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};
use testbed::{
    cluster::{TIMEOUTS, connect},
    eventually,
    member::{Place, Process},
    programs::Version,
    until,
};

use self::held::Held;
use crate::{
    followed::fetch,
    harness::{Archive, output},
    logged::stop,
};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden");
const V: Version = Version::V3_6;

/// The archives of the cluster `kv` in one namespace of a stored sample.
struct Sample {
    folder: &'static str,
    namespace: &'static str,
    /// A path below `tests/golden`.
    key_file: Option<&'static str>,
    /// The revisions and states of the backups, newest first.
    backups: &'static str,
    /// The same after `prune --keep-last=1`, which also leaves the backup that a change log begins with.
    after_prune: &'static str,
    /// The name and content of a file that the newest backup has.
    attachment: Option<(&'static str, &'static str)>,
    held: Held,
}

/// A store with a copy of the sample in this folder.
fn stored(folder: &str) -> Archive {
    let archive = Archive::in_a_folder();
    output("cp", &["-r", &format!("{GOLDEN}/{folder}/v1"), archive.scratch("").to_str().unwrap()]);
    archive
}

async fn list(archive: &Archive) -> Vec<Value> {
    serde_json::from_value(archive.json(&["list"]).await).unwrap()
}

fn has_log(archive: &Archive) -> bool {
    archive.has_record("run")
}

/// `--change-log` fails if there is no log.
async fn verify(archive: &Archive) {
    let log = has_log(archive).then_some("--change-log");
    archive.json(&[&["verify", "--all"], log.as_slice()].concat()).await;
}

/// The backups in the form of [`Sample::backups`].
async fn backups(archive: &Archive) -> String {
    let describe = |backup: &Value| {
        let states = [("verified", " verified"), ("damaged", " damaged"), ("isKept", " kept")];
        let states = states.into_iter().filter(|(field, _)| !backup[field].is_null());
        backup["revision"].to_string() + &states.map(|(_, word)| word).collect::<String>()
    };
    list(archive).await.iter().map(describe).collect::<Vec<_>>().join(", ")
}

impl Sample {
    /// Makes all commands on this store select and decrypt the sample.
    fn select(&self, mut archive: Archive) -> Archive {
        archive.environment.push(("ETCD_BACKUP_NAMESPACE".into(), self.namespace.into()));
        archive.use_keys(self.key_file.map(|file| Path::new(GOLDEN).join(file)).as_deref());
        archive
    }

    fn open(&self) -> Archive {
        self.select(stored(self.folder))
    }

    fn states(&self) -> Vec<(u64, String)> {
        self.held.states(&Path::new(GOLDEN).join(self.folder))
    }

    /// Fetches a moment, which must have this revision and these keys, and give no warning.
    async fn check_moment(&self, archive: &Archive, at: &str, state: &(u64, String)) -> PathBuf {
        let (result, file) = fetch(archive, &["--at", at]).await;
        let found = (result["revision"].as_u64().unwrap(), self.held.of_file(&file));
        assert_eq!(found, *state, "at {at}");
        assert_eq!(result["warningCodes"], json!([]), "{result}");
        file
    }

    async fn check_revisions(&self, archive: &Archive) {
        for state in self.states() {
            self.check_moment(archive, &state.0.to_string(), &state).await;
        }
    }

    /// Returns the database file.
    async fn check_latest(&self, archive: &Archive) -> PathBuf {
        if let Some((name, content)) = self.attachment {
            let folder = tempfile::tempdir().unwrap();
            archive.json(&["fetch", "latest", "--files-to", folder.path().to_str().unwrap()]).await;
            assert_eq!(fs::read_to_string(folder.path().join(name)).unwrap(), content);
        }
        self.check_moment(archive, "latest", self.states().last().unwrap()).await
    }

    /// Fetches each of these listed backups by its ID.
    async fn check_backups(&self, archive: &Archive, listed: &[Value]) {
        let states = self.states();
        for backup in listed {
            let (_, file) = fetch(archive, &[backup["id"].as_str().unwrap()]).await;
            let (_, keys) = states.iter().find(|it| backup["revision"] == it.0).unwrap();
            assert_eq!(self.held.of_file(&file), *keys, "{backup}");
        }
    }

    async fn check_whole(&self, archive: &Archive) {
        self.check_latest(archive).await;
        self.check_revisions(archive).await;
        verify(archive).await;
    }

    async fn check_reading(&self) {
        let archive = self.open();
        assert_eq!(backups(&archive).await, self.backups);
        self.check_whole(&archive).await;
        self.check_backups(&archive, &list(&archive).await).await;
    }

    /// Each part has its own copy of the sample, because reading a backup protects it from pruning.
    async fn check_upkeep(&self) {
        let far = self.select(Archive::in_a_folder());
        let copied = self.open().run(&["copy", "--to", far.url()]).await;
        // `copy` leaves out a backup that has failed a drill, and reports that as an error.
        let (failed, good): (Vec<_>, Vec<_>) =
            self.backups.split(", ").partition(|backup| backup.ends_with("damaged"));
        assert_eq!(copied.code, Some(i32::from(!failed.is_empty())), "{copied:?}");
        assert_eq!(list(&far).await.len(), good.len());
        self.check_whole(&far).await;

        // `prune` deletes what it takes for a leftover only after a day.
        let (all, newest) = (self.open(), self.open());
        all.age(48);
        all.json(&["prune", "--keep-last=9"]).await;
        assert_eq!(backups(&all).await, self.backups);
        self.check_whole(&all).await;

        newest.age(48);
        newest.json(&["prune", "--keep-last=1"]).await;
        assert_eq!(backups(&newest).await, self.after_prune);
        self.check_latest(&newest).await;
    }

    /// Runs `follow` on an etcd that has the sample's latest data.
    async fn check_continuing(&self) {
        let (archive, folder) = (self.open(), tempfile::tempdir().unwrap());
        let (listed, has_log) = (list(&archive).await, has_log(&archive));
        let etcd = start_again(&self.check_latest(&archive).await, &archive, folder.path()).await;
        let url = &etcd.place.client_url;
        let client = connect(url, TIMEOUTS).await;
        // The sidecar refuses an etcd whose raft index has gone back. Deleting a missing key makes no revision.
        for _ in 0..50 {
            client.delete(b"/missing").await.unwrap();
        }
        let is_same_etcd =
            listed[0]["etcdClusterId"] == client.status().await.unwrap().cluster_id.to_string();
        let uid = if is_same_etcd { listed[0]["clusterUid"].as_str().unwrap() } else { "next" };
        let follow =
            ["follow", "--cluster=kv", "--max-loss=200ms", "--uid", uid, "--endpoints", url];
        let child = archive.command(&follow).spawn().unwrap();
        let put = async || client.put(b"/pear", b"new").await.unwrap();
        let is_logged = async |revisions: RangeInclusive<i64>| {
            let shown = archive.run(&["list"]).await.stdout;
            revisions.into_iter().any(|it| shown.contains(&format!(" to {it}\n"))).then_some(())
        };
        // A new log is listed only once it has a change after its first backup.
        let first = put().await;
        eventually("the log is written", async || is_logged(first..=put().await).await).await;
        let last = put().await;
        eventually("the log has the last put", async || is_logged(last..=last).await).await;
        stop(child).await;

        let now = self.held.of_etcdctl(&V.etcdctl(url, &["get", "", "--prefix", "-w", "json"]));
        self.check_moment(&archive, "latest", &now).await;
        if is_same_etcd && has_log {
            assert_eq!(backups(&archive).await, self.backups, "the log needs no new backup");
            self.check_revisions(&archive).await;
        }
        self.check_backups(&archive, &listed).await;
        verify(&archive).await;
    }
}

/// Starts etcd on a database file, with the peer URL in the newest manifest. A member that had etcd's default token so
/// gets its cluster ID again. Nothing connects to that URL.
async fn start_again(file: &Path, archive: &Archive, folder: &Path) -> Process {
    let shown = archive.json(&["show", "latest"]).await;
    let mut place = Place::new("fig");
    if let Some(url) = shown["manifest"]["members"][0]["peerUrls"][0].as_str() {
        url.clone_into(&mut place.peer_url);
    }
    let members = format!("--initial-cluster=fig={}", place.peer_url);
    let peer = format!("--initial-advertise-peer-urls={}", place.peer_url);
    let data = format!("--data-dir={}", folder.join("fig").display());
    let words =
        ["snapshot", "restore", file.to_str().unwrap(), "--name=fig", &members, &peer, &data];
    output(V.program("etcdutl"), &words);
    let process = Process::start(V, &place, folder, &[&members]);
    let client = connect(&place.client_url, TIMEOUTS).await;
    until("the restored etcd leads", async || client.get(b"x").await.ok()).await;
    process
}

#[test]
fn every_sample_is_in_the_table() {
    let entries = fs::read_dir(GOLDEN).unwrap().map(Result::unwrap);
    let folders = entries.filter(|entry| entry.path().is_dir()).map(|entry| entry.file_name());
    assert_eq!(folders.collect::<BTreeSet<_>>(), table::FOLDERS.iter().map(Into::into).collect());
}
