//! Finds out when the planned data was the state of etcd.

use archive::layout::ArchivePath;
use archive::log;
use archive::timeline::{self, Choice, Moment, Timeline};
use jiff::Timestamp;

use crate::base::time::now;
use crate::listing::reader::Reader;
use crate::planning::caveats::inexact;
use crate::planning::restore_plan::RestorePlan;

impl Reader {
    /// Sets the time of the plan. Returns why the plan is not exactly `moment`.
    pub(super) async fn date(
        &self,
        plan: &mut RestorePlan,
        timeline: &Timeline,
        choice: &Choice<'_>,
        moment: Moment,
    ) -> Option<String> {
        match moment {
            Moment::Latest => {
                let time = inexact::end_time(choice, &timeline.since(choice.snapshot));
                plan.time = Some(time);
                inexact::latest(timeline, choice, time, plan.extensions.follows.valid())
            }
            Moment::Time(wanted) => {
                let (seen, is_exact) = inexact::time(timeline, choice, wanted);
                plan.time = Some(seen);
                let is_pending = inexact::is_pending(timeline, choice, wanted, now());
                let why = if is_pending { inexact::pending } else { inexact::uncovered };
                inexact::clock(timeline, choice, wanted)
                    .or_else(|| (!is_exact).then(|| why(wanted, seen)))
            }
            Moment::Revision(revision) => {
                if revision != plan.manifest.revision {
                    plan.time = self.time_of(&plan.archive, timeline, choice).await;
                }
                inexact::revision(timeline, choice).filter(|_| plan.target.backup.is_none())
            }
        }
    }

    /// `None` without a readable piece. Reading the data reports any damage that matters.
    async fn time_of(
        &self,
        archive: &ArchivePath,
        timeline: &Timeline,
        choice: &Choice<'_>,
    ) -> Option<Timestamp> {
        let revision = choice.revision;
        let step = choice.pieces.last().copied().or_else(|| {
            let runs = timeline.runs(choice.snapshot);
            log::path(&runs, revision.saturating_sub(1), revision).ok()?.pop()
        })?;
        timeline::time_of(&*self.source.log(archive), step, revision).await.ok()
    }
}
