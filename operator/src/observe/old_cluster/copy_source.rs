//! The running etcd that a new Cluster copies (`spec.adopt.mode: Copy`).
//!
//! It is asked at the URLs of the spec alone: those that its members announce may not lead there from here.

use std::collections::BTreeSet;

use api::resources::{Cluster, spec::AdoptPolicy, status::FrozenSource};
use etcd::{AlarmKind, Login, MemberClient, MemberList, MemberStatus};
use kube::{Client, ResourceExt};
use planner::RunningCluster;
use planner::names::UrlScheme;
use planner::version::Version;

use crate::certificates::cache::Certificates;
use crate::certificates::check::readable;
use crate::certificates::connection::user;
use crate::certificates::connections::EtcdConnections;
use crate::certificates::secrets::{SecretContent, read as read_secret};
use crate::observe::etcd::member_answer::{MemberAnswer, OldMemberAnswer};
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::old_cluster::old_members::{ask_all, read_list, without_slash};
use crate::spec::Effective;
use crate::spec::migration::freezes;
use crate::spec::tls::{CertificateRole, TlsSecret, TlsSettings};

pub struct CopySource {
    /// How a pod reaches it.
    pub tls: TlsSettings,
    /// A voter that has given a linearizable answer.
    pub client: MemberClient,
    pub list: MemberList,
    /// The highest version of them.
    pub version: Version,
    pub is_frozen: bool,
    /// The size of the largest database.
    pub size: u64,
}

/// The operator's connections to the running etcd. They are kept, since etcd writes each login to its log, and since the
/// Secrets of a deleted namespace may go before the freeze is ended.
pub struct CopyAccess {
    policy: AdoptPolicy,
    namespace: String,
    /// The resource versions of the Secrets.
    versions: Vec<Option<String>>,
    connections: EtcdConnections,
    /// The Secrets for pods that call the running etcd.
    tls: TlsSettings,
    /// The connection of the last answer. It stays open when a load balancer takes frozen members for unhealthy.
    reader: Option<MemberClient>,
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
    let policy = frozen(cluster).map(|it| &it.policy).or(crate::spec::source::copied(cluster));
    let Some(policy) = policy.filter(|_| !has_served) else {
        *kept = None;
        return None;
    };
    let namespace = cluster.namespace().unwrap_or_default();
    let access = match Box::pin(renewed(client, &namespace, policy, kept)).await {
        Ok(access) => access,
        Err(why) => return Some(Err(why)),
    };
    let found = Box::pin(ask(access)).await;
    Some(found.inspect(|source| access.reader = Some(source.client.clone())))
}

/// Reads the Secrets again, and keeps the connections unless the Secrets or the policy have changed.
pub async fn renewed<'a>(
    client: &Client,
    namespace: &str,
    policy: &AdoptPolicy,
    kept: &'a mut Option<CopyAccess>,
) -> Result<&'a mut CopyAccess, String> {
    let new = access(client, namespace, policy).await?;
    let same = kept.take().filter(|it| it.policy == new.policy && it.versions == new.versions);
    Ok(kept.insert(same.unwrap_or(new)))
}

impl CopyAccess {
    pub async fn ask_all(&self) -> Vec<OldMemberAnswer> {
        let urls = self.policy.endpoints.iter().map(|url| without_slash(url)).collect();
        ask_all(&urls, &self.namespace, &self.connections).await
    }
}

/// Asks the etcd that is frozen, by the kept connections if they still work.
pub async fn find_frozen(
    client: &Client,
    namespace: &str,
    frozen: &FrozenSource,
    kept: Option<&CopyAccess>,
) -> Result<Box<CopySource>, String> {
    if let Some(kept) = kept.filter(|it| it.policy == frozen.policy)
        && let Ok(source) = Box::pin(ask(kept)).await
    {
        return Ok(source);
    }
    let new = Box::pin(access(client, namespace, &frozen.policy)).await?;
    Box::pin(ask(&new)).await
}

async fn ask(access: &CopyAccess) -> Result<Box<CopySource>, String> {
    let mut answers = access.ask_all().await;
    if let Some(reader) = &access.reader
        && answers.iter().all(|one| one.answer.status.is_err())
    {
        let answer = MemberAnswer { status: reader.status().await, client: Some(reader.clone()) };
        answers.push(OldMemberAnswer { url: String::new(), answer });
    }
    let statuses: Vec<&MemberStatus> =
        answers.iter().filter_map(|one| one.answer.status.as_ref().ok()).collect();
    let ids: BTreeSet<_> = statuses.iter().map(|status| status.cluster_id).collect();
    if ids.len() > 1 {
        return Err(
            "spec.adopt.endpoints lead to several etcd clusters: list the members of only one"
                .into(),
        );
    }
    let Some((list, reader)) = read_list(&answers, 0).await else {
        let error = answers.iter().find_map(|one| one.answer.status.as_ref().err());
        return Err(match error {
            Some(etcd::Error::AuthRequired(_)) => "it requires a user and a password: create a Secret of type \
                 kubernetes.io/basic-auth with root's credentials, and name it in spec.adopt.auth.rootSecret"
                .into(),
            Some(error) => format!("spec.adopt.endpoints do not answer: {error}"),
            None => "it has no quorum: start the members that are down".into(),
        });
    };
    let versions = statuses.iter().filter_map(|status| status.version.parse::<Version>().ok());
    let version = versions.max().ok_or("its members do not report their version")?;
    let mut alarms = statuses.iter().flat_map(|status| status.alarms());
    if let Some(alarm) = alarms.find(|alarm| alarm.kind == AlarmKind::Corrupt) {
        return Err(format!(
            "its members hold different data (CORRUPT alarm of member {}): repair that first",
            alarm.member_id
        ));
    }
    let is_frozen = statuses.iter().any(|status| status.is_frozen());
    let size = statuses.iter().map(|status| status.db_size).max().unwrap_or_default();
    let tls = access.tls.clone();
    Ok(Box::new(CopySource { tls, client: reader, list, version, is_frozen, size }))
}

impl CopySource {
    /// Checks that the Cluster can serve this data, before anything is frozen.
    pub fn fits(&self, object: &Cluster, cluster: &Effective) -> Result<(), String> {
        let (old, new) = (&self.version, &cluster.version);
        // etcd reads the data of its own minor version and of the one before.
        let reads = |new: Version| matches!(new.minor.checked_sub(old.minor), Some(0 | 1));
        if !new.parse().is_ok_and(reads) {
            return Err(format!(
                "it runs etcd {old}, whose data etcd {new} cannot read: set spec.version to the same minor version or \
                 the next"
            ));
        }
        // The deletion of this Cluster would end a freeze that another copy relies on.
        if self.is_frozen && frozen(object).is_none() && freezes(object) {
            return Err("it is frozen for another copy (spec.adopt of another Cluster): delete that Cluster if it has \
                        not served yet, or set spec.adopt.freeze to false in this one"
                .into());
        }
        Ok(())
    }

    /// Checks that the copied users accept the certificate or the password that the operator has for the new cluster.
    pub async fn admits(&self, own: &Certificates) -> Result<(), Obstacle> {
        let is_admitted = match own.connections.as_ref().and_then(|it| it.user.as_ref()) {
            _ if own.is_root => Ok(true),
            Some(user) => self.client.try_login(user).await.map(|it| it != Login::Refused),
            None => self.client.auth_state().await.map(|it| !it.is_enabled),
        };
        let failed = |error| Obstacle::Unavailable(format!("its users cannot be checked: {error}"));
        if is_admitted.map_err(failed)? {
            return Ok(());
        }
        Err(Obstacle::Unfit(
            "its users are copied, and would lock the operator out: name a Secret with the password of its user root in \
             spec.auth.rootSecret, or use TLS.auto"
                .into(),
        ))
    }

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

async fn access(
    client: &Client,
    namespace: &str,
    policy: &AdoptPolicy,
) -> Result<CopyAccess, String> {
    let secret = async |name: &str, field: &str| {
        let secret = read_secret(client, namespace, name).await.map_err(|error| error.message())?;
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
        certificate = Some(readable(&content).map_err(|refused| refused.message)?);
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
    Ok(CopyAccess {
        policy: policy.without_timeout(),
        namespace: namespace.to_owned(),
        versions,
        connections,
        tls: settings,
        reader: None,
    })
}
