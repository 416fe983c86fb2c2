//! A cluster with authentication on.

use etcd::{Endpoint, Error, Login, MemberClient, ROOT, User};

use testbed::{
    cluster::{Cluster, TIMEOUTS},
    member::Place,
    programs::Version,
    until,
};

testbed::on_each_version!(
    with_authentication_on_calls_without_a_user_are_refused_and_those_of_root_are_not,
    a_learner_accepts_a_token_from_a_voter,
    authentication_is_switched_on_and_off_and_every_step_can_be_repeated,
    a_user_with_a_role_keeps_its_rights
);

async fn authentication_is_switched_on_and_off_and_every_step_can_be_repeated(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let (root, clients) = (User::new(ROOT, "quince"), User::new("kv-client", "plum"));
    assert_eq!(client.try_login(&root).await, Ok(Login::Off));
    for _ in 0..2 {
        client.set_user(&root).await.unwrap();
        client.grant_role(ROOT, ROOT).await.unwrap();
        client.set_user(&clients).await.unwrap();
        client.grant_keys(clients.name()).await.unwrap();
    }
    client.enable_authentication().await.unwrap();

    let url = cluster.members[0].place.client_url.clone();
    let endpoint = Endpoint { url, server_name: None };
    let connect = async |user| MemberClient::connect_as(&endpoint, None, user, &TIMEOUTS).await;
    let as_root = connect(&root).await.unwrap();
    as_root.enable_authentication().await.unwrap();
    let application = connect(&clients).await.unwrap();
    application.put(b"a", b"b").await.unwrap();
    assert_eq!(application.get_prefix(b"").await.unwrap().len(), 1);
    assert_eq!(
        application.set_user(&clients).await,
        Err(Error::AuthRequired("permission denied".into()))
    );

    let other = User::new("kv-client", "pear");
    assert_eq!(as_root.try_login(&other).await, Ok(Login::Refused));
    as_root.set_user(&other).await.unwrap();
    assert_eq!(as_root.try_login(&other).await, Ok(Login::Accepted));
    assert_eq!(as_root.try_login(&User::new("nobody", "pear")).await, Ok(Login::Refused));
    for _ in 0..2 {
        as_root.disable_authentication().await.unwrap();
    }
    assert_eq!(client.try_login(&root).await, Ok(Login::Off));
}

async fn a_user_with_a_role_keeps_its_rights(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let url = cluster.members[0].place.client_url.clone();
    let mut raw = etcd_client::Client::connect([url], None).await.unwrap();
    client.set_user(&User::new("app", "plum")).await.unwrap();
    raw.role_add("reader").await.unwrap();
    client.grant_role("app", "reader").await.unwrap();
    client.grant_keys("app").await.unwrap();
    assert_eq!(raw.user_get("app").await.unwrap().roles(), ["reader"]);

    raw.user_revoke_role("app", "reader").await.unwrap();
    raw.role_add("app").await.unwrap();
    raw.role_grant_permission("app", etcd_client::Permission::read("/app")).await.unwrap();
    client.grant_keys("app").await.unwrap();
    assert_eq!(raw.role_get("app").await.unwrap().permissions().len(), 1, "the role is wider");
}

/// A learner answers `rpc not supported for learner` to a login.
async fn a_learner_accepts_a_token_from_a_voter(version: Version) {
    let mut cluster = Cluster::start(version, 1).await;
    let endpoint = |url: &str| Endpoint { url: url.to_owned(), server_name: None };
    let voter = endpoint(&cluster.members[0].place.client_url);
    let mut raw = etcd_client::Client::connect([voter.url.clone()], None).await.unwrap();
    raw.user_add("root", "secret", None).await.unwrap();
    raw.user_grant_role("root", "root").await.unwrap();
    raw.auth_enable().await.unwrap();

    let user = User::new("root", "secret");
    let root = MemberClient::connect_as(&voter, None, &user, &TIMEOUTS).await.unwrap();
    let place = Place::new("quince-9");
    let id = root.add_learner(&place.peer_url).await.unwrap().id;
    cluster.join(&place);
    let learner = endpoint(&place.client_url);
    let status = until("the learner knows root", async || {
        let signed = MemberClient::connect_learner_as(&learner, &voter, None, &user, &TIMEOUTS);
        signed.await.ok()?.status().await.ok()
    })
    .await;
    assert_eq!((status.member_id, status.is_learner), (id, true));
    let alone = MemberClient::connect_as(&learner, None, &user, &TIMEOUTS).await;
    assert_eq!(alone.err(), Some(Error::LearnerRefuses));
}

async fn with_authentication_on_calls_without_a_user_are_refused_and_those_of_root_are_not(
    version: Version,
) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let member = client.status().await.unwrap().member_id;
    let url = cluster.members[0].place.client_url.clone();
    let mut raw = etcd_client::Client::connect([url.clone()], None).await.unwrap();
    raw.user_add("root", "secret", None).await.unwrap();
    raw.user_grant_role("root", "root").await.unwrap();
    raw.auth_enable().await.unwrap();

    let refused = || Error::AuthRequired("user name is empty".into());
    assert_eq!(client.put(b"a", b"b").await, Err(refused()));
    assert_eq!(client.remove(member).await, Err(refused()));
    assert_eq!(client.add_learner("http://127.0.0.1:1").await, Err(refused()));
    assert_eq!(client.status().await, Err(refused()));
    assert_eq!(client.member_list().await, Err(refused()));

    let endpoint = Endpoint { url, server_name: None };
    let user = |password| User::new("root", password);
    let root = MemberClient::connect_as(&endpoint, None, &user("secret"), &TIMEOUTS).await.unwrap();
    root.put(b"a", b"b").await.unwrap();
    assert_eq!(root.status().await.unwrap().member_id, member);
    assert_eq!(root.member_list().await.unwrap().members.len(), 1);
    assert!(root.snapshot(TIMEOUTS.read).await.unwrap().total_bytes() > 0);
    let guessed = MemberClient::connect_as(&endpoint, None, &user("guessed"), &TIMEOUTS).await;
    assert_eq!(guessed.err().unwrap().reason(), "AuthRequired");
}
