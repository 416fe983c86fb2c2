//! Detects changes to etcd's users and to its storage version, and orders a backup then. A watch does not report these
//! changes; only a backup contains them.
//!
//! etcd's metrics are not enough: `auth enable` changes none of them (`AuthEnable` in `server/auth/store.go`).

use std::{sync::Arc, time::Duration};

use archive::{
    catalogue, compatibility,
    internal::Extensions,
    inventory::Usability,
    layout::ArchivePath,
    log::{Auth, UsersChanged},
    manifest::Manifest,
    store::Store,
};
use etcd::{ClusterId, MemberClient};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use super::{pack::Event, snapshots::BackupRequests, state::State};
use crate::checks::Subject;
use crate::clock::now;
use crate::members::source;

/// How often the member is asked.
const INTERVAL: Duration = Duration::from_secs(10);
/// The shortest time between two backups. Enabling authentication bypasses this limit, because a restore has no
/// passwords until the next backup.
const BACKUP_INTERVAL: Duration = Duration::from_mins(5);

/// Polls the auth state while the log is written.
pub(super) struct Users {
    pub(super) store: Arc<dyn Store>,
    pub(super) archive: ArchivePath,
    /// The member that is being watched.
    pub(super) watched: watch::Receiver<Option<MemberClient>>,
    pub(super) events: mpsc::Sender<Event>,
    pub(super) snapshots: BackupRequests,
    pub(super) state: State,
}

/// The result of one poll.
struct Observed {
    cluster: ClusterId,
    auth: Auth,
    revision: u64,
    /// The applied index that the member has if no Raft entry follows the request for `auth`.
    idle_index: u64,
    storage_version: String,
}

impl Users {
    pub(super) async fn run(mut self) {
        let (mut last, mut due, mut ordered) = (None::<Observed>, None, None::<Instant>);
        let mut is_compared = false;
        while !matches!(timeout(INTERVAL, self.watched.changed()).await, Ok(Err(_))) {
            let Some(client) = self.watched.borrow().clone() else { continue };
            let (mut has_changed, mut has_closed) = (false, false);
            match observe(&client, last.as_ref()).await {
                Ok(observed) => {
                    // The log of a restored cluster starts with a backup anyway.
                    if last.take_if(|last| last.cluster != observed.cluster).is_some() {
                        (due, ordered, is_compared) = (None, None, false);
                    }
                    // Send after every poll, because a rebuild skips pieces without changes. Sending fails only when
                    // the log ends.
                    drop(self.events.send(Event::Auth(observed.auth)).await);
                    if let Some(last) = &last {
                        due = one_order(due, self.order_after(last, &observed).await);
                    }
                    is_compared =
                        is_compared || self.compare_with_backup(&observed, &mut due).await;
                    has_changed = last.as_ref().is_some_and(|last| observed.auth != last.auth);
                    has_closed = last.as_ref().is_some_and(|last| observed.is_closed_since(last));
                    last = Some(observed);
                }
                Err(error) if source::refusal(&error).is_some() => {
                    self.note_refusal(last.as_ref()).await;
                }
                // It has no call for the state of authentication.
                Err(_) if client.status().await.is_ok_and(|it| it.version.starts_with("3.4.")) => {
                    self.state.checks.holds(Subject::Users);
                }
                Err(error) => tracing::debug!("cannot read etcd's authentication state: {error}"),
            }
            let may_order =
                has_closed || ordered.is_none_or(|time| time.elapsed() > BACKUP_INTERVAL);
            if let Some(order) = due.take_if(|_| may_order) {
                self.snapshots.order(order);
                // The users of applications are often created right after authentication is turned on.
                ordered = (!has_closed).then(Instant::now);
                // An order's ID contains the second, and a second order with the same ID would count as done.
                sleep(Duration::from_secs(1)).await;
            } else if has_changed {
                self.state.users_changed.send_replace(Some(now()));
            }
        }
    }

    /// A refused login proves that authentication is on. No backup can be taken then, so only this entry keeps a restore
    /// from dropping the passwords.
    async fn note_refusal(&self, last: Option<&Observed>) {
        let auth = Auth { revision: last.map_or(0, |last| last.auth.revision), enabled: true };
        drop(self.events.send(Event::Auth(auth)).await);
        drop(self.events.send(Event::Flush(oneshot::channel().0)).await);
    }

    /// Makes a backup due if the newest one has other users. Returns false if the comparison must be repeated.
    async fn compare_with_backup(&self, observed: &Observed, due: &mut Option<String>) -> bool {
        match if observed.auth.enabled { self.newest_backup().await } else { Ok(None) } {
            Ok(newest) => {
                if let Some(order) = newest.and_then(|it| observed.order_since(&it)) {
                    self.state.users_changed.send_replace(Some(now()));
                    *due = one_order(Some(order), due.take());
                }
            }
            // Such a backup is replaced anyway.
            Err(error) if Usability::of(&error).is_some() => {}
            Err(error) => {
                self.state.checks.cannot_tell(Subject::Users, &error);
                return false;
            }
        }
        self.state.checks.holds(Subject::Users);
        true
    }

    /// Returns an order ID if the auth state has changed, or etcd was upgraded since the newest backup.
    async fn order_after(&self, before: &Observed, observed: &Observed) -> Option<String> {
        if observed.auth != before.auth {
            // The exact revision is unknown. If authentication was enabled, use the earlier one, so that a restore
            // never drops passwords.
            let revision =
                if observed.is_closed_since(before) { before.revision } else { observed.revision };
            return Some(UsersChanged { revision }.order(now()));
        }
        if observed.storage_version == before.storage_version {
            return None;
        }
        // etcd raises the version after an upgrade of the last member. But a new etcd also reports that of 3.5 for its
        // first seconds, and so does one that was restored from a backup of those seconds.
        let is_backed_up = self.newest_backup().await.ok().flatten().is_some_and(|newest| {
            compatibility::has_data_of(&observed.storage_version, &newest.source)
        });
        (!is_backed_up).then(|| format!("log-change-{:x}", now().as_second()))
    }

    async fn newest_backup(&self) -> archive::Result<Option<Manifest>> {
        let listed = catalogue::list(&*self.store, &self.archive).await?;
        let Some(newest) = catalogue::newest(&listed) else { return Ok(None) };
        Ok(Some(catalogue::read(&*self.store, &self.archive, newest.id).await?.manifest))
    }
}

/// Combines two orders into one. Prefers the first ID that names the revision at which the users changed.
fn one_order(earlier: Option<String>, later: Option<String>) -> Option<String> {
    earlier.into_iter().chain(later).min_by_key(|order| UsersChanged::of_order(order).is_none())
}

/// Polls the member. The auth request adds a Raft entry, so it is sent only after other entries. An idle cluster thus
/// stays identical to its newest backup.
async fn observe(client: &MemberClient, last: Option<&Observed>) -> Result<Observed, etcd::Error> {
    let status = client.status().await?;
    let index = status.raft_applied_index;
    let cluster = status.cluster_id;
    let unchanged = last.filter(|last| last.cluster == cluster && last.idle_index == index);
    let (auth, idle_index) = if let Some(last) = unchanged {
        (last.auth, index)
    } else {
        let state = client.auth_state().await?;
        (Auth { revision: state.revision, enabled: state.is_enabled }, index.saturating_add(1))
    };
    let (revision, storage_version) = (status.revision.unsigned_abs(), status.storage_version);
    Ok(Observed { cluster, auth, revision, idle_index, storage_version })
}

impl Observed {
    /// Returns an order ID if the backup lacks authentication, or has outdated users.
    fn order_since(&self, backup: &Manifest) -> Option<String> {
        if !backup.auth_enabled {
            return Some(UsersChanged { revision: backup.revision }.order(now()));
        }
        let is_same_etcd = backup.cluster.etcd_cluster_id.0 == self.cluster.0;
        let is_outdated = Extensions::of(backup).auth_revision.into_valid()? < self.auth.revision;
        (is_same_etcd && is_outdated).then(|| UsersChanged { revision: self.revision }.order(now()))
    }

    fn is_closed_since(&self, before: &Self) -> bool {
        self.auth.enabled && !before.auth.enabled
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::SeqCst;

    use archive::store::objects::Objects;

    use super::*;
    use crate::scheduler::tests::failing_store::{FailingStore, Faults};
    use crate::scheduler::tests::world;

    fn users(store: Arc<dyn Store>) -> Users {
        Users {
            store,
            archive: ArchivePath::new("shop", "kv", "u1").unwrap(),
            watched: watch::channel(None).1,
            events: mpsc::channel(1).0,
            state: State::default(),
            snapshots: BackupRequests::new().0,
        }
    }

    #[tokio::test]
    async fn a_comparison_that_a_failed_call_has_prevented_is_repeated() {
        let store = Arc::new(FailingStore::new(Faults::default()));
        let users = users(store.clone());
        let manifest = world::manifest(&users.archive, 5, now(), now());
        world::put(&*store, &users.archive, &manifest, world::GZIPPED.into()).await;
        let auth = Auth { revision: 4, enabled: true };
        let observed = Observed {
            cluster: ClusterId(7),
            auth,
            revision: 5,
            idle_index: 9,
            storage_version: String::new(),
        };
        for (call, is_done) in [(1, false), (2, false), (0, true)] {
            store.calls_until_failure.store(call, SeqCst);
            let mut due = None;
            assert_eq!(
                (users.compare_with_backup(&observed, &mut due).await, due.is_some()),
                (is_done, is_done)
            );
        }
    }

    /// Whether a rise of the storage version to 3.6 orders a backup, if the newest one has this cluster version.
    async fn orders_a_backup(cluster_version: Option<&str>) -> bool {
        let users = users(Arc::new(Objects::memory()));
        if let Some(version) = cluster_version {
            let mut manifest = world::manifest(&users.archive, 5, now(), now());
            manifest.source.etcd_version = "3.6.16".into();
            manifest.source.cluster_version = Some(version.into());
            manifest.source.storage_version = None;
            let data = bytes::Bytes::from_static(world::GZIPPED);
            world::put(&*users.store, &users.archive, &manifest, data).await;
        }
        let [before, after] = ["3.5.0", "3.6.0"].map(|version| Observed {
            cluster: ClusterId(7),
            auth: Auth { revision: 1, enabled: false },
            revision: 5,
            idle_index: 9,
            storage_version: version.into(),
        });
        users.order_after(&before, &after).await.is_some()
    }

    #[tokio::test]
    async fn an_upgrade_orders_a_backup_and_the_first_seconds_of_a_new_etcd_do_not() {
        assert!(orders_a_backup(Some("3.5.0")).await);
        assert!(orders_a_backup(None).await);
        assert!(!orders_a_backup(Some("3.0.0")).await);
        assert!(!orders_a_backup(Some("3.6.0")).await);
    }

    #[test]
    fn an_order_for_users_is_not_lost_behind_another() {
        let [first, second] = [5, 9].map(|revision| Some(UsersChanged { revision }.order(now())));
        let upgraded = Some("log-change-1".to_owned());
        assert_eq!(one_order(upgraded.clone(), second.clone()), second);
        assert_eq!(one_order(first.clone(), second), first);
        assert_eq!(one_order(upgraded.clone(), None), upgraded);
    }
}
