//! Reads what the Secrets of a cluster hold. With `TLS: {auto: {}}`, certificates that are missing or due are issued.

use std::sync::Arc;

use api::names::condition::DEGRADED;
use api::names::{annotations, objects};
use api::resources::Cluster;
use api::resources::spec::{AuthPolicy, StaticTls};
use etcd::User;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Pod;
use kube::{Client, ResourceExt};
use planner::TlsMode;
use planner::names::UrlScheme;

use crate::certificates::connection::{self, ConnectionSecret, EtcdUsers};
use crate::certificates::gateway::Gateway;
use crate::certificates::in_use::OutdatedMember;
use crate::certificates::issued::{self, CertificateIssuer, IssuedCertificates, Validity};
use crate::certificates::member_trust::started;
use crate::certificates::problem::CertificateProblem;
use crate::certificates::root_user::RootSecret;
use crate::certificates::secrets::{SecretContent, SecretStore, TRUSTED};
use crate::certificates::served::OrderedCertificate;
use crate::certificates::token_key::TokenKey;
use crate::certificates::user_check::{CertificateCheck, UserCertificates};
use crate::certificates::x509::chain;
use crate::certificates::{client_renewal, user};
use crate::error::Error;
use crate::k8s::events::EventRecorder;
use crate::k8s::is_refused;
use crate::k8s::owner::is_owned;
use crate::k8s::watches::Caches;
use crate::spec::store_access::Data;
use crate::spec::tls::TlsSettings;
use crate::spec::{Effective, source};

/// What the operator's flags say of certificates.
pub struct CertificateSettings {
    pub domain: String,
    pub validity: Validity,
}

#[derive(Default)]
pub struct LoadedSecrets {
    pub tls: TlsSettings,
    pub own: Option<SecretContent>,
    pub user: Option<User>,
    pub user_fingerprint: Option<String>,
    /// etcd's users while the operator manages its authentication.
    pub users: Option<EtcdUsers>,
    /// The certificates that clients need, under their keys. `None` if they are not known now.
    pub for_clients: Option<Data>,
    pub problems: Vec<CertificateProblem>,
    pub notice: Option<String>,
    /// UIDs of the pods that do not trust a generated CA which has to sign now, or that trust a retired one.
    pub distrusting_pods: Vec<String>,
    /// Whether a leaked CA is being replaced.
    pub is_retiring: bool,
    /// How long new certificates last, if the operator issues them.
    pub life: Option<SignedDuration>,
    pub outdated: Vec<OutdatedMember>,
    /// What the members should serve.
    pub ordered: Vec<OrderedCertificate>,
    pub gateway: Option<Gateway>,
    /// Whether some members are still plain, so that nothing may depend on the certificates.
    pub is_starting: bool,
}

impl LoadedSecrets {
    /// The scheme with which clients reach every member.
    pub fn client_scheme(&self) -> UrlScheme {
        if self.is_starting { UrlScheme::default() } else { self.tls.clients.clone() }
    }

    /// While some members are plain, only new members use the certificates, and only usable ones.
    fn for_new_members(read: Result<Self, Error>, mode: TlsMode) -> Self {
        let Self { tls, problems, notice, gateway, .. } = read.unwrap_or_else(|error| Self {
            problems: vec![CertificateProblem::missing(error.message())],
            ..Self::default()
        });
        let is_used = problems.is_empty() && mode != TlsMode::Plain;
        Self {
            tls: if is_used { tls } else { TlsSettings::default() },
            for_clients: Some(Data::new()),
            problems: problems.into_iter().map(CertificateProblem::of_operator).collect(),
            notice,
            gateway,
            is_starting: true,
            ..Self::default()
        }
    }
}

pub struct SecretLoader<'a> {
    pub client: &'a Client,
    pub caches: &'a Caches,
    pub settings: &'a CertificateSettings,
    pub cluster: &'a Cluster,
    /// The same, validated. It is paused if nothing may be written.
    pub validated: &'a Effective,
    pub now: Timestamp,
}

impl SecretLoader<'_> {
    pub async fn load(&self) -> Result<LoadedSecrets, Error> {
        let store = SecretStore::new(self.client, self.validated);
        let tls = self.cluster.tls();
        let read = match tls.as_ref().map(|tls| (&tls.auto, &tls.static_tls)) {
            Some((Some(_), _)) => self.issued(store).await,
            Some((None, Some(wanted))) => self.of_user(store, wanted).await,
            _ => Ok(LoadedSecrets { for_clients: Some(Data::new()), ..LoadedSecrets::default() }),
        };
        let progress = self.validated.tls_progress;
        let mut loaded = if progress.is_starting() {
            LoadedSecrets::for_new_members(read, progress.modes.new)
        } else {
            read?
        };
        self.add_users(store, &mut loaded).await?;
        if let Some(jwt) = &self.validated.etcd.jwt {
            let key = TokenKey::read(self.client, &self.validated.name.namespace, jwt).await?;
            loaded.problems.extend(key.err().map(CertificateProblem::token_key));
        }
        Ok(loaded)
    }

    /// Writes the Secret for clients, and adds etcd's users.
    async fn add_users(
        &self,
        store: SecretStore<'_>,
        loaded: &mut LoadedSecrets,
    ) -> Result<(), Error> {
        let (cluster, spec) = (self.validated, &self.cluster.spec);
        let AuthPolicy { enabled, root_secret, .. } = spec.auth.clone().unwrap_or_default();
        let is_needed = enabled == Some(true);
        let connection = if connection::is_due(self.cluster) {
            let takes_over = self.cluster.annotations().contains_key(annotations::TAKE_OVER);
            Some(ConnectionSecret::read(store, cluster, takes_over).await?)
        } else {
            None
        };
        let before = connection.as_ref().and_then(ConnectionSecret::user);
        let published = connection.as_ref().and_then(ConnectionSecret::secret);
        let renewal = published.zip(loaded.for_clients.as_ref());
        let renewal = renewal.and_then(|(secret, wanted)| client_renewal::event(secret, wanted));
        let has_root_certificate =
            self.cluster.tls().is_some_and(|tls| tls.auto.is_some()) && !loaded.is_starting;
        let is_named = root_secret.is_some();
        // Also if the spec does not say it any more: authentication stays on, and the operator needs its user.
        let has_default = is_needed || before.is_some();
        let default = has_default.then(|| objects::root_secret(&cluster.name.name));
        let name = root_secret.or(default);
        let (mut root, mut fingerprint) = (None, None);
        if let Some(name) = &name {
            // A secret manager may be late, and would then supply another password after a loss.
            let is_supplied = is_named && source::if_no_backup(self.cluster).is_some();
            // With another password the operator could not log in any more.
            let may_create =
                is_needed && !is_supplied && (has_root_certificate || before.is_none());
            let secret = RootSecret { name, is_named, is_needed, may_create };
            match secret.read(&store, cluster).await? {
                Ok(found) => (root, fingerprint) = found.unzip(),
                Err(problem) => loaded.problems.push(problem),
            }
        }
        if let Some(connection) = connection {
            let (reach, certificates) = (&loaded.client_scheme(), loaded.for_clients.take());
            let needs_user = is_needed && root.is_some();
            let (clients, problem) = connection.write(reach, certificates, needs_user).await?;
            loaded.problems.extend(problem);
            let users = root.clone().zip(clients);
            loaded.users = users.map(|(root, clients)| EtcdUsers { root, clients });
        }
        let is_published =
            loaded.problems.iter().all(|problem| problem.reason.row().condition != DEGRADED);
        if let Some(event) = renewal.filter(|_| is_published && !loaded.is_retiring) {
            // Not with the status: the rest of the reconcile may fail, and the Secret no longer shows the renewal.
            let recorder = EventRecorder::new(self.client, "etcd-operator");
            Box::pin(recorder.publish(self.cluster, &[event])).await;
        }
        if is_named || !has_root_certificate {
            loaded.user = root;
            loaded.user_fingerprint = fingerprint;
            loaded.tls.user = name;
        }
        Ok(())
    }

    async fn of_user(
        &self,
        store: SecretStore<'_>,
        wanted: &StaticTls,
    ) -> Result<LoadedSecrets, Error> {
        let (cluster, domain) = (self.validated, &*self.settings.domain);
        let started = started(self.caches, cluster, domain);
        let check = CertificateCheck { cluster, domain, started: &started, now: self.now };
        let UserCertificates { tls, own, gateway, problem, own_problem, notice, outdated, ordered } =
            user::read(wanted, &store, &check).await?;
        let problems: Vec<_> = problem.into_iter().chain(own_problem).collect();
        let trusted = own.as_ref().filter(|_| problems.is_empty()).map(|own| &own.ca_bundle);
        let trusted = trusted.map(|pem| (TRUSTED.to_owned(), ByteString(pem.clone().into_bytes())));
        let for_clients = if tls.clients.encrypted {
            trusted.map(|trusted| [trusted].into())
        } else {
            Some(Data::new())
        };
        Ok(LoadedSecrets {
            tls,
            own,
            for_clients,
            problems,
            notice,
            outdated,
            ordered,
            gateway,
            ..LoadedSecrets::default()
        })
    }

    async fn issued(&self, store: SecretStore<'_>) -> Result<LoadedSecrets, Error> {
        let (cluster, now) = (self.validated, self.now);
        let pods = self.pods();
        let trusts: Vec<String> = pods.iter().map(|pod| trusts(pod).to_owned()).collect();
        let issuer = CertificateIssuer {
            store,
            cluster,
            domain: &self.settings.domain,
            validity: self.settings.validity,
            trusts: &trusts,
            has_members: self.has_members(&trusts),
        };
        let tls = issued::settings(cluster);
        if cluster.desired.paused {
            let own = issuer.read().await?;
            let ending = own.as_ref().map_or_default(|own| while_paused(own, now));
            return Ok(LoadedSecrets { tls, own, ..ending });
        }
        match issuer.ensure(now).await {
            Ok(certificates) => {
                let IssuedCertificates {
                    tls,
                    own,
                    clients,
                    notice,
                    next_cas,
                    retired_cas,
                    problem,
                    ordered,
                } = certificates;
                let problem = problem.map(|why| CertificateProblem::unusable(why).of_operator());
                let mut distrusting_pods = distrusting(&pods, &next_cas);
                let is_leaking = |pod: &&Arc<Pod>| {
                    retired_cas.iter().flatten().any(|ca| self::trusts(pod).contains(ca))
                };
                distrusting_pods.extend(pods.iter().filter(is_leaking).filter_map(|pod| pod.uid()));
                Ok(LoadedSecrets {
                    tls,
                    own: Some(own),
                    for_clients: clients.and_then(|secret| secret.data),
                    ordered: if problem.is_none() { ordered } else { Vec::new() },
                    problems: problem.into_iter().collect(),
                    notice,
                    distrusting_pods,
                    is_retiring: retired_cas.is_some(),
                    life: Some(self.settings.validity.leaf),
                    ..LoadedSecrets::default()
                })
            }
            Err(error) if is_lasting(&error) => {
                let problem = CertificateProblem::missing(error.message());
                let can_start = issuer.has_member_certificates(now).await;
                let problems = vec![if can_start { problem.of_operator() } else { problem }];
                let own = issuer.read().await.ok().flatten();
                Ok(LoadedSecrets { tls, own, problems, ..LoadedSecrets::default() })
            }
            Err(error) => Err(error),
        }
    }

    /// The pods that have to trust a CA before it signs.
    fn pods(&self) -> Vec<Arc<Pod>> {
        let pods = self.caches.pods.of_cluster(&self.validated.name);
        // A pod that is being deleted may stay for as long as its node does not answer.
        let stays = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        let members = stays.filter(|pod| self.validated.name.number(&pod.name_any()).is_some());
        members.filter(|pod| is_owned(&pod.metadata, &self.validated.uid)).cloned().collect()
    }

    /// Whether a member runs, or can return on its volume. Otherwise no member trusts the CAs any more.
    fn has_members(&self, trusts: &[String]) -> bool {
        let (namespace, uid) = (&self.validated.name.namespace, &self.validated.uid);
        let has_volumes =
            !self.caches.claims.in_namespace(namespace, |head| head.is_of_uid(uid)).is_empty();
        let has_had = self.cluster.status.as_ref().is_some_and(|status| status.next_member > 0);
        let has_used_tls = self.validated.tls_progress.modes.most_secure != TlsMode::Plain;
        has_had && has_used_tls && (has_volumes || !trusts.is_empty())
    }
}

/// What the pod says of the CAs that it trusts.
fn trusts(pod: &Pod) -> &str {
    pod.annotations().get(annotations::TRUSTS).map_or("", String::as_str)
}

/// UIDs of the pods that lack one of these CAs.
pub(super) fn distrusting(pods: &[Arc<Pod>], cas: &[String]) -> Vec<String> {
    let lacks_one = |pod: &Pod| cas.iter().any(|ca| trusts(pod).split(',').all(|one| one != ca));
    pods.iter().filter(|pod| lacks_one(pod)).filter_map(|pod| pod.metadata.uid.clone()).collect()
}

/// Whether only the user can correct it. What Kubernetes refuses, for example because of a quota or a policy, counts
/// too: members are healed with the certificates that are there.
fn is_lasting(error: &Error) -> bool {
    matches!(error, Error::Missing { .. } | Error::Clash { .. } | Error::Pki(_))
        || is_refused(error)
}

/// The notice or the problem of a paused cluster. Certificates that are issued together expire together, so the
/// operator's stands for all.
pub(super) fn while_paused(own: &SecretContent, now: Timestamp) -> LoadedSecrets {
    let Some(first) = chain::ending(&own.certificate, &own.ca_bundle, now) else {
        return LoadedSecrets::default();
    };
    let end = first.until.strftime("%Y-%m-%d at %H:%M UTC");
    let remedy = "are not renewed while the cluster is paused: set spec.paused to false";
    if first.until < now {
        let message = format!("the certificates expired on {end} and {remedy}");
        let problems = vec![CertificateProblem::unusable(message).of_operator()];
        LoadedSecrets { problems, ..LoadedSecrets::default() }
    } else {
        let notice = Some(format!("the certificates expire on {end} and {remedy} before then"));
        LoadedSecrets { notice, ..LoadedSecrets::default() }
    }
}
