//! The running etcd that a new Cluster copies (`spec.adopt.mode: Copy`).
//!
//! It is asked at the URLs of the spec alone: those that its members announce may not lead there from here.

use std::collections::BTreeSet;

use api::v1beta1::{AdoptPolicy, Cluster, FrozenSource};
use etcd::{AlarmKind, MemberClient, MemberList, MemberStatus};
use kube::{Client, ResourceExt};
use planner::RunningCluster;
use planner::names::UrlScheme;
use planner::version::Version;

use crate::certificates::check::readable;
use crate::certificates::connection::user;
use crate::certificates::connections::EtcdConnections;
use crate::certificates::secrets::{SecretContent, read as read_secret};
use crate::observe::old_members::{ask_all, read_list, without_slash};
use crate::spec::tls::{CertificateRole, TlsSecret, TlsSettings};

/// What is known of the running etcd.
pub struct CopySource {
    /// How a pod reaches it.
    pub tls: TlsSettings,
    /// A voter that has given a linearizable answer.
    pub client: MemberClient,
    /// Its members.
    pub list: MemberList,
    /// The highest version of them.
    pub version: Version,
    /// Whether it refuses writes.
    pub is_frozen: bool,
}

/// The operator's connections to the running etcd. They are kept, since etcd writes each login to its log, and since the
/// Secrets of a deleted namespace may go before the freeze is ended.
pub struct CopyAccess {
    policy: AdoptPolicy,
    /// The resource versions of the Secrets.
    versions: Vec<Option<String>>,
    connections: EtcdConnections,
    /// The Secrets for pods that call the running etcd.
    tls: TlsSettings,
}

/// The etcd that refuses writes for this Cluster.
pub fn frozen(cluster: &Cluster) -> Option<&FrozenSource> {
    cluster.status.as_ref()?.adoption.as_ref()?.frozen.as_ref()
}

/// Asks the running etcd: the one that is frozen, or the one that the spec names. None if there is none to copy, or the
/// Cluster has served. The error says what does not fit, and what to do.
pub async fn find(
    client: &Client,
    cluster: &Cluster,
    kept: &mut Option<CopyAccess>,
) -> Option<Result<Box<CopySource>, String>> {
    let has_served = cluster.status.as_ref().is_some_and(|status| status.served);
    let policy = frozen(cluster).map(|it| &it.policy).or(cluster.spec.copied());
    let Some(policy) = policy.filter(|_| !has_served) else {
        *kept = None;
        return None;
    };
    let new = match Box::pin(access(client, &cluster.namespace().unwrap_or_default(), policy)).await
    {
        Ok(new) => new,
        Err(why) => return Some(Err(why)),
    };
    let same = kept.take().filter(|it| it.policy == new.policy && it.versions == new.versions);
    Some(Box::pin(ask(kept.insert(same.unwrap_or(new)))).await)
}

/// Asks the etcd that is frozen, by the kept connections if its Secrets cannot be read any more.
pub async fn find_frozen(
    client: &Client,
    namespace: &str,
    frozen: &FrozenSource,
    kept: Option<&CopyAccess>,
) -> Result<Box<CopySource>, String> {
    let new = Box::pin(access(client, namespace, &frozen.policy)).await;
    let kept = kept.filter(|it| it.policy == frozen.policy);
    Box::pin(ask(new.as_ref().or_else(|why| kept.ok_or(why))?)).await
}

async fn ask(access: &CopyAccess) -> Result<Box<CopySource>, String> {
    let CopyAccess { policy, connections, tls, .. } = access;
    let urls: BTreeSet<String> = policy.endpoints.iter().map(|url| without_slash(url)).collect();
    let answers = ask_all(&urls, connections).await;
    let statuses: Vec<&MemberStatus> =
        answers.iter().filter_map(|one| one.answer.status.as_ref().ok()).collect();
    let ids: BTreeSet<_> = statuses.iter().map(|status| status.cluster_id).collect();
    if ids.len() > 1 {
        return Err(
            "spec.adopt.endpoints lead to several etcd clusters: name the members of one".into()
        );
    }
    let Some((list, reader)) = read_list(&answers, 0).await else {
        let error = answers.iter().find_map(|one| one.answer.status.as_ref().err());
        return Err(match error {
            Some(etcd::Error::AuthRequired(_)) => "it asks for a user and a password: create a Secret of type \
                                                   kubernetes.io/basic-auth with those of its user root, and name it \
                                                   in spec.adopt.auth.rootSecret"
                .into(),
            Some(error) => format!("spec.adopt.endpoints do not answer: {error}"),
            None => "no quorum of its members answers: start those that are down".into(),
        });
    };
    let versions = statuses.iter().filter_map(|status| status.version.parse::<Version>().ok());
    let version = versions.max().ok_or("its members do not say their version")?;
    let mut alarms = statuses.iter().flat_map(|status| status.alarms());
    if let Some(alarm) = alarms.find(|alarm| alarm.kind == AlarmKind::Corrupt) {
        return Err(format!(
            "its members hold different data (CORRUPT alarm of member {}): repair that first",
            alarm.member_id
        ));
    }
    let is_frozen = statuses.iter().any(|status| status.is_frozen());
    Ok(Box::new(CopySource { tls: tls.clone(), client: reader, list, version, is_frozen }))
}

impl CopySource {
    /// The same in the form that the planner reads.
    pub fn running(&self) -> RunningCluster {
        let name = |member: &etcd::Member| (member.id.0, member.name.clone());
        RunningCluster {
            cluster_id: self.list.cluster_id.0,
            version: self.version.clone(),
            members: self.list.members.iter().map(name).collect(),
        }
    }
}

/// Reads the Secrets that this policy names.
async fn access(
    client: &Client,
    namespace: &str,
    policy: &AdoptPolicy,
) -> Result<CopyAccess, String> {
    let secret = async |name: &str, field: &str| {
        let secret =
            read_secret(client, namespace, name).await.map_err(|error| error.sentence())?;
        let missing =
            format!("Secret {name}, which spec.adopt.{field} names, is missing: create it");
        secret.ok_or(missing)
    };
    let mut settings = TlsSettings::default();
    let mut versions = Vec::new();
    let mut certificate = None;
    if let Some(tls) = &policy.tls {
        let name = &tls.operator_secret;
        let found = secret(name, "tls.operatorSecret").await?;
        versions.push(found.resource_version());
        let content = SecretContent::find(name, &found, CertificateRole::Operator)?;
        certificate = Some(readable(&content).map_err(|refused| refused.sentence)?);
        let (secret, keys) = (name.clone(), content.keys);
        settings.client = Some(TlsSecret { secret, keys, has_client_pair: false });
        settings.clients = UrlScheme { encrypted: true, ..UrlScheme::default() };
    }
    let mut root = None;
    if let Some(auth) = &policy.auth {
        let name = &auth.root_secret;
        let found = secret(name, "auth.rootSecret").await?;
        versions.push(found.resource_version());
        root = Some(user(&found).ok_or_else(|| {
            format!("Secret {name} needs a username and a password: those of etcd's user root")
        })?);
        settings.user = Some(name.clone());
    }
    let connections = EtcdConnections::new(settings.clients.clone(), certificate, root);
    Ok(CopyAccess { policy: policy.clone(), versions, connections, tls: settings })
}
