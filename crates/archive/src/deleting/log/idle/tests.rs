//! A log that is written for a year by a simulated clock stays small, and every moment within `keep` stays exact.

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream, stream::BoxStream};

use super::*;
use crate::base::digest::Digest;
use crate::choosing::moment::Moment;
use crate::choosing::timeline::{Log, Snapshot, Timeline};
use crate::deleting::log::{self, Base};
use crate::error::Result;
use crate::fixture;
use crate::formats::layout::BackupId;
use crate::formats::log::{
    Change, Entry, Listed, Mark, PieceName, Place, Position, Row, RunInfo, Writer,
};
use crate::formats::manifest::EtcdId;
use crate::listing::log::source::Source;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;
/// The border falls between a backup and the piece after it.
const KEEP: i64 = DAY + 600;
const CLUSTER: EtcdId = EtcdId(7);

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + second).unwrap()
}

fn position(revision: u64) -> Position {
    Position { revision, chain: Digest::of(b"") }
}

/// An etcd, the writer of its log, and the store. Times are seconds since the first backup.
#[derive(Default)]
struct World {
    now: i64,
    runs: Vec<Run>,
    /// Newest first.
    backups: Vec<Snapshot>,
    /// When each revision after the first was written.
    writes: Vec<i64>,
    /// Whether a new run always continues the last one, as in earlier releases.
    chains_runs: bool,
}

impl World {
    fn new() -> Self {
        let mut world = Self::default();
        world.restart();
        world.back_up();
        world
    }

    fn revision_at(&self, time: i64) -> u64 {
        1 + u64::try_from(self.writes.partition_point(|written| *written <= time)).unwrap()
    }

    fn restart(&mut self) {
        let (id, revision) = (RunId::new(at(self.now), 1), self.revision_at(self.now));
        let continues = self.runs.last().map(|last| {
            let is_idle = last.info.as_ref().unwrap().after == Some(revision);
            let skips = is_idle && !self.chains_runs;
            let run = if skips { run_to_continue(&self.runs, last.id) } else { last.id };
            Place::new(run, &position(revision))
        });
        let info = RunInfo::new(id, &fixture::archive(), CLUSTER);
        let info = Some(RunInfo { after: Some(revision), continues, ..info });
        self.runs.push(Run { id, info, pieces: Vec::new() });
    }

    /// Like a scheduled backup, it is skipped if nothing has changed.
    fn back_up(&mut self) {
        let revision = self.revision_at(self.now);
        if self.backups.first().is_some_and(|newest| newest.id.revision() == revision) {
            return;
        }
        let backup = Snapshot {
            id: BackupId::new(revision, at(self.now)),
            uid: "u".into(),
            etcd_cluster: Some(CLUSTER),
            compact_revision: revision,
            run: self.runs.last().map(|run| run.id),
            position: Some(position(revision)),
            users_changed: None,
            auth_enabled: false,
            is_sound: true,
        };
        self.backups.insert(0, backup);
        self.backups.truncate(14);
    }

    fn store_piece(&mut self, has_change: bool) {
        let (first, time) = (self.revision_at(self.now) + 1, at(self.now));
        self.writes.extend(has_change.then_some(self.now));
        let name = PieceName { first, last: self.revision_at(self.now), time };
        self.runs.last_mut().unwrap().pieces.push(Listed { name, size: 1, modified: time });
    }

    /// An hour that ends with a piece.
    fn pass_hour(&mut self, restarts: bool, backs_up: bool, has_change: bool) {
        self.now += 60;
        if restarts {
            self.restart();
        }
        self.now += HOUR / 2 - 60;
        if backs_up {
            self.back_up();
        }
        self.now += HOUR / 2;
        self.store_piece(has_change);
    }

    /// What earlier releases would delete too.
    fn expired_by_backups(&self) -> Expired {
        let base = |backup: &Snapshot| Base {
            revision: backup.id.revision(),
            compacted: backup.compact_revision,
            start: backup.id.start(),
            committed: backup.id.start(),
            is_sound: true,
            auth_enabled: false,
            users_changed: None,
            is_read: false,
        };
        let bases: Vec<_> = self.backups.iter().map(base).collect();
        log::expired(&self.runs, &bases, at(self.now), SignedDuration::from_secs(KEEP))
    }

    fn expired(&self) -> Expired {
        let mut expired = self.expired_by_backups();
        let named = self.backups.iter().filter_map(|backup| backup.run).collect();
        let keep = SignedDuration::from_secs(KEEP);
        expire_idle_parts(&mut expired, &self.runs, &named, at(self.now), keep);
        expired
    }

    fn delete(&mut self, expired: Expired) {
        let pieces: BTreeSet<_> = expired.pieces.into_iter().collect();
        for Run { id, pieces: listed, .. } in &mut self.runs {
            listed.retain(|it| !pieces.contains(&Step { piece: it.name, run: *id }));
        }
        self.runs.retain(|run| !expired.runs.contains(&run.id));
    }

    fn clean_up(&mut self) {
        self.delete(self.expired());
    }

    /// Deletes some of the pieces, or all of them and some of the runs.
    fn crash_in_cleanup(&mut self, rng: &mut fastrand::Rng) {
        let mut expired = self.expired();
        if rng.bool() {
            expired.pieces.retain(|_| rng.bool());
            expired.runs.clear();
        }
        expired.runs.retain(|_| rng.bool());
        self.delete(expired);
    }

    fn objects(&self) -> usize {
        self.runs.iter().map(|run| run.pieces.len() + 1).sum()
    }

    /// Restores this time, and the revision that etcd had then.
    async fn assert_exact(&self, time: i64, case: &str) {
        let (moment, revision) = (Moment::Time(at(time)), self.revision_at(time));
        let log = Log::read(self, "u".into(), moment).await.unwrap();
        let marked = log.mark.map(|(_, mark)| (mark.answered, mark.revision));
        assert_eq!(marked, Some((at(time), revision)), "{case}");
        let timeline = Timeline { snapshots: self.backups.clone(), logs: vec![log] };
        for moment in [moment, Moment::Revision(revision)] {
            let choice = timeline.choose(moment).unwrap();
            assert_eq!(choice.revision, revision, "{case}");
            assert!(choice.pieces.is_empty() || choice.joint.is_some(), "{case}: {choice:?}");
        }
    }

    /// Checks a time in each hour, beginning with the oldest one that is kept.
    async fn assert_exact_within_keep(&self, case: &str) {
        for hour in 0..=KEEP / HOUR {
            self.assert_exact(self.now - KEEP + hour * HOUR, case).await;
        }
        self.assert_exact(self.now, case).await;
    }
}

#[async_trait]
impl Source for World {
    async fn runs(&self) -> Result<Vec<Run>> {
        Ok(self.runs.clone())
    }

    /// A piece has a mark before its change, and one after it.
    async fn piece(&self, step: &Step) -> Result<BoxStream<'static, Result<Bytes>>> {
        let PieceName { first, last, time } = step.piece;
        let mark = |time, revision| Entry::Mark(Mark { asked: time, answered: time, revision });
        let before = time - SignedDuration::from_secs(1);
        let mut writer = Writer::new(step.run, CLUSTER.0, position(first - 1), before);
        writer.add(&mark(before, first - 1)).unwrap();
        for revision in first..=last {
            let rows = vec![Row { deletes: false, value: "fig".into() }];
            writer.add(&Entry::Change(Change { revision, rows, more: false })).unwrap();
        }
        writer.add(&mark(time, last)).unwrap();
        let bytes = crate::formats::log::compress(writer.finish().unwrap().raw).await.unwrap();
        Ok(stream::iter([Ok(bytes)]).boxed())
    }
}

#[tokio::test]
async fn a_log_has_no_more_objects_after_a_year_than_after_a_month() {
    const NEVER: i64 = i64::MAX;
    for hours_per_write in [NEVER, 7 * 24, 1] {
        for hours_per_run in [NEVER, 24] {
            let case = format!("a write every {hours_per_write} h, a run every {hours_per_run} h");
            let (mut world, mut daily) = (World::new(), Vec::new());
            for hour in 1..=365 * 24 {
                let has_change = hour % hours_per_write == 0;
                world.pass_hour(hour % hours_per_run == 0, hour % 6 == 0, has_change);
                if hour % 24 == 0 {
                    world.clean_up();
                    daily.push(world.objects());
                }
            }
            let most_in_week = |day: usize| *daily[day - 7..day].iter().max().unwrap();
            let (month, year) = (most_in_week(30), most_in_week(365));
            assert!(year <= month && month < 50, "{case}: {month}, then {year}");
            world.assert_exact_within_keep(&case).await;
        }
    }
}

#[tokio::test]
async fn random_histories_stay_exact_although_cleanups_crash() {
    for seed in 0..16 {
        let (mut rng, mut world) = (fastrand::Rng::with_seed(seed), World::new());
        let hours_per_write = rng.choice([2, 30, 200]).unwrap();
        let hours_per_backup = rng.choice([6, 100, i64::MAX]).unwrap();
        world.chains_runs = rng.bool();
        for hour in 1..=20 * 24 {
            let backs_up = hour % hours_per_backup == 0;
            world.pass_hour(rng.u32(..10) == 0, backs_up, rng.u32(..hours_per_write) == 0);
            match rng.u32(..36) {
                0 => world.clean_up(),
                1 => world.crash_in_cleanup(&mut rng),
                2 => world.delete(world.expired_by_backups()),
                _ => {}
            }
        }
        world.crash_in_cleanup(&mut rng);
        world.assert_exact(world.now - KEEP, &format!("seed {seed}, after a crash")).await;
        // A run whose changes have expired counts as idle only in the next round.
        for _ in 0..3 {
            world.clean_up();
        }
        assert_eq!(world.expired(), Expired::default(), "seed {seed}");
        world.assert_exact_within_keep(&format!("seed {seed}")).await;
    }
}

#[tokio::test]
async fn a_year_of_empty_pieces_goes_at_once_and_its_times_stay_exact() {
    let mut world = World::new();
    while world.now < 365 * DAY {
        world.now += 300;
        world.store_piece(false);
    }
    assert!(world.objects() > 105_000);
    world.clean_up();
    assert!(world.objects() < 300, "{}", world.objects());
    for time in [HOUR, 100 * DAY, world.now - KEEP - 1, world.now - KEEP, world.now - 7] {
        world.assert_exact(time, "one run").await;
    }
}

#[test]
fn a_chain_of_idle_runs_expires_once_no_run_continues_it() {
    let mut world = World { chains_runs: true, ..World::new() };
    let pass_days = |world: &mut World, days: i64| {
        for hour in 1..=days * 24 {
            world.pass_hour(hour % 24 == 0, false, false);
        }
        world.clean_up();
    };
    pass_days(&mut world, 20);
    assert_eq!(world.runs.len(), 21);
    assert_eq!(world.expired_by_backups().runs, [], "an earlier release keeps the links too");
    world.chains_runs = false;
    pass_days(&mut world, 4);
    assert!(world.runs.len() <= 4, "{:?}", world.runs);
}
