//! Steps on the members' databases. A compaction or defragmentation runs on in a task of its own.

use std::time::Duration;

use api::sidecar_protocol::corruption::NamedMember;
use etcd::{AlarmKind, MemberId};
use planner::{Alarm, MaintenanceTask};

use crate::apply::step::StepRunner;
use crate::clock;
use crate::error::Error;
use crate::status::outcome::StepOutcome;

/// Longer than the liveness probe waits before the kubelet restarts a member.
const LIMIT: Duration = Duration::from_mins(5);

impl StepRunner<'_> {
    pub(crate) fn compact(&mut self, revision: i64) -> Result<StepOutcome, Error> {
        let etcd = self.reader("compacting")?.clone();
        let call = async move { etcd.compact(revision, LIMIT).await };
        self.maintenance.begin(MaintenanceTask::Compact { revision }, clock::now(), call);
        Ok(StepOutcome::Done)
    }

    pub(crate) fn defragment(&mut self, number: u32) -> StepOutcome {
        let answer = self.current.etcd.answers.get(&number);
        let Some(etcd) = answer.and_then(|answer| answer.client.clone()) else {
            return StepOutcome::NotYet("it does not answer".into());
        };
        let call = async move { etcd.defragment(LIMIT).await };
        self.maintenance.begin(MaintenanceTask::Defragment { number }, clock::now(), call);
        StepOutcome::Done
    }

    pub(crate) async fn clear_alarm(&mut self, alarm: Alarm) -> Result<StepOutcome, Error> {
        let what = "disarming an alarm";
        let kind = match alarm.kind {
            planner::AlarmKind::NoSpace => AlarmKind::NoSpace,
            planner::AlarmKind::Corrupt => AlarmKind::Corrupt,
        };
        let alarm = etcd::Alarm { member_id: MemberId(alarm.member), kind };
        // A person may have removed the member, and the alarm is the last trace of it.
        if kind == AlarmKind::Corrupt {
            let id = alarm.member_id;
            self.note_corrupt(NamedMember::new(id.0, &id.to_string())).await?;
        }
        let disarmed = self.reader(what)?.disarm(alarm).await;
        disarmed.map(|()| StepOutcome::Done).map_err(Error::etcd(what))
    }
}
