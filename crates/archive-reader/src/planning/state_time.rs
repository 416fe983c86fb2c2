//! Finds out when the planned data was the state of etcd.

use archive::choosing::marks;
use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Choice, Timeline};
use archive::formats::{layout::ArchivePath, log};
use jiff::Timestamp;

use crate::base::time::now;
use crate::listing::reader::Reader;
use crate::planning::caveats::inexact::{self, LastSeen};
use crate::planning::restore_plan::RestorePlan;

impl Reader {
    /// Sets `plan.time` to a time at which the chosen data was etcd's state. Returns why that data may not be exactly
    /// the state at `moment`, or `None` if it is.
    pub(super) async fn set_time_and_check(
        &self,
        plan: &mut RestorePlan,
        timeline: &Timeline,
        choice: &Choice<'_>,
        moment: Moment,
    ) -> Option<String> {
        match moment {
            Moment::Latest => {
                // All pieces that continue the backup, including empty ones and those after a gap, which `choice` may
                // lack.
                let pieces_since_backup = timeline.since(choice.snapshot);
                // The end of the last piece at the chosen revision, or the backup's start if that is later.
                let time = inexact::end_time(choice, &pieces_since_backup);
                plan.time = Some(time);
                // Looks for later changes that the choice lacks. `follows` says what was stored before the backup,
                // which does not count as later even if a wrong clock has dated it so.
                let follows = plan.manifest.follows.valid();
                inexact::latest(timeline, choice, time, follows, &plan.declined_runs)
            }
            Moment::Time(wanted) => {
                let LastSeen { time: seen, is_exact } =
                    inexact::last_seen(timeline, choice, wanted);
                plan.time = Some(seen);
                // Pending means that a running log may simply not have stored that time yet.
                let is_pending = inexact::is_pending(timeline, choice, wanted, now());
                let message =
                    if is_pending { inexact::pending_message } else { inexact::uncovered_message };
                inexact::clock_went_back(timeline, choice, wanted)
                    .or_else(|| (!is_exact).then(|| message(wanted, seen)))
            }
            Moment::Revision(revision) => {
                // For the backup's own revision, the plan already has the backup's start as its time.
                if revision != plan.manifest.revision {
                    plan.time = self.time_of_revision(&plan.archive, timeline, choice).await;
                }
                // A restored etcd may use a revision number again. A named backup says which use is meant.
                inexact::reused_revision(timeline, choice).filter(|_| plan.target.backup.is_none())
            }
        }
    }

    /// Reads from the change log when etcd was first seen at the chosen revision. `None` if no readable piece has it.
    /// Errors are ignored here, because the restore reports any damage that affects its data.
    async fn time_of_revision(
        &self,
        archive: &ArchivePath,
        timeline: &Timeline,
        choice: &Choice<'_>,
    ) -> Option<Timestamp> {
        let revision = choice.revision;
        // A choice that cuts a later backup back to the revision has no pieces, so search the log for that revision.
        let step = choice.pieces.last().copied().or_else(|| {
            let runs = timeline.runs(choice.snapshot);
            log::path(&runs, revision.saturating_sub(1), revision).ok()?.pop()
        })?;
        marks::time_of(&*self.source.log(archive), step, revision).await.ok()
    }
}
