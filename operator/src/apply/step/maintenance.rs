//! Steps on the members' databases. A compaction or defragmentation runs on in a task of its own.

use std::time::Duration;

use etcd::{AlarmKind, MemberId};
use planner::{Alarm, MaintenanceTask};

use crate::apply::step::StepRunner;
use crate::clock;
use crate::error::Error;
use crate::observe::databases::database;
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

    pub(crate) async fn clear_alarm(&self, alarm: Alarm) -> Result<StepOutcome, Error> {
        let what = "disarming an alarm";
        let kind = match alarm.kind {
            planner::AlarmKind::NoSpace => AlarmKind::NoSpace,
            planner::AlarmKind::Corrupt => AlarmKind::Corrupt,
        };
        let alarm = etcd::Alarm { member_id: MemberId(alarm.member), kind };
        let disarmed = self.reader(what)?.disarm(alarm).await;
        disarmed.map(|()| StepOutcome::Done).map_err(|source| Error::Etcd { what, source })
    }

    /// Clears the alarms that came back with a backup, since etcd refuses writes while one is active. restore-init of
    /// earlier releases leaves them in the data. An alarm about the restored member itself stays. Returns whether the
    /// database was full at the time of the backup.
    pub async fn clear_restored_alarms(&self, number: u32) -> Result<bool, Error> {
        let what = "disarming alarms that came back with the data";
        let failed = |source| Error::Etcd { what, source };
        // The planner finishes a restore only with a member list.
        let Some((_, etcd)) = &self.current.etcd.list else { return Ok(false) };
        let answer = self.current.etcd.answers.get(&number);
        let status = answer.and_then(|answer| answer.status.as_ref().ok());
        let pod = self.current.pods.get(&number).map(AsRef::as_ref);
        let has_room = status.is_none_or(|status| database(pod, status).has_room());
        let is_own = |alarm: etcd::Alarm| status.is_some_and(|it| it.member_id == alarm.member_id);
        let mut was_full = false;
        for alarm in etcd.alarms().await.map_err(failed)? {
            let is_over = alarm.kind == AlarmKind::NoSpace && has_room;
            if is_over || !is_own(alarm) {
                etcd.disarm(alarm).await.map_err(failed)?;
                was_full |= alarm.kind == AlarmKind::NoSpace;
            }
        }
        Ok(was_full)
    }
}
