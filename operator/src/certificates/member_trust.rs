//! Names and CAs that the running members have known since their start. etcd reads both only then.

use std::collections::BTreeSet;
use std::net::IpAddr;

use api::names::annotations;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::names::UrlScheme;

use crate::certificates::secrets::SecretContent;
use crate::certificates::x509::chain;
use crate::k8s::containers::{ETCD_CONTAINER, app_container, has_restarted, never_ran};
use crate::k8s::owner::is_owned;
use crate::k8s::watches::Caches;
use crate::spec::Effective;
use crate::spec::tls::CertificateRole;

/// How far a node's clock may be behind that of a CA.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_secs(30);

#[derive(Clone, Debug, Default)]
pub struct MemberTrust {
    pub name: String,
    pub uid: String,
    pub ip: Option<IpAddr>,
    pub created: Option<Timestamp>,
    /// When etcd last started. `None` between two starts.
    pub started: Option<Timestamp>,
    /// Whether etcd has restarted in this pod, so that it may have read more CAs than the pod records.
    pub has_restarted: bool,
    /// The cluster domain, if the other members know this one by a name with it.
    pub domain: Option<String>,
    /// Whether its peer URL is plain, so that no certificate has to cover its name.
    pub has_plain_url: bool,
    /// The CAs at the pod's creation, as [`annotation`] writes them. `None` for a pod without certificates.
    pub trusts: Option<BTreeSet<String>>,
}

/// What a member has loaded of a CA in the Secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadedCa {
    /// No certificate with that name and key.
    Missing,
    /// A certificate from before a renewal, with its expiry. The pod of an earlier release may not record that.
    Previous(Option<Timestamp>),
    /// That certificate, or one that lasts longer.
    Current,
}

pub fn started(caches: &Caches, cluster: &Effective, domain: &str) -> Vec<MemberTrust> {
    let pods = caches.pods.of_cluster(&cluster.name);
    let runs = |pod: &Pod| pod.metadata.deletion_timestamp.is_none() && !never_ran(pod);
    let ours = pods.iter().filter(|pod| is_owned(&pod.metadata, &cluster.uid) && runs(pod));
    let mut all: Vec<_> = ours.filter_map(|pod| read(pod, cluster, domain)).collect();
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all
}

/// `None` if the pod is not a member's.
pub(super) fn read(pod: &Pod, cluster: &Effective, domain: &str) -> Option<MemberTrust> {
    let name = pod.name_any();
    let number = cluster.name.number(&name)?;
    let initial = pod.annotations().get(annotations::INITIAL_CLUSTER)?;
    let long = UrlScheme { encrypted: true, domain: Some(domain.to_owned()) };
    let is_long = initial.contains(&cluster.name.peer_url(number, &long));
    let trusts = pod.annotations().get(annotations::TRUSTS);
    Some(MemberTrust {
        name,
        uid: pod.uid().unwrap_or_default(),
        ip: pod.status.as_ref().and_then(|status| status.pod_ip.as_ref()?.parse().ok()),
        created: pod.metadata.creation_timestamp.as_ref().map(|time| time.0),
        started: etcd_start(pod),
        has_restarted: has_restarted(pod),
        domain: is_long.then(|| domain.to_owned()),
        has_plain_url: initial.contains(&cluster.name.peer_url(number, &UrlScheme::default())),
        trusts: trusts.map(|trusts| trusts.split(',').map(str::to_owned).collect()),
    })
}

fn etcd_start(pod: &Pod) -> Option<Timestamp> {
    let etcd = app_container(pod, ETCD_CONTAINER)?;
    Some(etcd.state.as_ref()?.running.as_ref()?.started_at.as_ref()?.0)
}

/// The annotation [`TRUSTS`](annotations::TRUSTS) of a pod that starts with these certificates. Each CA has one entry
/// with its expiry, and one without, which says that the member knows the CA at all.
pub fn annotation(peer: Option<&SecretContent>, server: Option<&SecretContent>) -> String {
    let mut entries = Vec::new();
    for (role, content) in [(CertificateRole::Peer, peer), (CertificateRole::Server, server)] {
        for ca in content.into_iter().flat_map(|content| chain::each(&content.ca_bundle)) {
            let Some((entry, validity)) = entry(role, ca).zip(chain::validity(ca)) else {
                continue;
            };
            let dated = format!("{entry}-{}", validity.until.as_second());
            entries.extend([entry, dated]);
        }
    }
    entries.join(",")
}

impl MemberTrust {
    /// What the member has loaded of this CA. After a restart in place it may have the renewed certificate, but
    /// nothing proves that: a CA can be issued months before it reaches the Secret.
    pub fn loaded(&self, role: CertificateRole, ca: &str) -> LoadedCa {
        let Some(trusts) = &self.trusts else { return LoadedCa::Current };
        let Some((entry, validity)) = entry(role, ca).zip(chain::validity(ca)) else {
            return LoadedCa::Missing;
        };
        let is_issued_later =
            self.started.is_some_and(|start| validity.from.duration_since(start) > CLOCK_SKEW);
        if !trusts.contains(&entry) {
            let may_have_it = self.has_restarted && !is_issued_later;
            return if may_have_it { LoadedCa::Current } else { LoadedCa::Missing };
        }
        let prefix = format!("{entry}-");
        let expiries = trusts.iter().filter_map(|one| {
            let second = one.strip_prefix(&prefix)?.parse().ok()?;
            Timestamp::from_second(second).ok()
        });
        match expiries.max() {
            Some(until) if until < validity.until => LoadedCa::Previous(Some(until)),
            None if is_issued_later => LoadedCa::Previous(None),
            _ => LoadedCa::Current,
        }
    }

    /// The Secret `by` with only those CAs that can vouch for `shown` in this member. With `valid_at`, CAs whose loaded
    /// certificate has expired by then are left out too.
    pub fn trusted(
        &self,
        role: CertificateRole,
        shown: &SecretContent,
        by: &SecretContent,
        valid_at: Option<Timestamp>,
    ) -> SecretContent {
        let shown_identity = chain::identity(&shown.certificate);
        let shown_validity = chain::validity(&shown.certificate);
        let is_trusted = |ca: &&str| match self.loaded(role, ca) {
            // A self-signed certificate does not vouch for its renewal (`alreadyInChain` in Go's `crypto/x509`).
            loaded @ LoadedCa::Previous(_) if chain::identity(ca) == shown_identity => {
                loaded == LoadedCa::Current && chain::validity(ca) == shown_validity
            }
            LoadedCa::Missing => false,
            LoadedCa::Previous(Some(until)) => valid_at.is_none_or(|at| at <= until),
            LoadedCa::Previous(None) | LoadedCa::Current => true,
        };
        let trusted = chain::each(&by.ca_bundle).filter(is_trusted);
        SecretContent { ca_bundle: trusted.flat_map(|ca| [ca, "\n"]).collect(), ..by.clone() }
    }
}

fn entry(role: CertificateRole, certificate: &str) -> Option<String> {
    Some(format!("{role:?}-{}", chain::identity(certificate)?).to_lowercase())
}
