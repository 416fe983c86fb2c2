//! Before a cluster with a backup policy is deleted, the operator stores a last backup. With
//! `cleanupBackupsOnClusterDelete` it removes all backups of the cluster instead. Then it deletes the members'
//! [`volumes`] that may go.
//!
//! The members run on meanwhile, since the backup is taken from them. The status holds the progress, so that another
//! replica goes on with the same minute. If the status cannot be written, the time of the deletion counts.

pub mod adoption;
pub mod last_write;
pub mod namespace;
pub mod next_step;
pub mod sidecar_gone;
#[cfg(test)]
pub(crate) mod tests;
pub mod volumes;

use std::sync::Arc;
use std::time::Duration;

use api::names::finalizers;
use api::resources::Cluster;
use api::resources::status::{FinalBackupStatus, Phase};
use api::sidecar_protocol::{BackupOrder, RequestState, store_identity};
use hyper::StatusCode;
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::runtime::controller::Action;

use crate::apply::backup_objects::BackupObjects;
use crate::apply::backup_volume::BackupClaim;
use crate::apply::sidecar::BackupContext;
use crate::apply::volume_lifetime;
use crate::clock;
use crate::controllers::context::Context;
use crate::controllers::decision::backup_context;
use crate::controllers::deletion::last_write::LastWrite;
use crate::controllers::deletion::next_step::{AGAIN, DeletionStep, DeletionTask, SidecarAnswer};
use crate::error::{Error, SidecarError};
use crate::k8s::events::ClusterEvent;
use crate::k8s::objects::Objects;
use crate::k8s::watches::GuardedCluster;
use crate::k8s::{cluster_status, finalizer, is_refused};
use crate::observe::history::History;
use crate::sidecar::client::SidecarClient;
use crate::spec::backup::ValidatedBackup;
use crate::spec::{Effective, Spec, backup, store_url};

/// How long one reconcile waits for the sidecar. A longer wait would delay the end of the process.
const WAIT: Duration = Duration::from_secs(5);
const AT_ONCE: Duration = Duration::from_millis(10);
/// Time for the watches to see an object that was just written.
const WATCH_DELAY: Duration = Duration::from_millis(200);
/// How long a deletion waits when its progress cannot be written into the status.
const TIMEOUT_WITHOUT_STATUS: SignedDuration = SignedDuration::from_mins(5);

pub async fn reconcile(
    guarded: &GuardedCluster,
    ctx: &Context,
    history: &History,
) -> Result<Action, Error> {
    let (uid, claims) = (guarded.uid().unwrap_or_default(), volumes::read(guarded, ctx).await?);
    volume_lifetime::disown(&ctx.client, &uid, &claims).await?;
    if guarded.0.is_err() {
        // Its policy cannot be read, and a user must be able to delete it without a repair.
        let name = guarded.name_any();
        tracing::warn!(cluster = name, "a malformed Cluster is deleted without a final backup");
        for finalizer in finalizers::OF_CLUSTERS.iter().filter(|it| finalizer::is_on(guarded, it)) {
            finalizer::remove(&ctx.client, guarded, finalizer).await?;
        }
        return Ok(Action::await_change());
    }
    let Some(cluster) = read(guarded, ctx).await? else { return Ok(Action::await_change()) };
    if finalizer::is_on(cluster.as_ref(), finalizers::ADOPTION) {
        return Box::pin(adoption::cancel(&cluster, ctx, history)).await;
    }
    let (task, backup) = match task(&cluster, ctx) {
        Ok(task) => task,
        Err(event) => return release(&cluster, event, false, ctx).await,
    };
    let validated = Effective::without_members(Spec::validate(&cluster));
    let deletion = Deletion { ctx, cluster: &cluster, validated: &validated, backup: &backup };
    Box::pin(deletion.reconcile(task)).await
}

/// The task, and where the backups are. `Err` if there is no task, with the Event that says why.
fn task(
    cluster: &Cluster,
    ctx: &Context,
) -> Result<(DeletionTask, ValidatedBackup), Option<ClusterEvent>> {
    if !finalizer::is_on(cluster, finalizers::FINAL_BACKUP) {
        return Err(None);
    }
    let backup = match backup::place(cluster, &ctx.backup.defaults) {
        None => return Err(None),
        Some(Err(problem)) => {
            let note = format!("no final backup was taken: {problem}");
            return Err(Some(ClusterEvent::warning("FinalBackupFailed", note)));
        }
        Some(Ok(backup)) => backup,
    };
    // The members of a Cluster that was taking over a running etcd have left that, and it runs on with all data.
    let has_served =
        cluster.status.as_ref().is_some_and(|status| status.served && status.adoption.is_none());
    match backup.policy.cleanup_backups_on_cluster_delete {
        true => Ok((DeletionTask::CleanUp, backup)),
        false if is_hibernated(cluster) => Err(None),
        false if has_served => Ok((DeletionTask::Save, backup)),
        // A cluster that never served has no data.
        false => Err(None),
    }
}

/// No member can be asked for a backup. The data is on the volumes, which stay, or else in the hibernation's backup.
fn is_hibernated(cluster: &Cluster) -> bool {
    cluster.status.as_ref().is_some_and(|status| status.phase == Some(Phase::Hibernated))
}

/// The cluster as the API server has it; `None` if it no longer waits for the operator.
async fn read(guarded: &GuardedCluster, ctx: &Context) -> Result<Option<Arc<Cluster>>, Error> {
    let clusters = Objects::<Cluster>::in_namespace_of(&ctx.client, guarded);
    let there = clusters.get(&guarded.name_any(), "reading the cluster").await?;
    let waits = |cluster: &Cluster| {
        cluster.metadata.deletion_timestamp.is_some()
            && finalizers::OF_CLUSTERS.iter().any(|finalizer| finalizer::is_on(cluster, finalizer))
    };
    Ok(there.filter(waits).map(Arc::new))
}

async fn record(
    cluster: &Cluster,
    progress: FinalBackupStatus,
    ctx: &Context,
) -> Result<Action, Error> {
    let mut status = cluster.status.clone().unwrap_or_default();
    let policy = cluster.spec.backup.as_ref();
    let first = if policy.is_some_and(|it| it.cleanup_backups_on_cluster_delete) {
        "its backups are deleted first, because cleanupBackupsOnClusterDelete is set"
    } else {
        "a final backup is taken first"
    };
    status.message = Some(format!("the cluster is being deleted; {first}"));
    let again = if progress.failures > 0 { AGAIN } else { AT_ONCE };
    status.backup_service_status.get_or_insert_default().final_backup = Some(progress);
    cluster_status::write(&ctx.client, cluster, status).await?;
    Ok(Action::requeue(again))
}

/// Lets the cluster go. `is_saved` says that a backup holds every acknowledged write.
async fn release(
    cluster: &Cluster,
    event: Option<ClusterEvent>,
    is_saved: bool,
    ctx: &Context,
) -> Result<Action, Error> {
    Box::pin(volumes::delete(cluster, is_saved, ctx)).await?;
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    if let Some(event) = event {
        tracing::info!(namespace, name, reason = event.reason, "{}", event.note);
        ctx.event_recorder.publish(cluster, &[event]).await;
    }
    // If it has both, the next reconcile removes the other one.
    let has_backups = finalizer::is_on(cluster, finalizers::FINAL_BACKUP);
    let done = if has_backups { finalizers::FINAL_BACKUP } else { finalizers::VOLUMES };
    finalizer::remove(&ctx.client, cluster, done).await?;
    ctx.backup.watches.end(&cluster.uid().unwrap_or_default());
    Ok(Action::await_change())
}

fn recorded(cluster: &Cluster) -> Option<FinalBackupStatus> {
    cluster.status.as_ref()?.backup_service_status.as_ref()?.final_backup.clone()
}

struct Deletion<'a> {
    ctx: &'a Context,
    cluster: &'a Cluster,
    validated: &'a Effective,
    backup: &'a ValidatedBackup,
}

impl Deletion<'_> {
    async fn reconcile(&self, task: DeletionTask) -> Result<Action, Error> {
        let mut unwritable = None;
        let known = match recorded(self.cluster) {
            Some(known) => known,
            // The minute begins before the first call to the sidecar.
            None => match Box::pin(record(self.cluster, next_step::begin(clock::now()), self.ctx))
                .await
            {
                Err(error) if is_refused(&error) => {
                    unwritable = Some(error);
                    next_step::begin(self.since())
                }
                recorded => {
                    if recorded.is_ok() {
                        self.ctx
                            .event_recorder
                            .publish(self.cluster, &[next_step::begun(task)])
                            .await;
                    }
                    return recorded;
                }
            },
        };
        let last_write = if task == DeletionTask::Save { self.freeze().await } else { None };
        let answer = Box::pin(self.ask(task, &known, last_write.as_ref())).await;
        // `save` reports no backup as stored that lacks the last write.
        let is_saved = last_write.is_some()
            && matches!(&answer, SidecarAnswer::Order(it) if it.state == RequestState::Stored && it.backup.is_some());
        match (next_step::next(task, &known, &answer, clock::now()), unwritable) {
            (DeletionStep::Release(event), _) => {
                let is_saved = is_saved && Box::pin(self.has_store_of_spec()).await;
                release(self.cluster, Some(event), is_saved, self.ctx).await
            }
            (DeletionStep::Wait, _) => Ok(Action::requeue(AGAIN)),
            (DeletionStep::Record(_), Some(error)) => self.without_status(task, &error).await,
            (DeletionStep::Record(progress), None) => {
                match Box::pin(record(self.cluster, progress, self.ctx)).await {
                    Err(error) if is_refused(&error) => self.without_status(task, &error).await,
                    recorded => recorded,
                }
            }
        }
    }

    /// A sidecar that has not followed an edit of the spec has stored the backup where no new Cluster would look.
    async fn has_store_of_spec(&self) -> bool {
        let Some(sidecar) = self.ctx.backup.watches.client(&self.validated.uid) else {
            return false;
        };
        sidecar.list().await.is_ok_and(|list| list.store == store_identity(&self.backup.store))
    }

    /// Without a freeze, the final backup is still taken, and the volumes stay.
    async fn freeze(&self) -> Option<LastWrite> {
        let name = &self.validated.name;
        Box::pin(LastWrite::freeze(self.cluster, name, self.ctx)).await.unwrap_or_else(|error| {
            tracing::warn!(name = name.name, error = error.message(), "etcd was not frozen");
            None
        })
    }

    /// Waits although the progress cannot be written, but not for ever.
    async fn without_status(&self, task: DeletionTask, error: &Error) -> Result<Action, Error> {
        if clock::now().duration_since(self.since()) < TIMEOUT_WITHOUT_STATUS {
            return Ok(Action::requeue(AGAIN));
        }
        let event = next_step::failure(task, &SidecarAnswer::Unreachable(error.message()));
        release(self.cluster, Some(event), false, self.ctx).await
    }

    /// Since when this replica has reconciled the deletion.
    fn since(&self) -> Timestamp {
        let deleted = self.cluster.metadata.deletion_timestamp.as_ref();
        deleted.map_or(self.ctx.started, |time| time.0.max(self.ctx.started))
    }

    async fn ask(
        &self,
        task: DeletionTask,
        known: &FinalBackupStatus,
        last_write: Option<&LastWrite>,
    ) -> SidecarAnswer {
        let backups = backup_context(self.validated, self.ctx);
        let answer = self.ask_sidecar(&backups, task, known, last_write).await;
        let SidecarAnswer::Unreachable(why) = answer else { return answer };
        if sidecar_gone::is_gone(&self.ctx.client, self.cluster).await.unwrap_or(false) {
            return SidecarAnswer::Gone;
        }
        let refused =
            |why| format!("Kubernetes refuses to create the pod of its backup sidecar: {why}");
        SidecarAnswer::Unreachable(backups.refusal().map_or(why, refused))
    }

    async fn ask_sidecar(
        &self,
        backups: &BackupContext<'_>,
        task: DeletionTask,
        known: &FinalBackupStatus,
        last_write: Option<&LastWrite>,
    ) -> SidecarAnswer {
        let client = match backups.sidecar().await {
            Ok(Some(client)) => client,
            Ok(None) => return SidecarAnswer::Unreachable("no backup sidecar is running".into()),
            Err(error) => return SidecarAnswer::Unreachable(error.message()),
        };
        let answer = match task {
            DeletionTask::Save => self.save(&client, known, last_write).await,
            DeletionTask::CleanUp => self.clean_up(&client).await,
        };
        if matches!(next_step::next(task, known, &answer, clock::now()), DeletionStep::Release(_)) {
            self.update_backup_objects(&client).await;
        }
        answer
    }

    async fn save(
        &self,
        client: &SidecarClient,
        known: &FinalBackupStatus,
        last_write: Option<&LastWrite>,
    ) -> SidecarAnswer {
        // The sidecar's configuration is no longer updated. It may be older than the last recovery, which has changed
        // etcd's cluster ID.
        let etcd_cluster_id =
            self.cluster.status.as_ref().and_then(|status| status.cluster_id.clone());
        let order = BackupOrder { reason: "final".into(), member: None, etcd_cluster_id };
        let up_to = last_write.map_or_default(LastWrite::id);
        let id = format!("final-{}-{}{up_to}", self.validated.uid, known.failures);
        let mut request = match client.order(&id, &order, WAIT).await {
            Ok(request) => request,
            Err(error) => return SidecarAnswer::Unreachable(message(&error)),
        };
        if let Some((backup, last_write)) = request.backup.as_ref().zip(last_write)
            && !last_write.is_in(backup).await
        {
            request.message = Some(format!("backup {} may lack the last changes", backup.id));
            (request.state, request.backup) = (RequestState::Failed, None);
            request.failed = Some(clock::now());
        }
        SidecarAnswer::Order(Box::new(request))
    }

    async fn clean_up(&self, client: &SidecarClient) -> SidecarAnswer {
        match client.remove_archive().await {
            Ok(()) if self.backup.volume.is_some() => self.remove_volume(client).await,
            // A volume of this name belongs to another policy or to another cluster.
            Ok(()) => SidecarAnswer::Removed,
            Err(SidecarError::Refused { status: StatusCode::LOCKED, message, .. }) => {
                SidecarAnswer::Locked(message)
            }
            Err(error) => match client.status(None).await {
                Ok(status) => SidecarAnswer::Left {
                    remaining: i64::try_from(status.backups).unwrap_or(i64::MAX),
                    why: message(&error),
                },
                Err(_) => SidecarAnswer::Unreachable(message(&error)),
            },
        }
    }

    /// Deletes the `PersistentVolumeClaim` of the backups, if the sidecar finds no backup on that volume.
    async fn remove_volume(&self, client: &SidecarClient) -> SidecarAnswer {
        let found = match client.all_backups().await {
            Ok(found) => found,
            Err(error) => return SidecarAnswer::Unreachable(message(&error)),
        };
        let own = found.backups.iter().filter(|it| it.cluster_uid == self.validated.uid).count();
        if own > 0 {
            // Another sidecar that is being replaced has stored it.
            let why = "one more backup was stored in the meantime".into();
            return SidecarAnswer::Left { remaining: i64::try_from(own).unwrap_or(i64::MAX), why };
        }
        // A sidecar that still has an earlier policy has listed another store.
        if found.store != store_url::volume() || !found.backups.is_empty() {
            return SidecarAnswer::Removed;
        }
        match BackupClaim::new(&self.ctx.client, self.validated).remove().await {
            Ok(()) => SidecarAnswer::Removed,
            Err(error) => SidecarAnswer::Unreachable(error.message()),
        }
    }

    /// Makes the `Backup` objects match the stored backups. After the deletion no reconcile does that.
    async fn update_backup_objects(&self, client: &SidecarClient) {
        let objects = BackupObjects {
            client: &self.ctx.client,
            caches: &self.ctx.caches,
            cluster: self.validated,
            store: store_identity(&self.backup.store),
            status: None,
        };
        let update = async {
            let stored = client.list().await.map_err(Error::sidecar("listing the backups"))?;
            loop {
                match objects.apply(&stored, client).await {
                    Ok(true) => {}
                    Ok(false) => return Ok(()),
                    Err(Error::Conflict { .. }) => tokio::time::sleep(WATCH_DELAY).await,
                    Err(error) => return Err(error),
                }
            }
        };
        let outcome = tokio::time::timeout(WAIT * 2, update).await;
        if let Ok(Err(error)) = outcome {
            tracing::warn!(error = error.message(), "not all Backup objects were written");
        }
    }
}

fn message(error: &SidecarError) -> String {
    format!("the backup sidecar: {error}")
}
