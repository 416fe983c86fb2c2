//! Refuses to put back an object whose deletion has not finished. Its finalizers are never removed.

use anyhow::bail;
use archive_reader::show_key;
use etcd::MemberClient;
use kube_objects::Metadata;

use super::kubernetes::Kubernetes;
use super::live::unreadable;
use crate::terminal::output::counted;

/// A deleted namespace can have thousands of objects left.
const SHOWN: usize = 10;

/// Fails if this object of the running etcd is terminating. For a namespace, the error lists what is left in it.
pub(super) async fn refuse(
    client: &MemberClient,
    kubernetes: &Kubernetes,
    key: &[u8],
    live: Option<&Metadata>,
) -> anyhow::Result<()> {
    let Some(live) = live.filter(|it| it.is_terminating) else { return Ok(()) };
    let left = if live.is_namespace() {
        contents(client, kubernetes, &live.identity.name).await?
    } else {
        String::new()
    };
    bail!(
        "{} is still being deleted{left}; wait until it is gone, and run this again. If it stays, find out why its \
         finalizers do not finish",
        show_key(key)
    )
}

async fn contents(
    client: &MemberClient,
    kubernetes: &Kubernetes,
    namespace: &str,
) -> anyhow::Result<String> {
    let (mut shown, mut count) = (Vec::<String>::new(), 0_usize);
    for prefix in kubernetes.prefixes() {
        let visit = |found: etcd::KeyValue| {
            if kubernetes.place(&found.key).is_some_and(|it| it.namespace == Some(namespace)) {
                count += 1;
                shown.extend((count <= SHOWN).then(|| show_key(&found.key).into_owned()));
            }
        };
        client.visit_prefix_at(&prefix, 0, visit).await.map_err(unreadable)?;
    }
    if count == 0 {
        return Ok(String::new());
    }
    let more = if count > SHOWN { ", ..." } else { "" };
    Ok(format!(", and has {} left ({}{more})", counted(count, "object"), shown.join(", ")))
}
