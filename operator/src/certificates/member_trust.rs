//! Names and CAs that the running members have known since their start. etcd reads both only then.

use std::collections::BTreeSet;

use api::annotations;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::names::UrlScheme;

use crate::certificates::secrets::SecretContent;
use crate::certificates::x509::chain;
use crate::k8s::containers::{has_restarted, never_ran};
use crate::k8s::owner::is_owned;
use crate::k8s::watches::Caches;
use crate::spec::ValidatedCluster;
use crate::spec::tls::CertificateRole;

/// A running member.
#[derive(Clone, Debug, Default)]
pub struct MemberTrust {
    /// Name of the pod.
    pub name: String,
    /// The cluster domain, if the other members know this one by a name with it.
    pub domain: Option<String>,
    /// Whether its peer URL is plain, so that no certificate has to cover its name.
    pub has_plain_url: bool,
    /// The trusted CAs, as [`annotation`] writes them. `None` if etcd has restarted since, and may have read
    /// others.
    pub trusts: Option<BTreeSet<String>>,
}

/// The running members of a cluster.
pub fn started(caches: &Caches, cluster: &ValidatedCluster, domain: &str) -> Vec<MemberTrust> {
    let pods = caches.pods.of_cluster(&cluster.name);
    let runs = |pod: &Pod| pod.metadata.deletion_timestamp.is_none() && !never_ran(pod);
    let ours = pods.iter().filter(|pod| is_owned(&pod.metadata, &cluster.uid) && runs(pod));
    let mut all: Vec<_> = ours.filter_map(|pod| read(pod, cluster, domain)).collect();
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all
}

fn read(pod: &Pod, cluster: &ValidatedCluster, domain: &str) -> Option<MemberTrust> {
    let name = pod.name_any();
    let number = cluster.name.number(&name)?;
    let initial = pod.annotations().get(annotations::INITIAL_CLUSTER)?;
    let long = UrlScheme { encrypted: true, domain: Some(domain.to_owned()) };
    let is_long = initial.contains(&cluster.name.peer_url(number, &long));
    let trusts = pod.annotations().get(annotations::TRUSTS).filter(|_| !has_restarted(pod));
    Some(MemberTrust {
        name,
        domain: is_long.then(|| domain.to_owned()),
        has_plain_url: initial.contains(&cluster.name.peer_url(number, &UrlScheme::default())),
        trusts: trusts.map(|trusts| trusts.split(',').map(str::to_owned).collect()),
    })
}

/// The annotation [`TRUSTS`](annotations::TRUSTS) of a pod that starts with these certificates.
pub fn annotation(peer: Option<&SecretContent>, server: Option<&SecretContent>) -> String {
    let both = [(CertificateRole::Peer, peer), (CertificateRole::Server, server)].into_iter();
    let both = both.filter_map(|(role, content)| Some((role, content?)));
    let each = both.flat_map(|(role, content)| {
        chain::each(&content.ca_bundle).filter_map(move |one| entry(role, one))
    });
    each.collect::<Vec<_>>().join(",")
}

impl MemberTrust {
    /// The certificates of a bundle that the member trusts.
    pub fn trusted(&self, role: CertificateRole, ca_bundle: &str) -> String {
        let Some(trusts) = &self.trusts else { return ca_bundle.to_owned() };
        let is_trusted = |one: &&str| entry(role, one).is_some_and(|entry| trusts.contains(&entry));
        chain::each(ca_bundle).filter(is_trusted).flat_map(|one| [one, "\n"]).collect()
    }
}

fn entry(role: CertificateRole, certificate: &str) -> Option<String> {
    Some(format!("{role:?}-{}", chain::identity(certificate)?).to_lowercase())
}
