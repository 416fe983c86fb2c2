//! Whether another Cluster has the running etcd cluster, or is about to take it over.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::resources::{Cluster, spec::AdoptMode};
use etcd::{Member, MemberList};
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use planner::names::ClusterName;

use super::{health::AnsweringCluster, peers::connect};
use crate::k8s::watches::{Caches, GuardedCluster};
use crate::observe::old_cluster::old_members::{is_own, without_slash};
use crate::spec::Effective;

/// Checks that no other Cluster manages these members, and that their names are not those of new members.
pub(super) fn is_free(
    found: &AnsweringCluster<'_>,
    name: &ClusterName,
    is_there: impl Fn(&ClusterName) -> bool,
) -> Result<(), String> {
    for (member, _) in &found.members {
        owned(member, &is_there)?;
        if is_own(member, name) || name.number(&member.name).is_some() {
            return Err(format!(
                "its member {} has a name that this Cluster gives to its own members: create the Cluster under another \
                 name",
                member.name
            ));
        }
    }
    Ok(())
}

/// Checks that no Cluster manages this member.
pub(super) fn owned(
    member: &Member,
    is_there: &impl Fn(&ClusterName) -> bool,
) -> Result<(), String> {
    let owner = member.peer_urls.iter().find_map(|url| managed_by(url));
    owner.filter(|owner| is_there(owner)).map_or(Ok(()), |owner| {
        Err(format!(
            "its member {} belongs to Cluster {} in namespace {}, which keeps its members: restore a backup of that \
             one instead (spec.restore)",
            member.name, owner.name, owner.namespace
        ))
    })
}

/// The other Cluster whose status names this etcd cluster.
pub(super) fn owner(
    list: &MemberList,
    cluster: &Effective,
    caches: &Caches,
) -> Option<ClusterName> {
    let id = list.cluster_id.to_string();
    let is_other = |it: &GuardedCluster| {
        let status = it.0.as_ref().ok().and_then(|it| it.status.as_ref());
        it.uid().as_ref() != Some(&cluster.uid)
            && status.is_some_and(|status| status.cluster_id.as_ref() == Some(&id))
    };
    let other = caches.clusters.state().into_iter().find(|it| is_other(it))?;
    Some(ClusterName { namespace: other.namespace()?, name: other.name_any() })
}

/// Checks that no older Cluster is about to join these members. Two that are created together would both find them free, and
/// then remove the members of each other.
pub(super) fn is_first(
    found: &AnsweringCluster<'_>,
    own: &Cluster,
    all: &[Arc<GuardedCluster>],
) -> Result<(), String> {
    let announced = found.members.iter().flat_map(|(member, _)| &member.client_urls);
    let named = own.spec.adoption().map_or_default(|policy| policy.endpoints);
    let urls: BTreeSet<String> = announced.chain(&named).map(|url| without_slash(url)).collect();
    let age = |it: &Cluster| (it.creation_timestamp(), it.uid());
    let joins = |other: &&Cluster| {
        let policy = other.spec.adoption().filter(|policy| policy.mode == AdoptMode::Join);
        !other.status.as_ref().is_some_and(|status| status.served)
            && other.metadata.deletion_timestamp.is_none()
            && policy
                .is_some_and(|it| it.endpoints.iter().any(|url| urls.contains(&without_slash(url))))
    };
    let mut others = all.iter().filter_map(|it| it.0.as_ref().ok()).filter(joins);
    others.find(|other| age(other) < age(own)).map_or(Ok(()), |other| {
        Err(format!(
            "Cluster {} in namespace {} is also set to take it over: delete one of the two",
            other.name_any(),
            other.namespace().unwrap_or_default()
        ))
    })
}

/// The Cluster whose member has this peer URL, by the form of its host name.
fn managed_by(url: &str) -> Option<ClusterName> {
    let host = url.split_once("://")?.1.rsplit_once(':')?.0;
    let mut labels = host.split('.');
    let (member, name, namespace) = (labels.next()?, labels.next()?, labels.next()?);
    let owner = ClusterName { namespace: namespace.to_owned(), name: name.to_owned() };
    owner.number(member)?;
    owner.number_of_peer_url(url).map(|_| owner)
}

/// Another operator would end the freeze. Only the members of this Kubernetes answer under their names.
pub(super) async fn has_no_other_operator(
    list: &MemberList,
    caches: &Caches,
) -> Result<(), String> {
    let Some((member, url)) = list.members.iter().find_map(|it| Some((it, it.peer_urls.first()?)))
    else {
        return Ok(());
    };
    match owned(member, &|name| is_unseen(name, caches)) {
        Err(why) if connect(url).await.is_ok() => Err(why),
        _ => Ok(()),
    }
}

/// Another operator may manage a Cluster in a namespace that this one does not watch.
pub(super) fn is_unseen(name: &ClusterName, caches: &Caches) -> bool {
    caches.namespace.as_ref().is_some_and(|watched| *watched != name.namespace)
}

pub(super) fn exists(name: &ClusterName, caches: &Caches) -> bool {
    caches.clusters.get(&ObjectRef::new(&name.name).within(&name.namespace)).is_some()
}
