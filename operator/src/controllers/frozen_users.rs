//! Warns about etcd's users and roles during a freeze, which stops only the writes of keys.

use etcd::MemberClient;
use planner::version::Version;
use planner::{Observed, RecordChange, Step};

use crate::controllers::context::Context;
use crate::k8s::events::ClusterEvent;
use crate::observe::state::ClusterState;

/// Publishes the warning that this finished step calls for, if any.
pub async fn warn(step: &Step, current: &ClusterState, ctx: &Context) {
    let event = match (step, &current.etcd.list, &current.copied) {
        (Step::SetFrozen(true), Some((_, reader)), _) => {
            let versions = current.etcd.statuses().filter_map(|it| it.version.parse().ok());
            unprotected(reader, versions.min(), OF_MEMBERS).await
        }
        (Step::SetSourceFrozen(true), _, Some(Ok(source))) => {
            unprotected(&source.client, Some(source.version.clone()), OF_SOURCE).await
        }
        _ => changed(step, &current.observed),
    };
    ctx.event_recorder.publish(current.cluster.as_ref(), event.as_slice()).await;
}

const OF_MEMBERS: &str = "check the users and roles afterwards, or upgrade to 3.6";
const OF_SOURCE: &str =
    "stop the old etcd, or cut off its clients, as soon as the new cluster serves";

/// The warning for a frozen etcd that does not check who changes its users. See [`MemberClient::freeze`].
async fn unprotected(
    etcd: &MemberClient,
    version: Option<Version>,
    advice: &str,
) -> Option<ClusterEvent> {
    let version = version.filter(|it| (it.major, it.minor) < (3, 6))?;
    // If the call fails, a needless warning is better than none.
    if etcd.auth_state().await.is_ok_and(|auth| !auth.is_enabled) {
        return None;
    }
    let note = format!(
        "while etcd {version} is frozen, it does not restrict changes of users and roles to root: {advice}"
    );
    Some(ClusterEvent::warning("UsersUnprotected", note))
}

/// The warning if the last backup is taken again because users or roles have changed.
fn changed(step: &Step, observed: &Observed) -> Option<ClusterEvent> {
    let Step::SaveRecord(RecordChange::Hibernation(Some(next))) = step else { return None };
    let before = observed.record.hibernation.as_ref()?.auth_revision?;
    if next.auth_revision? <= before || observed.space.frozen.is_empty() {
        return None;
    }
    let note = "etcd's users or roles were changed while it was frozen, and the last backup will include that change; \
                if you did not make it, check them with `etcdctl user list` and `etcdctl role list`"
        .to_owned();
    Some(ClusterEvent::warning("UsersChanged", note))
}

#[cfg(test)]
mod tests {
    use etcd::{Endpoint, ROOT, User};
    use planner::Hibernation;
    use testbed::cluster::{Cluster, TIMEOUTS};

    use super::*;

    #[test]
    fn a_change_of_users_during_a_freeze_is_reported() {
        let at = |revision| Hibernation {
            began: jiff::Timestamp::UNIX_EPOCH,
            order: 0,
            ending: false,
            backup: None,
            auth_revision: Some(revision),
        };
        let step = |revision| Step::SaveRecord(RecordChange::Hibernation(Some(at(revision))));
        let mut observed = Observed::default();
        observed.record.hibernation = Some(at(4));
        assert_eq!(changed(&step(5), &observed), None, "etcd is not frozen");
        observed.space.frozen.insert(0);
        assert_eq!(changed(&step(4), &observed), None);
        assert_eq!(changed(&step(5), &observed).unwrap().reason, "UsersChanged");
    }

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn only_a_frozen_3_5_with_authentication_gets_a_warning_on_real_etcd() {
        let cluster = Box::pin(Cluster::start(testbed::programs::Version::V3_5, 1)).await;
        let client = cluster.client(0).await;
        let warns = async |client: &MemberClient, version: &str| {
            Box::pin(unprotected(client, version.parse().ok(), OF_SOURCE)).await.is_some()
        };
        assert!(!warns(&client, "3.5.33").await);

        let root = User::new(ROOT, "quince");
        client.set_user(&root).await.unwrap();
        client.grant_role(ROOT, ROOT).await.unwrap();
        client.enable_authentication().await.unwrap();
        let url = cluster.members[0].place.client_url.clone();
        let endpoint = Endpoint { url, server_name: None };
        let client = MemberClient::connect_as(&endpoint, None, &root, &TIMEOUTS).await.unwrap();
        client.freeze().await.unwrap();
        assert!(warns(&client, "3.5.33").await);
        assert!(!warns(&client, "3.6.16").await);
    }
}
