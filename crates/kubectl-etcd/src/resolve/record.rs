//! Writes an answer into the Cluster's annotations, but only while the question is the one that was shown.

use anyhow::{Context, Result, bail};
use api::names::annotations;
use api::resources::Cluster;
use api::resources::status::{Choice, Question};
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::kubernetes::Kubernetes;

/// Whoever can write a status must not get other annotations set with the user's rights.
const ANSWERS: [&str; 17] = [
    annotations::ACCEPT_REVISION,
    annotations::ACKNOWLEDGE_LOSS,
    annotations::COMPACT,
    annotations::DELETE_VOLUME,
    "etcd.coreos.com/recover",
    annotations::RECOVER_FROM,
    annotations::RESTORE_FROM,
    annotations::SOURCE_STOPPED,
    annotations::START_EMPTY,
    annotations::DECLINE_DATA,
    annotations::IGNORE_LATER_DATA,
    annotations::TAKE_OVER,
    annotations::TAKE_USERS,
    annotations::ALLOW_PLAIN_CLIENTS,
    annotations::CLIENTS_MOVED,
    annotations::FREEZE_SOURCE,
    annotations::COPY_WITHOUT_FREEZE,
];
/// Flux removes the fields of every manager whose name begins with `kubectl`.
const MANAGER: &str = "etcd-admin";
/// Each write of the status between our read and our patch costs one.
const ATTEMPTS: usize = 10;

/// The open questions. Fails if they are about an earlier spec.
pub(super) fn questions(cluster: &Cluster) -> Result<&[Question]> {
    let status = cluster.status.as_ref();
    if status.and_then(|it| it.observed_generation) != cluster.metadata.generation {
        bail!(
            "nothing was recorded, because the operator has not seen the current spec of Cluster {}; check that the \
             operator is running, and try again",
            cluster.name_any()
        );
    }
    let records = status.and_then(|it| it.records.as_ref());
    Ok(records.map_or_default(|it| it.questions.as_slice()))
}

/// Records `choice`. `shown` is the Cluster that `question` was read from.
pub(super) async fn answer(
    kubernetes: &Kubernetes,
    shown: &Cluster,
    question: &Question,
    choice: &Choice,
) -> Result<()> {
    let mut keys = choice.annotations.keys();
    if choice.annotations.is_empty() || !keys.all(|key| ANSWERS.contains(&key.as_str())) {
        bail!(
            "nothing was recorded, because this plugin does not know the annotations of {} as an answer; install \
             the plugin of the operator's release",
            choice.name
        );
    }
    let name = shown.name_any();
    let again = format!("run `{} resolve {name}` again", kubernetes.pinned_command());
    for _ in 0..ATTEMPTS {
        let current: Cluster = Box::pin(kubernetes.get(&name)).await?;
        if let Some(change) = change(shown, &current, question, choice)? {
            bail!("nothing was recorded, because {change} in the meantime; {again}");
        }
        if Box::pin(patch(kubernetes, &current, choice)).await? {
            return Ok(());
        }
    }
    bail!("nothing was recorded, because Cluster {name} kept changing; {again}")
}

/// Why `choice` no longer answers what was shown.
fn change(
    shown: &Cluster,
    current: &Cluster,
    question: &Question,
    choice: &Choice,
) -> Result<Option<&'static str>> {
    if current.uid() != shown.uid() {
        return Ok(Some("the Cluster was deleted and created again"));
    }
    let is_same = |it: &Question| it.id == question.id && it.choices.contains(choice);
    if !questions(current)?.iter().any(is_same) {
        return Ok(Some("the question has changed"));
    }
    // The question stays in the status until the operator has seen an answer.
    let mut keys = question.choices.iter().flat_map(|it| it.annotations.keys());
    let is_answered =
        keys.any(|key| current.annotations().get(key) != shown.annotations().get(key));
    Ok(is_answered.then_some("someone else has answered"))
}

/// Returns false if the Cluster has changed since it was read.
async fn patch(kubernetes: &Kubernetes, cluster: &Cluster, choice: &Choice) -> Result<bool> {
    let version = cluster.resource_version().context("the Cluster has no resourceVersion")?;
    let metadata = json!({"resourceVersion": version, "annotations": choice.annotations});
    let merge = Patch::Merge(json!({"metadata": metadata}));
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    let (clusters, name) = (kubernetes.api::<Cluster>().await?, cluster.name_any());
    let patching = async {
        match Box::pin(clusters.patch(&name, &params, &merge)).await {
            Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
            other => other.map(|_| true),
        }
    };
    kubernetes.call("patch clusters.etcd.coreos.com", patching).await
}
