//! Gathers the facts for `spec.restore.ifNoBackup`. [`decision`] decides from them.
//!
//! The planner sees a restore that waits, until it gets a backup or the status records an empty start.

mod decision;
#[cfg(test)]
mod tests;

use api::cluster::Cluster;
use api::condition::{DEGRADED, reason};
use api::internal::rebuild::Finding;
use api::internal::survey::Survey;
use api::selection::Selected;

use crate::apply::restore_source::differences;
use crate::apply::restore_source::no_data::NoData;
use crate::apply::restore_source::selection::{self, Unselected};
use crate::apply::restore_source::start::decision::{Facts, Verdict, Volumes};
use crate::apply::sidecar::BackupContext;
use crate::certificates::secrets::SecretStore;
use crate::clock;
use crate::error::{Error, SidecarError};
use crate::k8s::events::ClusterEvent;
use crate::observe::earlier_cluster::EarlierCluster;
use crate::observe::start::StartCheck;
use crate::sidecar::client::SidecarClient;
use crate::spec::backup::KeySecret;
use crate::spec::restore::BackupQuery;
use crate::spec::{SpecProblem, if_no_backup};

/// The query for the data that the user has chosen, if any.
pub(super) fn with_choice(query: BackupQuery, cluster: &Cluster) -> BackupQuery {
    let Some(choice) = if_no_backup::choice(cluster) else { return query };
    let mut parts = choice.split('/').map(str::to_owned);
    BackupQuery { uid: parts.next(), id: parts.next(), ..query }
}

/// The key if its Secret exists. It is never generated for a restore, since a new key opens no backup.
pub(super) async fn existing_key(
    key: Option<KeySecret>,
    at: &BackupContext<'_>,
) -> Result<Option<KeySecret>, Error> {
    let Some(KeySecret { name, .. }) = key else { return Ok(None) };
    Ok(exists(&name, at).await?.then_some(KeySecret { name, is_generated: false }))
}

async fn exists(secret: &str, at: &BackupContext<'_>) -> Result<bool, Error> {
    let found = SecretStore::new(at.client, at.cluster).get(secret).await?;
    Ok(found.is_some_and(|secret| secret.metadata.deletion_timestamp.is_none()))
}

/// Fails unless every store has answered.
pub(super) async fn survey(
    server: &SidecarClient,
    query: &BackupQuery,
) -> Result<Survey, Unselected> {
    server.survey(&selection::moment(query), query.uid.as_deref()).await.map_err(unanswered)
}

fn unanswered(error: SidecarError) -> Unselected {
    match error {
        SidecarError::Refused { reason, .. } if reason == "NoRoute" => Unselected::Refused(
            "the sidecar image is too old for spec.restore.ifNoBackup: set the operator's SIDECAR_IMAGE to the image \
             of its own release"
                .into(),
        ),
        error => Unselected::Failed(error),
    }
}

/// The data to restore now. `check` receives what the reconcile must record.
pub(super) async fn select(
    cluster: &Cluster,
    query: &BackupQuery,
    survey: &Survey,
    at: &BackupContext<'_>,
    check: &mut StartCheck,
) -> Result<Selected, NoData> {
    let before = if_no_backup::record(cluster);
    let mut record = decision::with_writers(before.clone(), survey, clock::now());
    let findings = differences::of_survey(cluster, survey);
    let mut missing_secrets = Vec::new();
    for secret in findings.iter().filter_map(Finding::secret) {
        let is_there = match secret.kind {
            // The key counts only if the stores were read with it. Otherwise no signature was checked.
            None => query.place.key.is_some(),
            Some(_) => {
                exists(&secret.name, at).await.map_err(|error| NoData::Yet(error.message()))?
            }
        };
        if !is_there {
            missing_secrets.push(secret);
        }
    }
    let volumes = EarlierCluster::find(at.caches, cluster).map(|earlier| Volumes {
        names: earlier.names(),
        can_be_taken_over: earlier.home(cluster).is_none(),
        has_pods: !earlier.pods.is_empty(),
        uid: earlier.uid,
    });
    let facts = Facts {
        cluster,
        stores: store_names(query),
        survey,
        volumes,
        findings: &findings,
        missing_secrets,
        running_source: record.running_source.clone(),
    };
    let selected = match facts.verdict() {
        Verdict::Restore(selected) => Ok(selected.clone()),
        Verdict::Blocked(why) => Err(NoData::Missing(why)),
        Verdict::RecordVersion(version) => {
            check.version = Some(version);
            Err(NoData::Yet("recording the etcd version of the backup".into()))
        }
        Verdict::AwaitSecrets(why) => {
            let (reason, message) = (reason::SECRET_MISSING, why.clone());
            check.problem =
                Some(SpecProblem { condition: DEGRADED, reason, message, blocks: false });
            Err(NoData::Yet(why))
        }
        Verdict::AwaitStore(why) => Err(NoData::Yet(why)),
        Verdict::AwaitSilence { left, why } => {
            check.due_in = Some(left);
            Err(NoData::Yet(why))
        }
        Verdict::StartEmpty(note) => {
            record.empty_generation = cluster.metadata.generation;
            let reason = "StartingEmpty";
            check.event = Some(ClusterEvent { warning: false, reason, note, pod: None });
            Err(NoData::Yet("recording that the cluster starts empty".into()))
        }
    };
    check.record = (record != before).then_some(record);
    selected
}

fn store_names(query: &BackupQuery) -> Vec<String> {
    let claim = query.claim.as_ref().map(|claim| format!("PersistentVolumeClaim {claim}"));
    let first = claim.unwrap_or_else(|| query.place.store.clone());
    std::iter::once(first).chain(query.place.copy.as_ref().map(|it| it.store.clone())).collect()
}
