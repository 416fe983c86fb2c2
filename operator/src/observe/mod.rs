//! Reads what a decision depends on: the cluster's objects, the nodes of its pods, and the answers
//! of etcd.
//!
//! [`read`] takes the objects from the caches or, before a change, from the API server
//! ([`ReadFrom`]). It always asks etcd.

pub mod adoption;
pub mod answers;
pub mod backups;
pub mod clients;
pub mod earlier_cluster;
pub mod etcd;
pub mod failed_restore;
pub mod history;
pub mod lost_status;
pub mod members;
pub mod name_clash;
pub mod nodes;
pub mod old_cluster;
pub mod placement;
pub mod pods;
pub mod progress_clock;
pub mod record;
pub mod refused_writes;
pub mod scheduler_message;
pub mod scheduling;
pub mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::names::labels;
use api::resources::Cluster;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::reflector::ObjectRef;
use kube::{Api, Client, ResourceExt};
use planner::names::ClusterName;
use planner::{
    Archive, DatabaseState, MemberPod, Membership, NodeState, Observed, PodState, Record,
};

use crate::certificates::cache;
use crate::certificates::connections::EtcdConnections;
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::k8s::owner::is_owned;
use crate::k8s::watches::{Caches, GuardedCluster, ReadFrom};
use crate::k8s::{is_not_found, name_of, with_timeout};
use crate::observe::backups::{in_place, start};
use crate::observe::etcd::EtcdState;
use crate::observe::etcd::corruption::Corruption;
use crate::observe::history::History;
use crate::observe::members::maintenance_tasks::without_defragmented;
use crate::observe::members::refused_pods::member_key;
use crate::observe::members::short_reads::ShortReads;
use crate::observe::members::{databases, pod_shutdown, revisions, unlabelled_pods, votes};
use crate::observe::nodes::Nodes;
use crate::observe::old_cluster::{copy_source, old_members};
use crate::observe::pods::volumes::MemberVolumes;
use crate::observe::pods::{dns, volumes};
use crate::observe::state::ClusterState;
use crate::{clock, spec};

/// Reads one cluster; `None` if it is gone or being deleted.
pub async fn read(
    client: &Client,
    caches: &Caches,
    certificates: &cache::CertificateCache,
    key: &ObjectRef<GuardedCluster>,
    from: ReadFrom,
    history: &mut History,
) -> Result<Option<ClusterState>, Error> {
    let Some(cluster) = cluster(client, caches, key, from).await? else { return Ok(None) };
    let name = name_of(&*cluster);
    // A cluster that is not started gets no Secret, since another cluster may need the name.
    let is_held = cluster.spec.paused
        || name_clash::is_held(caches, &cluster)
        || start::is_held(caches, &cluster, &name);
    let certificates = certificates.ensure(client, caches, &cluster, is_held, from);
    let certificates = Box::pin(certificates).await?;
    let access = certificates.connections.as_ref();
    let members = members_of(client, caches, &cluster, &name, access, from, &history.short_reads);
    let (pods, etcd) = Box::pin(members).await?;
    let etcd = match &certificates.old_members {
        Some(access) if old_members::are_asked(&cluster) => {
            Box::pin(old_members::ask(&cluster, &name, etcd, access)).await
        }
        _ => etcd,
    };
    let nodes = nodes(client, caches, &cluster, &pods, from).await?;
    let image_pulls = pull_pods(caches, &cluster, &name);
    let record = votes::with_votes(record::read(&cluster, &name, &nodes), &etcd, &cluster, &name);
    let record = record.await;
    let membership = etcd.membership(&name, &pods);
    let numbers = numbers(&record, &pods, &membership);
    let claims = claims_of(client, caches, &cluster, &name, numbers, from).await?;
    let volumes = volumes::read(client, caches, &claims, &pods, &nodes).await?;
    let auth_revision = Box::pin(databases::auth_revision(&cluster, &etcd)).await;
    let restore_request = Box::pin(in_place::request(client, caches, &cluster, from)).await?;

    let now = clock::now();
    let databases = databases::read(&pods, &etcd, record::cluster_id(&cluster));
    let reader = etcd.list.as_ref().map(|(_, reader)| reader);
    let databases = history.maintenance.with_usage(databases, reader, now);
    let databases =
        history.maintenance.add_to(databases, spec::auto_compaction(&cluster.spec), now);
    let approved = cluster.annotations().get(api::names::annotations::COMPACT).cloned();
    let member_pods = member_pods(caches, &name, &pods, &claims, &nodes, &etcd);
    let outdated = &[&certificates.outdated_pods[..], &history.users.logins.restarts].concat();
    let revisions = revisions::rollout(&pods, &claims, &image_pulls, &nodes, &etcd, outdated);
    // A lost status is replaced by what the running pods show.
    let lowest = || revisions.values().map(|revision| revision.image.version.clone()).min();
    let template = spec::Spec::validate(&cluster).desired.template;
    let next_member = member_key(&template, cluster.metadata.generation);
    let pull_refusal = history.refused_pods.pull(&record);
    let observed = Observed {
        record: Record {
            version: record.version.clone().or_else(lowest),
            cluster_id: record
                .cluster_id
                .or_else(|| volumes::cluster_id(&volumes, record.restore.as_ref())),
            ..record
        },
        pods: member_pods,
        volumes,
        membership: match membership {
            Membership::Known(members) => {
                Membership::Known(without_defragmented(members, &databases))
            }
            Membership::Unknown => Membership::Unknown,
        },
        leaderless: etcd.stranded(record::cluster_id(&cluster)),
        has_traces: lost_status::has_traces(caches, &cluster, &name),
        revisions,
        space: DatabaseState { auth_revision, approved, ..databases },
        archive: Archive::Unknown("it has not been contacted".into()),
        still_running: BTreeSet::new(),
        pod_refusal: history.refused_pods.recent(&next_member, now).cloned(),
        pull_refusal,
    };
    let copied = Box::pin(copy_source::find(client, &cluster, &mut history.copy_access)).await;
    Ok(Some(ClusterState {
        cluster,
        name,
        pods,
        claims,
        image_pulls,
        etcd,
        copied,
        observed,
        restore_request,
        certificates,
    }))
}

fn numbers(
    record: &Record,
    pods: &BTreeMap<u32, Arc<Pod>>,
    membership: &Membership,
) -> BTreeSet<u32> {
    let listed = match membership {
        Membership::Known(members) => members.numbers(),
        Membership::Unknown => BTreeSet::new(),
    };
    record.members.keys().chain(pods.keys()).copied().chain(listed).collect()
}

pub(crate) async fn cluster(
    client: &Client,
    caches: &Caches,
    key: &ObjectRef<GuardedCluster>,
    from: ReadFrom,
) -> Result<Option<Arc<Cluster>>, Error> {
    let cluster = match from {
        ReadFrom::Cached => {
            caches.clusters.get(key).and_then(|guarded| guarded.0.clone().ok()).map(Arc::new)
        }
        ReadFrom::Fresh => {
            let api: Api<Cluster> =
                Api::namespaced(client.clone(), key.namespace.as_deref().unwrap_or_default());
            match with_timeout("reading the cluster", api.get(&key.name)).await {
                Ok(cluster) => Some(Arc::new(cluster)),
                Err(error) if is_not_found(&error) => None,
                Err(error) => return Err(error),
            }
        }
    };
    Ok(cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none()))
}

/// The pods and the answers of etcd. Before a change, the pods of missing members are also read by
/// name.
async fn members_of(
    client: &Client,
    caches: &Caches,
    cluster: &Cluster,
    name: &ClusterName,
    access: Option<&EtcdConnections>,
    from: ReadFrom,
    short_reads: &ShortReads,
) -> Result<(BTreeMap<u32, Arc<Pod>>, EtcdState), Error> {
    let (uid, known) = (cluster.uid().unwrap_or_default(), record::cluster_id(cluster));
    let mut pods = owned_pods(client, caches, cluster, name, from).await?;
    let ask = async |pods: &BTreeMap<u32, Arc<Pod>>| {
        let (recorded, away) = (record::ids(cluster, name), nodes::away(caches, pods));
        let asking = Box::pin(EtcdState::ask(pods, &away, name, known, access));
        let answered = match short_reads.limit(cluster, name, pods) {
            Some(limit) => tokio::time::timeout(limit, asking).await.ok(),
            None => Some(asking.await),
        };
        EtcdState { recorded, is_cut_short: answered.is_none(), ..answered.unwrap_or_default() }
    };
    if from == ReadFrom::Cached {
        let etcd = ask(&pods).await;
        return Ok((pods, etcd));
    }
    unlabelled_pods::find(client, name, &uid, record::numbers(cluster, name), &mut pods).await?;
    let mut etcd = ask(&pods).await;
    if let Membership::Known(members) = etcd.membership(name, &pods)
        && unlabelled_pods::find(client, name, &uid, members.numbers(), &mut pods).await?
    {
        etcd = ask(&pods).await;
    }
    Ok((pods, etcd))
}

pub(crate) async fn owned_pods(
    client: &Client,
    caches: &Caches,
    cluster: &Cluster,
    name: &ClusterName,
    from: ReadFrom,
) -> Result<BTreeMap<u32, Arc<Pod>>, Error> {
    let uid = cluster.uid().unwrap_or_default();
    let candidates = match from {
        ReadFrom::Cached => caches.pods.of_cluster(name),
        ReadFrom::Fresh => {
            let ours =
                format!("{}={},{}={}", labels::APP, labels::APP_ETCD, labels::CLUSTER, name.name);
            let pods = Objects::<Pod>::new(client, &name.namespace);
            pods.list(&ours, "listing the pods").await?.into_iter().map(Arc::new).collect()
        }
    };
    let numbered = |pod: Arc<Pod>| name.number(&pod.name_any()).map(|number| (number, pod));
    Ok(candidates
        .into_iter()
        .filter(|pod| is_owned(&pod.metadata, &uid))
        .filter_map(numbered)
        .collect())
}

/// The `PersistentVolumeClaims` of members. Before a change, those of all known members are also
/// read by name, since the user may have removed their labels.
async fn claims_of(
    client: &Client,
    caches: &Caches,
    cluster: &Cluster,
    name: &ClusterName,
    numbers: BTreeSet<u32>,
    from: ReadFrom,
) -> Result<MemberVolumes, Error> {
    let uid = cluster.uid().unwrap_or_default();
    let mut claims = volumes::labelled(client, caches, name, &uid, from).await?;
    let has_volumes = spec::modes::recorded(cluster).is_some_and(|modes| modes.has_volumes);
    if from == ReadFrom::Fresh && (cluster.storage().is_some() || has_volumes) {
        volumes::find(client, name, &uid, numbers.into_iter(), &mut claims).await?;
    }
    Ok(claims)
}

/// The nodes as the caches know them. Before a change, the members' nodes are read from the API
/// server: in a cache that lags, a node that is away may still be ready.
async fn nodes(
    client: &Client,
    caches: &Caches,
    cluster: &Cluster,
    pods: &BTreeMap<u32, Arc<Pod>>,
    from: ReadFrom,
) -> Result<Nodes, Error> {
    let mut nodes = Nodes::cached(caches);
    if from == ReadFrom::Fresh {
        let of_pods = pods.values().filter_map(|pod| pod.spec.as_ref()?.node_name.clone());
        let of_record = record::nodes(cluster);
        nodes.confirm(client, of_pods.chain(of_record)).await?;
    }
    Ok(nodes)
}

/// The pods that pull an image. If the cache lags, only the image pull is repeated.
pub fn pull_pods(
    caches: &Caches,
    cluster: &Cluster,
    name: &ClusterName,
) -> BTreeMap<u32, Arc<Pod>> {
    let uid = cluster.uid().unwrap_or_default();
    let number = |pod: &Pod| {
        let member = pod.labels().get(labels::NODE).filter(|_| is_owned(&pod.metadata, &uid))?;
        name.number(member)
    };
    let all = caches.pods.in_namespace(&name.namespace, |head| {
        head.is_of(&name.name) && head.is_component(labels::COMPONENT_TRIAL)
    });
    all.into_iter().filter_map(|pod| Some((number(&pod)?, pod))).collect()
}

/// The members' pods in the form that the planner reads.
fn member_pods(
    caches: &Caches,
    name: &ClusterName,
    pods: &BTreeMap<u32, Arc<Pod>>,
    claims: &MemberVolumes,
    nodes: &Nodes,
    etcd: &EtcdState,
) -> BTreeMap<u32, MemberPod> {
    let published = dns::published(caches, name);
    let read = |(&number, pod): (&u32, &Arc<Pod>)| {
        let host = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        let node =
            host.map_or(NodeState::Ready, |node| nodes.state_of_pod(node, pod, clock::now()));
        let is_published = pod.uid().is_some_and(|uid| published.contains(&uid));
        let is_node_ending = host.is_some_and(|host| nodes.is_ending(host));
        let shutting_down = pod_shutdown::waits(pod, is_node_ending, clock::now());
        let seen = pods::read(pod, name, node, is_published);
        let is_wrong = etcd.is_corrupt(number) && etcd.wrong != Corruption::Disputed;
        let state = match seen.state {
            PodState::Running { .. } if is_wrong => PodState::Corrupt,
            PodState::Running { ready, .. } if etcd.asks_for_user(number, name) => {
                PodState::AuthRequired { ready }
            }
            PodState::Pending(_) if volumes::has_lost_its_claim(pod, claims.get(&number)) => {
                PodState::DataLost
            }
            state => state,
        };
        let terminating = seen.terminating && !shutting_down;
        (number, MemberPod { shutting_down, terminating, state, ..seen })
    };
    pods.iter().map(read).collect()
}
