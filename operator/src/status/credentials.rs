//! Records when root's password has changed. Pure.
//!
//! A restored etcd has the password of its backup, so a recovery from an earlier one would lock the operator out.

use api::resources::status::CredentialsRecord;
use jiff::Timestamp;

use crate::k8s::seconds;
use crate::observe::state::ClusterState;

/// The record after this reconcile. A new password counts once etcd accepts it, because only then can a backup have it.
pub fn observed(
    before: Option<CredentialsRecord>,
    current: &ClusterState,
    now: Timestamp,
) -> Option<CredentialsRecord> {
    current.cluster.spec.backup.as_ref()?;
    let is_accepted = current.members().is_some() && !current.refuses_operator();
    match current.certificates.user_fingerprint.as_deref().filter(|_| is_accepted) {
        Some(fingerprint) => Some(with_fingerprint(before, fingerprint, now)),
        None => before,
    }
}

/// The first fingerprint is no change, or an upgrade of the operator would back up every cluster.
pub(super) fn with_fingerprint(
    before: Option<CredentialsRecord>,
    fingerprint: &str,
    now: Timestamp,
) -> CredentialsRecord {
    let has_changed = before.as_ref().is_some_and(|before| before.fingerprint != fingerprint);
    let mut record = before.unwrap_or_default();
    fingerprint.clone_into(&mut record.fingerprint);
    if has_changed {
        record.changed = Some(seconds(now));
    }
    record
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use planner::{MemberPod, Membership, NodeState, PodRole, PodState};
    use serde_json::json;

    use super::*;
    use crate::observe::state::fixture::state;
    use crate::status::alarms;

    /// A cluster with backups, whose etcd accepts the password with this fingerprint.
    fn accepting(fingerprint: &str) -> ClusterState {
        let spec = json!({"size": 1, "backup": {"pv": {"volumeSizeInMB": 64}}});
        let mut current = state(&spec, &json!({}));
        current.observed = alarms::tests::current("").observed;
        Arc::make_mut(&mut current.certificates).user_fingerprint = Some(fingerprint.into());
        current
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn record(fingerprint: &str, changed: Option<i64>) -> CredentialsRecord {
        CredentialsRecord { fingerprint: fingerprint.into(), changed: changed.map(at).map(seconds) }
    }

    #[test]
    fn the_first_accepted_password_is_recorded_but_not_as_a_change() {
        assert_eq!(observed(None, &accepting("old"), at(10)), Some(record("old", None)));
    }

    #[test]
    fn a_new_password_does_not_count_while_etcd_refuses_it_or_does_not_answer() {
        let (mut refusing, mut silent) = (accepting("new"), accepting("new"));
        let pod = MemberPod {
            role: PodRole::Seed,
            terminating: false,
            shutting_down: false,
            marked: true,
            published: true,
            node: NodeState::Ready,
            state: PodState::AuthRequired { ready: true },
        };
        refusing.observed.pods.insert(3, pod);
        silent.observed.membership = Membership::Unknown;
        let before = Some(record("old", None));
        assert_eq!(observed(before.clone(), &refusing, at(10)), before);
        assert_eq!(observed(before.clone(), &silent, at(10)), before);
    }

    #[test]
    fn a_changed_password_keeps_the_time_at_which_etcd_first_accepted_it() {
        let mut recorded = Some(record("old", None));
        for (fingerprint, now, changed) in [("new", 10, 10), ("new", 20, 10), ("newer", 30, 30)] {
            recorded = observed(recorded, &accepting(fingerprint), at(now));
            assert_eq!(recorded, Some(record(fingerprint, Some(changed))), "at {now}");
        }
    }
}
