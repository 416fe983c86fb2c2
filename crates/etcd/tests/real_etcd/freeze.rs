//! A frozen cluster refuses every change of its keys and is otherwise as before.

use std::time::Duration;

use etcd::{Endpoint, Error, FREEZE, MemberClient, ROOT, User};
use etcd_client::{AlarmAction, AlarmType};
use testbed::{
    cluster::{Cluster, TIMEOUTS, answered},
    programs::Version,
};

testbed::on_each_version!(
    a_frozen_cluster_refuses_writes_and_deletions_and_is_read_and_copied,
    a_frozen_cluster_restricts_changes_of_users_to_root_except_on_3_5,
    a_freeze_outlasts_a_nospace_alarm_except_on_3_5
);

async fn a_frozen_cluster_refuses_writes_and_deletions_and_is_read_and_copied(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    client.put(b"a", b"1").await.unwrap();

    client.freeze().await.unwrap();
    client.freeze().await.unwrap();

    assert_eq!(client.put(b"a", b"2").await, Err(Error::Corrupt));
    assert_eq!(client.delete(b"a").await, Err(Error::Corrupt));
    assert_eq!(client.get(b"a").await.unwrap().unwrap().value, b"1");
    let status = client.status().await.unwrap();
    assert!(status.is_frozen() && status.alarms().next().is_none(), "{status:?}");
    assert_eq!(client.alarms().await.unwrap(), [FREEZE]);
    let mut snapshot = client.snapshot(Duration::from_secs(5)).await.unwrap();
    assert!(snapshot.next().await.unwrap().is_some());
    let added = client.add_learner("http://127.0.0.1:1").await.unwrap();
    answered(async || client.remove(added.id).await).await.unwrap();

    client.unfreeze().await.unwrap();
    client.put(b"a", b"2").await.unwrap();
    assert!(!client.status().await.unwrap().is_frozen());
}

/// The operator warns about this on 3.5. If a release of 3.5 fixes it, the warning can be limited to earlier ones.
async fn a_frozen_cluster_restricts_changes_of_users_to_root_except_on_3_5(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let (root, app) = (User::new(ROOT, "quince"), User::new("app", "plum"));
    client.set_user(&root).await.unwrap();
    client.grant_role(ROOT, ROOT).await.unwrap();
    client.set_user(&app).await.unwrap();
    client.enable_authentication().await.unwrap();
    let endpoint = Endpoint { url: cluster.members[0].place.client_url.clone(), server_name: None };
    let connect = async |user| MemberClient::connect_as(&endpoint, None, user, &TIMEOUTS).await;
    let as_root = connect(&root).await.unwrap();
    let adds_a_user = async |name| {
        let as_app = connect(&app).await.unwrap();
        match as_app.set_user(&User::new(name, "pear")).await {
            Ok(()) => true,
            Err(Error::AuthRequired(_)) => false,
            Err(other) => panic!("{other}"),
        }
    };

    assert!(!adds_a_user("before").await);
    as_root.freeze().await.unwrap();
    assert_eq!(adds_a_user("during").await, version == Version::V3_5);
    connect(&root).await.unwrap().unfreeze().await.unwrap();
    assert!(!adds_a_user("after").await);
}

/// The fault that `grant_role` describes. If a release of 3.5 fixes it, that comment can name the release.
#[tokio::test]
#[ignore = "needs etcd"]
async fn on_3_5_root_ends_a_freeze_unless_it_was_added_after_another_user() {
    let (root, app) = (User::new(ROOT, "quince"), User::new("app", "plum"));
    for is_root_first in [true, false] {
        // Then only a snapshot and `auth enable` commit.
        let cluster = Cluster::start_with(Version::V3_5, 1, &["--backend-batch-interval=1h"]).await;
        let client = cluster.client(0).await;
        if !is_root_first {
            client.set_user(&app).await.unwrap();
        }
        client.set_user(&root).await.unwrap();
        let mut snapshot = client.snapshot(TIMEOUTS.read).await.unwrap();
        while snapshot.next().await.unwrap().is_some() {}
        client.grant_role(ROOT, ROOT).await.unwrap();
        if is_root_first {
            client.set_user(&app).await.unwrap();
        }
        client.enable_authentication().await.unwrap();
        let url = cluster.members[0].place.client_url.clone();
        let endpoint = Endpoint { url, server_name: None };
        let as_root = MemberClient::connect_as(&endpoint, None, &root, &TIMEOUTS).await.unwrap();
        as_root.freeze().await.unwrap();
        as_root.set_user(&User::new("during", "pear")).await.unwrap();

        let refusal = (!is_root_first).then(|| Error::AuthRequired("permission denied".into()));
        assert_eq!(as_root.unfreeze().await.err(), refusal, "root first: {is_root_first}");
    }
}

/// That is why the planner clears no NOSPACE alarm during a freeze.
async fn a_freeze_outlasts_a_nospace_alarm_except_on_3_5(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let url = cluster.members[0].place.client_url.clone();
    let mut raw = etcd_client::Client::connect([url], None).await.unwrap();
    raw.alarm(AlarmAction::Activate, AlarmType::Nospace, None).await.unwrap();
    client.freeze().await.unwrap();

    raw.alarm(AlarmAction::Deactivate, AlarmType::Nospace, None).await.unwrap();

    assert_eq!(client.alarms().await.unwrap(), [FREEZE]);
    let expected = if version == Version::V3_5 { Ok(()) } else { Err(Error::Corrupt) };
    assert_eq!(client.put(b"a", b"1").await.map(drop), expected);
}
