//! Checks that a change is finished, held up or refused.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use api::names::{annotations, condition, objects};
use api::resources::Cluster;
use api::resources::status::{MemberModes, TlsMode};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::Value;
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, request, until};

/// Waits for `Ready`, and checks that all members have this mode and volumes of this class. Returns their pods.
pub(super) async fn settled(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    mode: TlsMode,
    class: Option<&str>,
) -> Result<Vec<Pod>> {
    let what = format!("{} is Ready in the mode {mode:?} with the class {class:?}", cluster.name);
    let size = until(&what, TIMEOUT * 2, async || {
        let object = Box::pin(request(sandbox.api::<Cluster>().get(&cluster.name))).await?;
        if is_finished(&object, mode) {
            return Ok(Poll::Ready(usize::try_from(object.spec.size)?));
        }
        let modes = recorded_modes(&object);
        Ok(Poll::Pending(format!("{modes:?}: {:?}", object.status.and_then(|it| it.message))))
    })
    .await?;
    let pods = Box::pin(cluster.ready(size)).await?.pods;
    have_mode(&pods, mode)?;
    let claim = |pod: &Pod| Some((objects::data_claim(&pod.name_any()), class?.to_owned()));
    let expected: BTreeMap<String, String> = pods.iter().filter_map(claim).collect();
    until(&format!("exactly the volumes {expected:?}"), TIMEOUT, async || {
        let class_of = |it: PersistentVolumeClaim| {
            (it.name_any(), it.spec.and_then(|spec| spec.storage_class_name).unwrap_or_default())
        };
        let found: BTreeMap<_, _> =
            claims(sandbox, cluster).await?.into_iter().map(class_of).collect();
        Ok(Poll::ready_if(found == expected, || format!("{found:?}")))
    })
    .await?;
    sandbox.say(&what);
    Ok(pods)
}

/// Whether the cluster is `Ready` for its newest spec, and has recorded this mode for all members.
pub(super) fn is_finished(cluster: &Cluster, mode: TlsMode) -> bool {
    let is_ready = cluster.status.iter().flat_map(|status| &status.conditions).any(|it| {
        it.type_ == condition::READY
            && it.status == "True"
            && it.observed_generation == cluster.metadata.generation
    });
    let modes = recorded_modes(cluster);
    is_ready && modes.is_some_and(|it| it.least_secure == mode && it.most_secure == mode)
}

pub(super) fn recorded_modes(cluster: &Cluster) -> Option<MemberModes> {
    cluster.status.as_ref()?.records.as_ref()?.modes
}

pub(super) fn have_mode(pods: &[Pod], mode: TlsMode) -> Result<()> {
    for pod in pods {
        let found = pod.annotations().get(annotations::TLS_MODE);
        ensure!(found == Some(&format!("{mode:?}")), "{} has the mode {found:?}", pod.name_any());
    }
    Ok(())
}

/// The PVCs of present and former members.
pub(super) async fn claims(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<Vec<PersistentVolumeClaim>> {
    let api = sandbox.api::<PersistentVolumeClaim>();
    let mut all = Box::pin(request(api.list(&ListParams::default()))).await?.items;
    let prefix = objects::data_claim(&format!("{}-", cluster.name));
    all.retain(|claim| claim.name_any().starts_with(&prefix));
    Ok(all)
}

/// Waits until the condition of this type has this reason, and these words in its message.
pub(super) async fn reports(
    cluster: &TestCluster,
    type_: &str,
    reason: &str,
    words: &str,
) -> Result<()> {
    let matches =
        |it: &Condition| it.type_ == type_ && it.reason == reason && it.message.contains(words);
    let what = format!("{type_} with {reason} and {words:?}");
    Box::pin(cluster.condition_that(&what, matches)).await.map(drop)
}

/// Checks that admission refuses this change with these words.
pub(super) async fn refuses(cluster: &TestCluster, change: Value, words: &str) -> Result<()> {
    let outcome = Box::pin(cluster.change(change.clone())).await;
    let error = format!("{:#}", outcome.err().with_context(|| format!("{change} was accepted"))?);
    ensure!(error.contains(words), "{error}");
    Ok(())
}

/// Checks that every member answers over TLS, and none without it.
pub(super) async fn serves_only_tls(cluster: &TestCluster) -> Result<()> {
    let plain = cluster.without_tls(None);
    for pod in &Box::pin(cluster.pods()).await? {
        Box::pin(ask(cluster, pod)).await?;
        let is_open = Box::pin(ask(&plain, pod)).await.is_ok();
        ensure!(!is_open, "{} answers a plain client", pod.name_any());
    }
    Ok(())
}

async fn ask(cluster: &TestCluster, pod: &Pod) -> Result<()> {
    let client = Box::pin(cluster.connect(pod)).await?;
    Box::pin(client.status()).await?;
    Ok(())
}

/// Checks that these pods still run, and that they are the only members.
pub(super) async fn keeps_members(cluster: &TestCluster, before: &[Pod]) -> Result<()> {
    let members = Box::pin(cluster.members()).await?.members;
    ensure!(members.len() == before.len(), "the members are {members:?}");
    let present = Box::pin(cluster.pods()).await?;
    for old in before {
        let name = old.name_any();
        ensure!(members.iter().any(|it| it.name == name), "{name} was removed");
        ensure!(present.iter().any(|it| it.uid() == old.uid()), "the pod of {name} was deleted");
    }
    Ok(())
}
