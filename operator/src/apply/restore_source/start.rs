//! Carries out `spec.restore.ifNoBackup`, with which one manifest both creates a cluster and rebuilds it after a
//! loss.
//!
//! This module gathers the facts, and [`decision`] decides whether the new cluster restores, starts empty or waits. The
//! main fact is the restore server's survey of the stores.
//!
//! The planner sees a restore that waits, until it gets a backup or the status records an empty start.

mod decision;
mod running_source;
#[cfg(test)]
mod tests;

use api::decisions::rebuild::{Finding, NeededSecret};
use api::names::condition::{DEGRADED, reason};
use api::resources::Cluster;
use api::sidecar_protocol::survey::Survey;
use api::sidecar_protocol::{Selected, Selection};

use crate::apply::restore_source::differences;
use crate::apply::restore_source::no_data::NoData;
use crate::apply::restore_source::selection::{self, SelectionError};
use crate::apply::restore_source::start::decision::{LeftBehind, StartDecision, StartFacts};
use crate::apply::sidecar::BackupContext;
use crate::certificates::secrets::SecretStore;
use crate::clock;
use crate::error::Error;
use crate::k8s::events::ClusterEvent;
use crate::observe::earlier_cluster::EarlierCluster;
use crate::observe::start::StartCheck;
use crate::sidecar::client::SidecarClient;
use crate::spec::backup::KeySecret;
use crate::spec::restore::BackupQuery;
use crate::spec::{SpecProblem, if_no_backup};

/// Narrows the query to the data that the user has chosen with the annotation `restore-from`, if any. A choice is
/// `SOURCE-UID` or `SOURCE-UID/BACKUP-ID`. It needs `ifNoBackup`, with which the spec itself can name neither.
pub(super) fn with_user_choice(query: BackupQuery, cluster: &Cluster) -> BackupQuery {
    let Some(choice) = if_no_backup::choice(cluster) else { return query };
    let mut parts = choice.split('/').map(str::to_owned);
    BackupQuery { uid: parts.next(), id: parts.next(), ..query }
}

/// Returns the backups' encryption key if its Secret exists. The result has `is_generated: false`, so that the
/// operator does not create the Secret: a new key would open no backup.
pub(super) async fn existing_key(
    key: Option<KeySecret>,
    ctx: &BackupContext<'_>,
) -> Result<Option<KeySecret>, Error> {
    let Some(KeySecret { name, .. }) = key else { return Ok(None) };
    Ok(secret_exists(&name, ctx).await?.then_some(KeySecret { name, is_generated: false }))
}

/// Whether the Secret exists in the cluster's namespace, and is not being deleted.
async fn secret_exists(secret: &str, ctx: &BackupContext<'_>) -> Result<bool, Error> {
    let found = SecretStore::new(ctx.client, ctx.cluster).get(secret).await?;
    Ok(found.is_some_and(|secret| secret.metadata.deletion_timestamp.is_none()))
}

/// Asks the restore server for the survey. Fails unless every store has answered.
pub(super) async fn survey(
    server: &SidecarClient,
    query: &BackupQuery,
) -> Result<Survey, SelectionError> {
    let survey = server.survey(&selection::moment(query), query.uid.as_deref()).await;
    survey.map_err(SelectionError::Failed)
}

/// Returns the backup to restore now, or why there is none. This writes nothing itself: `check` receives the changes
/// of the status, the question, the Event and the time of the next check, and the reconcile applies them.
pub(super) async fn select(
    cluster: &Cluster,
    query: &BackupQuery,
    survey: &Survey,
    ctx: &BackupContext<'_>,
    check: &mut StartCheck,
) -> Result<Selected, NoData> {
    // The record in the status remembers whether an earlier cluster of this name was seen writing to the store.
    let old_record = if_no_backup::record(cluster);
    let mut record = running_source::track_running_source(old_record.clone(), survey, clock::now());
    // What a restore of the selected backup needs or changes, such as a Secret or another etcd version.
    let findings = differences::findings_for_survey(cluster, survey);
    let missing_secrets = missing_secrets(&findings, query, ctx).await?;
    // The pods and volumes that an earlier Cluster of this name has left in Kubernetes.
    let left_behind = EarlierCluster::find(ctx.caches, cluster).map(|earlier| LeftBehind {
        names: earlier.names(),
        // `home` is set if the volumes come from another namespace. Their members cannot run here, because their peer
        // URLs still name that namespace.
        can_be_taken_over: earlier.home(cluster).is_none() && earlier.fits(cluster),
        has_pods: !earlier.pods.is_empty(),
        uid: earlier.uid,
    });
    let facts = StartFacts {
        cluster,
        stores: store_names(query),
        survey,
        left_behind,
        findings: &findings,
        missing_secrets,
        running_source: record.running_source.clone(),
    };
    let selected = match facts.decide() {
        StartDecision::Restore(selected) => Ok(selected.clone()),
        StartDecision::Blocked(why) => {
            check.question = why.question;
            Err(NoData::NeedsUser(why.message))
        }
        // A cluster without `spec.version` runs the version in its status, so that must be the backup's before the
        // first member starts.
        StartDecision::RecordVersion(version) => {
            check.version = Some(version);
            Err(NoData::Waiting("recording the etcd version of the backup".into()))
        }
        StartDecision::AwaitSecrets(why) => {
            check.problem = Some(SpecProblem {
                condition: DEGRADED,
                reason: reason::SECRET_MISSING,
                message: why.clone(),
                // Reconciling goes on, so that the Secrets are noticed when they arrive.
                blocks: false,
            });
            Err(NoData::Waiting(why))
        }
        StartDecision::AwaitStore(why) => {
            check.question = why.question;
            Err(NoData::Waiting(why.message))
        }
        // The earlier cluster may still run. It counts as stopped if it stores nothing for the time `left`.
        StartDecision::AwaitSilence { left, why } => {
            check.due_in = Some(left);
            check.question = why.question;
            Err(NoData::Waiting(why.message))
        }
        StartDecision::StartEmpty(note) => {
            // Once the status has this field, a later reconcile starts the cluster empty. The decision holds only for
            // this generation, because a changed spec may name other stores.
            record.empty_generation = cluster.metadata.generation;
            let reason = "StartingEmpty";
            check.event = Some(ClusterEvent { warning: false, reason, note, pod: None });
            Err(NoData::Waiting("recording that the cluster starts empty".into()))
        }
    };
    if selected.is_err() {
        record.found_backup = found_backup(survey).filter(|_| record.empty_generation.is_none());
    }
    // `None` leaves the record in the status as it is.
    check.record = (record != old_record).then_some(record);
    selected
}

/// The ID of the backup that the survey has selected, which `kubectl etcd status` shows.
fn found_backup(survey: &Survey) -> Option<String> {
    let Selection::Found(selected) = &survey.selection else { return None };
    Some(selected.backup.id.clone())
}

/// Returns the Secrets that the backup needs according to `findings`, and that do not exist.
async fn missing_secrets<'a>(
    findings: &'a [Finding],
    query: &BackupQuery,
    ctx: &BackupContext<'_>,
) -> Result<Vec<&'a NeededSecret>, NoData> {
    let mut missing = Vec::new();
    for secret in findings.iter().filter_map(Finding::secret) {
        // `kind` says which of the Secrets that can be saved with a backup this is. The encryption key is none of them.
        let is_encryption_key = secret.kind.is_none();
        let is_present = if is_encryption_key {
            // `without_missing_parts` has dropped the key from the query if its Secret was missing. A Secret that has
            // appeared since does not count, because the survey could not check any backup's signature with it.
            query.place.key.is_some()
        } else {
            secret_exists(&secret.name, ctx)
                .await
                .map_err(|error| NoData::Waiting(error.message()))?
        };
        if !is_present {
            missing.push(secret);
        }
    }
    Ok(missing)
}

/// Names the first store and, if there is one, the second store (`spec.backup.copy`), for messages.
fn store_names(query: &BackupQuery) -> Vec<String> {
    // For a volume, `place.store` is only the path at which it is mounted, so name the PVC.
    let claim = query.claim.as_ref().map(|claim| format!("PersistentVolumeClaim {claim}"));
    let first = claim.unwrap_or_else(|| query.place.store.clone());
    std::iter::once(first).chain(query.place.copy.as_ref().map(|copy| copy.store.clone())).collect()
}
