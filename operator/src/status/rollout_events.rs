//! Events about upgrades.

use planner::names::ClusterName;
use planner::{Plan, RecordChange, Step};

use crate::k8s::events::ClusterEvent;

/// The Event for a finished step of an upgrade. Steps that only write the operator's own records have none.
pub fn event(step: &Step, plan: &Plan, cluster: &ClusterName) -> Option<ClusterEvent> {
    let (warning, reason, number) = match step {
        Step::SaveRecord(RecordChange::Rollout(upgrade)) if upgrade.stopped.is_some() => {
            (true, "UpgradeStopped", None)
        }
        Step::SaveRecord(RecordChange::Rollout(upgrade)) if !upgrade.again.is_empty() => {
            (true, "UpgradeRepeated", None)
        }
        Step::SaveRecord(RecordChange::Rollout(upgrade)) if upgrade.rolling => {
            (false, "MemberUpgrading", Some(upgrade.recreating?))
        }
        Step::SaveRecord(RecordChange::Rollout(_)) => (false, "UpgradeBegun", None),
        Step::SaveRecord(RecordChange::FailedTemplate(_)) => (true, "UpgradeStopped", None),
        Step::OrderBackup { member: None, .. } => (false, "BackupOrdered", None),
        Step::SetImage { number, .. } => (false, "MemberUpgrading", Some(*number)),
        Step::ConfirmImage { number } => (false, "MemberUpgraded", Some(*number)),
        Step::SaveRecord(RecordChange::RolloutFinished(_)) => (false, "Upgraded", None),
        _ => return None,
    };
    let pod = number.map(|number| cluster.member(number));
    Some(ClusterEvent { warning, reason, note: plan.message.clone(), pod })
}

#[cfg(test)]
mod tests {
    use planner::{Image, Phase, Requeue, Rollout};

    use super::*;

    #[test]
    fn a_stopped_upgrade_is_a_warning_and_a_changed_member_names_its_pod() {
        let image = |version: &str| Image {
            reference: format!("r.test/etcd:v{version}"),
            version: version.parse().unwrap(),
        };
        let stopped = Rollout {
            from: image("3.6.16"),
            to: image("3.7.3"),
            template: None,
            began: "2026-11-24T03:00:09Z".parse().unwrap(),
            attempt: 0,
            backup: None,
            rolling: true,
            again: [].into(),
            replaced: [].into(),
            recreating: None,
            size: None,
            stopped: Some("why".into()),
        };
        let plan = Plan {
            phase: Phase::Upgrading,
            message: "as planned".into(),
            step: None,
            ..Plan::wait(planner::Phase::Running, Requeue::Soon, "")
        };
        let cluster = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let event_of = |step: &Step| event(step, &plan, &cluster).unwrap();
        let warning = event_of(&Step::SaveRecord(RecordChange::Rollout(stopped)));
        assert!(warning.warning && warning.reason == "UpgradeStopped");
        let change = event_of(&Step::SetImage { number: 3, image: image("3.7.3"), again: false });
        assert_eq!(change.pod.as_deref(), Some("orders-0003"));
        assert_eq!(event(&Step::DeletePod { number: 3 }, &plan, &cluster), None);
    }
}
