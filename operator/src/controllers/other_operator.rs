//! Leaves a namespace to another operator that runs there.
//!
//! Two operators on one cluster would take steps in turn, each on a state that the other one has
//! changed since. They share no Lease, since each has its own where it runs. So the operator of all
//! namespaces leaves a namespace alone while an operator of that namespace (`deploy/namespaced`)
//! renews a Lease there.
//!
//! It takes the namespace back some time after that operator has ended. An operator that is
//! replaced by another version is away for a moment, and the two would undo each other's work. The
//! operator of all namespaces gives way, because the other one may not read beyond its own
//! namespace.

use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client};
use tokio::time::Instant;

use crate::error::Error;
use crate::k8s::events::ClusterEvent;
use crate::k8s::{self, with_timeout};

/// How long the operator relies on a read that found no Lease in a namespace. Before a step the
/// Lease is read again. A cluster at rest is reconciled four times in this time.
const NO_LEASE_FOR: Duration = Duration::from_mins(1);
/// The same for a read that found a Lease: its holder may end, and another replica may take a Lease
/// that was released.
const LEASE_FOR: Duration = Duration::from_secs(5);
/// After a replica has ended, another one has this long to take the Lease. Leases expire after 15
/// seconds.
const SUCCESSION: Duration = Duration::from_secs(20);

/// A namespace is forgotten this long after the last read of its Lease. Only two reads show that a
/// Lease has expired, and a namespace with Backups or volumes alone is read every 30 seconds at least.
const REMEMBERED: Duration = Duration::from_mins(2);

/// The namespaces that are left to another operator.
pub struct OtherOperators {
    /// The namespace of this operator's own Lease; none for an operator of one namespace.
    own: Option<String>,
    seen: Mutex<HashMap<String, NamespaceOperator>>,
    reported: Mutex<HashSet<String>>,
}

/// The operator of one namespace, as last read from its Lease.
#[derive(Clone, Debug, PartialEq)]
struct NamespaceOperator {
    at: Instant,
    /// How long this state may be used.
    holds_for: Duration,
    lease: crate::k8s::lease::LeaseState,
    holder: Option<String>,
    /// The Lease has changed since it was first read, so the holder was alive.
    was_alive: bool,
    /// Since when the holder is missing. Another replica may take its Lease.
    missed: Option<Instant>,
}

impl NamespaceOperator {
    fn now(lease: Option<&Lease>, before: Option<&Self>) -> Self {
        let at = Instant::now();
        let holds_for = if lease.is_some() { LEASE_FOR } else { NO_LEASE_FOR };
        let lease = crate::k8s::lease::LeaseState::now(lease, before.map(|before| &before.lease));
        let holder = lease.holder().map(str::to_owned);
        let was_alive = before.is_some_and(|it| it.was_alive || it.lease != lease);
        let seen = Self { at, holds_for, lease, holder, was_alive, missed: None };
        let Some(Self { holder: Some(holder), missed, .. }) = before else { return seen };
        let missed = missed.unwrap_or(at);
        if seen.holder.is_some() || !was_alive || at.duration_since(missed) >= SUCCESSION {
            return seen;
        }
        Self { holds_for: LEASE_FOR, holder: Some(holder.clone()), missed: Some(missed), ..seen }
    }

    /// Whether the operator may have ended, which will show soon.
    fn is_unconfirmed(&self) -> bool {
        self.missed.is_some() || self.holder.is_some() && !self.was_alive
    }
}

impl OtherOperators {
    /// For an operator of all namespaces, or of the `watched` one. Its own Lease is in
    /// `lease_namespace`.
    pub fn new(watched: Option<&str>, lease_namespace: &str) -> Self {
        let own = watched.is_none().then(|| lease_namespace.to_owned());
        Self { own, seen: Mutex::default(), reported: Mutex::default() }
    }

    /// The replica of another operator that manages this namespace. The answer may come from an
    /// earlier read of the Lease.
    pub async fn cached_holder(
        &self,
        client: &Client,
        namespace: &str,
    ) -> Result<Option<String>, Error> {
        let seen = lock(&self.seen).get(namespace).cloned();
        match seen {
            Some(seen) if seen.at.elapsed() < seen.holds_for => Ok(seen.holder),
            _ => self.fresh_holder(client, namespace).await,
        }
    }

    /// The same, from a new read of the Lease.
    pub async fn fresh_holder(
        &self,
        client: &Client,
        namespace: &str,
    ) -> Result<Option<String>, Error> {
        if self.own.as_deref().is_none_or(|own| own == namespace) {
            return Ok(None);
        }
        let api: Api<Lease> = Api::namespaced(client.clone(), namespace);
        let lease =
            match with_timeout("reading a Lease", api.get_opt(crate::k8s::lease::NAME)).await {
                // A narrowed role may grant no read of Leases. Then no other operator is known.
                Err(error) if k8s::answer(&error).is_some_and(|it| it.code == 403) => None,
                lease => lease?,
            };
        let mut all = lock(&self.seen);
        let seen = NamespaceOperator::now(lease.as_ref(), all.get(namespace));
        let holder = seen.holder.clone();
        all.insert(namespace.to_owned(), seen);
        Ok(holder)
    }

    /// Whether the last read of this namespace's Lease found another operator. Reconciles repeat
    /// that read, so a caller that must not wait for the API server can rely on it.
    pub fn was_left(&self, namespace: &str) -> bool {
        lock(&self.seen).get(namespace).is_some_and(|seen| seen.holder.is_some())
    }

    /// Whether the operator of this namespace may have ended, so that its clusters are reconciled
    /// again soon.
    pub fn is_unconfirmed(&self, namespace: &str) -> bool {
        lock(&self.seen).get(namespace).is_some_and(NamespaceOperator::is_unconfirmed)
    }

    /// Forgets the namespaces that nothing asks about any more, and the clusters that are gone.
    pub fn retain(&self, is_there: impl Fn(&str) -> bool) {
        lock(&self.seen).retain(|_, seen| seen.at.elapsed() < REMEMBERED);
        lock(&self.reported).retain(|uid| is_there(uid));
    }

    /// The Event for the cluster with this UID. It is returned once, until this operator manages
    /// the cluster again.
    pub fn event(&self, uid: &str, holder: Option<&str>) -> Option<ClusterEvent> {
        let Some(holder) = holder else {
            lock(&self.reported).remove(uid);
            return None;
        };
        let note = format!(
            "another operator ({holder}) manages this namespace, so the cluster-wide operator leaves this cluster to \
             it"
        );
        let event = ClusterEvent::warning("LeftToAnother", note);
        lock(&self.reported).insert(uid.to_owned()).then_some(event)
    }
}

fn lock<T>(what: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    what.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use crate::clock;
    use crate::k8s::fake_api_server::FakeApiServer;
    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::{Value, json};
    use tower_test::mock;

    use super::*;

    fn lease(holder: &str, renewed: &str) -> Value {
        json!({"metadata": {"name": "etcd-operator"}, "spec": {
            "holderIdentity": holder, "renewTime": renewed, "leaseDurationSeconds": 15}})
    }

    /// The state after so many seconds, when the Lease was written at this second of the other
    /// operator's clock.
    async fn after(
        seconds: u64,
        holder: &str,
        second: u32,
        before: Option<&NamespaceOperator>,
    ) -> NamespaceOperator {
        tokio::time::advance(Duration::from_secs(seconds)).await;
        let lease = lease(holder, &format!("2020-01-01T00:00:{second:02}.000000Z"));
        NamespaceOperator::now(Some(&serde_json::from_value(lease).unwrap()), before)
    }

    /// The other operator's clock is years behind.
    #[tokio::test(start_paused = true)]
    async fn an_operator_runs_as_long_as_its_lease_changes_whatever_times_it_writes() {
        let mut seen = after(0, "theirs", 0, None).await;
        assert!(seen.is_unconfirmed(), "it may have ended long ago");
        for second in 1..50 {
            seen = after(14, "theirs", second, Some(&seen)).await;
            assert_eq!((seen.holder.as_deref(), seen.is_unconfirmed()), (Some("theirs"), false));
        }
        let same = after(14, "theirs", 49, Some(&seen)).await;
        assert_eq!((same.holder.as_deref(), same.missed), (Some("theirs"), None));
        let expired = after(1, "theirs", 49, Some(&same)).await;
        assert_eq!((expired.holder.as_deref(), expired.is_unconfirmed()), (Some("theirs"), true));
        let gone = after(20, "theirs", 49, Some(&expired)).await;
        assert_eq!(gone.holder, None);
    }

    /// An operator that was killed years ago has left its Lease.
    #[tokio::test(start_paused = true)]
    async fn a_lease_that_never_changes_counts_no_longer_than_its_duration() {
        let first = after(0, "theirs", 0, None).await;
        assert_eq!(first.holder.as_deref(), Some("theirs"));
        assert_eq!(after(15, "theirs", 0, Some(&first)).await.holder, None);
    }

    /// A new version of an operator takes the Lease a moment after the old one has released it.
    #[tokio::test(start_paused = true)]
    async fn an_operator_that_has_ended_counts_until_another_replica_had_its_time() {
        let none = NamespaceOperator::now(None, None);
        assert_eq!(
            (none.holder.as_deref(), none.holds_for),
            (None, NO_LEASE_FOR),
            "there never was one"
        );
        let old = after(1, "old", 1, Some(&none)).await;
        let missed = after(300, "", 2, Some(&old)).await;
        assert_eq!((missed.holder.as_deref(), missed.is_unconfirmed()), (Some("old"), true));
        let new = after(2, "new", 3, Some(&missed)).await;
        assert_eq!((new.holder.as_deref(), new.missed), (Some("new"), None));
        let late = after(17, "", 4, Some(&missed)).await;
        assert_eq!(late.holder.as_deref(), Some("old"));
        let gone = after(1, "", 4, Some(&late)).await;
        assert_eq!((gone.holder.as_deref(), gone.holds_for), (None, LEASE_FOR), "it may come back");
    }

    /// Answers each request with a Lease that was renewed just now, and notes the paths.
    fn client() -> (Client, std::sync::Arc<Mutex<Vec<String>>>) {
        let (service, mut server) = mock::pair::<Request<Body>, Response<Body>>();
        let asked = std::sync::Arc::new(Mutex::new(Vec::new()));
        let paths = std::sync::Arc::clone(&asked);
        tokio::spawn(async move {
            while let Some((request, send)) = server.next_request().await {
                paths.lock().unwrap().push(request.uri().path().to_owned());
                let body = lease("theirs", &clock::now().to_string()).to_string();
                send.send_response(Response::new(Body::from(body.into_bytes())));
            }
        });
        (Client::new(service, "etcd-operator"), asked)
    }

    #[tokio::test]
    async fn the_operator_of_all_namespaces_gives_way_and_one_of_a_namespace_does_not() {
        let (client, asked) = client();
        let of_all = OtherOperators::new(None, "etcd-operator");
        assert_eq!(of_all.cached_holder(&client, "shop").await.unwrap().as_deref(), Some("theirs"));
        assert_eq!(of_all.cached_holder(&client, "shop").await.unwrap().as_deref(), Some("theirs"));
        assert_eq!(asked.lock().unwrap().len(), 1, "it is remembered for a while");
        of_all.fresh_holder(&client, "shop").await.unwrap();
        assert_eq!(asked.lock().unwrap().len(), 2, "and read again before a step");
        assert_eq!(of_all.cached_holder(&client, "etcd-operator").await.unwrap(), None, "its own");
        let of_one = OtherOperators::new(Some("shop"), "shop");
        assert_eq!(of_one.cached_holder(&client, "shop").await.unwrap(), None);
        let path = "/apis/coordination.k8s.io/v1/namespaces/shop/leases/etcd-operator";
        assert_eq!(*asked.lock().unwrap(), [path, path]);
    }

    /// The Backups of a deleted cluster would keep their finalizers for ever.
    #[tokio::test(start_paused = true)]
    async fn the_lease_of_a_killed_operator_expires_in_a_namespace_without_clusters() {
        let path = "/apis/coordination.k8s.io/v1/namespaces/shop/leases/etcd-operator";
        let left = lease("theirs", "2020-01-01T00:00:00.000000Z");
        let (client, _server) = FakeApiServer::with(&[(path, left)]).serve();
        let of_all = OtherOperators::new(None, "etcd-operator");
        assert!(of_all.cached_holder(&client, "shop").await.unwrap().is_some());
        tokio::time::advance(Duration::from_secs(30)).await;
        of_all.retain(|_| false);
        assert_eq!(of_all.cached_holder(&client, "shop").await.unwrap(), None);
        tokio::time::advance(REMEMBERED).await;
        of_all.retain(|_| false);
        assert!(lock(&of_all.seen).is_empty(), "a namespace that is not read is forgotten");
    }

    /// A cluster at rest is reconciled four times a minute. That must not cause four requests.
    #[tokio::test(start_paused = true)]
    async fn a_namespace_without_a_lease_is_read_once_a_minute() {
        let (service, mut server) = mock::pair::<Request<Body>, Response<Body>>();
        let client = Client::new(service, "etcd-operator");
        let of_all = OtherOperators::new(None, "etcd-operator");
        let missing =
            json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404});
        let answering = async {
            let (_, send) = server.next_request().await.unwrap();
            let answer = Response::builder().status(404);
            send.send_response(answer.body(Body::from(missing.to_string().into_bytes())).unwrap());
        };
        let (found, ()) = tokio::join!(of_all.cached_holder(&client, "shop"), answering);
        assert_eq!(found.unwrap(), None);
        // Another request would not be answered.
        tokio::time::advance(NO_LEASE_FOR / 2).await;
        assert_eq!(of_all.cached_holder(&client, "shop").await.unwrap(), None);
        tokio::time::advance(NO_LEASE_FOR / 2).await;
        assert!(of_all.cached_holder(&client, "shop").await.is_err(), "the Lease is read again");
    }

    #[test]
    fn the_event_is_returned_once_until_the_cluster_is_managed_again() {
        let others = OtherOperators::new(None, "etcd-operator");
        assert!(others.event("u-1", Some("theirs")).is_some());
        assert!(others.event("u-1", Some("theirs")).is_none());
        assert!(others.event("u-1", None).is_none());
        assert!(others.event("u-1", Some("theirs")).is_some());
        others.retain(|uid| uid != "u-1");
        assert!(lock(&others.reported).is_empty(), "a cluster that is gone is forgotten");
    }
}
