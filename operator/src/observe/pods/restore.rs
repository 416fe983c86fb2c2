//! The progress of the restore into a first member: from the state of the container that restores
//! the data, and from the line that it writes when it ends.

use api::init_protocol::restore_report::{Fault, RestoreReport};
use api::names::reason::Reason;
use k8s_openapi::api::core::v1::{ContainerState, ContainerStateTerminated, ContainerStatus, Pod};
use planner::PodState;

use crate::k8s::containers::{RESTORE_CONTAINER, init_container};
use crate::observe::pods::kubelet_message::why_waiting;

/// The pod's state until its data is restored; none after that.
///
/// Only a backup that is damaged, gone or of an unknown format is refused, since an older one may
/// work. Every other failure (of the store, the disk, the connection to the sidecar, or a version
/// that does not fit) is retried in this pod, or after the user has changed the spec.
pub fn state(restore: &ContainerStatus) -> Option<PodState> {
    let (now, last) = (restore.state.as_ref(), restore.last_state.as_ref());
    if now.and_then(exit_code) == Some(0) {
        return None;
    }
    // The report of an earlier run does not say why the last one ended.
    let ended = [now, last].into_iter().flatten().find_map(|state| state.terminated.as_ref());
    let Some(ended) = ended else { return Some(PodState::Pending(beginning(restore))) };
    let report = report(ended);
    if let Some(report) = report.as_ref().filter(|report| is_refusal(report)) {
        return Some(PodState::RestoreRefused(report.message.clone()));
    }
    let how =
        if now.is_some_and(|now| now.running.is_some()) { "will be retried" } else { "failed" };
    let why = report.map_or_else(|| without_report(ended), |report| report.message);
    Some(PodState::Pending(format!("the restore {how}: {why}")))
}

/// The condition's reason for a restore that fails and is retried. None while it does not fail, and
/// for a backup that is refused.
pub fn failure_reason(pod: &Pod) -> Option<Reason> {
    let restore = init_container(pod, RESTORE_CONTAINER)?;
    let mut states = [&restore.state, &restore.last_state].into_iter().flatten();
    let ended = states.find_map(|state| state.terminated.as_ref())?;
    if ended.exit_code == 0 {
        return None;
    }
    let report = report(ended).unwrap_or_default();
    let reason = match report.fault {
        Some(Fault::Store) => Reason::RestoreStoreFails,
        Some(Fault::Disk) => Reason::RestoreDiskFails,
        Some(Fault::Target) => Reason::RestoreVersionUnfit,
        _ => Reason::RestoreFails,
    };
    (!is_refusal(&report)).then_some(reason)
}

/// Why the restore has failed three times in this pod. With the kubelet's back-off that takes at least ten seconds.
pub fn repeated_failure(pod: &Pod) -> Option<String> {
    let restore = init_container(pod, RESTORE_CONTAINER)?;
    let is_running = restore.state.as_ref().is_some_and(|state| state.running.is_some());
    match state(restore) {
        Some(PodState::Pending(why)) if restore.restart_count >= 2 && !is_running => Some(why),
        _ => None,
    }
}

/// The report of a restore that has succeeded.
pub fn report_of(pod: &Pod) -> RestoreReport {
    end_of_restore(pod).and_then(report).unwrap_or_default()
}

/// The warning of that report about an alarm, such as `NOSPACE`.
pub fn warning_about(pod: &Pod, alarm: &str) -> Option<String> {
    let message: serde_json::Value =
        serde_json::from_str(end_of_restore(pod)?.message.as_deref()?).ok()?;
    let position = message.get("alarmRemarks")?.get(alarm)?.as_u64()?;
    report_of(pod).remarks.into_iter().nth(position.try_into().ok()?)
}

fn end_of_restore(pod: &Pod) -> Option<&ContainerStateTerminated> {
    init_container(pod, RESTORE_CONTAINER)?.state.as_ref()?.terminated.as_ref()
}

/// Whether this backup can never be restored.
fn is_refusal(report: &RestoreReport) -> bool {
    report.fault == Some(Fault::Backup) && !report.retryable
}

/// A message for a container that was ended before it could report anything, such as by its memory
/// limit.
fn without_report(ended: &ContainerStateTerminated) -> String {
    let reason = ended.reason.as_deref().unwrap_or("Unknown");
    format!("it exited without a message ({reason}, exit code {})", ended.exit_code)
}

fn beginning(restore: &ContainerStatus) -> String {
    if restore.state.as_ref().is_some_and(|state| state.running.is_some()) {
        return "its backup is being fetched, checked and restored".into();
    }
    let why = why_waiting(restore).filter(|why| !why.is_empty());
    why.unwrap_or_else(|| "the restore is starting".into())
}

fn exit_code(state: &ContainerState) -> Option<i32> {
    Some(state.terminated.as_ref()?.exit_code)
}

fn report(ended: &ContainerStateTerminated) -> Option<RestoreReport> {
    serde_json::from_str(ended.message.as_deref()?.trim()).ok()
}

#[cfg(test)]
mod tests {
    use crate::observe::pods::restore;
    use serde_json::{Value, json};

    use super::*;

    fn container(state: &Value, last: &Value) -> ContainerStatus {
        serde_json::from_value(json!({
            "name": "restore", "image": "i", "imageID": "", "ready": false, "restartCount": 1,
            "state": state, "lastState": last,
        }))
        .unwrap()
    }

    fn ended(code: i32, report: &Value) -> Value {
        json!({"terminated": {"exitCode": code, "message": format!("{report}\n")}})
    }

    fn refusal(fault: &str, retryable: bool) -> Value {
        let report =
            json!({"reason": "R", "message": "why", "retryable": retryable, "fault": fault});
        ended(if retryable { 1 } else { 3 }, &report)
    }

    #[test]
    fn only_the_backup_itself_is_refused() {
        let refused = PodState::RestoreRefused("why".into());
        let idle = json!({});
        assert_eq!(state(&container(&refusal("backup", false), &idle)), Some(refused.clone()));
        for (fault, retryable) in
            [("backup", true), ("store", false), ("disk", true), ("target", false), ("new", false)]
        {
            let got = state(&container(&refusal(fault, retryable), &idle));
            let expected = PodState::Pending("the restore failed: why".into());
            assert_eq!(got, Some(expected), "{fault} {retryable}");
        }
    }

    #[test]
    fn the_remarks_of_a_restore_are_read_from_its_last_line() {
        let report = json!({"reason": "Restored", "message": "m", "remarks": ["it was full"]});
        let restore = container(&ended(0, &report), &json!({}));
        let pod = |restore: &[ContainerStatus]| -> Pod {
            serde_json::from_value(json!({"status": {"initContainerStatuses": restore}})).unwrap()
        };
        assert_eq!(report_of(&pod(&[restore])).remarks, ["it was full"]);
        assert_eq!(report_of(&pod(&[])), RestoreReport::default());
    }

    #[test]
    fn a_refusal_counts_between_the_restarts_too() {
        let refused = refusal("backup", false);
        for now in [json!({"waiting": {"reason": "CrashLoopBackOff"}}), json!({"running": {}})] {
            let got = state(&container(&now, &refused));
            assert_eq!(got, Some(PodState::RestoreRefused("why".into())), "{now}");
        }
    }

    #[test]
    fn the_report_of_an_earlier_run_does_not_count_for_one_that_was_killed() {
        let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
        for earlier in [refusal("store", true), refusal("backup", false)] {
            let Some(PodState::Pending(words)) = state(&container(&killed, &earlier)) else {
                panic!("{earlier}")
            };
            assert_eq!(
                words,
                "the restore failed: it exited without a message (OOMKilled, exit code 137)"
            );
        }
        let waiting =
            json!({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 5m0s"}});
        let Some(PodState::Pending(words)) = state(&container(&waiting, &killed)) else { panic!() };
        assert!(words.contains("OOMKilled"), "{words}");
    }

    #[test]
    fn the_cause_of_a_failure_is_the_reason_until_the_restore_succeeds() {
        let failure_reason = |now: &Value, last: &Value| {
            let status = json!({"initContainerStatuses": [container(now, last)]});
            restore::failure_reason(
                &serde_json::from_value(json!({"metadata": {}, "status": status})).unwrap(),
            )
        };
        let idle = json!({});
        for (fault, reason) in [
            ("store", Some(Reason::RestoreStoreFails)),
            ("disk", Some(Reason::RestoreDiskFails)),
            ("target", Some(Reason::RestoreVersionUnfit)),
            ("dataDir", Some(Reason::RestoreFails)),
            ("backup", None),
        ] {
            assert_eq!(failure_reason(&refusal(fault, false), &idle), reason, "{fault}");
            let again = failure_reason(&json!({"running": {}}), &refusal(fault, false));
            assert_eq!(again, reason, "{fault}, and it is tried again");
        }
        let done = ended(0, &json!({"reason": "Restored", "message": "done"}));
        assert_eq!(failure_reason(&done, &refusal("store", true)), None);
        assert_eq!(failure_reason(&json!({"running": {}}), &idle), None);
    }

    #[test]
    fn the_progress_of_a_restore_is_reported() {
        let running = state(&container(&json!({"running": {}}), &json!({})));
        let Some(PodState::Pending(words)) = running else { panic!("{running:?}") };
        assert!(words.contains("being fetched"), "{words}");
        let again = state(&container(&json!({"running": {}}), &refusal("store", true)));
        assert_eq!(again, Some(PodState::Pending("the restore will be retried: why".into())));
        let pulling =
            state(&container(&json!({"waiting": {"reason": "ErrImagePull"}}), &json!({})));
        assert_eq!(pulling, Some(PodState::Pending("ErrImagePull".into())));
    }

    #[test]
    fn no_pod_waits_for_a_restore_that_has_succeeded() {
        let done = ended(0, &json!({"reason": "Restored", "message": "done"}));
        assert_eq!(state(&container(&done, &refusal("store", true))), None);
    }
}
