//! The places at which tests end the operator: before and after each step, by the step's name. Other fault points are
//! between the calls of a step. The crate `fault` lists all of them and does nothing in a release build.

use planner::{PodData, RecordChange, RestoreStage, Step};

use crate::metrics::step_name;

/// The step is decided, and nothing of it is done.
pub fn before(step: &Step) {
    fault::point(&format!("before-{}", name(step)));
}

/// The step is done or has failed, and the status does not say so yet.
pub fn after(step: &Step) {
    fault::point(&format!("after-{}", name(step)));
}

/// The name of the metric label in lower case, `delete-pod` for `DeletePod`. Restores have a name for each stage.
fn name(step: &Step) -> String {
    match step {
        Step::CreatePod { data: PodData::Backup(_), .. } => "create-restored".to_owned(),
        Step::SaveRecord(RecordChange::Restore(restore)) => match restore.stage {
            RestoreStage::Saving { .. } => "record-saving".to_owned(),
            RestoreStage::Restoring { .. } => "record-restoring".to_owned(),
        },
        step => {
            let mut name = String::new();
            for letter in step_name(step).chars() {
                if letter.is_ascii_uppercase() && !name.is_empty() {
                    name.push('-');
                }
                name.push(letter.to_ascii_lowercase());
            }
            name
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use fault::Program;
    use planner::{
        BackupRef, FailedTemplate, Image, Restore, RestoreCause, Rollout, RunningCluster,
    };

    use super::*;

    fn backup() -> BackupRef {
        BackupRef {
            id: "b".into(),
            manifest_digest: "ab".into(),
            location: "s3://backups".into(),
            revision: 42,
            applied: None,
            cluster_id: None,
            finished: "2026-11-24T03:00:09Z".parse().unwrap(),
        }
    }

    fn image() -> Image {
        Image { reference: "r.test/etcd:v3.6.16".into(), version: "3.6.16".parse().unwrap() }
    }

    fn upgrade() -> Rollout {
        Rollout {
            from: image(),
            to: image(),
            template: None,
            began: "2026-11-24T03:00:09Z".parse().unwrap(),
            attempt: 0,
            backup: None,
            rolling: false,
            again: BTreeSet::new(),
            replaced: BTreeSet::new(),
            recreating: None,
            size: None,
            stopped: None,
        }
    }

    /// One step of each kind. If a kind is missing here, [`name`] does not compile without it.
    fn steps() -> Vec<Step> {
        let stages = [
            RestoreStage::Saving { survivor: 2, order: 0 },
            RestoreStage::Restoring { backup: backup(), saved: None },
        ];
        let record = |stage| {
            let cause = RestoreCause::Recovery(1);
            Step::SaveRecord(RecordChange::Restore(Restore {
                cause,
                first: 4,
                stage,
                refused: [].into(),
            }))
        };
        let others = [
            Step::CreatePod { number: 1, data: PodData::Empty },
            Step::CreatePod { number: 1, data: PodData::Backup(backup()) },
            Step::CreatePod {
                number: 2,
                data: PodData::Members { initial: [1, 2].into(), instead_of: None },
            },
            Step::MarkHasData { number: 1 },
            Step::SaveRecord(RecordChange::Served(7)),
            Step::DeletePod { number: 1 },
            Step::AddLearner { number: 2 },
            Step::PromoteLearner { id: 9, number: 2 },
            Step::RemoveMember { id: 9, number: 2 },
            Step::MoveLeader { to: 9, number: 2 },
            Step::RemoveOldMember { id: 9 },
            Step::SaveRecord(RecordChange::Adoption(RunningCluster {
                cluster_id: 7,
                version: image().version,
                members: BTreeMap::new(),
            })),
            Step::SaveRecord(RecordChange::AdoptionFinished),
            Step::OrderBackup { id: "o".into(), member: Some(2) },
            Step::FinishRestore { cluster_id: 7, number: 4 },
            Step::SaveRecord(RecordChange::RecoveryCancelled),
            Step::CreatePod {
                number: 2,
                data: PodData::Volume { initial: [1, 2].into(), marked: true },
            },
            Step::RecreatePod { number: 2, image: None },
            Step::DeleteVolume { number: 2 },
            Step::SaveRecord(RecordChange::Rollout(upgrade())),
            Step::SaveRecord(RecordChange::FailedTemplate(FailedTemplate {
                template: "00ff".into(),
                why: "w".into(),
            })),
            Step::OrderBackup { id: "o".into(), member: None },
            Step::SetImage { number: 1, image: image(), again: false },
            Step::ConfirmImage { number: 1 },
            Step::SaveRecord(RecordChange::RolloutFinished(image().version)),
            Step::Compact { revision: 9 },
            Step::Defragment { number: 1 },
            Step::SaveRecord(RecordChange::Hibernation(None)),
            Step::SaveRecord(RecordChange::InPlace(None)),
            Step::SetFrozen(true),
            Step::SetFrozen(false),
            Step::SetSourceFrozen(true),
            Step::SetSourceFrozen(false),
            Step::ClearAlarm(planner::Alarm { member: 9, kind: planner::AlarmKind::NoSpace }),
        ];
        stages.map(record).into_iter().chain(others).collect()
    }

    #[test]
    fn every_step_has_points_that_are_listed() {
        let listed: BTreeSet<String> = Program::Operator.points().into_iter().collect();
        let around =
            |step: &Step| ["before", "after"].map(|moment| format!("{moment}-{}", name(step)));
        let taken: BTreeSet<String> = steps().iter().flat_map(around).collect();
        assert_eq!(taken.difference(&listed).collect::<Vec<_>>(), [""; 0]);
    }

    /// A test would wait in vain for a point that is listed and never reached. This reads source text, since only a
    /// soak of many hours reaches every point.
    #[test]
    fn every_point_that_is_listed_is_somewhere_in_the_operator() {
        let sources = [
            include_str!("step/mod.rs"),
            include_str!("step/pods.rs"),
            include_str!("../controllers/report.rs"),
            include_str!("drill.rs"),
            include_str!("image_pull.rs"),
            include_str!("objects.rs"),
            include_str!("restore_server.rs"),
        ]
        .concat();
        let of_steps: BTreeSet<String> = steps().iter().map(name).collect();
        for point in Program::Operator.points() {
            let step = point.strip_prefix("before-").or_else(|| point.strip_prefix("after-"));
            let is_of_step = step.is_some_and(|step| of_steps.contains(step));
            let is_called = sources.contains(&format!("fault::point(\"{point}\")"));
            assert!(is_of_step || is_called, "{point}");
        }
    }
}
