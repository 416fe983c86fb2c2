//! Moments between backups, by the change log.

use std::fs::File;
use std::sync::Arc;

use bytes::Bytes;
use snapshot::{
    Database,
    build::{Builder, Options},
};

use super::*;
use crate::fixture;
use crate::formats::log::{
    Auth, Change, Entry, Lease, Listed, PieceName, Position, Row, RunId, RunInfo, Writer, compress,
};
use crate::listing::catalogue;
use crate::listing::log::StoredLog;
use crate::restoring::pieces::Pieces;
use crate::restoring::rebuild::rebuild;
use crate::restoring::users::OtherUsers;
use crate::stores::Store;
use crate::stores::objects::Objects;

fn at(text: &str) -> Timestamp {
    fixture::at(text)
}

/// A run with pieces of these revisions, each with the time of its last mark.
fn run(number: u32, pieces: &[(u64, u64, &str)]) -> Run {
    let id = RunId::new(at("10:00:00"), number);
    let pieces = pieces.iter().map(|&(first, last, time)| Listed {
        name: PieceName { first, last, time: at(time) },
        size: 1,
        modified: at(time),
    });
    Run { id, info: Some(info(id)), pieces: pieces.collect() }
}

fn info(run: RunId) -> RunInfo {
    RunInfo::new(run, &fixture::archive(), EtcdId(0xcdf81))
}

fn backup(time: &str, compact_revision: u64, revision: u64) -> Snapshot {
    let id = BackupId::new(revision, at(time));
    Snapshot { id, compact_revision, ..snapshot(0xcdf81, 0, 0, 1) }
}

/// The backups and the change log of the fixture's archive.
async fn stored_timeline(store: &Arc<dyn Store>, moment: Moment) -> crate::Result<Timeline> {
    let (archive, mut snapshots) = (fixture::archive(), Vec::new());
    for listed in catalogue::list(&**store, &archive).await? {
        let committed = catalogue::read(&**store, &archive, listed.id).await?;
        snapshots.push(Snapshot::from(&committed.manifest));
    }
    let uid = archive.uid().to_owned();
    let log = Log::read(&StoredLog { store: store.clone(), archive }, uid, moment).await?;
    Ok(Timeline { snapshots, logs: vec![log] })
}

fn timeline(runs: Vec<Run>, mark: Option<(&str, u64)>) -> Timeline {
    let mark = mark.map(|(time, revision)| {
        (EtcdId(0xcdf81), Mark { asked: at(time), answered: at(time), revision })
    });
    Timeline {
        snapshots: vec![backup("10:30:00", 600, 700), backup("10:00:00", 100, 400)],
        logs: vec![Log { uid: "0e1f-77".into(), runs, mark, clock_jump: None }],
    }
}

fn found(timeline: &Timeline, moment: Moment) -> Result<(u64, usize, u64), String> {
    let choice = timeline.choose(moment).map_err(|refusal| refusal.to_string())?;
    Ok((choice.snapshot.id.revision(), choice.pieces.len(), choice.revision))
}

#[test]
fn the_log_leads_on_from_the_backup_before() {
    let pieces = [(390, 450, "10:10:00"), (451, 550, "10:20:00"), (701, 900, "10:40:00")];
    let timeline = timeline(vec![run(1, &pieces)], None);
    assert_eq!(found(&timeline, Moment::Latest), Ok((700, 1, 900)));
    for (wanted, from, pieces) in
        [(400, 400, 0), (401, 400, 1), (500, 400, 2), (650, 700, 0), (701, 700, 1), (900, 700, 1)]
    {
        let revision = Moment::Revision(wanted);
        assert_eq!(found(&timeline, revision), Ok((from, pieces, wanted)), "{wanted}");
    }
    let refused = |wanted| found(&timeline, Moment::Revision(wanted)).unwrap_err();
    assert!(refused(570).ends_with("the nearest are 550 and 600"), "{}", refused(570));
    assert!(refused(901).ends_with("the nearest is 900"), "{}", refused(901));
}

#[test]
fn after_a_change_of_the_users_the_next_backup_comes_first() {
    let mut timeline = timeline(vec![run(1, &[(390, 800, "10:40:00")])], None);
    for (changed, wanted, from) in
        [(650, 649, 400), (650, 650, 700), (500, 550, 400), (399, 650, 400)]
    {
        let order = UsersChanged { revision: changed }.order(at("10:29:00"));
        timeline.snapshots[0].users_changed = UsersChanged::of_order(&order);
        assert_eq!(found(&timeline, Moment::Revision(wanted)).unwrap().0, from, "{wanted}");
    }
    // Switched on just after the first backup, and switched off.
    for (changed, [after, before], from) in [(399, [true, false], 700), (650, [false, true], 400)] {
        timeline.snapshots[0].users_changed = Some(UsersChanged { revision: changed });
        (timeline.snapshots[0].auth_enabled, timeline.snapshots[1].auth_enabled) = (after, before);
        assert_eq!(found(&timeline, Moment::Revision(650)).unwrap().0, from, "{changed}");
    }
}

/// A restore chooses a backup, and then asks that one alone for the time.
#[test]
fn a_backup_leads_to_a_marked_time_before_it() {
    let chosen = |revision| {
        let mut timeline = timeline(Vec::new(), Some(("10:29:00", revision)));
        timeline.snapshots.truncate(1);
        found(&timeline, Moment::Time(at("10:29:01")))
    };
    assert_eq!(chosen(650), Ok((700, 0, 650)));
    assert!(chosen(550).unwrap_err().contains("10:30:00"), "it is compacted");
}

#[test]
fn the_earlier_ways_to_a_revision_do_not_depend_on_later_backups() {
    for (pieces, first) in [(&[(390, 700, "10:20:00")][..], (400, 1)), (&[], (700, 0))] {
        let mut timeline = timeline(vec![run(1, pieces)], None);
        for time in ["10:40:00", "10:50:00"] {
            timeline.snapshots.insert(0, backup(time, 600, 700));
            let way = timeline.earlier_ways(&timeline.snapshots[0]).remove(0);
            assert_eq!((way.snapshot.id.revision(), way.pieces.len()), first);
            assert!(way.snapshot.id.start() <= at("10:30:00") && way.revision == 700);
        }
    }
}

#[test]
fn a_backup_belongs_to_the_history_of_its_run_whatever_the_clocks_say() {
    let mut restored = Run { id: RunId::new(at("10:30:00"), 2), ..run(2, &[(5, 6, "09:00:00")]) };
    restored.info = Some(info(restored.id));
    restored.info.as_mut().unwrap().is_other_history = true;
    let undone = run(1, &[(4, 9, "10:20:00")]);
    let of =
        |run: &Run, time, revision| Snapshot { run: Some(run.id), ..backup(time, 0, revision) };
    let snapshots = vec![of(&restored, "08:59:00", 4), of(&undone, "12:00:00", 3)];
    let timeline = Timeline { snapshots, ..timeline(vec![undone, restored], None) };
    assert_eq!(found(&timeline, Moment::Latest), Ok((4, 1, 6)));
    assert!(found(&timeline, Moment::Revision(5)).unwrap_err().contains("written twice"));
}

#[test]
fn a_hole_is_noticed_in_a_log_whose_clock_is_behind_that_of_the_backup() {
    let behind = run(1, &[(701, 710, "08:31:00"), (721, 730, "08:33:00")]);
    let mut timeline = timeline(vec![behind.clone()], None);
    timeline.snapshots[0].run = Some(behind.id);
    assert_eq!(timeline.behind_hole(&timeline.choose(Moment::Latest).unwrap()), Some(730));
}

#[test]
fn a_log_of_another_etcd_cluster_leads_nowhere() {
    let mut other = run(1, &[(390, 600, "10:10:00")]);
    other.info.as_mut().unwrap().cluster.etcd_cluster_id = EtcdId(7);
    let refused = found(&timeline(vec![other], None), Moment::Revision(500)).unwrap_err();
    assert!(refused.ends_with("the nearest are 400 and 600"), "{refused}");
}

#[test]
fn a_time_means_the_last_mark_before_it() {
    let runs = vec![run(1, &[(390, 550, "10:20:00")])];
    let time = |text| Moment::Time(at(text));
    let marked = |mark| timeline(runs.clone(), Some(mark));
    assert_eq!(found(&marked(("10:12:13", 480)), time("10:12:14")), Ok((400, 1, 480)));
    // The log ended there.
    let refused = found(&marked(("10:20:00", 550)), time("10:25:00")).unwrap_err();
    assert!(refused.ends_with("the last time before it is 2026-11-22T10:20:00Z"), "{refused}");
    assert_eq!(found(&marked(("10:20:00", 550)), time("10:31:00")), Ok((700, 0, 700)));
    // It had not begun.
    assert_eq!(found(&timeline(runs.clone(), None), time("10:05:00")), Ok((400, 0, 400)));
}

#[test]
fn a_backup_with_later_changes_comes_before_the_last_mark_of_a_stopped_log() {
    // The backup of revision 700 began in the second of the mark.
    for (situation, logged, time, revision, is_ahead) in [
        ("the log has stopped", 699, "10:30:01.1", 700, true),
        ("the log stopped long before", 699, "10:40:00", 700, true),
        ("the log has stalled", 700, "10:30:02", 700, true),
        ("the backup may be later than the time", 699, "10:30:00.9", 699, true),
        ("the mark is of this time", 699, "10:30:00.7", 699, false),
        ("the log continues", 700, "10:30:01.1", 699, false),
    ] {
        let timeline =
            timeline(vec![run(1, &[(390, logged, "10:30:00")])], Some(("10:30:00.7", 699)));
        assert_eq!(found(&timeline, Moment::Time(at(time))).unwrap().2, revision, "{situation}");
        assert_eq!(
            timeline.has_unlogged_changes(&timeline.snapshots[0], at(time)),
            is_ahead,
            "{situation}"
        );
    }
}

/// A put of this key in etcd's database.
fn value(key: u8, created: u8, revision: u8, version: u8, lease: u8) -> Vec<u8> {
    vec![10, 1, key, 16, created, 24, revision, 32, version, 42, 1, b'v', 48, lease]
}

/// A backup with the keys `a` and `b`, which ends at revision 3.
fn database(file: File) -> u64 {
    let mut builder = Builder::new(file, 4096).unwrap();
    builder.bucket(b"key").unwrap();
    for revision in [2, 3] {
        let key = [&u64::from(revision).to_be_bytes()[..], b"_", &[0; 8]].concat();
        builder.row(&key, &value(b'a' + revision - 2, revision, revision, 1, 0)).unwrap();
    }
    builder.bucket(b"lease").unwrap();
    builder.bucket(b"meta").unwrap();
    builder.finish().unwrap().size
}

/// Revisions 3 to 6: `b` again as in the backup, then `a` with a lease, `b` goes, `c` comes.
fn written(run: RunId) -> Writer {
    let put = |key, created, revision, version, lease| {
        let value = Bytes::from(value(key, created, revision, version, lease));
        Change { revision: revision.into(), rows: vec![Row { deletes: false, value }], more: false }
    };
    let deletion = Row { deletes: true, value: Bytes::from_static(&[10, 1, b'b']) };
    let changes = [
        put(b'b', 3, 3, 1, 0),
        put(b'a', 2, 4, 2, 77),
        Change { revision: 5, rows: vec![deletion], more: false },
        put(b'c', 6, 6, 1, 0),
    ];
    let mut writer = Writer::new(run, 0xcdf81, Position::begin(run, 2), at("10:00:00"));
    for (second, change) in (1..).zip(changes) {
        let answered = at(&format!("10:00:0{second}"));
        let revision = change.revision;
        writer.add(&Entry::Change(change)).unwrap();
        writer.add(&Entry::Mark(Mark { asked: answered, answered, revision })).unwrap();
    }
    writer.add(&Entry::Lease(Lease { id: 77, ttl: 15 })).unwrap();
    writer
}

/// Stores a piece in the archive of the fixtures.
async fn put(store: &dyn Store, run: RunId, writer: Writer) -> PieceName {
    let piece = writer.finish().unwrap();
    let key = run.piece(&fixture::archive(), &piece.name).unwrap();
    store.put_if_absent(&key, compress(piece.raw).await.unwrap(), None).await.unwrap();
    piece.name
}

#[tokio::test]
async fn backup_and_log_make_the_database_of_any_revision() {
    let store: Arc<dyn Store> = Arc::new(Objects::memory());
    let archive = fixture::archive();
    fixture::store(&*store, 3, "10:00:00").await;
    let run = RunId::new(at("10:00:00"), 7);
    info(run).write(&*store, &archive, None).await.unwrap();
    put(&*store, run, written(run)).await;
    let folder = tempfile::tempdir().unwrap();
    let file = tempfile::tempfile().unwrap();
    let size = database(file.try_clone().unwrap());
    for (text, expected) in [
        ("2026-11-22T10:00:02.5Z", vec![(b'b', 1), (b'a', 2)]),
        ("5", vec![(b'a', 2)]),
        ("6", vec![(b'a', 2), (b'c', 1)]),
        ("latest", vec![(b'a', 2), (b'c', 1)]),
    ] {
        let moment = text.parse().unwrap_or(Moment::Latest);
        let timeline = stored_timeline(&store, moment).await.unwrap();
        let Choice { pieces, revision, .. } = timeline.choose(moment).unwrap();
        let log = StoredLog { store: store.clone(), archive: archive.clone() };
        let pieces = Pieces::download(&log, pieces, folder.path(), EtcdId(0xcdf81));
        let (pieces, new) = (pieces.await.unwrap(), tempfile::tempfile().unwrap());
        let options = Options::default();
        let (file, into) = (file.try_clone().unwrap(), new.try_clone().unwrap());
        let (rebuilt, other_users) = rebuild(file, size, &pieces, revision, options, into).unwrap();
        assert_eq!(other_users, None);
        assert_eq!((rebuilt.unknown_leases, rebuilt.checked.contents.revision), (0, revision));
        assert_eq!(rebuilt.checked.contents.buckets["lease"], 1);
        let (mut keys, database) =
            (Vec::new(), Database::open(&new, rebuilt.checked.size).unwrap());
        database.live(|record| keys.push((record.key[0], record.version))).unwrap();
        assert_eq!(keys, expected, "{text}");
    }
}

/// The piece begins right after the backup, so no row shows whether it belongs to it.
#[tokio::test]
async fn a_log_with_another_chain_than_the_manifest_names_leads_nowhere() {
    let store: Arc<dyn Store> = Arc::new(Objects::memory());
    let (archive, run) = (fixture::archive(), RunId::new(at("10:00:00"), 7));
    fixture::store(&*store, 3, "10:00:00").await;
    info(run).write(&*store, &archive, None).await.unwrap();
    let own = Position::begin(run, 3);
    let mut writer = Writer::new(run, 0xcdf81, own, at("10:00:00"));
    let rows = vec![Row { deletes: false, value: value(b'd', 4, 4, 1, 0).into() }];
    writer.add(&Entry::Change(Change { revision: 4, rows, more: false })).unwrap();
    put(&*store, run, writer).await;
    let mut timeline = stored_timeline(&store, Moment::Latest).await.unwrap();
    let log = StoredLog { store, archive };
    let other = RunId::new(at("09:00:00"), 1);
    let elsewhere = Position::begin(other, 3);
    // A run of another origin has a chain of its own.
    for (named, position, fits) in
        [(run, own, true), (run, elsewhere, false), (other, elsewhere, true)]
    {
        (timeline.snapshots[0].run, timeline.snapshots[0].position) = (Some(named), Some(position));
        let Choice { pieces, joint, .. } = timeline.choose(Moment::Latest).unwrap();
        let (folder, file) = (tempfile::tempdir().unwrap(), tempfile::tempfile().unwrap());
        let pieces = Pieces::download(&log, pieces, folder.path(), EtcdId(0xcdf81)).await.unwrap();
        let (size, new) = (database(file.try_clone().unwrap()), tempfile::tempfile().unwrap());
        match rebuild(file, size, &pieces.through(joint), 4, Options::default(), new) {
            Ok(_) => assert!(fits),
            Err(error) => {
                assert!(!fits && error.to_string().contains("different timeline"), "{error}");
            }
        }
    }
}

#[tokio::test]
async fn it_is_reported_that_etcd_asked_for_passwords_and_does_not_any_more() {
    let store: Arc<dyn Store> = Arc::new(Objects::memory());
    let (archive, run) = (fixture::archive(), RunId::new(at("10:00:00"), 7));
    let mut writer = written(run);
    writer.add(&Entry::Auth(Auth { revision: 4, enabled: true })).unwrap();
    let piece = put(&*store, run, writer).await;
    let (folder, file) = (tempfile::tempdir().unwrap(), tempfile::tempfile().unwrap());
    let size = database(file.try_clone().unwrap());
    let (log, steps) = (StoredLog { store, archive }, vec![Step { piece, run }]);
    let pieces = Pieces::download(&log, steps, folder.path(), EtcdId(0xcdf81)).await.unwrap();
    let new = tempfile::tempfile().unwrap();
    let (_, other_users) = rebuild(file, size, &pieces, 6, Options::default(), new).unwrap();
    assert_eq!(other_users, Some(OtherUsers::Opened));
    let downloaded = std::fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap();
    let mode = std::os::unix::fs::MetadataExt::mode(&downloaded.metadata().unwrap());
    assert_eq!(mode & 0o777, 0o600, "other users can read the piece");
}

#[tokio::test]
async fn a_time_is_found_while_nothing_changes_and_behind_a_piece_without_marks() {
    let store: Arc<dyn Store> = Arc::new(Objects::memory());
    let (archive, run) = (fixture::archive(), RunId::new(at("10:00:00"), 7));
    fixture::store(&*store, 3, "10:00:00").await;
    info(run).write(&*store, &archive, None).await.unwrap();
    let (busy, answered) = (written(run), at("10:10:00"));
    let mut idle = Writer::new(run, 0xcdf81, busy.last(), answered);
    idle.add(&Entry::Mark(Mark { asked: answered, answered, revision: 6 })).unwrap();
    let mut unmarked = Writer::new(run, 0xcdf81, idle.last(), answered);
    let rows = vec![Row { deletes: false, value: value(b'd', 7, 7, 1, 0).into() }];
    unmarked.add(&Entry::Change(Change { revision: 7, rows, more: false })).unwrap();
    for writer in [busy, idle, unmarked] {
        put(&*store, run, writer).await;
    }
    for (time, expected) in
        [("10:05:00", Some((3, 1, 6))), ("10:10:01", Some((3, 1, 6))), ("10:15:00", None)]
    {
        let moment = Moment::Time(at(time));
        let timeline = stored_timeline(&store, moment).await.unwrap();
        assert_eq!(found(&timeline, moment).ok(), expected, "{time}");
    }
}

/// The parts are of the same run, as after a kill within a merge, or of a second writer.
#[tokio::test]
async fn pieces_within_a_merged_one_do_not_hide_its_marks() {
    for digits in [7, 8] {
        let store: Arc<dyn Store> = Arc::new(Objects::memory());
        let [run, other] = [7, digits].map(|digits| RunId::new(at("10:00:00"), digits));
        let parts = [("10:00:01", 3), ("10:00:03", 5)].map(|(time, revision)| {
            let mut part = Writer::new(other, 0xcdf81, Position::begin(run, revision), at(time));
            part.add(&Entry::Mark(Mark { asked: at(time), answered: at(time), revision })).unwrap();
            (other, part)
        });
        let archive = fixture::archive();
        for (run, writer) in parts.into_iter().chain([(run, written(run))]) {
            put(&*store, run, writer).await;
        }
        let (source, moment) = (StoredLog { store, archive }, Moment::Time(at("10:00:02")));
        let log = Log::read(&source, "0e1f".to_owned(), moment).await.unwrap();
        assert_eq!(log.mark.unwrap().1.revision, 4, "{digits}");
    }
}

#[test]
fn a_history_that_ended_before_the_run_of_a_backup_does_not_go_on_from_it() {
    let own = Run { id: RunId::new(at("10:30:00"), 2), ..run(2, &[(701, 750, "10:35:00")]) };
    // The second is a writer that has outlived that run.
    for (ended, latest) in [("10:20:00", 750), ("10:40:00", 900)] {
        let mut timeline = timeline(vec![run(1, &[(701, 900, ended)]), own.clone()], None);
        timeline.snapshots[0].run = Some(own.id);
        assert_eq!(found(&timeline, Moment::Latest), Ok((700, 1, latest)));
        let refused = found(&timeline, Moment::Revision(latest + 1)).unwrap_err();
        assert!(refused.ends_with(&format!("the nearest is {latest}")), "{refused}");
    }
}

#[test]
fn a_revision_of_two_histories_with_one_cluster_id_is_refused() {
    let mut restored =
        Run { id: RunId::new(at("10:30:00"), 2), ..run(2, &[(701, 750, "10:35:00")]) };
    restored.info = Some(info(restored.id));
    let runs = |restored: &Run| vec![run(1, &[(401, 900, "10:20:00")]), restored.clone()];
    assert_eq!(found(&timeline(runs(&restored), None), Moment::Revision(650)), Ok((400, 1, 650)));

    restored.info.as_mut().unwrap().is_other_history = true;
    let timeline = timeline(runs(&restored), None);
    for twice in [650, 720] {
        let refused = found(&timeline, Moment::Revision(twice)).unwrap_err();
        assert!(refused.contains("written twice"), "{refused}");
    }
    assert_eq!(found(&timeline, Moment::Latest), Ok((700, 1, 750)));
    assert_eq!(timeline.by_history().len(), 2);
}

#[test]
fn a_history_that_starts_in_the_second_of_an_earlier_backup_is_another_one() {
    let (undone, mut restored) = (run(1, &[(4, 6, "10:00:00")]), run(2, &[]));
    restored.info.as_mut().unwrap().is_other_history = true;
    let of =
        |run: &Run, time, revision| Snapshot { run: Some(run.id), ..backup(time, 0, revision) };
    let snapshots = vec![of(&restored, "10:00:01", 13), of(&undone, "10:00:00", 3)];
    let timeline = Timeline { snapshots, ..timeline(vec![undone, restored], None) };
    assert!(found(&timeline, Moment::Revision(4)).unwrap_err().contains("written twice"));
}
