//! Switches etcd's authentication on and off, as `spec.auth.enabled` says.
//!
//! ```text
//! Secrets ──> users in etcd ──> the backup sidecar has root's Secret ──> authentication is on
//! ```
//!
//! An etcd that no Service leads to yet gets it at once, without waiting for the sidecar: see [`before_clients`].
//!
//! The Secrets come first (`certificates/load.rs`), so the operator has every password that it sets. That the Secret for
//! clients names a user is the record that the operator has switched authentication on. Every step can be repeated.

mod backup;

use api::names::objects;
use api::names::reason::{Need, Reason};
use api::resources::status::{Problem, RestoreCause};
use etcd::{ClusterId, Login, MemberClient};
use jiff::SignedDuration;
use k8s_openapi::api::apps::v1::Deployment;
use kube::Client;
use kube::runtime::reflector::ObjectRef;
use planner::{Phase, Plan, Step};

use crate::apply::sidecar::BackupContext;
use crate::certificates::connection::{self, EtcdUsers};
use crate::certificates::secrets::SecretStore;
use crate::clock::now;
use crate::error::Error;
use crate::k8s::watches::Caches;
use crate::observe::clients::last_authentication::{
    DesiredAuthentication, LastAuthentication, was_on,
};
use crate::observe::state::ClusterState;
use crate::sidecar::pins::cluster_in;
use crate::spec::Effective;
use crate::status::outcome::StepOutcome;

/// Turns authentication on before a step that lets clients reach a first member, whether that is empty or restored. The
/// step may be taken only if the result is `None`.
pub async fn before_clients(
    current: &ClusterState,
    step: &Step,
    last: &mut LastAuthentication,
) -> Result<Option<StepOutcome>, Error> {
    if !admits_clients(current, step) || !current.cluster.spec.enables_auth() {
        return Ok(None);
    }
    let wait = |why: &str| Ok(Some(StepOutcome::NotYet(why.to_owned())));
    let Some((members, member)) = &current.etcd.list else { return wait("etcd does not answer") };
    let what = "checking whether authentication is on";
    if member.auth_state().await.map_err(Error::etcd(what))?.is_enabled {
        return Ok(None);
    }
    let Some(users) = &current.certificates.users else {
        return wait(
            "authentication must be on first, and the Secrets with etcd's users are missing",
        );
    };
    Box::pin(set_up(member, current, users, !was_on(current))).await?;
    last.note_enabled(members.cluster_id.0);
    wait("etcd's authentication was turned on first")
}

/// A restored member gets the labels of the Services after its restore. An empty one has them from the start, but no
/// Service selects it before it is marked.
pub fn admits_clients(current: &ClusterState, step: &Step) -> bool {
    let observed = &current.observed;
    let is_empty = !observed.has_served() && observed.record.restore.is_none();
    matches!(step, Step::FinishRestore { .. })
        || is_empty && matches!(step, Step::MarkHasData { .. })
}

/// Makes etcd's authentication as the spec says. The result is what keeps it from being so.
pub async fn follow_spec(
    at: &BackupContext<'_>,
    current: &ClusterState,
    plan: &Plan,
    last: &mut LastAuthentication,
) -> Option<Problem> {
    let is_on = current.cluster.spec.auth.as_ref()?.enabled?;
    if current.refuses_operator() {
        // The condition names that cause.
        return None;
    }
    let users = current.certificates.users.clone();
    if !is_on && users.is_none() {
        // The operator has not switched it on.
        return None;
    }
    let is_on_already = is_on && last.is_on(current);
    // Authentication is switched last. Until then, the cause is whatever keeps the members from running.
    let is_due = plan.phase == Phase::Running
        || plan.phase == Phase::Paused && current.observed.has_served();
    let waiting = |message| {
        Problem::new(Reason::AuthWaiting, message).needing(if is_due {
            Need::Work
        } else {
            Need::Time
        })
    };
    let is_restoring = current.observed.record.restore.is_some();
    let may_change = may_change(plan.phase, is_on_already && !is_restoring);
    let member = current.etcd.list.as_ref().filter(|_| may_change);
    let waits_for = match (member, users) {
        (None, _) => "all members are healthy",
        (_, None) => "the Secrets with etcd's users are written",
        _ if is_on && !sidecar_has_user(at.caches, at.cluster, current) => {
            "the backup sidecar has root's password"
        }
        (Some((members, member)), Some(users)) => {
            let wanted = DesiredAuthentication { is_on, users, cluster_id: members.cluster_id.0 };
            if last.is_recent(&wanted, now()) {
                return None;
            }
            let changed = if is_on {
                Box::pin(set_up(member, current, &wanted.users, !is_on_already)).await
            } else {
                Box::pin(switch_off(at.client, at.cluster, member)).await.map(|()| true)
            };
            return match changed {
                Ok(false) => {
                    last.note_enabled(wanted.cluster_id);
                    None
                }
                Ok(true) => {
                    // A backup from before the operator enabled authentication needs no user: see `grant`.
                    let was_found_on = is_on && !is_on_already;
                    if was_found_on && may_get_roles(current) {
                        let pending = backup::pending(at, current, ClusterId(wanted.cluster_id));
                        if let Some(message) = Box::pin(pending).await {
                            return Some(waiting(message));
                        }
                    }
                    last.note(wanted, now());
                    None
                }
                // A member that does not answer now is asked again.
                Err(Error::Etcd { source, .. }) if is_on_already && !is_refusal(&source) => None,
                Err(error) => Some(Problem::new(Reason::AuthRequired, error.message())),
            };
        }
    };
    let verb = if is_on { "on" } else { "off" };
    let message = format!("etcd's authentication will be turned {verb} once {waits_for}");
    (!is_on_already).then(|| waiting(message))
}

/// Once authentication is on, applications need the password of their Secret also while a member is missing.
fn may_change(phase: Phase, is_on: bool) -> bool {
    phase == Phase::Running || is_on && phase != Phase::Paused
}

fn is_refusal(error: &etcd::Error) -> bool {
    matches!(error, etcd::Error::AuthRequired(_))
}

/// Whether every pod of the backup sidecar was created with the Secret that has root's password, if it needs one.
fn sidecar_has_user(caches: &Caches, cluster: &Effective, current: &ClusterState) -> bool {
    let Some(secret) = &current.certificates.tls.user else { return true };
    let name = objects::backup_sidecar(&cluster.name.name);
    let key = ObjectRef::<Deployment>::new(&name).within(&cluster.name.namespace);
    let is_there = || caches.deployments.get(&key).is_some_and(|it| mounts(&it, secret));
    current.cluster.spec.backup.is_none() || is_there()
}

fn mounts(sidecar: &Deployment, secret: &str) -> bool {
    let pod = sidecar.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let volumes = pod.and_then(|pod| pod.volumes.as_ref()).into_iter().flatten();
    let sources = volumes.filter_map(|volume| volume.projected.as_ref()?.sources.as_ref());
    let mut secrets = sources.flatten().filter_map(|source| source.secret.as_ref());
    let is_replaced = sidecar.status.as_ref().is_some_and(|status| {
        status.observed_generation == sidecar.metadata.generation
            && status.replicas == status.updated_replicas
    });
    is_replaced && secrets.any(|one| one.name == secret)
}

/// Like [`switch_on`], with the roles that the origin of the data allows. `is_first`: the status does not say yet that
/// authentication is on.
async fn set_up(
    member: &MemberClient,
    current: &ClusterState,
    users: &EtcdUsers,
    is_first: bool,
) -> Result<bool, Error> {
    let (user, restored) = (users.clients.name(), restored_user(current));
    if is_first && has_own_history(current) {
        let roles = member.roles(user).await.map_err(Error::etcd("reading the clients' user"))?;
        if roles.is_none() {
            // Nobody has narrowed a user that was never ready, so an earlier recovery makes no difference.
            return Box::pin(switch_on(member, users, None)).await;
        }
    }
    if let Some(restored) = restored.as_deref().filter(|_| is_first && is_just_restored(current)) {
        let what = "limiting the clients' user to the roles of the source";
        narrow(member, user, restored).await.map_err(Error::etcd(what))?;
    }
    Box::pin(switch_on(member, users, restored.as_deref())).await
}

/// Switches authentication on. Once it is on, the users get the passwords of the Secrets: after a restore etcd has those
/// of the backup. `false` if that is still to be checked. For `restored`, see [`grant`].
async fn switch_on(
    member: &MemberClient,
    users: &EtcdUsers,
    restored: Option<&str>,
) -> Result<bool, Error> {
    let failed = Error::etcd("switching authentication on");
    let EtcdUsers { root, clients } = users;
    if member.try_login(root).await.map_err(failed)? == Login::Off {
        let enabled = async {
            // Root gets its role before any other user changes: see `MemberClient::grant_role`.
            member.set_user(root).await?;
            member.grant_role(etcd::ROOT, etcd::ROOT).await?;
            member.set_user(clients).await?;
            grant(member, clients.name(), restored, Login::Off).await?;
            member.enable_authentication().await
        };
        return enabled.await.map(|()| false).map_err(failed);
    }
    for user in [root, clients] {
        if member.try_login(user).await.map_err(failed)? == Login::Refused {
            member.set_user(user).await.map_err(failed)?;
            if member.try_login(user).await.map_err(failed)? == Login::Refused {
                let why = "it was added without a password: delete it, and the operator will add it with one";
                let (kind, name) = ("etcd's user", user.name().to_owned());
                return Err(Error::Unusable { kind, name, why: why.into() });
            }
        }
    }
    grant(member, clients.name(), restored, Login::Accepted).await.map(|()| true).map_err(failed)
}

/// The clients' user of the cluster that the data was restored from; `None` if it was never restored. A user
/// that the spec declares inherits nothing, so it counts as its own source.
fn restored_user(current: &ClusterState) -> Option<String> {
    let status = current.cluster.status.as_ref()?;
    let running = status.restore.as_ref().and_then(|it| it.backup.as_ref());
    let backup = running.or(status.last_restore.as_ref().map(|last| &last.backup))?;
    let own = objects::client_user(&current.name.name);
    let is_declared = current.cluster.spec.declared_users().iter().any(|it| it.name == own);
    Some(cluster_in(&backup.location).filter(|_| !is_declared).map_or(own, objects::client_user))
}

/// Whether the data began in this cluster, and was only ever restored by a recovery or after a hibernation.
fn has_own_history(current: &ClusterState) -> bool {
    let Some(status) = &current.cluster.status else { return true };
    let last = status.last_restore.as_ref();
    let cause = status.restore.as_ref().map(|it| it.cause).or(last.map(|it| it.cause));
    cause.is_none_or(|cause| {
        cause == RestoreCause::Recovery
            && last.is_none_or(|it| it.asked.is_none())
            // Earlier releases did not record `asked`.
            && current.cluster.spec.restore.is_none()
            && status.in_place_restores.is_empty()
            && status.records().restored_in_place.is_none()
    })
}

/// Whether the operator may change the roles of the clients' user. After a restore under the same name, they are those
/// of the backup.
fn may_get_roles(current: &ClusterState) -> bool {
    has_own_history(current)
        || restored_user(current) != Some(objects::client_user(&current.name.name))
}

/// Whether the roles are still those of the backup. Later an administrator may have granted more on purpose.
fn is_just_restored(current: &ClusterState) -> bool {
    let last = current.cluster.status.as_ref().and_then(|status| status.last_restore.as_ref());
    current.observed.record.restore.is_some()
        || last
            .is_some_and(|last| now().duration_since(last.time.0) < SignedDuration::from_hours(1))
}

/// Takes the roles away from `user` that `restored` lacks. The data already has such a user if it is restored under a
/// name that it had before.
async fn narrow(member: &MemberClient, user: &str, restored: &str) -> Result<(), etcd::Error> {
    let Some(allowed) = member.roles(restored).await? else { return Ok(()) };
    for role in member.roles(user).await?.iter().flatten().filter(|role| !allowed.contains(role)) {
        member.revoke_role(user, role).await?;
    }
    Ok(())
}

/// Gives roles to the clients' user if it has none. A restore never widens access: the user gets the roles of
/// `restored`, the user that clients had before. Without one it gets all keys only if those are open to everyone now.
async fn grant(
    member: &MemberClient,
    user: &str,
    restored: Option<&str>,
    login: Login,
) -> Result<(), etcd::Error> {
    let Some(restored) = restored else { return member.grant_keys(user).await };
    if member.roles(user).await?.is_some_and(|roles| !roles.is_empty()) {
        return Ok(());
    }
    let roles = member.roles(restored).await?.unwrap_or_default();
    if roles.is_empty() && login == Login::Off {
        return member.grant_keys(user).await;
    }
    for role in roles {
        member.grant_role(user, &role).await?;
    }
    Ok(())
}

/// Switches authentication off, and then forgets that the operator had switched it on.
async fn switch_off(
    client: &Client,
    cluster: &Effective,
    member: &MemberClient,
) -> Result<(), Error> {
    let failed = Error::etcd("switching authentication off");
    member.disable_authentication().await.map_err(failed)?;
    connection::forget_user(&SecretStore::new(client, cluster), cluster).await
}

#[cfg(test)]
#[allow(clippy::large_futures, reason = "a test has a stack of its own")]
mod tests {
    use std::sync::Arc;

    use etcd::{Endpoint, Timeouts, User};
    use serde_json::{Value, json};
    use testbed::cluster::Cluster;
    use testbed::programs::Version;

    use super::*;
    use crate::certificates::cache::Certificates;
    use crate::observe::state::fixture::{pinned, state};

    /// The cluster `kv` after a restore from a backup of the cluster `source`.
    fn after_restore(
        source: &str,
        cause: &str,
        asked: Option<&str>,
        records: &Value,
    ) -> ClusterState {
        let mut backup = pinned("u-1", "b");
        backup["location"] = json!(format!("s3://b/v1/shop/{source}/u-1/snapshots/b"));
        let last = json!({
            "cause": cause, "asked": asked, "backup": backup, "revision": 7, "time": "2020-01-01T00:00:00Z",
        });
        state(&json!({"size": 1}), &json!({"lastRestore": last, "records": records}))
    }

    fn after_recovery() -> ClusterState {
        after_restore("kv", "Recovery", None, &json!({}))
    }

    fn after_restore_in_place() -> ClusterState {
        after_restore("kv", "Recovery", None, &json!({"restoredInPlace": {"name": "back"}}))
    }

    #[test]
    fn only_roles_that_the_operator_may_have_granted_need_a_backup() {
        let cases = vec![
            (state(&json!({"size": 1}), &json!({})), true, true),
            (after_recovery(), true, true),
            (after_restore("other", "Manual", Some("hash"), &json!({})), false, true),
            (after_restore("kv", "Manual", Some("hash"), &json!({})), false, false),
            (after_restore("kv", "Recovery", Some("hash"), &json!({})), false, false),
            (after_restore_in_place(), false, false),
        ];
        for (current, is_own, expected) in cases {
            let found = (has_own_history(&current), may_get_roles(&current));
            assert_eq!(found, (is_own, expected), "{:?}", current.cluster.status);
        }
    }

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn after_a_recovery_only_a_user_that_was_never_ready_gets_all_keys_on_real_etcd() {
        let version = Version::V3_6;
        let etcd = Cluster::start(version, 1).await;
        let url = etcd.members[0].place.client_url.clone();
        let run = |words: &str| version.etcdctl(&url, &words.split(' ').collect::<Vec<_>>());
        for words in ["user add root:quince", "user grant-role root root", "auth enable"] {
            run(words);
        }
        let users = EtcdUsers {
            root: User::new(etcd::ROOT, "quince"),
            clients: User::new("kv-client", "plum"),
        };
        let endpoint = Endpoint { url: url.clone(), server_name: None };
        let member = MemberClient::connect_as(&endpoint, None, &users.root, &Timeouts::default())
            .await
            .unwrap();
        let has_access = async |current: ClusterState, is_first: bool| {
            set_up(&member, &current, &users, is_first).await.unwrap();
            member.has_permissions("kv-client").await.unwrap()
        };
        // Its role may have been narrowed since the backup.
        let cases = vec![(after_recovery(), false), (after_restore_in_place(), true)];
        for (current, is_first) in cases {
            assert!(!has_access(current, is_first).await);
            run("--user=root:quince user delete kv-client");
        }
        assert!(has_access(after_recovery(), true).await);
        member.revoke_role("kv-client", "kv-client").await.unwrap();
        assert!(!has_access(after_recovery(), true).await, "a revoked role is back");
    }

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn a_first_member_needs_a_login_before_clients_reach_it_on_real_etcd() {
        let restoring = |cause: &str| json!({"cause": cause, "firstMember": 3, "stage": "Restoring", "backup": pinned("u-1", "b")});
        let finish = Step::FinishRestore { cluster_id: 1, number: 3 };
        // The backups have a clients' user that is limited to a prefix, and their authentication is off.
        for (status, step, is_limited) in [
            (json!({}), Step::MarkHasData { number: 0 }, false),
            (json!({"restore": restoring("Manual")}), finish.clone(), true),
            (json!({"served": true, "restore": restoring("Recovery")}), finish, true),
        ] {
            let etcd = Cluster::start(Version::V3_6, 1).await;
            let url = etcd.members[0].place.client_url.clone();
            let limits = [
                "user add kv-client:old",
                "role add app",
                "role grant-permission app readwrite --prefix /app/",
                "user grant-role kv-client app",
            ];
            for words in limits.iter().filter(|_| is_limited) {
                Version::V3_6.etcdctl(&url, &words.split(' ').collect::<Vec<_>>());
            }
            let (anyone, mut last) = (etcd.client(0).await, LastAuthentication::default());
            let members = anyone.member_list().await.unwrap();
            let mut current = state(&json!({"size": 3, "auth": {"enabled": true}}), &status);
            current.etcd.list = Some((members.clone(), anyone.clone()));
            let without_secrets = before_clients(&current, &step, &mut last).await.unwrap();
            assert!(without_secrets.is_some(), "{status}");

            let users = EtcdUsers {
                root: User::new(etcd::ROOT, "quince"),
                clients: User::new("kv-client", "plum"),
            };
            current.certificates =
                Arc::new(Certificates { users: Some(users.clone()), ..Certificates::default() });
            before_clients(&current, &step, &mut last).await.unwrap();
            assert!(anyone.put(b"/app/a", b"1").await.is_err(), "{status}");
            let endpoint = Endpoint { url, server_name: None };
            let connect = async |user: &User| {
                MemberClient::connect_as(&endpoint, None, user, &Timeouts::default()).await.unwrap()
            };
            let client = connect(&users.clients).await;
            client.put(b"/app/a", b"1").await.unwrap();
            assert_eq!(client.put(b"/other", b"1").await.is_err(), is_limited, "{status}");
            current.etcd.list = Some((members, connect(&users.root).await));
            assert_eq!(before_clients(&current, &step, &mut last).await.unwrap(), None, "{status}");
        }
    }

    /// Whether etcd 3.5 refuses root depends on which changes it commits together. Each limit groups them differently.
    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn root_keeps_its_role_after_another_user_is_added_on_real_etcd() {
        let users = EtcdUsers {
            root: User::new(etcd::ROOT, "quince"),
            clients: User::new("kv-client", "plum"),
        };
        for limit in 4..=7 {
            let limit = format!("--backend-batch-limit={limit}");
            let flags = ["--backend-batch-interval=1h", &limit];
            let etcd = Cluster::start_with(Version::V3_5, 1, &flags).await;
            switch_on(&etcd.client(0).await, &users, None).await.unwrap();
            let url = etcd.members[0].place.client_url.clone();
            let endpoint = Endpoint { url, server_name: None };
            let root = MemberClient::connect_as(&endpoint, None, &users.root, &Timeouts::default())
                .await
                .unwrap();
            root.set_user(&User::new("app", "pear")).await.unwrap();
            assert_eq!(root.unfreeze().await, Ok(()), "{limit}");
        }
    }

    /// After a restore etcd has the passwords of the backup, and the Secrets of a new cluster have others.
    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn users_get_the_passwords_of_the_secrets_also_once_authentication_is_on_on_real_etcd() {
        let etcd = Cluster::start(Version::V3_6, 1).await;
        let users = |root: &str, clients: &str| EtcdUsers {
            root: User::new(etcd::ROOT, root),
            clients: User::new("orders-client", clients),
        };
        let url = etcd.members[0].place.client_url.clone();
        let endpoint = Endpoint { url, server_name: None };
        let connect = async |user: &User| {
            MemberClient::connect_as(&endpoint, None, user, &Timeouts::default()).await
        };
        let first = users("quince", "plum");
        assert!(!switch_on(&etcd.client(0).await, &first, None).await.unwrap(), "it was off");
        let root = connect(&first.root).await.unwrap();
        assert!(switch_on(&root, &first, None).await.unwrap());

        let second = users("quince", "pear");
        assert!(switch_on(&root, &second, None).await.unwrap());
        assert!(connect(&first.clients).await.is_err());
        let clients = connect(&second.clients).await.unwrap();
        clients.put(b"a", b"b").await.unwrap();
    }

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn a_restore_never_widens_the_access_of_clients_on_real_etcd() {
        let version = Version::V3_6;
        let etcd = Cluster::start(version, 1).await;
        let url = etcd.members[0].place.client_url.clone();
        for words in [
            "user add root:quince",
            "user grant-role root root",
            "user add kv-client:plum",
            "role add kv-client",
            "role grant-permission kv-client readwrite --prefix /app/",
            "user grant-role kv-client kv-client",
            "auth enable",
        ] {
            version.etcdctl(&url, &words.split(' ').collect::<Vec<_>>());
        }
        let endpoint = Endpoint { url, server_name: None };
        let connect = async |user: &User| {
            MemberClient::connect_as(&endpoint, None, user, &Timeouts::default()).await.unwrap()
        };
        let root = User::new(etcd::ROOT, "quince");
        let member = connect(&root).await;
        let writes = async |user: &str, restored: Option<&str>| {
            let users = EtcdUsers { root: root.clone(), clients: User::new(user, "pear") };
            // The second call is the hourly check.
            switch_on(&member, &users, restored).await.unwrap();
            switch_on(&member, &users, restored).await.unwrap();
            let client = connect(&users.clients).await;
            let writes = [
                client.put(b"/app/a", b"1").await.is_ok(),
                client.put(b"/other/a", b"1").await.is_ok(),
            ];
            assert_eq!(member.has_permissions(user).await.unwrap(), writes[0]);
            writes
        };
        assert_eq!(writes("restored-client", Some("kv-client")).await, [true, false]);
        assert_eq!(writes("imported-client", Some("unknown-client")).await, [false, false]);
        assert_eq!(writes("new-client", None).await, [true, true]);
        narrow(&member, "new-client", "kv-client").await.unwrap();
        assert_eq!(writes("new-client", Some("kv-client")).await, [true, false], "an earlier name");
    }

    /// The user gets the rights of a new cluster only if the data has no role for it.
    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn a_backup_without_authentication_keeps_the_limits_that_it_has_on_real_etcd() {
        let version = Version::V3_6;
        let etcd = Cluster::start(version, 1).await;
        let url = etcd.members[0].place.client_url.clone();
        let users = EtcdUsers {
            root: User::new(etcd::ROOT, "quince"),
            clients: User::new("kv-client", "plum"),
        };
        let endpoint = Endpoint { url: url.clone(), server_name: None };
        let writes_after_restore = async || {
            switch_on(&etcd.client(0).await, &users, Some("kv-client")).await.unwrap();
            let client =
                MemberClient::connect_as(&endpoint, None, &users.clients, &Timeouts::default())
                    .await
                    .unwrap();
            [client.put(b"/app/a", b"1").await.is_ok(), client.put(b"/other", b"1").await.is_ok()]
        };
        assert_eq!(writes_after_restore().await, [true, true]);
        for words in [
            "--user=root:quince auth disable",
            "role add app",
            "role grant-permission app readwrite --prefix /app/",
            "user grant-role kv-client app",
            "user revoke-role kv-client kv-client",
        ] {
            version.etcdctl(&url, &words.split(' ').collect::<Vec<_>>());
        }
        assert_eq!(writes_after_restore().await, [true, false]);
    }

    #[test]
    fn the_sidecar_has_a_secret_once_all_its_pods_were_created_with_it() {
        let sidecar = |secret: &str, seen: i64, updated: i32| -> Deployment {
            let sources = json!([{"configMap": {"name": "x"}}, {"secret": {"name": secret}}]);
            let volumes = json!([{"name": "settings", "projected": {"sources": sources}}]);
            serde_json::from_value(json!({
                "metadata": {"generation": 2},
                "spec": {"selector": {}, "template": {"spec": {"containers": [], "volumes": volumes}}},
                "status": {"observedGeneration": seen, "replicas": 1, "updatedReplicas": updated},
            }))
            .unwrap()
        };
        assert!(mounts(&sidecar("orders-root", 2, 1), "orders-root"));
        for other in
            [sidecar("other", 2, 1), sidecar("orders-root", 1, 1), sidecar("orders-root", 2, 0)]
        {
            assert!(!mounts(&other, "orders-root"), "{other:?}");
        }
    }

    #[test]
    fn users_are_set_while_a_member_is_missing_and_never_in_a_paused_cluster() {
        assert!(may_change(Phase::Running, false) && may_change(Phase::Healing, true));
        assert!(!may_change(Phase::Healing, false) && !may_change(Phase::Paused, true));
    }
}
