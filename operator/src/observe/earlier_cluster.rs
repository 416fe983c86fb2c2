//! Volumes and pods that an earlier cluster of the same name has left.

use std::fmt::Debug;
use std::sync::Arc;

use api::names::objects::data_claim;
use api::names::reason::Reason;
use api::names::{annotations, labels};
use api::resources::Cluster;
use api::resources::status::{Choice, Problem};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;
use planner::{PodState, TlsMode};

use crate::k8s::cache::Head;
use crate::k8s::owner::is_orphan;
use crate::k8s::watches::Caches;
use crate::observe::members::modes::{annotated_tls, tls_of_pod};
use crate::observe::pods::state::pod_state;
use crate::spec::confirmation::is_confirmed;
use crate::spec::modes::TlsProgress;
use crate::spec::question;

/// The volumes and pods of an earlier cluster of this name that may hold its data.
#[derive(Debug, Default)]
pub struct EarlierCluster {
    pub(crate) uid: String,
    pub(crate) claims: Vec<Arc<PersistentVolumeClaim>>,
    pub(crate) pods: Vec<Arc<Pod>>,
}

impl EarlierCluster {
    /// Finds the earlier cluster whose `PersistentVolumeClaim` or pod was created last.
    pub fn find(caches: &Caches, cluster: &Cluster) -> Option<Self> {
        let is_left = |meta: &ObjectMeta| {
            let of = uid_of(meta);
            is_orphan(meta, &cluster.name_any())
                && of.is_some_and(|of| Some(of) != cluster.metadata.uid.as_ref())
        };
        let is_data = |claim: &PersistentVolumeClaim| {
            claim.labels().get(labels::NODE).is_some_and(|it| data_claim(it) == claim.name_any())
                // Its cluster never used it.
                && !claim.annotations().contains_key(annotations::FOREIGN_DATA)
        };
        let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        let has_no_owner = |head: &Head| head.is_of(&name) && !head.is_owned;
        let mut claims = caches.claims.in_namespace(&namespace, has_no_owner);
        claims.retain(|it| is_left(&it.metadata) && is_data(it));
        let mut pods = caches.pods.in_namespace(&namespace, has_no_owner);
        pods.retain(|it| is_left(&it.metadata) && may_hold_data(it));
        Self::last(claims, pods)
    }

    fn last(mut claims: Vec<Arc<PersistentVolumeClaim>>, mut pods: Vec<Arc<Pod>>) -> Option<Self> {
        let all = claims.iter().map(|it| &it.metadata).chain(pods.iter().map(|it| &it.metadata));
        let last = all.max_by_key(|meta| (&meta.creation_timestamp, uid_of(meta)))?;
        let uid = uid_of(last)?.clone();
        claims.retain(|it| uid_of(&it.metadata) == Some(&uid));
        pods.retain(|it| uid_of(&it.metadata) == Some(&uid));
        claims.sort_by_key(|it| it.name_any());
        pods.sort_by_key(|it| it.name_any());
        Some(Self { uid, claims, pods })
    }

    pub fn is_approved(&self, cluster: &Cluster) -> bool {
        cluster.annotations().get(annotations::TAKE_OVER) == Some(&self.uid)
    }

    /// Whether their data needed a certificate, while the spec would serve it without one and the user has not agreed.
    pub fn would_be_opened(&self, cluster: &Cluster) -> bool {
        let of_pods = self.pods.iter().map(|pod| Some(tls_of_pod(pod)));
        let of_claims = self.claims.iter().map(|claim| annotated_tls(claim.annotations()));
        of_pods.chain(of_claims).all(|mode| mode == Some(TlsMode::Secure))
            && cluster.spec.tls.is_some()
            && TlsProgress::of(cluster).wanted != TlsMode::Secure
            && !is_confirmed(cluster, annotations::ALLOW_PLAIN_CLIENTS)
    }

    /// Whether the cluster has no data but theirs.
    pub fn fits(&self, cluster: &Cluster) -> bool {
        let status = cluster.status.as_ref();
        let known = status.and_then(|status| status.cluster_id.as_ref());
        let mut held = self.claims.iter().filter_map(|it| it.annotations().get(annotations::HOLDS));
        match known {
            Some(known) => held.all(|held| held == known),
            None => !status.is_some_and(|status| status.served),
        }
    }

    /// The namespace in the members' peer URLs, if it is not the cluster's.
    pub fn home<'a>(&'a self, cluster: &Cluster) -> Option<&'a String> {
        let mut homes =
            self.claims.iter().filter_map(|it| it.annotations().get(annotations::NAMESPACE));
        homes.find(|home| Some(*home) != cluster.metadata.namespace.as_ref())
    }

    /// The kinds and names of the objects.
    pub fn names(&self) -> String {
        let names = |kind: &str, names: Vec<String>| match names.as_slice() {
            [] => None,
            [one] => Some(format!("{kind} {one}")),
            all => Some(format!("{kind}s {}", all.join(", "))),
        };
        let claims = self.claims.iter().map(|it| it.name_any()).collect();
        let pods = self.pods.iter().map(|it| it.name_any()).collect();
        let all = [names("PersistentVolumeClaim", claims), names("Pod", pods)];
        all.into_iter().flatten().collect::<Vec<_>>().join(" and ")
    }

    /// The namespace in which the members belong, if it is not the cluster's.
    pub fn other_namespace(&self, caches: &Caches, cluster: &Cluster) -> Option<String> {
        let clusters = caches.clusters.state();
        let original = clusters.iter().find(|it| it.uid().as_ref() == Some(&self.uid));
        original.and_then(|it| it.namespace()).or_else(|| self.home(cluster).cloned())
    }
}

pub fn take_over(uid: &str, names: &str) -> Choice {
    question::choice(
        annotations::TAKE_OVER,
        uid.into(),
        format!("this cluster continues with the data in {names} of the earlier cluster {uid}"),
        "writes that are missing there, as on volumes from an old snapshot; any backups are kept"
            .into(),
    )
}

/// Why a cluster that has served does not take over an earlier one's data, although the user has approved that.
pub fn problem(caches: &Caches, cluster: &Cluster) -> Option<Problem> {
    cluster.status.as_ref().filter(|status| status.served)?;
    let refused = EarlierCluster::find(caches, cluster)
        .filter(|earlier| earlier.is_approved(cluster) && !earlier.fits(cluster))?;
    let (names, key) = (refused.names(), annotations::TAKE_OVER);
    Some(Problem::new(
        Reason::NameClash,
        format!(
            "{names} cannot be taken over, because the cluster has data of its own: remove the annotation {key}"
        ),
    ))
}

pub(crate) fn uid_of(meta: &ObjectMeta) -> Option<&String> {
    meta.labels.as_ref()?.get(labels::CLUSTER_UID)
}

/// Whether this is a member's pod whose guard has not reported lost data.
pub fn may_hold_data(pod: &Pod) -> bool {
    let is_member = pod.labels().get(labels::NODE) == pod.metadata.name.as_ref();
    is_member && !matches!(pod_state(pod), PodState::DataLost | PodState::Failed(_))
}
