//! The state of a pod, from its guard, its restore and its etcd.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use planner::PodState;

use crate::k8s::containers::{
    CRASH_LOOP, ETCD_CONTAINER, GUARD_CONTAINER, PULL_CONTAINER, RESTORE_CONTAINER, app_container,
    condition, init_container, is_finished, is_running,
};
use crate::observe::pods::kubelet_message::why_waiting;
use crate::observe::pods::pod_image::image_change;
use crate::observe::pods::{foreign_data, restore};
use crate::observe::scheduler_message::without_preemption;

/// The exit code of `etcd-restore-init guard` if the data that was there is gone.
const DATA_LOST: i32 = 3;

/// The state of the pod, whatever its labels say.
pub fn pod_state(pod: &Pod) -> PodState {
    let since = not_ready_since(pod);
    if is_finished(pod) {
        return PodState::Failed(since);
    }
    let guard = init_container(pod, GUARD_CONTAINER);
    let etcd = app_container(pod, ETCD_CONTAINER);
    let trial = init_container(pod, PULL_CONTAINER);
    if let Some(trial) = trial.filter(|trial| exit_code(trial) != Some(0)) {
        return if is_running(trial) {
            PodState::Pending(pending(pod))
        } else {
            waiting_or_failing(trial, since)
        };
    }
    let Some(guard) = guard else { return PodState::Pending(pending(pod)) };
    if exit_code(guard) == Some(0) {
        if let Some(unfinished) = init_container(pod, RESTORE_CONTAINER).and_then(restore::state) {
            return unfinished;
        }
        if etcd.is_some_and(|etcd| waits_for_other_image(pod, etcd)) {
            return PodState::Pending("etcd is restarting with another image".into());
        }
        return etcd.map_or_else(|| PodState::Pending(pending(pod)), |etcd| main(etcd, since));
    }
    // Not a crash loop, whose message would hide the cause.
    if let Some(why) = foreign_data::refusal(pod) {
        return PodState::Pending(why);
    }
    if exit_code(guard) == Some(DATA_LOST) || last_exit_code(guard) == Some(DATA_LOST) {
        return PodState::DataLost;
    }
    if is_running(guard) {
        return PodState::Gated;
    }
    waiting_or_failing(guard, since)
}

/// Whether etcd has ended and has not started with the image that its pod got. The kubelet reports
/// a back-off then if it started that image in this pod a moment ago, although nothing has crashed
/// since (`doBackOff` in `pkg/kubelet/kuberuntime` of Kubernetes).
fn waits_for_other_image(pod: &Pod, etcd: &ContainerStatus) -> bool {
    let waiting = etcd.state.as_ref().and_then(|state| state.waiting.as_ref());
    let backs_off = waiting.is_some_and(|waiting| waiting.reason.as_deref() == Some(CRASH_LOOP));
    (backs_off || exit_code(etcd).is_some()) && image_change(pod).is_some_and(|it| !it.started)
}

/// The state of the etcd container, once the guard has passed.
fn main(etcd: &ContainerStatus, since: Timestamp) -> PodState {
    let running = etcd.state.as_ref().and_then(|state| state.running.as_ref());
    let Some(running) = running else { return waiting_or_failing(etcd, since) };
    PodState::Running {
        ready: etcd.ready,
        restarts: u32::try_from(etcd.restart_count).unwrap_or_default(),
        since: running.started_at.as_ref().map_or(since, |time| time.0),
    }
}

fn waiting_or_failing(container: &ContainerStatus, since: Timestamp) -> PodState {
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
    match waiting {
        Some(waiting) if waiting.reason.as_deref() == Some(CRASH_LOOP) => {
            PodState::CrashLooping(since)
        }
        Some(_) => PodState::Pending(why_waiting(container).unwrap_or_default()),
        // Kubernetes reports the back-off only for a container that ends repeatedly.
        None => {
            let code =
                exit_code(container).map_or_else(String::new, |code| format!(" with {code}"));
            PodState::Pending(format!("{} exited{code} and is being restarted", container.name))
        }
    }
}

/// Why none of the pod's containers runs yet.
fn pending(pod: &Pod) -> String {
    match condition(pod, "PodScheduled") {
        Some(scheduled) if scheduled.status != "True" => {
            scheduled.message.as_deref().map_or_else(|| "not scheduled".into(), without_preemption)
        }
        Some(_) => "starting".into(),
        None => "not scheduled yet".into(),
    }
}

/// Since when the pod is not ready; its creation time if it never was.
fn not_ready_since(pod: &Pod) -> Timestamp {
    let ready = condition(pod, "Ready").and_then(|ready| ready.last_transition_time.as_ref());
    ready
        .or(pod.metadata.creation_timestamp.as_ref())
        // A pod without any time has just been created.
        .map_or(Timestamp::MAX, |time| time.0)
}

fn exit_code(container: &ContainerStatus) -> Option<i32> {
    Some(container.state.as_ref()?.terminated.as_ref()?.exit_code)
}

fn last_exit_code(container: &ContainerStatus) -> Option<i32> {
    Some(container.last_state.as_ref()?.terminated.as_ref()?.exit_code)
}

#[cfg(test)]
mod tests {
    use crate::k8s::containers::{ETCD_CONTAINER, GUARD_CONTAINER, RESTORE_CONTAINER};
    use crate::observe::pods::fixture::{SINCE, container, exited, pod, running, waiting};
    use crate::observe::pods::state::{DATA_LOST, pod_state};
    use jiff::Timestamp;
    use k8s_openapi::api::core::v1::Pod;
    use planner::PodState;
    use serde_json::{Value, json};

    fn state_of(phase: &str, guard: &(Value, Value), etcd: &(Value, Value)) -> PodState {
        let guard = container(GUARD_CONTAINER, &guard.0, &guard.1);
        let etcd = container(ETCD_CONTAINER, &etcd.0, &etcd.1);
        pod_state(&pod(phase, &guard, &etcd))
    }

    fn since() -> Timestamp {
        SINCE.parse().unwrap()
    }

    #[test]
    fn a_pod_whose_guard_runs_is_gated() {
        let state =
            state_of("Pending", &(running(), json!({})), &(waiting("PodInitializing"), json!({})));
        assert_eq!(state, PodState::Gated);
    }

    #[test]
    fn the_guards_refusal_is_lost_data_between_its_restarts_too() {
        let idle = || (waiting("PodInitializing"), json!({}));
        for guard in [
            (exited(DATA_LOST), json!({})),
            (waiting("CrashLoopBackOff"), exited(DATA_LOST)),
            (running(), exited(DATA_LOST)),
        ] {
            assert_eq!(state_of("Pending", &guard, &idle()), PodState::DataLost, "{guard:?}");
        }
    }

    #[test]
    fn a_guard_that_passed_after_an_earlier_refusal_has_passed() {
        let state = state_of("Running", &(exited(0), exited(DATA_LOST)), &(running(), json!({})));
        assert_eq!(state, PodState::Running { ready: false, restarts: 2, since: since() });
    }

    #[test]
    fn a_guard_that_fails_otherwise_crash_loops() {
        let idle = (waiting("PodInitializing"), json!({}));
        let state = state_of("Pending", &(waiting("CrashLoopBackOff"), exited(1)), &idle);
        assert_eq!(state, PodState::CrashLooping(since()));
    }

    #[test]
    fn an_etcd_that_ended_once_does_not_crash_loop() {
        let state = state_of("Running", &(exited(0), json!({})), &(exited(2), json!({})));
        assert_eq!(state, PodState::Pending("etcd exited with 2 and is being restarted".into()));
    }

    #[test]
    fn an_etcd_that_fails_again_and_again_crash_loops_since_it_was_ready_last() {
        let etcd = (waiting("CrashLoopBackOff"), exited(2));
        let state = state_of("Running", &(exited(0), json!({})), &etcd);
        assert_eq!(state, PodState::CrashLooping(since()));
    }

    #[test]
    fn the_restart_for_another_image_is_no_crash() {
        let restarts = PodState::Pending("etcd is restarting with another image".into());
        let backs_off = || waiting("CrashLoopBackOff");
        for (restarts_before, state, expected) in [
            (2, exited(0), restarts.clone()),
            (2, backs_off(), restarts),
            (2, waiting("ErrImagePull"), PodState::Pending("ErrImagePull".into())),
            // The new image has run.
            (1, backs_off(), PodState::CrashLooping(since())),
        ] {
            let guard = container(GUARD_CONTAINER, &exited(0), &json!({}));
            let mut pod = pod("Running", &guard, &container(ETCD_CONTAINER, &state, &exited(0)));
            let change = json!({"from": "r.test/etcd:v3.6.16", "fromVersion": "3.6.16",
                "since": SINCE, "restarts": restarts_before});
            let noted = pod.metadata.annotations.get_or_insert_default();
            noted.insert(api::names::annotations::IMAGE_CHANGE.into(), change.to_string());
            assert_eq!(pod_state(&pod), expected, "{restarts_before} {state}");
        }
    }

    #[test]
    fn an_image_that_cannot_be_pulled_is_pending_with_its_reason() {
        let etcd = (waiting("ImagePullBackOff"), json!({}));
        let state = state_of("Pending", &(exited(0), json!({})), &etcd);
        assert_eq!(state, PodState::Pending("ImagePullBackOff".into()));
    }

    #[test]
    fn a_successor_that_cannot_run_etcd_says_why() {
        let idle = |name| container(name, &waiting("PodInitializing"), &json!({}));
        for (trial, expected) in
            [(waiting("ErrImagePull"), "ErrImagePull"), (exited(0), "PodInitializing")]
        {
            let mut pod = pod("Pending", &idle(GUARD_CONTAINER), &idle(ETCD_CONTAINER));
            let init = pod.status.as_mut().unwrap().init_container_statuses.as_mut().unwrap();
            init.insert(0, serde_json::from_value(container("trial", &trial, &json!({}))).unwrap());
            assert_eq!(pod_state(&pod), PodState::Pending(expected.into()));
        }
    }

    #[test]
    fn an_evicted_pod_failed_whatever_its_containers_say() {
        let state = state_of("Failed", &(exited(0), json!({})), &(running(), json!({})));
        assert_eq!(state, PodState::Failed(since()));
    }

    #[test]
    fn an_unschedulable_pod_says_why() {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": "orders-0003"},
            "status": {"phase": "Pending", "conditions": [
                {"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available"}
            ]}
        }))
        .unwrap();
        assert_eq!(pod_state(&pod), PodState::Pending("0/3 nodes are available".into()));
    }

    #[test]
    fn a_first_member_has_the_state_of_its_restore_until_that_is_done() {
        let passed = container(GUARD_CONTAINER, &exited(0), &json!({}));
        let idle = container(ETCD_CONTAINER, &waiting("PodInitializing"), &json!({}));
        let mut pod = pod("Pending", &passed, &idle);
        let mut with = |restore: Value| {
            let status = pod.status.as_mut().unwrap().init_container_statuses.as_mut().unwrap();
            status.truncate(1);
            status.push(
                serde_json::from_value(container(RESTORE_CONTAINER, &restore, &json!({}))).unwrap(),
            );
            pod_state(&pod)
        };
        let report = r#"{"reason":"Damaged","message":"why","fault":"backup","retryable":false}"#;
        let refused = json!({"terminated": {"exitCode": 3, "message": report}});
        assert_eq!(with(refused), PodState::RestoreRefused("why".into()));
        assert!(matches!(with(running()), PodState::Pending(_)));
        assert_eq!(with(exited(0)), PodState::Pending("PodInitializing".into()));
    }
}
