//! What the operator remembers of a cluster's certificates between reconciles. After a restart everything is read again.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use api::names::condition::{BACKUP_HEALTHY, TLS_READY, status};
use api::names::reason::Reason;
use api::resources::spec::{AuthPolicy, JwtPolicy, ServicePolicy, TlsPolicy};
use api::resources::{Cluster, ClusterSpec};
use etcd::User;
use fault::Timer;
use jiff::{SignedDuration, Timestamp};
use kube::{Client, ResourceExt};

use crate::certificates::check;
use crate::certificates::connection::{self, EtcdUsers};
use crate::certificates::connections::EtcdConnections;
use crate::certificates::gateway::Gateway;
use crate::certificates::in_use::CertificatesInUse;
use crate::certificates::issued::Validity;
use crate::certificates::load::{CertificateSettings, LoadedSecrets, SecretLoader};
use crate::certificates::member_trust::started;
use crate::certificates::problem::CertificateProblem;
use crate::certificates::secrets::SecretContent;
use crate::certificates::served::ServedCertificates;
use crate::clock;
use crate::error::Error;
use crate::k8s::watches::{Caches, ReadFrom};
use crate::pace::Pace;
use crate::spec::modes::TlsProgress;
use crate::spec::tls::TlsSettings;
use crate::spec::{Effective, Spec, keeps_data};

/// Secrets are not watched. Those that the operator writes are read again after this time.
pub const REREAD: SignedDuration = SignedDuration::from_mins(5);
/// Those of the user, who may renew them.
const REREAD_OF_USER: SignedDuration = SignedDuration::from_mins(1);
/// All, while the sidecar does not answer: its pod may be waiting for a Secret that was deleted.
const REREAD_WITHOUT_SIDECAR: SignedDuration = SignedDuration::from_secs(30);
/// All, while something is wrong with them: the user may be correcting it.
const REREAD_WITH_PROBLEM: SignedDuration = SignedDuration::from_secs(5);

/// Failed reads are reported after this time. An API server that restarts is back sooner.
const REPORTED_AFTER: SignedDuration = SignedDuration::from_mins(10);

#[derive(Clone, Debug, Default)]
pub struct Certificates {
    /// For the pods.
    pub tls: TlsSettings,
    pub connections: Option<EtcdConnections>,
    /// The same for members that an adopted etcd cluster had before. Their logins are kept apart, since the
    /// connections to pods that are gone are closed.
    pub old_members: Option<EtcdConnections>,
    pub problems: Vec<CertificateProblem>,
    pub notice: Option<String>,
    /// UIDs of the pods that have to be recreated, so that etcd loads what the Secrets hold.
    pub outdated_pods: Vec<String>,
    /// etcd's users while the operator manages its authentication.
    pub users: Option<EtcdUsers>,
    /// Whether a leaked CA is being replaced.
    pub is_retiring: bool,
    /// How long new certificates last, if the operator issues them.
    pub life: Option<SignedDuration>,
    pub is_root: bool,
    pub user_fingerprint: Option<String>,
    pub gateway: Option<Gateway>,
    /// Whether some members are still plain, so that nothing depends on the certificates.
    pub is_starting: bool,
}

impl Certificates {
    /// The first problem with certificates that the cluster depends on. Those with credentials do not count.
    pub fn problem(&self) -> Option<&CertificateProblem> {
        self.problems
            .iter()
            .find(|problem| problem.reason.row().condition == TLS_READY && !self.is_starting)
    }

    pub fn are_usable(&self) -> bool {
        self.problems.iter().all(|problem| problem.reason.row().condition != TLS_READY)
    }

    /// Adds the judgement of what the members use.
    fn with(mut self, in_use: CertificatesInUse) -> Self {
        self.problems.extend(in_use.problem);
        self.outdated_pods.extend(in_use.outdated_pods);
        let notices: Vec<String> = self.notice.take().into_iter().chain(in_use.notice).collect();
        self.notice = (!notices.is_empty()).then(|| notices.join("; "));
        self
    }

    /// Without `spec.TLS` and `spec.auth`.
    fn plain() -> Self {
        let connections = || Some(EtcdConnections::default());
        Self { connections: connections(), old_members: connections(), ..Self::default() }
    }
}

#[derive(Clone, Default)]
pub struct CachedCertificates {
    last: Option<LastRead>,
    served: ServedCertificates,
}

#[derive(Clone)]
struct LastRead {
    at: Timestamp,
    policy: CertificatePolicy,
    own: Option<SecretContent>,
    user: Option<User>,
    has_own_problem: bool,
    certificates: Arc<Certificates>,
}

/// What decides about the Secrets. If it changes, they are read again.
#[derive(Clone, Default, PartialEq)]
struct CertificatePolicy {
    tls: Option<TlsPolicy>,
    tls_progress: Option<TlsProgress>,
    auth: Option<AuthPolicy>,
    service: Option<ServicePolicy>,
    jwt: Option<JwtPolicy>,
    keeps_data: bool,
    has_connection_secret: bool,
    /// Whether nothing is written for the cluster.
    is_held: bool,
}

impl CachedCertificates {
    /// The connections to etcd. `None` if the Secrets were not read yet, or the cluster needs none.
    pub fn connections(&self) -> Option<EtcdConnections> {
        self.last.as_ref()?.certificates.connections.clone()
    }
}

/// Reads the certificates of a cluster, and issues those that are missing or due, unless this was done a short while
/// ago. Nothing is written for a cluster that is held.
pub async fn ensure(
    memory: &mut CachedCertificates,
    settings: &CertificateSettings,
    client: &Client,
    caches: &Caches,
    cluster: &Cluster,
    is_held: bool,
    freshness: ReadFrom,
) -> Result<Arc<Certificates>, Error> {
    let ClusterSpec { auth, service, .. } = cluster.spec.clone();
    let tls = cluster.tls();
    let has_connection_secret = connection::is_due(cluster);
    let jwt = cluster.spec.etcd.as_ref().and_then(|etcd| etcd.jwt.clone());
    let keeps_data = keeps_data(cluster);
    let tls_progress = tls.as_ref().map(|_| TlsProgress::of(cluster));
    let policy = CertificatePolicy {
        tls,
        tls_progress,
        auth,
        service,
        jwt,
        keeps_data,
        has_connection_secret,
        is_held,
    };
    if policy.tls.is_none()
        && policy.auth.is_none()
        && policy.jwt.is_none()
        && !has_connection_secret
    {
        return Ok(Arc::new(Certificates::plain()));
    }
    // The sidecar may be the first to see a changed password, since the kubelet updates its files.
    let backups = cluster.status.as_ref().and_then(|status| status.problem_of(BACKUP_HEALTHY));
    let backups_fail = backups.is_some_and(|it| it.status() == status::FALSE);
    let is_sidecar_silent = backups.is_some_and(|it| it.reason == Reason::SidecarUnreachable);
    let freshness = if backups_fail { ReadFrom::Fresh } else { freshness };
    let now = clock::now();
    let last = memory.last.as_ref().filter(|last| last.policy == policy);
    if let Some(last) = last
        && now.duration_since(last.at) < last.is_valid_for(settings, freshness)
        && !(is_sidecar_silent && now.duration_since(last.at) >= REREAD_WITHOUT_SIDECAR)
    {
        return Ok(Arc::clone(&last.certificates));
    }
    let mut validated = Effective::without_members(Spec::validate(cluster));
    validated.desired.paused = is_held;
    let secrets = SecretLoader { client, caches, settings, cluster, validated: &validated, now };
    let loaded = match secrets.load().await {
        Ok(loaded) => loaded,
        Err(error) => return last.map(|last| last.without_renewal(&error, now)).ok_or(error),
    };
    let members = started(caches, &validated, &settings.domain);
    let mut outdated = Box::pin(memory.served.check(&loaded.ordered, &members, now)).await;
    outdated.extend_from_slice(&loaded.outdated);
    let found = Arc::new(certificates(&loaded, last).with(CertificatesInUse::of(&outdated)));
    let LoadedSecrets { own, user, problems, .. } = loaded;
    memory.last = Some(LastRead {
        at: now,
        policy,
        own,
        user,
        has_own_problem: has_own_problem(&problems),
        certificates: Arc::clone(&found),
    });
    Ok(found)
}

impl LastRead {
    /// How long nothing is read again.
    fn is_valid_for(&self, settings: &CertificateSettings, freshness: ReadFrom) -> SignedDuration {
        let is_of_user = match &self.policy.tls {
            Some(tls) => {
                tls.auto.is_none()
                    || self.policy.auth.as_ref().is_some_and(|auth| auth.root_secret.is_some())
            }
            None => self.policy.auth.is_some() || self.policy.jwt.is_some(),
        };
        let Certificates { problems, connections, is_retiring, .. } = &*self.certificates;
        if !problems.is_empty() || connections.is_none() || *is_retiring {
            REREAD_WITH_PROBLEM
        } else if !is_of_user {
            let usual = Pace::now().stretch(REREAD).min(settings.validity.leaf / 10);
            Timer::SecretReread.length(usual)
        } else if freshness == ReadFrom::Fresh {
            // A pod may be created next. Its annotation says which CAs the Secrets hold at that moment.
            REREAD_WITH_PROBLEM
        } else {
            Pace::now().stretch(REREAD_OF_USER)
        }
    }

    /// The certificates as they were read last, while Kubernetes does not answer. Nothing is renewed meanwhile, so the
    /// user has to know if this lasts.
    fn without_renewal(&self, error: &Error, now: Timestamp) -> Arc<Certificates> {
        if now.duration_since(self.at) < Pace::now().stretch(REREAD) + REPORTED_AFTER {
            return Arc::clone(&self.certificates);
        }
        let since = self.at.strftime("%Y-%m-%d at %H:%M UTC");
        let notice =
            format!("certificate renewal has been failing since {since}: {}", error.message());
        Arc::new(Certificates { notice: Some(notice), ..Certificates::clone(&self.certificates) })
    }
}

fn has_own_problem(problems: &[CertificateProblem]) -> bool {
    problems
        .iter()
        .any(|problem| problem.reason.row().condition == TLS_READY && !problem.concerns_members)
}

/// The certificates to work with. What cannot be used now does not replace what was used before.
fn certificates(loaded: &LoadedSecrets, last: Option<&LastRead>) -> Certificates {
    let LoadedSecrets { tls, own, user, problems, notice, .. } = loaded;
    let concerns_members = problems.iter().any(|problem| problem.concerns_members);
    let previous = last.and_then(|last| last.certificates.connections.clone());
    // Members run on with their certificates of before, so their addresses are still those.
    let reach = match previous.as_ref().filter(|_| concerns_members) {
        Some(previous) => previous.reach.clone(),
        None => loaded.client_scheme(),
    };
    // Open connections are kept unless something has changed. After a problem the same certificate may work, since
    // members may trust its CA by now.
    let same = last.filter(|last| last.own == *own && last.user == *user);
    let same = same.filter(|last| loaded.is_starting || !last.has_own_problem);
    let same = same.and_then(|last| last.certificates.connections.clone());
    let connections = match (same, own, reach.encrypted) {
        _ if has_own_problem(problems) && !loaded.is_starting && previous.is_some() => previous,
        (Some(same), ..) if same.reach == reach => Some(same),
        (_, Some(own), true) => match check::readable(own) {
            Ok(tls) => Some(EtcdConnections::new(reach, Some(tls), user.clone())),
            Err(_) => previous,
        },
        (_, None, false) if !loaded.client_scheme().encrypted => {
            Some(EtcdConnections::new(reach, None, user.clone()))
        }
        _ => previous,
    };
    let old_members = last.and_then(|last| last.certificates.old_members.clone());
    let is_kept =
        old_members.is_some() && last.is_some_and(|last| last.own == *own && last.user == *user);
    let old_members = if is_kept {
        old_members
    } else {
        connections.as_ref().map(EtcdConnections::for_other_members)
    };
    let tls = match last {
        Some(last) if concerns_members => last.certificates.tls.clone(),
        _ => tls.clone(),
    };
    let (problems, notice) = (problems.clone(), notice.clone());
    let users = loaded.users.clone();
    let is_root = own.as_ref().is_some_and(check::is_of_root);
    Certificates {
        tls,
        connections,
        old_members,
        problems,
        notice,
        outdated_pods: loaded.distrusting_pods.clone(),
        users,
        is_retiring: loaded.is_retiring,
        life: loaded.life,
        is_root,
        user_fingerprint: loaded.user_fingerprint.clone(),
        gateway: loaded.gateway.clone(),
        is_starting: loaded.is_starting,
    }
}

/// What is remembered of all clusters, by UID.
pub struct CertificateCache {
    settings: CertificateSettings,
    clusters: Mutex<HashMap<String, CachedCertificates>>,
}

impl CertificateCache {
    pub fn new(domain: String, validity: Validity) -> Self {
        Self { settings: CertificateSettings { domain, validity }, clusters: Mutex::default() }
    }

    /// Issues certificates for a year.
    #[cfg(test)]
    pub fn for_tests() -> Self {
        let year = SignedDuration::from_hours(365 * 24);
        Self::new("cluster.local".into(), Validity { leaf: year, ca: year * 10 })
    }

    pub async fn ensure(
        &self,
        client: &Client,
        caches: &Caches,
        cluster: &Cluster,
        is_held: bool,
        freshness: ReadFrom,
    ) -> Result<Arc<Certificates>, Error> {
        let uid = cluster.uid().unwrap_or_default();
        let mut memory = self.all().get(&uid).cloned().unwrap_or_default();
        let settings = &self.settings;
        let found =
            ensure(&mut memory, settings, client, caches, cluster, is_held, freshness).await;
        self.all().insert(uid, memory);
        found
    }

    /// Forgets all clusters but these.
    pub fn retain(&self, is_there: impl Fn(&str) -> bool) {
        self.all().retain(|uid, _| is_there(uid));
    }

    /// Makes the next reconcile read the Secrets of this cluster.
    pub fn forget(&self, uid: &str) {
        self.all().remove(uid);
    }

    pub fn access(&self, uid: &str) -> Option<EtcdConnections> {
        self.all().get(uid)?.connections()
    }

    fn all(&self) -> std::sync::MutexGuard<'_, HashMap<String, CachedCertificates>> {
        self.clusters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;

    #[tokio::test]
    async fn secrets_are_read_again_when_the_spec_has_changed_and_not_at_each_reconcile() {
        let path = "/api/v1/namespaces/shop/secrets/etcd-root";
        let secret = json!({"metadata": {"name": "etcd-root"},
            "data": {"username": "cm9vdA==", "password": "cXVpbmNl"}});
        let server = FakeApiServer::with(&[(path, secret)]);
        let (client, _serving) = server.serve();
        let (caches, _triggers) = Caches::watch(&client, Some("shop"), false);
        let cluster: Cluster = serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
            "spec": {"size": 3, "auth": {"rootSecret": "etcd-root"}},
        }))
        .unwrap();
        let settings = CertificateCache::for_tests().settings;
        let mut memory = CachedCertificates::default();
        let mut problems = async |is_held| {
            let from = ReadFrom::Cached;
            let found =
                ensure(&mut memory, &settings, &client, &caches, &cluster, is_held, from).await;
            found.unwrap().problems.len()
        };
        assert_eq!(problems(false).await, 0);
        server.remove(path);
        assert_eq!(problems(false).await, 0, "the Secret was read a moment ago");
        assert_eq!(problems(true).await, 1);
        assert!(memory.connections().unwrap().user.is_none(), "the previous user is forgotten");
    }

    #[test]
    fn what_keeps_certificates_from_being_renewed_is_reported_once_it_lasts() {
        let at: Timestamp = "2026-11-24T10:00:00Z".parse().unwrap();
        let certificates = Arc::new(Certificates::plain());
        let last = LastRead {
            at,
            policy: CertificatePolicy::default(),
            own: None,
            user: None,
            has_own_problem: false,
            certificates,
        };
        let notice = |minutes| {
            let now = at + SignedDuration::from_mins(minutes);
            let error = Error::Conflict { what: "a Secret" };
            last.without_renewal(&error, now).notice.clone()
        };
        assert_eq!(notice(14), None);
        let notice = notice(16).unwrap();
        assert!(
            notice.contains(
                "since 2026-11-24 at 10:00 UTC: retrying after a harmless update conflict"
            ),
            "{notice}"
        );
    }
}
