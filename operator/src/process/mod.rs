//! The process: serves probes, waits for the CRDs and the Lease, then runs the controllers until a signal.

pub mod api_server_health;
pub mod args;
pub mod backup_flags;
pub mod config;
pub mod crds;
pub mod http;
pub mod image_release;
pub mod leader_election;
pub mod lease_keeper;
pub mod own_image;
pub mod own_namespace;
#[cfg(test)]
pub(crate) mod tests;
pub mod triggers;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use hyper::Response;
use kube::Client;
use kube::client::ClientBuilder;
use kube::runtime::{Controller, controller};
use tokio_util::sync::CancellationToken;
use tower::util::MapResponseLayer;

use crate::apply::sidecar::memory;
use crate::certificates::cache;
use crate::clock;
use crate::controllers::cluster::{on_error, reconcile};
use crate::controllers::context::{Context, count_clusters};
use crate::controllers::memory::Memories;
use crate::controllers::other_operator::OtherOperators;
use crate::controllers::progress::Progress;
use crate::controllers::slots::Slots;
use crate::controllers::{backup, etcd_restore, instance_label, pod_shutdown, waiting_pods};
use crate::k8s::events::EventRecorder;
use crate::k8s::watches::Caches;
use crate::metrics::Metrics;
use crate::process::config::Config;
use crate::process::http::Readiness;
use crate::process::lease_keeper::LeaseKeeper;
use crate::sidecar::watch::SidecarWatches;

/// Time for running reconciles to end after a signal.
const DRAIN: Duration = Duration::from_secs(2);

/// Runs until a signal, and then returns `Ok`. An error means that a restart may help.
pub async fn run(config: Config) -> anyhow::Result<()> {
    let mut registry = telemetry::Metrics::new("etcd_operator", env!("CARGO_PKG_VERSION"));
    let metrics = Metrics::register(registry.registry());
    let ready = Readiness::default();
    let server = crate::process::http::serve(config.listen, ready.clone(), Arc::new(registry));
    let stop =
        telemetry::stop_on_signal().context("cannot install handlers for SIGTERM and SIGINT")?;
    tokio::select! {
        ended = server => ended,
        worked = Box::pin(work(&config, metrics, &ready, &stop)) => worked,
    }
}

/// Waits for the Lease and runs the controllers while this replica holds it.
async fn work(
    config: &Config,
    metrics: Metrics,
    ready: &Readiness,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let client = connect().await?;
    let enter = async {
        let config = own_image::with_own_image(&client, config).await?;
        crds::wait(&client, config.namespace.as_deref(), &metrics).await;
        let election = LeaseKeeper::enter(connect(), config.clone()).await?;
        anyhow::Ok((config, election))
    };
    let Some(entered) = stop.run_until_cancelled(Box::pin(enter)).await else {
        own_namespace::release(&client, &config.lease_namespace).await;
        return Ok(());
    };
    let (config, election) = entered?;
    ready.set(true);
    let outcome = tokio::select! {
        outcome = serve(&client, &config, metrics, ready, &election, stop) => outcome,
        never = api_server_health::check(&client, ready) => match never {},
    };
    if stop.is_cancelled() {
        // The finalizers must be gone before the Lease is released: another replica would add them again.
        own_namespace::release(&client, &config.lease_namespace).await;
    }
    outcome.and(election.leave().await)
}

/// Waits for the Lease, then runs the controllers until the Lease is lost or the process has to stop.
async fn serve(
    client: &Client,
    config: &Config,
    metrics: Metrics,
    ready: &Readiness,
    election: &LeaseKeeper,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    tracing::info!(replica = config.pod_name, "waiting for the lease");
    match stop.run_until_cancelled(election.won()).await {
        None => Ok(()),
        Some(Err(error)) => Err(error),
        Some(Ok(())) => {
            tracing::info!(replica = config.pod_name, "holding the lease");
            metrics.leads(true);
            Box::pin(lead(
                client.clone(),
                config,
                metrics,
                ready,
                &election.progress,
                election.lost(),
                stop,
            ))
            .await
        }
    }
}

/// Runs the controllers until the Lease is lost or the process has to stop.
async fn lead(
    client: Client,
    config: &Config,
    metrics: Metrics,
    ready: &Readiness,
    progress: &Arc<Progress>,
    lost: impl Future<Output = anyhow::Result<()>>,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let (caches, mut triggers) =
        Caches::watch(&client, config.namespace.as_deref(), config.watches_nodes);
    let (links, news) = SidecarWatches::new();
    let backups = std::mem::replace(&mut triggers.backups, stream::empty().boxed());
    let restores = std::mem::replace(&mut triggers.restores, stream::empty().boxed());
    let filled = CancellationToken::new();
    let context = Arc::new(Context {
        event_recorder: EventRecorder::new(&client, &config.pod_name),
        client,
        caches: caches.clone(),
        filled: filled.clone(),
        init_image: config.init_image.clone(),
        restores_with_etcdutl: config.restores_with_etcdutl,
        certificates: cache::CertificateCache::new(config.cluster_domain.clone(), config.lives),
        backup: memory::BackupMemory::new(config.backup.clone(), links),
        moves: crate::observe::placement::move_turns::MoveTurns::default(),
        drills: crate::apply::drill::turns::Turns::new(config.concurrent_drills),
        started: clock::now(),
        metrics,
        memories: Memories::default(),
        waiting: waiting_pods::WaitingPods::default(),
        progress: Arc::clone(progress),
        lease: format!("{}/{}", config.lease_namespace, crate::k8s::lease::NAME),
        slots: Slots::default(),
        other_operators: OtherOperators::new(config.namespace.as_deref(), &config.lease_namespace),
    });
    let (watched, tidied) = (Arc::clone(&context), Arc::clone(&context));
    ready.set(false);
    let end = CancellationToken::new();
    let deletions = triggers::deletions(&mut triggers, &context);
    let clusters = triggers::cluster_controller(&caches, triggers, news, &filled)
        .graceful_shutdown_on(end.clone().cancelled_owned())
        .run(reconcile, on_error, Arc::clone(&context))
        .for_each_concurrent(None, move |outcome| {
            let ctx = Arc::clone(&tidied);
            async move {
                // A deleted cluster is not reconciled again, so its members are ended here.
                if let Err(controller::Error::ObjectNotFound(gone)) = outcome {
                    pod_shutdown::end_members_of(&ctx, &gone).await;
                }
            }
        });
    let clusters = futures::future::select(clusters.boxed(), deletions.boxed()).map(drop);
    let restores = Controller::for_stream(restores, caches.restores.clone())
        .graceful_shutdown_on(end.clone().cancelled_owned())
        .run(etcd_restore::reconcile, etcd_restore::on_error, Arc::clone(&context))
        .for_each(|_| std::future::ready(()));
    // It may wait for its CRD or for a long check, and it changes nothing that must be finished.
    let restores = end.clone().run_until_cancelled_owned(restores).map(drop);
    let (backups, unfinished) = backup::unfinished::select(caches.backups.clone(), backups);
    let backups = Controller::for_stream(backups, unfinished)
        .graceful_shutdown_on(end.clone().cancelled_owned())
        .run(backup::reconcile, backup::on_error, context)
        .for_each(|_| std::future::ready(()));
    // If one controller ends by itself, the others and the process end too.
    let with_the_others = |controller: BoxFuture<'static, ()>| controller.map(|()| end.cancel());
    let all = [clusters.boxed(), backups.boxed(), restores.boxed()];
    let controller = futures::future::join_all(all.map(with_the_others));
    tokio::pin!(controller);
    let fill = async {
        caches.ready().await;
        crate::pace::count(caches.clusters.len());
        filled.cancel();
        ready.set(true);
        instance_label::unlabel(&watched.client, &caches, &watched.other_operators).await
    };
    let outcome = tokio::select! {
        _ = &mut controller => bail!("the controller stopped unexpectedly"),
        never = fill => match never {},
        never = pod_shutdown::run(&watched) => match never {},
        never = count_clusters(&watched) => match never {},
        () = stop.cancelled() => Ok(()),
        never = progress.idle(|| !filled.is_cancelled() || caches.hold_clusters()) => match never {},
        lost = lost => {
            lost?;
            // Another replica may lead already, so this one ends at once.
            bail!("the lease was lost; the process exits so that Kubernetes restarts it");
        }
    };
    end.cancel();
    if tokio::time::timeout(DRAIN, controller).await.is_err() {
        tracing::warn!(
            "a reconcile did not finish in time and was cancelled; the next leader will continue its work"
        );
    }
    outcome
}

async fn connect() -> anyhow::Result<Client> {
    let mut config = kube::Config::infer().await.context(
        "cannot connect to Kubernetes: neither a service account nor a kubeconfig was found",
    )?;
    // With retries in kube, a call could outlive its time limit, and its first error would be hidden.
    // [`crate::k8s::with_timeout`] limits calls, and kube's watcher ends a watch without any data.
    config.default_retry = false;
    config.connect_timeout = Some(Duration::from_secs(5));
    let builder =
        ClientBuilder::try_from(config).context("the Kubernetes client cannot be created")?;
    let clock = MapResponseLayer::new(|answer: Response<_>| {
        clock::learn(answer.headers());
        answer
    });
    Ok(builder.with_layer(&clock).build())
}
