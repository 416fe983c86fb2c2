//! How long the operator waits for a member's answer.
//!
//! etcd accepts connections as soon as it runs, but answers no client until it has published its
//! name. Without a quorum it never does. A new member publishes its name at once or after seven
//! seconds, each about as often. It gets a snapshot from the leader once the raft log was
//! compacted, from the hundredth entry on. If that snapshot contains the entry with the member's
//! name, the member never applies the entry. It publishes its name again after its request timeout
//! of 5 s and two election timeouts (`publishV3` in etcd 3.7.3, `server/etcdserver/server.go`). No
//! flag changes that.
//!
//! The operator does not wait for such a member, since the answers of all others would wait too.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;

use crate::certificates::connections::ANSWER_TIMEOUT;
use crate::k8s::containers::{ETCD_CONTAINER, GUARD_CONTAINER, app_container, init_container};

/// The timeout for a member that may not be able to answer yet. The next reconcile asks it again.
const STARTING: Duration = Duration::from_millis(200);
/// A member counts as new for this long. Its node's clock may be off by as much. The planner waits
/// longer than this before it calls a member failed, so no member is replaced because of the short
/// timeout.
const STARTS_FOR: SignedDuration = SignedDuration::from_secs(10);

pub fn for_pod(pod: &Pod, now: Timestamp) -> Duration {
    let is_new = started(pod).is_some_and(|since| now.duration_since(since).abs() < STARTS_FOR);
    if is_new { STARTING } else { ANSWER_TIMEOUT }
}

/// When the pod's etcd was started, unless the pod is ready. The kubelet reports that up to a
/// second late, but it has reported the end of the guard before.
fn started(pod: &Pod) -> Option<Timestamp> {
    let etcd = app_container(pod, ETCD_CONTAINER).filter(|it| !it.ready)?;
    if let Some(running) = etcd.state.as_ref().and_then(|state| state.running.as_ref()) {
        return running.started_at.as_ref().map(|time| time.0);
    }
    let ended = init_container(pod, GUARD_CONTAINER)?.state.as_ref()?.terminated.as_ref()?;
    ended.finished_at.as_ref().map(|time| time.0)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const NOW: &str = "2026-11-24T10:00:00Z";

    fn timeout(ready: bool, etcd: &Value, guard: &Value) -> Duration {
        let container = |name: &str, state: &Value| {
            json!([{
                "name": name, "ready": ready, "restartCount": 0, "image": "", "imageID": "", "state": state,
            }])
        };
        let status = json!({
            "containerStatuses": container(ETCD_CONTAINER, etcd),
            "initContainerStatuses": container(GUARD_CONTAINER, guard),
        });
        let pod = json!({"metadata": {}, "status": status});
        for_pod(&serde_json::from_value(pod).unwrap(), NOW.parse().unwrap())
    }

    #[test]
    fn only_a_member_that_has_just_started_has_the_short_timeout() {
        let running = |since: &str| json!({"running": {"startedAt": since}});
        let ended = |at: &str| json!({"terminated": {"exitCode": 0, "finishedAt": at}});
        let (new, old) = ("2026-11-24T09:59:55Z", "2026-11-24T09:59:40Z");
        let waiting = json!({"waiting": {"reason": "PodInitializing"}});
        for (ready, etcd, guard, expected) in [
            (false, running(new), ended(old), STARTING),
            (false, running(old), ended(old), ANSWER_TIMEOUT),
            (true, running(new), ended(old), ANSWER_TIMEOUT),
            (false, waiting.clone(), ended(new), STARTING),
            (false, waiting.clone(), ended(old), ANSWER_TIMEOUT),
            (false, waiting, running(new), ANSWER_TIMEOUT),
        ] {
            assert_eq!(timeout(ready, &etcd, &guard), expected, "{etcd} {guard}");
        }
        assert_eq!(for_pod(&Pod::default(), NOW.parse().unwrap()), ANSWER_TIMEOUT);
    }
}
