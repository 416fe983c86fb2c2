//! Whether a running etcd cluster can be taken over. The check comes before the first change of it.
//!
//! Each sentence says what to do. The check is repeated until nothing is wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::objects;
use api::v1beta1::{AdoptMode, Cluster, TlsPolicy};
use etcd::{AlarmKind, Endpoint, Member, MemberList, MemberStatus, Tls};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Service;
use kube::runtime::reflector::ObjectRef;
use kube::{Client, ResourceExt};
use planner::RunningCluster;
use planner::names::ClusterName;
use planner::version::{LOWEST, Version};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::certificates::check::readable;
use crate::certificates::secrets::{SecretContent, read as read_secret};
use crate::k8s::objects::Objects;
use crate::k8s::owner::{is_orphan, is_owned};
use crate::k8s::watches::{Caches, GuardedCluster};
use crate::observe::copy_source::{CopySource, frozen};
use crate::observe::member_answer::OldMemberAnswer;
use crate::observe::old_members::{is_own, without_slash};
use crate::observe::state::ClusterState;
use crate::spec::ValidatedCluster;
use crate::spec::tls::CertificateRole;

/// Time for a connection to the peer port of a member.
const CONNECT: Duration = Duration::from_secs(2);

/// The running etcd cluster, or why it cannot be taken over. None if the spec names none, or the Cluster has served.
pub async fn find(
    client: &Client,
    current: &ClusterState,
    cluster: &ValidatedCluster,
    caches: &Caches,
) -> Option<Result<RunningCluster, String>> {
    if current.observed.has_served() {
        return None;
    }
    Some(match &current.copied {
        Some(Ok(source)) => Box::pin(to_copy(source, client, current, cluster, caches)).await,
        Some(Err(why)) => Err(why.clone()),
        None => {
            cluster.desired.adopts?;
            Box::pin(to_join(client, current, cluster, caches)).await
        }
    })
}

async fn to_copy(
    source: &CopySource,
    client: &Client,
    current: &ClusterState,
    cluster: &ValidatedCluster,
    caches: &Caches,
) -> Result<RunningCluster, String> {
    // By its ID, since a Cluster in another Kubernetes may have the name of one in this.
    let owner = owner(&source.list, cluster, caches);
    source
        .list
        .members
        .iter()
        .try_for_each(|it| owned(it, &|name| owner.as_ref() == Some(name)))?;
    source.fits(&current.cluster, cluster)?;
    has_room(source.size, cluster)?;
    // These checks make calls, and a failed one must not hold up a copy that has begun.
    if frozen(&current.cluster).is_none() && current.observed.record.restore.is_none() {
        has_client_service(client, cluster).await?;
        source.admits(&current.certificates).await?;
        if current.cluster.spec.copied().is_some_and(|policy| policy.freeze) {
            has_no_other_operator(&source.list, caches).await?;
        }
    }
    Ok(source.running())
}

/// Another operator would end the freeze. Only the members of this Kubernetes answer under their names.
async fn has_no_other_operator(list: &MemberList, caches: &Caches) -> Result<(), String> {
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
fn is_unseen(name: &ClusterName, caches: &Caches) -> bool {
    caches.namespace.as_ref().is_some_and(|watched| *watched != name.namespace)
}

fn exists(name: &ClusterName, caches: &Caches) -> bool {
    caches.clusters.get(&ObjectRef::new(&name.name).within(&name.namespace)).is_some()
}

/// Checks that the name of the Service for clients is free. That Service is created only after the first change.
async fn has_client_service(client: &Client, cluster: &ValidatedCluster) -> Result<(), String> {
    let name = objects::client_service(&cluster.name.name);
    let services = Objects::<Service>::new(client, &cluster.name.namespace);
    let found = services.get(&name, "reading the Service for clients").await;
    let Some(Service { metadata, .. }) = found.map_err(|error| error.sentence())? else {
        return Ok(());
    };
    if is_owned(&metadata, &cluster.uid) || is_orphan(&metadata, &cluster.name.name) {
        return Ok(());
    }
    Err(format!(
        "clients would reach this Cluster by Service {name}, and another one has that name: create the Cluster under \
         another name"
    ))
}

async fn to_join(
    client: &Client,
    current: &ClusterState,
    cluster: &ValidatedCluster,
    caches: &Caches,
) -> Result<RunningCluster, String> {
    let found = found(&current.etcd.old, current.etcd.list.as_ref().map(|(list, _)| list))?;
    is_free(&found, &cluster.name, |name| is_unseen(name, caches) || exists(name, caches))?;
    if let Some(ClusterName { name, namespace }) = owner(found.list, cluster, caches) {
        return Err(format!("Cluster {name} in namespace {namespace} has taken it over already"));
    }
    is_first(&found, &current.cluster, &caches.clusters.state())?;
    fits(&found, cluster, current.cluster.spec.tls.as_ref())?;
    has_client_service(client, cluster).await?;
    let peers = peer_certificate(client, current, cluster).await?;
    let members = found.members.iter().map(|(member, _)| *member);
    let urls = members.flat_map(|member| member.peer_urls.iter().map(move |url| (member, url)));
    let reached = urls.map(async |(member, url)| is_reached(member, url, peers.as_ref()).await);
    join_all(reached).await.into_iter().collect::<Result<(), String>>()?;
    Ok(found.running())
}

/// The certificate with which new members call the old ones.
async fn peer_certificate(
    client: &Client,
    current: &ClusterState,
    cluster: &ValidatedCluster,
) -> Result<Option<Tls>, String> {
    let of_user = current.cluster.spec.tls.as_ref().and_then(|tls| tls.static_tls.as_ref());
    let Some(name) = of_user.and_then(|it| it.member.as_ref()?.peer_secret.as_ref()) else {
        return Ok(None);
    };
    let secret = read_secret(client, &cluster.name.namespace, name).await;
    let secret = secret.map_err(|error| error.sentence())?;
    let secret = secret
        .ok_or_else(|| format!("Secret {name}, which spec.TLS names, is missing: create it"))?;
    let content = SecretContent::find(name, &secret, CertificateRole::Peer)?;
    readable(&content).map(Some).map_err(|refused| refused.sentence)
}

/// Checks that a new member could call this old one.
async fn is_reached(member: &Member, url: &str, tls: Option<&Tls>) -> Result<(), String> {
    let Member { name, id, .. } = member;
    connect(url).await.map_err(|why| {
        format!(
            "new members must reach {name} at {url}, which does not work from here ({why}): correct its peer URL with \
             `etcdctl member update {id} --peer-urls=`, or open the way"
        )
    })?;
    let Some(tls) = tls else { return Ok(()) };
    let endpoint = Endpoint { url: url.to_owned(), server_name: None };
    match etcd::refusal(&endpoint, Some(tls), CONNECT).await {
        Some(etcd::Error::Tls { detail, .. }) => Err(format!(
            "its member {name} and the certificate of TLS.static.member.peerSecret do not trust each other ({detail}): \
             sign that with the authority of --peer-trusted-ca-file"
        )),
        _ => Ok(()),
    }
}

/// A running etcd cluster all of whose members answer, with the version of each.
struct Found<'a> {
    list: &'a MemberList,
    members: Vec<(&'a Member, Version)>,
    /// The size of the largest database.
    size: u64,
}

impl Found<'_> {
    fn running(&self) -> RunningCluster {
        let name = |(member, _): &(&Member, Version)| (member.id.0, member.name.clone());
        let versions = self.members.iter().map(|(_, version)| version);
        RunningCluster {
            cluster_id: self.list.cluster_id.0,
            // There is always a member, since one has given the list.
            version: versions.min().cloned().unwrap_or_else(lowest),
            members: self.members.iter().map(name).collect::<BTreeMap<_, _>>(),
        }
    }
}

fn lowest() -> Version {
    let (major, minor, patch) = (3, 5, 11);
    Version { major, minor, patch, pre_release: None }
}

/// Checks that one whole, healthy etcd cluster answers, with versions that this operator runs.
fn found<'a>(
    answers: &'a [OldMemberAnswer],
    list: Option<&'a MemberList>,
) -> Result<Found<'a>, String> {
    let statuses: Vec<(&str, &MemberStatus)> = answers
        .iter()
        .filter_map(|one| Some((one.url.as_str(), one.answer.status.as_ref().ok()?)))
        .collect();
    let errors = || answers.iter().filter_map(|one| one.answer.status.as_ref().err());
    if errors().any(|error| matches!(error, etcd::Error::AuthRequired(_))) {
        return Err("it asks for a user and a password: create a Secret of type kubernetes.io/basic-auth with those \
                    of its user root, and name it in spec.auth.rootSecret"
            .into());
    }
    if let Some((first, rest)) = statuses.split_first()
        && let Some(other) = rest.iter().find(|one| one.1.cluster_id != first.1.cluster_id)
    {
        return Err(format!(
            "spec.adopt.endpoints lead to two etcd clusters, {} at {} and {} at {}: name the members of one",
            first.1.cluster_id, first.0, other.1.cluster_id, other.0
        ));
    }
    let Some(list) = list else {
        return Err(match errors().next() {
            Some(error) => format!("spec.adopt.endpoints do not answer: {error}"),
            None => "no quorum of its members answers: start those that are down".into(),
        });
    };
    let mut members = Vec::new();
    for member in &list.members {
        let (name, id) = (&member.name, member.id);
        let status = statuses.iter().map(|(_, status)| *status).find(|it| it.member_id == id);
        if member.is_learner || name.is_empty() {
            return Err(format!(
                "its member {id} has no vote or has not started: promote or start it, or remove it with `etcdctl \
                 member remove {id}`"
            ));
        }
        let Some(status) = status else {
            return Err(format!(
                "its member {name} does not answer at {}: start it, add the URL at which it does to \
                 spec.adopt.endpoints, or remove it with `etcdctl member remove {id}`",
                member.client_urls.join(", ")
            ));
        };
        let version = status.version.parse::<Version>().ok().filter(Version::is_supported);
        let Some(version) = version else {
            return Err(format!(
                "its member {name} runs etcd {}, and this operator runs {LOWEST} to 3.7: upgrade it first",
                status.version
            ));
        };
        members.push((member, version));
    }
    let minors: BTreeSet<u64> = members.iter().map(|(_, version)| version.minor).collect();
    if minors.len() > 1 {
        return Err("its members run different minor versions: finish the upgrade first".into());
    }
    if statuses.iter().any(|(_, status)| status.is_frozen()) {
        return Err("it is frozen and refuses writes: `etcdctl alarm disarm` ends that".into());
    }
    let mut alarms = statuses.iter().flat_map(|(_, status)| status.alarms());
    if let Some(alarm) = alarms.next() {
        return Err(match alarm.kind {
            AlarmKind::NoSpace => "its database is full: compact it, defragment every member, and clear the alarm with \
                                   `etcdctl alarm disarm`"
                .into(),
            AlarmKind::Corrupt => format!(
                "its members hold different data (CORRUPT alarm of member {}): repair that first",
                alarm.member_id
            ),
        });
    }
    let size = statuses.iter().map(|(_, status)| status.db_size).max().unwrap_or_default();
    Ok(Found { list, members, size })
}

/// Checks that no other Cluster manages these members, and that their names are not those of new members.
fn is_free(
    found: &Found<'_>,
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
fn owned(member: &Member, is_there: &impl Fn(&ClusterName) -> bool) -> Result<(), String> {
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
fn owner(list: &MemberList, cluster: &ValidatedCluster, caches: &Caches) -> Option<ClusterName> {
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
fn is_first(found: &Found<'_>, own: &Cluster, all: &[Arc<GuardedCluster>]) -> Result<(), String> {
    let announced = found.members.iter().flat_map(|(member, _)| &member.client_urls);
    let named = own.spec.adoption().map(|policy| policy.endpoints).unwrap_or_default();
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
            "Cluster {} in namespace {} is to take it over, too: delete one of the two",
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

/// Checks that new members can talk to these, and have room for their data.
fn fits(
    found: &Found<'_>,
    cluster: &ValidatedCluster,
    tls: Option<&TlsPolicy>,
) -> Result<(), String> {
    for (member, _) in &found.members {
        for url in &member.peer_urls {
            let (is_encrypted, name) = (url.starts_with("https:"), &member.name);
            let by_hand =
                "write TLS.static with certificates of the authority that its members trust";
            if is_encrypted && tls.is_none_or(|tls| tls.static_tls.is_none()) {
                return Err(format!("its member {name} talks to others by https: {by_hand}"));
            }
            if !is_encrypted && cluster.tls.peers.encrypted {
                return Err(format!(
                    "its member {name} talks to others without TLS, and all members of one etcd do the same: leave \
                     spec.TLS out"
                ));
            }
            if is_loopback(url) {
                return Err(format!(
                    "its member {name} tells others to reach it at {url}, which leads nowhere from another machine: \
                     `etcdctl member update {} --peer-urls=` with its address first",
                    member.id
                ));
            }
        }
    }
    has_room(found.size, cluster)
}

fn has_room(size: u64, cluster: &ValidatedCluster) -> Result<(), String> {
    let quota = cluster.etcd.settings().quota_backend_bytes;
    if size >= quota {
        return Err(format!(
            "its database has {} MiB, and spec.etcd.quotaBackendBytes allows {}: raise that, since new members would \
             refuse writes for all",
            size >> 20,
            quota >> 20
        ));
    }
    Ok(())
}

fn is_loopback(url: &str) -> bool {
    let host = url.split_once("://").and_then(|(_, rest)| rest.rsplit_once(':')).map(|it| it.0);
    host.is_some_and(|host| {
        matches!(host, "localhost" | "0.0.0.0" | "[::]" | "[::1]") || host.starts_with("127.")
    })
}

async fn connect(url: &str) -> Result<(), String> {
    let address = url.split_once("://").map_or(url, |(_, rest)| rest).trim_end_matches('/');
    match timeout(CONNECT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no connection within {CONNECT:?}")),
    }
}

#[cfg(test)]
mod tests {
    use etcd::{ClusterId, MemberId};
    use serde_json::json;

    use super::*;
    use crate::observe::member_answer::MemberAnswer;
    use crate::spec::validate;

    fn member(id: u64) -> Member {
        Member {
            id: MemberId(id),
            name: format!("etcd-{id}"),
            peer_urls: vec![format!("http://etcd-{id}.etcd.shop.svc:2380")],
            client_urls: vec![format!("http://etcd-{id}.etcd.shop.svc:2379")],
            is_learner: false,
        }
    }

    fn list(members: u64) -> MemberList {
        MemberList {
            cluster_id: ClusterId(7),
            answered_by: MemberId(0),
            members: (0..members).map(member).collect(),
        }
    }

    fn status(id: u64) -> MemberStatus {
        MemberStatus {
            member_id: MemberId(id),
            cluster_id: ClusterId(7),
            version: "3.5.21".into(),
            storage_version: String::new(),
            db_size: 3 << 20,
            db_size_in_use: 1,
            leader: Some(MemberId(0)),
            revision: 1,
            raft_term: 1,
            raft_index: 1,
            raft_applied_index: 1,
            is_learner: false,
            errors: Vec::new(),
        }
    }

    fn answer(status: Result<MemberStatus, etcd::Error>) -> OldMemberAnswer {
        let url = match &status {
            Ok(status) => format!("http://etcd-{}.etcd.shop.svc:2379", status.member_id),
            Err(_) => "http://10.1.2.3:2379".into(),
        };
        OldMemberAnswer { url, answer: MemberAnswer { client: None, status } }
    }

    fn cluster(spec: &serde_json::Value) -> ValidatedCluster {
        let mut all = json!({"size": 3, "adopt": {"endpoints": ["http://etcd-0:2379"]}});
        all.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
        let cluster = serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": all,
        }));
        validate(&cluster.unwrap())
    }

    #[test]
    fn a_whole_cluster_is_found_with_its_lowest_version() {
        let (list, mut newer) = (list(3), status(1));
        newer.version = "3.5.35".into();
        let answers = vec![answer(Ok(status(0))), answer(Ok(newer)), answer(Ok(status(2)))];
        let running = found(&answers, Some(&list)).ok().unwrap().running();
        assert_eq!((running.cluster_id, running.version.to_string().as_str()), (7, "3.5.21"));
        assert_eq!(running.members[&2], "etcd-2");
    }

    #[test]
    fn each_flaw_of_the_running_cluster_is_named_with_what_to_do() {
        let (whole, mut learns) = (list(2), list(2));
        learns.members[1].is_learner = true;
        let check = |second: Result<MemberStatus, etcd::Error>, list, words: &str| {
            let answers = vec![answer(Ok(status(0))), answer(second)];
            let why = found(&answers, list).err().unwrap();
            assert!(why.contains(words), "{why}");
        };
        let of_version = |version: &str| MemberStatus { version: version.into(), ..status(1) };
        let elsewhere = MemberStatus { cluster_id: ClusterId(8), ..status(1) };
        let locked = etcd::Error::AuthRequired("user name is empty".into());
        check(Err(locked), Some(&whole), "name it in spec.auth.rootSecret");
        check(Ok(elsewhere), Some(&whole), "two etcd clusters, 7 at");
        check(Err(etcd::Error::NoLeader), Some(&whole), "etcd-1 does not answer at http://etcd-1");
        check(Ok(of_version("3.4.27")), Some(&whole), "runs etcd 3.4.27");
        check(Ok(of_version("3.6.16")), Some(&whole), "finish the upgrade first");
        check(Ok(status(1)), Some(&learns), "etcdctl member remove 1");
        check(Ok(status(1)), None, "no quorum of its members");
        check(Err(etcd::Error::Timeout("late".into())), None, "do not answer: the call timed out");
    }

    #[test]
    fn members_of_another_cluster_and_names_of_new_members_are_refused() {
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let check = |url: &str, member_name: &str, is_there: bool| {
            let mut list = list(1);
            list.members[0].peer_urls = vec![url.to_owned()];
            list.members[0].name = member_name.to_owned();
            let answers = [answer(Ok(status(0)))];
            let found = found(&answers, Some(&list)).ok().unwrap();
            is_free(&found, &name, |_| is_there)
        };
        let managed = "http://kv-0003.kv.prod.svc.cluster.local:2380";
        assert!(
            check(managed, "kv-0003", true).unwrap_err().contains("Cluster kv in namespace prod")
        );
        check(managed, "kv-0003", false).unwrap();
        let named = check("http://10.1.2.3:2380", "orders-0001", true).unwrap_err();
        assert!(named.contains("under another name"), "{named}");
        check("http://etcd-0.etcd.shop.svc:2380", "etcd-0", true).unwrap();
    }

    #[test]
    fn of_two_clusters_that_name_the_same_etcd_only_the_first_joins_it() {
        let cluster = |uid: &str, adopt: serde_json::Value| -> Cluster {
            let metadata =
                json!({"name": uid, "uid": uid, "creationTimestamp": "2026-11-24T10:00:00Z"});
            serde_json::from_value(
                json!({"metadata": metadata, "spec": {"size": 1, "adopt": adopt}}),
            )
            .unwrap()
        };
        let (list, answers) = (list(1), [answer(Ok(status(0)))]);
        let found = found(&answers, Some(&list)).ok().unwrap();
        let check = |own: &Cluster, other: Cluster| {
            let all = [own.clone(), other].map(|it| Arc::new(kube::core::DeserializeGuard(Ok(it))));
            is_first(&found, own, &all)
        };
        let (announced, other) = (&list.members[0].client_urls, ["http://etcd.shop:2379"]);
        let own = cluster("b", json!({"endpoints": other}));
        for endpoints in [json!(announced), json!(other)] {
            let why = check(&own, cluster("a", json!({"endpoints": endpoints}))).unwrap_err();
            assert!(why.contains("Cluster a"), "{why}");
        }
        check(&own, cluster("c", json!({"endpoints": announced}))).unwrap();
        check(&own, cluster("a", json!({"endpoints": announced, "mode": "Copy"}))).unwrap();
        check(&own, cluster("a", json!({"endpoints": ["http://elsewhere:2379"]}))).unwrap();
    }

    #[test]
    fn members_that_new_ones_cannot_talk_to_are_refused() {
        let check = |url: &str, spec: &serde_json::Value| {
            let mut list = list(1);
            list.members[0].peer_urls = vec![url.to_owned()];
            let answers = [answer(Ok(status(0)))];
            let found = found(&answers, Some(&list)).ok().unwrap();
            let tls = serde_json::from_value(spec["TLS"].clone()).ok();
            let mut cluster = cluster(spec);
            cluster.tls.peers.encrypted = tls.is_some();
            fits(&found, &cluster, tls.as_ref())
        };
        let (plain, auto) = (json!({}), json!({"TLS": {"auto": {}}}));
        check("http://10.1.2.3:2380", &plain).unwrap();
        for (url, spec, words) in [
            ("https://10.1.2.3:2380", &plain, "TLS.static"),
            ("https://10.1.2.3:2380", &auto, "TLS.static"),
            ("http://10.1.2.3:2380", &auto, "leave spec.TLS out"),
            ("http://localhost:2380", &plain, "etcdctl member update 0"),
            (
                "http://10.1.2.3:2380",
                &json!({"etcd": {"quotaBackendBytes": "2Mi"}}),
                "has 3 MiB, and spec.etcd.quotaBackendBytes allows 2",
            ),
        ] {
            let why = check(url, spec).unwrap_err();
            assert!(why.contains(words), "{why}");
        }
    }
}
