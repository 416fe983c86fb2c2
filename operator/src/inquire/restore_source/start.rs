//! Looks for data of a new cluster's name, so that the cluster does not start empty or with older data beside it.
//!
//! This module gathers the facts, and [`decision`] decides whether the new cluster restores that data, starts without it
//! or waits. The main fact is the restore server's survey of the stores.
//!
//! The planner sees a restore that waits, until it gets a backup or the status records a start without that data.

mod decision;
mod running_source;
#[cfg(test)]
mod tests;

use api::decisions::rebuild::{Finding, NeededSecret};
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::Problem;
use api::sidecar_protocol::survey::Survey;
use api::sidecar_protocol::{Selected, Selection};
use jiff::SignedDuration;
use kube::ResourceExt;

use crate::apply::restore_server::RestoreServer;
use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::error::SidecarError;
use crate::inquire::restore_source::no_data::NoData;
use crate::inquire::restore_source::server::client_for;
use crate::inquire::restore_source::spec_query::{query, secret_exists, without_missing_parts};
use crate::inquire::restore_source::start::decision::{LeftBehind, StartDecision, StartFacts};
use crate::inquire::restore_source::volume::missing_volume_problem;
use crate::inquire::restore_source::{consent, differences, selection};
use crate::k8s::events::ClusterEvent;
use crate::observe::backups::start::StartCheck;
use crate::observe::earlier_cluster::EarlierCluster;
use crate::observe::state::ClusterState;
use crate::spec::restore::BackupQuery;
use crate::spec::source::{self, Search};
use crate::spec::store_url;

/// A first installation asks nothing, so the restore server gets this long to start.
const SERVER_START: SignedDuration = SignedDuration::from_mins(1);

enum Answer {
    /// There is no store that could hold data, or the user has declined whatever they hold.
    NotNeeded,
    Surveyed(Box<(BackupQuery, Survey)>),
    /// The restore server has not answered yet.
    Pending(String),
    Failed(NoData),
}

async fn ask_stores(current: &ClusterState, ctx: &BackupContext<'_>) -> Answer {
    let cluster = &current.cluster;
    let is_precaution = source::search(cluster) == Some(Search::Precaution);
    if source::is_declined(cluster) || is_precaution && cluster.spec.backup.is_none() {
        return Answer::NotNeeded;
    }
    let query = match query(current, ctx) {
        Ok(query) => Box::pin(without_missing_parts(query, current, ctx)).await,
        Err(why) => return Answer::Failed(NoData::NeedsUser(why)),
    };
    let query = match query {
        Ok(query) => query,
        Err(error) => return Answer::Pending(error.message()),
    };
    match missing_volume_problem(&query, ctx).await {
        Some(_) if is_precaution => return Answer::NotNeeded,
        Some(problem) => return Answer::Failed(NoData::NeedsUser(problem)),
        None => {}
    }
    let server = match client_for(&query, ctx).await {
        Ok(server) => server,
        // Without the store's credentials the server is never created, so those are the cause.
        Err(why) => {
            let access = Box::pin(ctx.with_restore_access(&query.place)).await;
            return Answer::Pending(access.map_or_else(|error| error.message(), |_| why));
        }
    };
    match server.survey(&selection::moment(&query), query.uid.as_deref()).await {
        Ok(survey) => Answer::Surveyed(Box::new((query, survey))),
        Err(SidecarError::Refused { message, .. }) => Answer::Failed(NoData::Waiting(message)),
        Err(error) => Answer::Pending(RestoreServer { backups: ctx }.problem(&error.to_string())),
    }
}

/// Returns the backup to restore now and the query that has found it, or why there is none. This writes nothing itself:
/// `check` receives the changes of the status, the question, the Event and the time of the next check, and the reconcile
/// applies them.
pub(super) async fn select(
    current: &ClusterState,
    ctx: &BackupContext<'_>,
    check: &mut StartCheck,
) -> Result<(BackupQuery, Selected), NoData> {
    let cluster = &*current.cluster;
    let age = cluster.creation_timestamp().map(|time| clock::now().duration_since(time.0));
    let (mut query, mut survey, mut failure) = (None, Survey::default(), None);
    match Box::pin(ask_stores(current, ctx)).await {
        Answer::NotNeeded => {}
        Answer::Surveyed(found) => (query, survey) = (Some(found.0), found.1),
        Answer::Pending(why) if age.is_none_or(|age| age < SERVER_START) => {
            return Err(NoData::Waiting(why));
        }
        Answer::Pending(why) => failure = Some(NoData::Waiting(why)),
        Answer::Failed(why) => failure = Some(why),
    }
    let old_record = source::record(cluster);
    let mut record =
        running_source::track_running_source(old_record.clone(), &survey, clock::now());
    let findings = differences::findings_for_survey(cluster, &survey);
    let has_key = query.as_ref().is_some_and(|query| query.place.key.is_some());
    let facts = StartFacts {
        cluster,
        stores: query.as_ref().map_or_default(store_names),
        survey: &survey,
        failure,
        left_behind: left_behind(cluster, ctx),
        findings: &findings,
        missing_secrets: missing_secrets(&findings, has_key, ctx).await?,
        running_source: record.running_source.clone(),
    };
    let selected = match facts.decide() {
        StartDecision::Restore(selected) => {
            let unasked = || NoData::Waiting("the stores have not been listed".into());
            query.map(|query| (query, selected.clone())).ok_or_else(unasked)
        }
        StartDecision::Blocked(why) => {
            check.question = why.question;
            Err(NoData::NeedsUser(why.message))
        }
        StartDecision::RecordTls(mode) => Err(consent::record_tls(mode, check)),
        // A cluster without `spec.version` runs the version in its status, so that must be the backup's before the
        // first member starts.
        StartDecision::RecordVersion(version) => {
            check.version = Some(version);
            Err(NoData::Waiting("recording the etcd version of the backup".into()))
        }
        StartDecision::AwaitSecrets(why) => {
            // Reconciling goes on, so that the Secrets are noticed when they arrive.
            check.problem = Some(Problem::new(Reason::SecretMissing, &why));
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
        StartDecision::StartWithout(note) => {
            // The decision holds only for this generation, because a changed spec may name other stores.
            record.empty_generation = cluster.metadata.generation;
            check.event = note.map(|note| ClusterEvent::normal("StartingEmpty", note));
            Err(NoData::Waiting("recording that no earlier data of this name is used".into()))
        }
    };
    if selected.is_err() {
        record.found_backup = found_backup(&survey).filter(|_| record.empty_generation.is_none());
    }
    check.record = (record != old_record).then_some(record);
    selected
}

fn left_behind(cluster: &Cluster, ctx: &BackupContext<'_>) -> Option<LeftBehind> {
    let earlier = EarlierCluster::find(ctx.caches, cluster)?;
    Some(LeftBehind {
        names: earlier.names(),
        other_namespace: earlier.other_namespace(ctx.caches, cluster),
        fits: earlier.fits(cluster),
        has_pods: !earlier.pods.is_empty(),
        awaits_consent: earlier.is_approved(cluster) && earlier.would_be_opened(cluster),
        uid: earlier.uid,
    })
}

/// The ID of the backup that the survey has selected, which `kubectl etcd status` shows.
fn found_backup(survey: &Survey) -> Option<String> {
    let Selection::Found(selected) = &survey.selection else { return None };
    Some(selected.backup.id.clone())
}

async fn missing_secrets<'a>(
    findings: &'a [Finding],
    has_key: bool,
    ctx: &BackupContext<'_>,
) -> Result<Vec<&'a NeededSecret>, NoData> {
    let mut missing = Vec::new();
    for secret in findings.iter().filter_map(Finding::secret) {
        // `kind` says which of the Secrets that can be saved with a backup this is. The encryption key is none of them.
        let is_encryption_key = secret.kind.is_none();
        let is_present = if is_encryption_key {
            // `without_missing_parts` has dropped the key from the query if its Secret was missing. A Secret that has
            // appeared since does not count, because the survey could not check any backup's signature with it.
            has_key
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
    let first = claim.unwrap_or_else(|| store_url::readable(&query.place.store));
    std::iter::once(first)
        .chain(query.place.copy.as_ref().map(|copy| store_url::readable(&copy.store)))
        .collect()
}
