//! `status.records.downtimes`, from which the planner's clock continues after a restart of the operator.

use std::collections::BTreeSet;

use api::resources::Cluster;
use api::resources::status::{Downtime, MemberStage};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use planner::names::ClusterName;
use planner::{Clock, Stage};

/// A time is written again once it has grown by this many seconds, and by one part in [`PARTS`]. A restart of the operator
/// loses no more than that, and a member that is down for days causes few writes.
const SECONDS: i64 = 10;
const PARTS: i64 = 20;

pub fn read(cluster: &Cluster) -> &[Downtime] {
    crate::record::records(cluster).map_or(&[], |records| &records.downtimes)
}

/// The clock as it was recorded, and the members that a drain has stopped.
pub fn resume(cluster: &Cluster, name: &ClusterName) -> (Clock, BTreeSet<u32>) {
    let rows = || read(cluster).iter().filter_map(|row| Some((name.number(&row.member)?, row)));
    let downtime = |row: &Downtime| planner::Downtime {
        stage: match row.stage {
            MemberStage::Waiting => Stage::Waiting,
            MemberStage::Learner => Stage::Learner,
            MemberStage::Voter => Stage::Voter,
        },
        total: SignedDuration::from_secs(row.seconds),
        restarted: None,
        running: row.running_seconds.map(SignedDuration::from_secs),
        moving: row.moving_seconds.map(SignedDuration::from_secs),
        healthy_since: row.healthy_since.as_ref().map(|time| time.0),
    };
    let clock = Clock::resume(rows().map(|(number, row)| (number, downtime(row))).collect());
    (clock, rows().filter(|(_, row)| row.drained).map(|(number, _)| number).collect())
}

/// What the status should record of this clock.
pub fn write(
    cluster: &Cluster,
    name: &ClusterName,
    clock: &Clock,
    drained: &BTreeSet<u32>,
) -> Vec<Downtime> {
    let row = |(number, downtime): (&u32, &planner::Downtime)| {
        let whole_seconds = |time: Timestamp| Timestamp::from_second(time.as_second()).ok();
        let row = Downtime {
            member: name.member(*number),
            stage: match downtime.stage {
                Stage::Waiting => MemberStage::Waiting,
                Stage::Learner => MemberStage::Learner,
                Stage::Voter => MemberStage::Voter,
            },
            seconds: downtime.total.as_secs(),
            running_seconds: downtime.running.map(|time| time.as_secs()),
            moving_seconds: downtime.moving.map(|time| time.as_secs()),
            healthy_since: downtime.healthy_since.and_then(whole_seconds).map(Time),
            drained: drained.contains(number),
        };
        read(cluster).iter().find(|recorded| is_close(recorded, &row)).cloned().unwrap_or(row)
    };
    clock.downtimes().iter().map(row).collect()
}

fn is_close(recorded: &Downtime, row: &Downtime) -> bool {
    let without_times = |it: &Downtime| Downtime {
        seconds: 0,
        running_seconds: it.running_seconds.map(|_| 0),
        moving_seconds: it.moving_seconds.map(|_| 0),
        ..it.clone()
    };
    without_times(recorded) == without_times(row)
        && row.seconds.saturating_sub(recorded.seconds) < SECONDS.max(recorded.seconds / PARTS)
}
