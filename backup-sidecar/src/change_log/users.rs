//! Compares etcd's users with the newest backup, and orders a backup while they differ, or when the storage version has
//! changed. A watch does not report these changes; only a backup contains them.
//!
//! etcd's metrics are not enough: `auth enable` changes none of them (`AuthEnable` in `server/auth/store.go`).

mod pair;

use std::{mem::replace, sync::Arc, time::Duration};

use api::sidecar_protocol::evidence::SeenUsers;
use archive::choosing::compatibility;
use archive::formats::{layout::ArchivePath, log::Auth};
use archive::stores::Store;
use etcd::MemberClient;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};

use super::state::{Stage, State};
use super::{follow::SLOW_READ, members, pack::Event, snapshots::BackupRequests};
use crate::checks::Subject;
use crate::clock::now;
use crate::error::BackupError;
use crate::lineage::compare;
use crate::members::cluster_info::ClusterInfoSource;
use crate::members::{EtcdConnection, source};
use pair::{Observed, Pair};

/// How often the member is asked.
const INTERVAL: Duration = Duration::from_secs(2);
/// How often its metrics are read, which costs it more.
const METRICS_INTERVAL: Duration = Duration::from_secs(10);
/// A store that hangs must not stop the polls for long.
const STORE_TIMEOUT: Duration = Duration::from_secs(30);

/// Polls the auth state.
pub(super) struct Users {
    pub(super) store: Arc<dyn Store>,
    pub(super) archive: ArchivePath,
    /// The member that is being watched.
    pub(super) watched: watch::Receiver<Option<MemberClient>>,
    pub(super) events: mpsc::Sender<Event>,
    pub(super) snapshots: BackupRequests,
    pub(super) state: State,
}

/// Watches the users of an etcd without a change log. Never returns.
pub(crate) async fn watch_without_log(
    (etcd, cluster_info): (&EtcdConnection, &ClusterInfoSource),
    (store, archive): (Arc<dyn Store>, ArchivePath),
    snapshots: BackupRequests,
    state: State,
) {
    // A poll adds a Raft entry, which would cost an idle etcd without users a needless backup.
    while etcd.auth_revision().await.is_none_or(|revision| revision <= 1) {
        sleep(METRICS_INTERVAL).await;
    }
    let (member, watched) = watch::channel(None);
    let connecting = async {
        loop {
            for one in Box::pin(members::find(etcd, cluster_info)).await.unwrap_or_default() {
                while one.client.moment(SLOW_READ).await.is_ok() {
                    member.send_if_modified(|last| last.replace(one.client.clone()).is_none());
                    sleep(INTERVAL).await;
                }
            }
            sleep(INTERVAL).await;
        }
    };
    let users = Users { store, archive, watched, events: mpsc::channel(1).0, snapshots, state };
    tokio::select! {
        () = Box::pin(users.run()) => {}
        () = connecting => {}
    }
}

impl Users {
    pub(super) async fn run(mut self) {
        let mut pair = Pair::default();
        let mut backups = self.state.newest_backup.subscribe();
        loop {
            tokio::select! {
                changed = timeout(INTERVAL, self.watched.changed()) => {
                    if matches!(changed, Ok(Err(_))) {
                        return;
                    }
                    Box::pin(self.poll(&mut pair)).await;
                }
                _ = backups.changed(), if pair.differs_since().is_some() => {}
            }
            let is_retried = self.state.is_failing(Stage::Backup);
            // A change that was seen needs its backup whatever the store answers.
            if let Some(order) = pair.order_for_change(now()) {
                self.order(order).await;
            }
            if Box::pin(self.compare(&mut pair)).await
                && !is_retried
                && let Some(order) = pair.order_for_difference(now())
            {
                self.order(order).await;
            }
        }
    }

    async fn order(&self, id: String) {
        self.snapshots.order(id);
        // An order's ID contains the second, and a second order with the same ID would count as done.
        sleep(Duration::from_secs(1)).await;
    }

    async fn poll(&self, pair: &mut Pair) {
        let Some(client) = self.watched.borrow().clone() else { return };
        match observe(&client, pair.live()).await {
            Ok(observed) => {
                // Send after every poll, because a rebuild skips pieces without changes. Sending fails only when the log
                // ends.
                drop(self.events.send(Event::Auth(observed.auth)).await);
                let last = pair
                    .live()
                    .filter(|last| last.cluster == observed.cluster && last.auth == observed.auth);
                if let Some(last) = last
                    && self.is_upgraded(last, &observed).await
                {
                    self.snapshots.order_now("change");
                }
                let seen = observed.auth.enabled.then(|| SeenUsers {
                    etcd_cluster_id: observed.cluster.to_string(),
                    revision: observed.auth.revision.cast_signed(),
                });
                self.state.seen_users.send_if_modified(|last| replace(last, seen.clone()) != seen);
                pair.see(observed, now());
            }
            Err(error) if source::refusal(&error).is_some() => self.note_refusal(pair.live()).await,
            // It has no call for the state of authentication.
            Err(_) if client.status().await.is_ok_and(|it| it.version.starts_with("3.4.")) => {
                self.state.checks.holds(Subject::Users);
            }
            Err(error) => tracing::debug!("cannot read etcd's authentication state: {error}"),
        }
    }

    /// A refused login proves that authentication is on. No backup can be taken then, so only this entry keeps a restore
    /// from dropping the passwords.
    async fn note_refusal(&self, last: Option<&Observed>) {
        let auth = Auth { revision: last.map_or(0, |last| last.auth.revision), enabled: true };
        drop(self.events.send(Event::Auth(auth)).await);
        drop(self.events.send(Event::Flush(oneshot::channel().0)).await);
    }

    /// Publishes whether the newest backup has the users. Returns false if that is not known.
    async fn compare(&self, pair: &mut Pair) -> bool {
        if pair.live().is_none() {
            return false;
        }
        let listed = *self.state.newest_backup.borrow();
        if pair.needs_comparison(listed) {
            let reading = timeout(STORE_TIMEOUT, compare::newest(&*self.store, &self.archive));
            let late = |_| Err(BackupError::new("Timeout", "timed out reading the newest backup"));
            match reading.await.unwrap_or_else(late) {
                Ok(newest) => pair.compare(newest.as_ref(), now()),
                Err(error) => {
                    self.state.checks.cannot_tell(Subject::Users, &error);
                    return false;
                }
            }
        }
        self.state.users_changed.send_replace(pair.differs_since());
        self.state.checks.holds(Subject::Users);
        true
    }

    /// Whether etcd was upgraded between two polls, and since the newest backup.
    async fn is_upgraded(&self, before: &Observed, observed: &Observed) -> bool {
        if observed.storage_version == before.storage_version {
            return false;
        }
        // etcd raises the version after an upgrade of the last member. But a new etcd also reports that of 3.5 for its
        // first seconds, and so does one that was restored from a backup of those seconds.
        let newest = compare::newest(&*self.store, &self.archive).await.ok().flatten();
        !newest.is_some_and(|it| compatibility::has_data_of(&observed.storage_version, &it.source))
    }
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

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::SeqCst;

    use archive::stores::objects::Objects;
    use etcd::ClusterId;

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
        let mut pair = Pair::default();
        pair.see(observed, now());
        for (call, is_done) in [(1, false), (2, false), (0, true)] {
            store.calls_until_failure.store(call, SeqCst);
            assert_eq!(
                (users.compare(&mut pair).await, pair.differs_since().is_some()),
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
        users.is_upgraded(&before, &after).await
    }

    #[tokio::test]
    async fn an_upgrade_orders_a_backup_and_the_first_seconds_of_a_new_etcd_do_not() {
        assert!(orders_a_backup(Some("3.5.0")).await);
        assert!(orders_a_backup(None).await);
        assert!(!orders_a_backup(Some("3.0.0")).await);
        assert!(!orders_a_backup(Some("3.6.0")).await);
    }
}
