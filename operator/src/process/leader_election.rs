//! Leader election: only the replica that holds the Lease manages clusters.
//!
//! A Lease has expired when its record has not changed for its duration by the clock of the waiting replica. The
//! times in the record come from another machine's clock, so they are not compared with anything, as in client-go
//! (`tools/leaderelection`). Each write names the resource version that was read, so only one of two replicas can
//! take the Lease.
//!
//! Each replica also watches the Lease. A waiting replica takes over as soon as the Lease is released, and the
//! leader stops as soon as another replica holds the Lease.

#[cfg(test)]
pub(crate) mod tests;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use api::names::annotations::LAST_REPORT;
use futures::StreamExt;
use futures::stream::BoxStream;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::watch_object;
use kube::{Api, Client};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::clock;
use crate::controllers::progress::Progress;
use crate::error::Error;
use crate::k8s::lease::{DURATION, LeaseState, NAME};
use crate::k8s::{is_not_found, with_timeout};
use crate::process::config::Config;

/// How often the Lease is renewed.
const RENEWAL: Duration = Duration::from_secs(5);
/// A leader that could not renew the Lease for this time stops. Its calls then have 3 seconds to end before another
/// replica can take over.
const RENEW_TIMEOUT: Duration = Duration::from_secs(12);
/// Time between a failed call and the next attempt.
const RETRY: Duration = Duration::from_secs(2);
/// Time limit for releasing the Lease. After that it expires by itself.
const RELEASE: Duration = Duration::from_secs(2);

/// This replica's part in the election.
pub struct LeaderElection {
    leases: Api<Lease>,
    replica: String,
    /// The Lease at the start and after every change.
    changes: BoxStream<'static, Option<Lease>>,
    lease: Option<Lease>,
    seen: LeaseState,
    /// Start of the last successful renewal.
    renewed: Instant,
    /// That of the controllers, which begin once this replica has won.
    pub progress: Arc<Progress>,
}

impl LeaderElection {
    /// Reads the Lease and begins to watch it.
    pub async fn enter(client: &Client, config: &Config) -> Result<Self> {
        let leases: Api<Lease> = Api::namespaced(client.clone(), &config.lease_namespace);
        let lease =
            with_timeout("reading the Lease", leases.get_opt(NAME)).await.with_context(|| {
                format!("the Lease {NAME} in namespace {} cannot be used", config.lease_namespace)
            })?;
        // The back-off restarts a failed watch.
        let changes = watch_object(leases.clone(), NAME).default_backoff();
        let changes = changes.filter_map(|lease| std::future::ready(lease.ok())).boxed();
        let seen = LeaseState::now(lease.as_ref(), None);
        let (replica, renewed) = (config.pod_name.clone(), Instant::now());
        Ok(Self {
            leases,
            replica,
            changes,
            lease,
            seen,
            renewed,
            progress: Arc::new(Progress::new()),
        })
    }

    /// Returns once this replica holds the Lease.
    pub async fn won(&mut self) -> Result<()> {
        loop {
            tokio::select! {
                biased;
                () = sleep_until(self.free_at()) => {
                    if self.take().await {
                        return Ok(());
                    }
                }
                lease = self.changes.next() => {
                    self.set_lease(lease.context("the watch of the Lease ended")?);
                }
            }
        }
    }

    /// Renews the Lease. Returns once this replica does not hold it any more, and then the replica must stop at
    /// once.
    pub async fn lost(&mut self) -> Result<()> {
        let mut next = self.renewed + RENEWAL;
        self.progress.reconciled();
        loop {
            // This thread would otherwise renew the Lease even if those of the controllers are blocked.
            ensure!(
                !self.progress.is_stuck(),
                "no reconcile has finished for 3 minutes; the process exits so that Kubernetes restarts it"
            );
            let end = self.renewed + RENEW_TIMEOUT;
            tokio::select! {
                biased;
                () = sleep_until(end) => {
                    tracing::warn!("the lease could not be renewed for {RENEW_TIMEOUT:?}");
                    return Ok(());
                }
                () = sleep_until(next) => match timeout_at(end, self.renew()).await {
                    Ok(Ok(true)) => next = self.renewed + RENEWAL,
                    Ok(Ok(false)) => return Ok(()),
                    Ok(Err(error)) => {
                        tracing::warn!(error = error.message(), "the lease was not renewed");
                        next = Instant::now() + RETRY;
                    }
                    Err(_) => {}
                },
                lease = self.changes.next() => {
                    // The watch may lag, so the renewal decides who holds the Lease.
                    let lease = lease.context("the watch of the Lease ended")?;
                    if LeaseState::now(lease.as_ref(), None).named() != Some(&self.replica) {
                        next = Instant::now();
                    }
                }
            }
        }
    }

    /// Releases the Lease if this replica still holds it, so that another replica can take over at once.
    pub async fn leave(&mut self) {
        match timeout(RELEASE, self.release()).await {
            Ok(Ok(true)) => tracing::info!("released the lease"),
            Ok(Ok(false)) => tracing::info!("left the lease alone"),
            _ => tracing::warn!("the lease could not be released and will expire"),
        }
    }

    fn set_lease(&mut self, lease: Option<Lease>) {
        self.seen = LeaseState::now(lease.as_ref(), Some(&self.seen));
        self.lease = lease;
    }

    async fn read(&mut self) -> Result<(), Error> {
        let lease = with_timeout("reading the Lease", self.leases.get_opt(NAME)).await?;
        self.set_lease(lease);
        Ok(())
    }

    /// When the Lease may be taken. If it names this replica, an earlier container of the same pod wrote that.
    fn free_at(&self) -> Instant {
        let is_others = self.seen.named().is_some_and(|holder| holder != self.replica);
        if is_others { self.seen.expires() } else { Instant::now() }
    }

    /// Tries to take the Lease, and returns whether this replica holds it now.
    async fn take(&mut self) -> bool {
        let began = Instant::now();
        let taken = match self.write(true).await {
            Ok(lease) => {
                self.set_lease(Some(lease));
                self.renewed = began;
                return true;
            }
            // Another replica took the Lease first, or its holder renewed it.
            Err(Error::Conflict { .. }) => self.read().await,
            Err(error) if is_not_found(&error) => self.read().await,
            Err(error) => Err(error),
        };
        if let Err(error) = taken {
            tracing::warn!(error = error.message(), "the lease could not be acquired");
            sleep(RETRY).await;
        }
        false
    }

    /// Renews the Lease, and returns whether this replica still holds it.
    async fn renew(&mut self) -> Result<bool, Error> {
        loop {
            let began = Instant::now();
            match self.write(true).await {
                Ok(lease) => {
                    self.set_lease(Some(lease));
                    self.renewed = began;
                    return Ok(true);
                }
                Err(error) if is_not_found(&error) => return Ok(false),
                Err(Error::Conflict { .. }) => self.read().await?,
                Err(error) => return Err(error),
            }
            if self.seen.named() != Some(&self.replica) {
                return Ok(false);
            }
        }
    }

    async fn release(&mut self) -> Result<bool, Error> {
        self.read().await?;
        let is_ours = self.seen.named() == Some(&self.replica);
        if is_ours {
            self.write(false).await?;
        }
        Ok(is_ours)
    }

    /// Writes that this replica or no replica holds the Lease. Fails if the Lease has changed since it was read.
    async fn write(&mut self, holds: bool) -> Result<Lease, Error> {
        let what = "writing the Lease";
        let record = if holds { self.held() } else { self.released() };
        let Some(there) = &self.lease else {
            let metadata = ObjectMeta { name: Some(NAME.into()), ..ObjectMeta::default() };
            let (lease, params) = (Lease { metadata, spec: Some(record) }, PostParams::default());
            return with_timeout(what, self.leases.create(&params, &lease)).await;
        };
        let (uid, version) = (&there.metadata.uid, &there.metadata.resource_version);
        let reported: BTreeMap<_, _> =
            self.progress.last_report().map(|it| (LAST_REPORT, it)).into_iter().collect();
        let patch = Patch::Merge(json!({
            "metadata": {"uid": uid, "resourceVersion": version, "annotations": reported},
            "spec": {
                "holderIdentity": record.holder_identity,
                "leaseDurationSeconds": record.lease_duration_seconds,
                "acquireTime": record.acquire_time,
                "renewTime": record.renew_time,
                "leaseTransitions": record.lease_transitions,
            },
        }));
        let params = PatchParams {
            field_manager: Some(api::names::FIELD_MANAGER.into()),
            ..PatchParams::default()
        };
        with_timeout(what, self.leases.patch(NAME, &params, &patch)).await
    }

    /// The record for a Lease that this replica holds. Its times are for users. No replica compares them with its
    /// own clock.
    fn held(&self) -> LeaseSpec {
        let (before, now) = (self.seen.record.clone().unwrap_or_default(), MicroTime(clock::now()));
        let is_ours = self.seen.named() == Some(&self.replica);
        let acquired = before.acquire_time.filter(|_| is_ours).unwrap_or_else(|| now.clone());
        let transitions = before.lease_transitions.unwrap_or_default();
        LeaseSpec {
            holder_identity: Some(self.replica.clone()),
            lease_duration_seconds: Some(DURATION),
            acquire_time: Some(acquired),
            renew_time: Some(now),
            lease_transitions: Some(transitions.saturating_add(i32::from(!is_ours))),
            ..LeaseSpec::default()
        }
    }

    fn released(&self) -> LeaseSpec {
        let transitions = self.seen.record.as_ref().and_then(|record| record.lease_transitions);
        LeaseSpec { lease_transitions: transitions, ..LeaseSpec::default() }
    }
}
