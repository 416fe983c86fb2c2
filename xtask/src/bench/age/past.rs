//! Writes what `serve --standalone` would have stored in a month or a year, if it had deleted nothing.
//!
//! The past ends at the real etcd's present revision, so the service continues the log. It has a backup every six hours
//! unless etcd is idle, a verification and a pin every day, and a restart every 30 days.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result};
use archive::base::{digest::Digest, key::Key};
use archive::formats::layout::{ATTEMPT, ArchivePath, BackupId};
use archive::formats::log::{self, Change, Entry, Mark, Place, Position, RunId, RunInfo, Writer};
use archive::formats::manifest::{Field, Manifest, Reason};
use archive::formats::verification::{Depth, Verification};
use jiff::{SignedDuration, Timestamp};

use crate::bench::commands::log::put_row;

/// Every write to etcd has this key and value, so its revision determines the whole change.
pub(super) const KEY: &[u8] = b"/beat";
pub(super) const VALUE: &[u8] = b"1";
/// The revision of etcd's first write.
const CREATED: u64 = 2;

/// Time passes in steps, the interval at which the log is merged.
const MINUTES_PER_STEP: i64 = 10;
const STEPS_PER_DAY: u32 = 24 * 6;
const STEPS_PER_BACKUP: u32 = 6 * 6;
const STEPS_PER_RUN: u32 = 30 * STEPS_PER_DAY;

/// A backup of the real etcd. The planted ones have its data, but only the newest has its revision.
pub(super) struct Template {
    pub(super) manifest: Manifest,
    pub(super) data: Vec<u8>,
}

/// A time at which objects were written.
#[derive(Clone, Copy)]
struct Moment {
    steps_ago: u32,
    time: Timestamp,
    revision: u64,
}

/// The part of the backups to write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Period {
    /// Before the days whose log has every piece.
    Earlier,
    Recent,
}

pub(super) struct Past<'a> {
    folder: &'a Path,
    template: &'a Template,
    archive: ArchivePath,
    is_busy: bool,
    full_days: u32,
    /// Oldest first.
    moments: Vec<Moment>,
}

/// How many steps ago each piece was written, newest first. Before the last `full_days`, there is one in six hours.
pub(super) fn steps(days: u32, full_days: u32) -> impl Iterator<Item = u32> {
    (0..=days * STEPS_PER_DAY)
        .filter(move |ago| *ago < full_days * STEPS_PER_DAY || ago.is_multiple_of(STEPS_PER_BACKUP))
}

impl<'a> Past<'a> {
    /// A busy etcd needs a revision for each of the [`steps`].
    pub(super) fn new(
        folder: &'a Path,
        template: &'a Template,
        is_busy: bool,
        days: u32,
        full_days: u32,
    ) -> Result<Self> {
        let Template { manifest, .. } = template;
        let moment = |(index, steps_ago): (u64, u32)| {
            let age = SignedDuration::from_mins(1 + MINUTES_PER_STEP * i64::from(steps_ago));
            let revision = if is_busy { manifest.revision - index } else { manifest.revision };
            Moment { steps_ago, time: manifest.id.start() - age, revision }
        };
        let mut moments: Vec<_> = (0..).zip(steps(days, full_days)).map(moment).collect();
        moments.reverse();
        Ok(Self { folder, template, archive: manifest.archive()?, is_busy, full_days, moments })
    }

    fn first(&self) -> Result<Moment> {
        self.moments.first().copied().context("the past is empty")
    }

    pub(super) fn write_backups(&self, period: Period) -> Result<()> {
        let first = self.first()?;
        let is_in_period = |moment: &&Moment| {
            (moment.steps_ago > self.full_days * STEPS_PER_DAY) == (period == Period::Earlier)
        };
        for moment in self.moments.iter().filter(is_in_period) {
            // A scheduled backup of an unchanged etcd stores nothing.
            let newest = if self.is_busy { *moment } else { first };
            let (manifest, time) = (self.manifest(newest)?, moment.time);
            let (id, bytes) = (manifest.id, manifest.to_bytes()?);
            if time == newest.time && moment.steps_ago.is_multiple_of(STEPS_PER_BACKUP) {
                self.write(&self.archive.object(id, ATTEMPT)?, b"{}\n", time)?;
                self.write(&self.archive.data(id)?, &self.template.data, time)?;
                self.write(&self.archive.manifest(id)?, &bytes, time)?;
            }
            if moment.steps_ago.is_multiple_of(STEPS_PER_DAY) {
                let digest = Digest::of(&bytes);
                let result = Verification::new(id, digest, Depth::Structure, [time, time], None);
                self.write(&self.archive.verification(id, time, true)?, &result.to_bytes()?, time)?;
                self.write(&self.archive.wanted(id, time)?, b"{}\n", time)?;
            }
        }
        Ok(())
    }

    fn manifest(&self, Moment { time, revision, .. }: Moment) -> Result<Manifest> {
        let mut manifest = Manifest {
            id: BackupId::new(revision, time),
            revision,
            started: time,
            finished: time,
            reason: Reason::Scheduled,
            request: None,
            log: None,
            ..self.template.manifest.clone()
        };
        if revision < self.template.manifest.revision {
            manifest.compact_revision = revision;
        }
        manifest.follows = Field::default();
        if let Some(mut lineage) = manifest.lineage.valid().cloned() {
            let first = self.first()?;
            lineage.began = BackupId::new(first.revision, first.time);
            manifest.lineage = Field::new(lineage);
        }
        Ok(manifest)
    }

    /// Writes the pieces as they are after their merge.
    pub(super) async fn write_log(&self) -> Result<()> {
        let first = self.first()?;
        let first_run = self.begin_run(first, None)?;
        let mut run = first_run;
        let mut end = Position::begin(run, first.revision);
        for moment in self.moments.iter().skip(1) {
            if !self.is_busy {
                // Of the empty pieces of ten minutes, the first and the last are left.
                let time = moment.time - SignedDuration::from_mins(MINUTES_PER_STEP - 1);
                end = self.write_piece(run, end, Moment { time, ..*moment }).await?;
            }
            end = self.write_piece(run, end, *moment).await?;
            if moment.steps_ago % STEPS_PER_RUN == STEPS_PER_RUN / 2 {
                // The service skips the runs without changes, see `run_to_continue`.
                let continued = if self.is_busy { run } else { first_run };
                run = self.begin_run(*moment, Some(Place::new(continued, &end)))?;
            }
        }
        Ok(())
    }

    fn begin_run(&self, moment: Moment, continues: Option<Place>) -> Result<RunId> {
        let run = RunId::new(moment.time, 1);
        let etcd = self.template.manifest.cluster.etcd_cluster_id;
        let mut info = RunInfo::new(run, &self.archive, etcd);
        (info.after, info.continues) = (Some(moment.revision), continues);
        info.is_clock_checked = true;
        self.write(&run.info(&self.archive)?, &serde_json::to_vec_pretty(&info)?, moment.time)?;
        Ok(run)
    }

    async fn write_piece(&self, run: RunId, from: Position, moment: Moment) -> Result<Position> {
        let Moment { time, revision, .. } = moment;
        let etcd = self.template.manifest.cluster.etcd_cluster_id;
        let mut writer = Writer::new(run, etcd.0, from, time);
        if revision > from.revision {
            let rows = vec![put_row(KEY, VALUE, [CREATED, revision, revision - CREATED + 1])?];
            writer.add(&Entry::Change(Change { revision, rows, more: false }))?;
        }
        writer.add(&Entry::Mark(Mark { asked: time, answered: time, revision }))?;
        let piece = writer.finish()?;
        let bytes = log::compress(piece.raw).await?;
        self.write(&run.piece(&self.archive, &piece.name)?, &bytes, time)?;
        Ok(piece.end)
    }

    /// A store in a folder takes the age of an object from its file.
    fn write(&self, key: &Key, bytes: &[u8], time: Timestamp) -> Result<()> {
        let path = self.folder.join(key.as_str());
        std::fs::create_dir_all(path.parent().context("the key has no folder")?)?;
        let mut file = File::create(path)?;
        file.write_all(bytes)?;
        Ok(file.set_modified(time.into())?)
    }
}
