//! Restores of a backup together with the change log that continues the backup.

use std::{fs::File, os::unix::process::ExitStatusExt, path::PathBuf};

use api::init_protocol::restore_report::Fault;
use archive::formats::log::{
    Auth, Change, Entry, Mark, Position, Row, RunId, RunInfo, Writer, compress,
};
use archive::stores::files::Files;
use archive::stores::{Store, Timeouts};
use jiff::Timestamp;
use snapshot::{Database, Record};
use testbed::{on_each_version, programs::Version};

use crate::{
    backup::{Stored, archive},
    original::{Original, Target, contents, keys},
    program::Program,
    sidecar::Sidecar,
    space::Disk,
};

const V: Version = Version::V3_6;

on_each_version!(what_was_written_after_the_backup_comes_back_too);

/// A backup with a change log. The log has all changes after the backup, and some changes before the backup.
pub(crate) struct Logged {
    pub(crate) original: Original,
    pub(crate) backup: Stored,
    pub(crate) last: u64,
    /// The second of two pieces, and the last revision of the first one.
    piece: PathBuf,
    first_half: u64,
}

impl Logged {
    pub(crate) async fn start(version: Version) -> Self {
        Self::with(version, &[]).await
    }

    /// The last piece ends with these entries.
    async fn with(version: Version, more: &[Entry]) -> Self {
        Self::edited(version, more, |_| {}).await
    }

    /// `edit` changes the rows before they are stored.
    pub(crate) async fn edited(
        version: Version,
        more: &[Entry],
        edit: impl FnOnce(&mut Vec<Record>),
    ) -> Self {
        let original = Original::start(version).await;
        let backup = Stored::of(&original).await;
        let client = original.client().await;
        for number in 0..12 {
            client.put(format!("/trees/{number:03}").as_bytes(), b"felled").await.unwrap();
        }
        original.cluster.etcdctl("del --prefix /trees/06");
        client.put(b"/trees/060", b"planted").await.unwrap();
        let raw = original.snapshot();
        let database = Database::open(&raw, raw.len().try_into().unwrap()).unwrap();
        let mut records = Vec::new();
        database.records(|record| records.push(record)).unwrap();
        let after = backup.manifest.revision - 3;
        records.retain(|record| record.mod_revision > after);
        edit(&mut records);
        let last = records.last().unwrap().mod_revision;
        let (piece, first_half) = store(&backup, after, &records, more).await;
        Self { original, backup, last, piece, first_half }
    }

    pub(crate) fn lose_first_piece(&self) {
        for file in std::fs::read_dir(self.piece.parent().unwrap()).unwrap() {
            let file = file.unwrap().path();
            if file != self.piece && file.extension().unwrap() == "gz" {
                std::fs::remove_file(file).unwrap();
            }
        }
    }

    fn then(&self, version: Version, revision: u64) -> serde_json::Value {
        keys(version, self.original.place(), &["--rev", &revision.to_string()])
    }
}

/// Begins a run of the change log in the backup's store. The run's first piece begins after the revision `after`.
async fn begin(backup: &Stored, after: u64) -> (Files, RunId, Writer) {
    let start: Timestamp = backup.manifest.started;
    let run = RunId::new(start, 7);
    let info = RunInfo::new(run, &archive(), backup.manifest.cluster.etcd_cluster_id);
    let store = Files::open(backup.folder.path(), Timeouts::default()).await.unwrap();
    info.write(&store, &archive(), None).await.unwrap();
    let etcd = backup.manifest.cluster.etcd_cluster_id.0;
    (store, run, Writer::new(run, etcd, Position::begin(run, after), start))
}

/// Writes the rows into two pieces. Returns the file of the second one, and the last revision of the first one.
async fn store(backup: &Stored, after: u64, records: &[Record], more: &[Entry]) -> (PathBuf, u64) {
    let (store, run, mut writer) = begin(backup, after).await;
    let (start, etcd) = (backup.manifest.started, backup.manifest.cluster.etcd_cluster_id.0);
    let half = after.midpoint(records.last().unwrap().mod_revision);
    for revision in records.chunk_by(|one, next| one.mod_revision == next.mod_revision) {
        if revision[0].mod_revision == half + 1 {
            let end = writer.last();
            put(&store, run, writer).await;
            writer = Writer::new(run, etcd, end, start);
        }
        let number = revision[0].mod_revision;
        for change in Change::cut(number, revision.iter().map(row).collect()) {
            writer.add(&Entry::Change(change)).unwrap();
        }
        let mark = Mark { asked: start, answered: start, revision: number };
        writer.add(&Entry::Mark(mark)).unwrap();
    }
    for entry in more {
        writer.add(entry).unwrap();
    }
    (backup.folder.path().join(put(&store, run, writer).await), half)
}

async fn put(store: &Files, run: RunId, writer: Writer) -> String {
    let piece = writer.finish().unwrap();
    let key = run.piece(&archive(), &piece.name).unwrap();
    store.put_if_absent(&key, compress(piece.raw).await.unwrap(), None).await.unwrap();
    key.as_str().to_owned()
}

/// Encodes a record as a row of etcd's database.
fn row(record: &Record) -> Row {
    let mut value = Vec::new();
    let mut put = |tag: u8, mut number: u64, bytes: &[u8]| {
        value.push(tag);
        while number >= 0x80 {
            value.push(number.to_le_bytes()[0] | 0x80);
            number >>= 7;
        }
        value.push(number.to_le_bytes()[0]);
        value.extend_from_slice(bytes);
    };
    put(0x0a, record.key.len() as u64, &record.key);
    if !record.is_deletion {
        put(0x10, record.create_revision, b"");
        put(0x18, record.mod_revision, b"");
        put(0x20, record.version, b"");
        put(0x2a, record.value.len() as u64, &record.value);
        if record.lease != 0 {
            put(0x30, record.lease.cast_unsigned(), b"");
        }
    }
    Row { deletes: record.is_deletion, value: value.into() }
}

async fn what_was_written_after_the_backup_comes_back_too(version: Version) {
    let logged = Logged::start(version).await;
    let (backup, last) = (&logged.backup, logged.last);
    let sidecar = Sidecar::start(backup, []).await;
    for (to, expected) in [(None, last), (Some(last - 1), last - 1), (Some(last - 6), last - 6)] {
        let target = Target::new();
        let program = match to {
            Some(last) if last % 2 == 0 => {
                // The operator also pins the backup by its ID and its manifest digest.
                let (tls, digest) =
                    (sidecar.tls.path().to_str().unwrap(), backup.digest.to_string());
                let words =
                    ["--tls-dir", tls, "--backup", &backup.id(), "--manifest-digest", &digest];
                Program::from(&sidecar.url, &target, version).args(words)
            }
            _ => Program::new(backup, &target, version),
        };
        let program = program.args(to.map(|to| format!("--at={to}")));
        let report = program.run().await.restored();
        assert_eq!(report.log_refused, None);
        assert_eq!((report.revision, report.backup), (Some(expected), Some(backup.id())));
        let _restored = target.start(version, &[]).await;
        assert_eq!(keys(version, &target.place, &[]), logged.then(version, expected));
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_damaged_log_fails_an_exact_restore_and_shortens_a_latest_one() {
    let logged = Logged::start(V).await;
    let (backup, target) = (&logged.backup, Target::new());
    let mut bytes = std::fs::read(&logged.piece).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&logged.piece, bytes).unwrap();

    let program = Program::new(backup, &target, V).args(["--at", &logged.last.to_string()]);
    let refused = program.run().await.failed(3, "LogDamaged");
    let nearest = format!("the nearest is {}.", logged.first_half);
    assert!(refused.message.contains(&nearest), "{}", refused.message);
    assert_eq!(refused.fault, Some(Fault::Backup));
    assert_eq!(target.files(), Vec::<PathBuf>::new());

    Program::new(backup, &target, V).run().await.failed(3, "LogDamaged");
    let report = Program::new(backup, &target, V).args(["--allow-inexact"]).run().await.restored();
    let revision = logged.first_half;
    assert!(revision > backup.manifest.revision);
    assert_eq!(report.revision, Some(revision));
    assert!(report.message.contains("are missing"), "{}", report.message);
    assert!(report.message.contains(&report.log_refused.unwrap()));
    let other = Target::new();
    let [printed, warned] =
        Program::new(backup, &other, V).args(["--allow-inexact"]).output_texts().await;
    assert!(printed.contains(&format!("using revision {revision} ")), "{printed}");
    assert_eq!(printed.matches("using revision ").count(), 1, "{printed}");
    assert!(warned.starts_with("warning: changes after revision"), "{warned}");
    let _restored = target.start(V, &[]).await;
    assert_eq!(keys(V, &target.place, &[]), logged.then(V, revision));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restore_that_ends_at_a_hole_says_how_far_the_log_goes_on() {
    let (logged, target) = (Logged::start(V).await, Target::new());
    logged.lose_first_piece();

    let program = || Program::new(&logged.backup, &target, V);
    assert!(program().run().await.failed(3, "Inexact").message.ends_with("pass --allow-inexact"));
    let report = program().args(["--allow-inexact"]).run().await.restored();

    assert_eq!(report.revision, Some(logged.backup.manifest.revision));
    let remark = report.log_refused.unwrap();
    assert!(remark.ends_with(&format!("continues up to {}", logged.last)), "{remark}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn data_that_had_passwords_comes_back_without_them_only_on_request() {
    let logged = Logged::with(V, &[Entry::Auth(Auth { revision: 9, enabled: true })]).await;
    let target = Target::new();
    let program = || Program::new(&logged.backup, &target, V);
    for to in ["latest".to_owned(), logged.last.to_string()] {
        let refused = program().args(["--at", &to]).run().await.failed(3, "WithoutPasswords");
        assert_ne!(refused.fault, Some(Fault::Backup), "an older backup would be as open");
        assert_eq!(target.files(), Vec::<PathBuf>::new());
    }

    let report = program().args(["--without-passwords"]).run().await.restored();

    assert_eq!(report.revision, Some(logged.last));
    assert!(report.message.contains("authentication was enabled after"), "{}", report.message);
}

/// Nothing is rebuilt here: only the backup itself can be restored.
#[tokio::test]
#[ignore = "needs etcd"]
async fn passwords_behind_a_hole_or_after_the_last_change_count_too() {
    let closed = Entry::Auth(Auth { revision: 9, enabled: true });
    let behind_hole = Logged::with(V, std::slice::from_ref(&closed)).await;
    behind_hole.lose_first_piece();
    let idle = Stored::of(&behind_hole.original).await;
    let (store, run, mut writer) = begin(&idle, idle.manifest.revision).await;
    writer.add(&closed).unwrap();
    put(&store, run, writer).await;

    for backup in [&behind_hole.backup, &idle] {
        let target = Target::new();
        let program = || Program::new(backup, &target, V).args(["--allow-inexact"]);
        program().run().await.failed(3, "WithoutPasswords");
        let report = program().args(["--without-passwords"]).run().await;
        assert_eq!(report.restored().revision, Some(backup.manifest.revision));
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_log_that_does_not_fit_on_the_disk_is_not_left_out() {
    let (logged, target) = (Logged::start(V).await, Target::new());
    let _disk = Disk::new(target.folder.path(), 200);
    // A piece has at most 64 MiB, so it takes several to fill the disk.
    let time = logged.piece.to_str().unwrap().rsplit('-').next().unwrap();
    std::fs::remove_file(&logged.piece).unwrap();
    for revision in logged.first_half + 1..=logged.last {
        let piece = logged.piece.with_file_name(format!("{revision:016x}-{revision:016x}-{time}"));
        File::create(piece).unwrap().set_len(60 << 20).unwrap();
    }

    let report = Program::new(&logged.backup, &target, V).run().await.failed(1, "NoSpace");

    assert_eq!((report.fault, target.files()), (Some(Fault::Disk), Vec::new()));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn after_a_kill_within_the_build_the_next_run_restores_all() {
    let (logged, target) = (Logged::start(V).await, Target::new());
    let program = || Program::new(&logged.backup, &target, V);
    let status = program().dying_at("mid-build").start().wait().await.unwrap();
    assert_eq!(status.signal(), Some(6));
    assert!(!target.data_dir().exists());

    assert_eq!(program().run().await.restored().revision, Some(logged.last));

    let _restored = target.start(V, &[]).await;
    assert_eq!(keys(V, &target.place, &[]), logged.then(V, logged.last));
}

/// Only a rebuild leaves out the rows that the log supersedes.
#[tokio::test]
#[ignore = "needs etcd"]
async fn the_log_is_appended_unless_the_result_would_fill_the_quota() {
    let logged = Logged::start(V).await;
    let mut rows = Vec::new();
    for quota in ["0", "1000000"] {
        let target = Target::new();
        let program = Program::new(&logged.backup, &target, V);
        program.args(["--quota-backend-bytes", quota]).run().await.restored();
        let bytes = std::fs::read(target.data_dir().join("member/snap/db")).unwrap();
        let database = Database::open(&bytes, bytes.len().try_into().unwrap()).unwrap();
        rows.push(database.contents().unwrap().buckets["key"]);
        target.check(V, &contents(V, logged.original.place(), &[])).await;
    }
    assert!(
        rows[0] > logged.backup.manifest.counts.buckets["key"] && rows[1] < rows[0],
        "{rows:?}"
    );
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_named_backup_says_that_it_leaves_the_log_out() {
    let logged = Logged::start(Version::V3_6).await;
    for (more, is_left_out) in [(&[][..], true), (&["--at=latest"], false)] {
        let target = Target::new();
        let program = Program::new(&logged.backup, &target, Version::V3_6);
        let ended = program.args(["--backup", &logged.backup.id()]).args(more).run().await;
        assert_eq!(ended.stderr.starts_with("warning: the change log"), is_left_out, "{ended:?}");
        let report = ended.restored();
        let said = report.message.contains(&format!("is left out; add --at {}", logged.last));
        assert_eq!((said, report.revision != Some(logged.last)), (is_left_out, is_left_out));
    }
}
