//! Why a container does not run: how it ended, or why the kubelet does not start it.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use planner::{NOT_STARTED, StartFailure};

use crate::k8s::containers::{
    ETCD_CONTAINER, GUARD_CONTAINER, app_container, condition, init_container,
};
use crate::observe::pods::etcd_log;
use crate::observe::pods::kubelet_message::why_waiting;

/// Reasons for which a kubelet refuses a pod on every node (`pkg/kubelet/sysctl` and
/// `pkg/security/apparmor` of Kubernetes).
const FORBIDDEN: [&str; 2] = ["SysctlForbidden", "AppArmor"];
/// From this exit code on, a signal ended the process.
const SIGNALLED: i32 = 128;

/// Why etcd does not start in this pod, or ends before the pod is ready. Later failures do not
/// count, since the pod has shown that it can run.
pub fn start_failure(pod: &Pod) -> Option<StartFailure> {
    let status = pod.status.as_ref()?;
    let since = |type_: &str| changed(pod, type_).unwrap_or(Timestamp::MAX);
    let refusal = status.reason.as_deref().filter(|reason| FORBIDDEN.contains(reason));
    if let Some(reason) = refusal {
        let words = [Some(reason), status.message.as_deref()];
        let why = words.into_iter().flatten().collect::<Vec<_>>().join(": ");
        return Some(StartFailure { why, since: Timestamp::MIN, ended: true });
    }
    if was_ready(pod) {
        return None;
    }
    if let Some(why) = status.init_container_statuses.iter().flatten().find_map(not_started) {
        return Some(StartFailure { why, since: since("PodScheduled"), ended: false });
    }
    let guard = init_container(pod, GUARD_CONTAINER);
    if let Some(guard) = guard.filter(|guard| has_failed(guard)) {
        return Some(StartFailure {
            why: exit_message(guard),
            since: since("PodScheduled"),
            ended: true,
        });
    }
    let etcd = app_container(pod, ETCD_CONTAINER)?;
    if etcd.state.as_ref().is_some_and(|state| state.running.is_some()) {
        return None;
    }
    if let Some(why) = not_started(etcd) {
        return Some(StartFailure { why, since: since("Initialized"), ended: false });
    }
    let end = last_end(etcd).filter(|_| !ended_with_its_node(etcd))?;
    let since = end.finished_at.as_ref().map_or(Timestamp::MAX, |time| time.0);
    Some(StartFailure { why: exit_message(etcd), since, ended: true })
}

/// Whether the guard cannot do its work and waits for a restart. It reports lost and foreign data by
/// other exit codes.
fn has_failed(guard: &ContainerStatus) -> bool {
    let waits = guard.state.as_ref().is_some_and(|state| state.waiting.is_some());
    waits && last_end(guard).is_some_and(|end| end.exit_code == 1)
}

/// Whether the pod was ready after its init containers had ended. Before that, `Ready` is false
/// from the pod's creation on.
pub fn was_ready(pod: &Pod) -> bool {
    let (ready, initialized) = (changed(pod, "Ready"), changed(pod, "Initialized"));
    ready.zip(initialized).is_some_and(|(ready, initialized)| ready > initialized)
}

/// Whether the pod has been unready for longer than an election or a restart takes.
pub fn is_long_unready(pod: &Pod) -> bool {
    condition(pod, "Ready").is_some_and(|it| it.status == "False")
        && changed(pod, "Ready")
            .is_some_and(|at| crate::clock::now().duration_since(at).as_mins() >= 1)
}

fn changed(pod: &Pod, type_: &str) -> Option<Timestamp> {
    condition(pod, type_)?.last_transition_time.as_ref().map(|time| time.0)
}

/// Whether nothing observed the container's end, since its node was off (`unknownExitReason` in
/// containerd's `internal/cri/server/helpers.go`).
pub fn ended_with_its_node(etcd: &ContainerStatus) -> bool {
    let end = last_end(etcd);
    end.is_some_and(|end| end.exit_code == 255 && end.reason.as_deref() == Some("Unknown"))
}

fn last_end(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let states = [&container.state, &container.last_state];
    states.into_iter().find_map(|state| state.as_ref()?.terminated.as_ref())
}

pub fn not_started(container: &ContainerStatus) -> Option<String> {
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    let reason = waiting.reason.as_deref()?;
    why_waiting(container).filter(|_| NOT_STARTED.contains(&reason))
}

pub fn last_ending(pod: &Pod) -> Option<String> {
    app_container(pod, ETCD_CONTAINER).filter(|etcd| last_end(etcd).is_some()).map(exit_message)
}

pub fn exit_message(container: &ContainerStatus) -> String {
    let Some(end) = last_end(container) else { return format!("{} ended", container.name) };
    // The log does not say what killed the process.
    if let Some(reason) = end.reason.as_deref().filter(|reason| *reason == "OOMKilled") {
        return format!("{} ran out of memory ({reason})", container.name);
    }
    let message = end.message.as_deref().map(str::trim).filter(|message| !message.is_empty());
    // etcd's message is the end of its log.
    let is_log = container.name == ETCD_CONTAINER;
    let message = message.filter(|_| end.exit_code < SIGNALLED);
    let why =
        if is_log { message.and_then(etcd_log::last_error) } else { message.map(str::to_owned) };
    match why {
        Some(message) => format!("{} exited with {}: {message}", container.name, end.exit_code),
        None => format!("{} exited with {}", container.name, end.exit_code),
    }
}

/// Whether the pod is unlikely to start without help. The scheduler gets a minute.
pub fn cannot_start(pod: &Pod, now: Timestamp) -> bool {
    let obstacles = [
        "CreateContainerConfigError",
        "ErrImageNeverPull",
        "ErrImagePull",
        "ImagePullBackOff",
        "InvalidImageName",
    ];
    let Some(status) = pod.status.as_ref().filter(|_| pod.metadata.deletion_timestamp.is_none())
    else {
        return false;
    };
    let created = pod.metadata.creation_timestamp.as_ref();
    let is_late = created.is_some_and(|it| now.duration_since(it.0).as_mins() >= 1);
    let containers =
        status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let mut waits =
        containers.filter_map(|it| it.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    is_late && pod.spec.as_ref().is_some_and(|it| it.node_name.is_none())
        || waits.any(|it| obstacles.contains(&it))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A pod whose init containers ended at 10:00:05, and whose `Ready` condition changed at
    /// `ready`.
    fn pod(guard: &Value, etcd: &Value, ready: &str) -> Pod {
        let container = |name: &str, of: &Value| {
            let mut all = json!({"name": name, "image": "", "imageID": "", "ready": false,
                "restartCount": 1});
            all.as_object_mut().unwrap().extend(of.as_object().unwrap().clone());
            all
        };
        let condition = |type_: &str, time: &str| json!({"type": type_, "status": "True", "lastTransitionTime": time});
        serde_json::from_value(json!({
            "metadata": {},
            "status": {
                "conditions": [condition("Initialized", "2026-11-24T10:00:05Z"), condition("Ready", ready)],
                "initContainerStatuses": [container("guard", guard)],
                "containerStatuses": [container("etcd", etcd)],
            },
        }))
        .unwrap()
    }

    fn ended(code: i32, reason: &str) -> Value {
        json!({"terminated": {"exitCode": code, "reason": reason,
            "message": r#"{"level":"warn","msg":"failed to verify flags","error":"parse error"}"#}})
    }

    const NEVER: &str = "2026-11-24T10:00:01Z";
    const ONCE: &str = "2026-11-24T10:00:09Z";

    #[test]
    fn only_a_pod_that_was_never_ready_fails() {
        let backs_off = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        let crashed = |code, reason| json!({"state": backs_off, "lastState": ended(code, reason)});
        let waits = |reason: &str| json!({"state": {"waiting": {"reason": reason}}});
        let done = json!({"state": {"terminated": {"exitCode": 0}}});
        let runs = json!({"state": {"running": {}}, "lastState": ended(1, "Error")});
        let flags = "etcd exited with 1: failed to verify flags: parse error";
        for (guard, etcd, ready, expected) in [
            (&done, crashed(1, "Error"), NEVER, Some((flags, true))),
            (
                &done,
                crashed(137, "OOMKilled"),
                NEVER,
                Some(("etcd ran out of memory (OOMKilled)", true)),
            ),
            (&done, crashed(137, "Error"), NEVER, Some(("etcd exited with 137", true))),
            (&done, crashed(1, "Error"), ONCE, None),
            // The node was off.
            (&done, crashed(255, "Unknown"), NEVER, None),
            (&done, runs, NEVER, None),
            (&done, waits("CreateContainerError"), NEVER, Some(("CreateContainerError", false))),
            (&done, waits("PodInitializing"), NEVER, None),
            (
                &json!({"state": backs_off, "lastState": {"terminated": {"exitCode": 1,
                    "message": "its folder cannot be read"}}}),
                waits("PodInitializing"),
                NEVER,
                Some(("guard exited with 1: its folder cannot be read", true)),
            ),
            (
                &json!({"state": backs_off, "lastState": {"terminated": {"exitCode": 3}}}),
                waits("PodInitializing"),
                NEVER,
                None,
            ),
            (&crashed(4, "Error"), waits("PodInitializing"), NEVER, None),
            (&waits("ErrImagePull"), waits("PodInitializing"), ONCE, None),
            (
                &waits("ImagePullBackOff"),
                waits("PodInitializing"),
                NEVER,
                Some(("ImagePullBackOff", false)),
            ),
        ] {
            let seen = start_failure(&pod(guard, &etcd, ready));
            let seen = seen.as_ref().map(|it| (it.why.as_str(), it.ended));
            assert_eq!(seen, expected, "{guard} {etcd} {ready}");
        }
    }

    #[test]
    fn a_pod_that_every_kubelet_refuses_fails_and_one_without_room_on_its_node_does_not() {
        let refused = |reason: &str| -> Pod {
            let status =
                json!({"phase": "Failed", "reason": reason, "message": "forbidden sysctl"});
            serde_json::from_value(json!({"metadata": {}, "status": status})).unwrap()
        };
        let why = start_failure(&refused("SysctlForbidden")).unwrap().why;
        assert_eq!(why, "SysctlForbidden: forbidden sysctl");
        assert_eq!(start_failure(&refused("OutOfcpu")), None);
    }
}
