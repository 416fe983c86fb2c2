//! Steps on the members' PVCs, and on pods that return on them.
//!
//! A PVC has the image of its member as an annotation. So the member returns with that image, also without a quorum.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::names::{annotations, image, labels};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use planner::Membership;
use serde_json::{Value, json};

use crate::apply::dry_run::CREATING_A_CLAIM;
use crate::apply::foreign_data;
use crate::apply::step::StepRunner;
use crate::apply::step::rollout::BEFORE_THE_FIRST;
use crate::effective::volumes::as_claimed;
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::observe::pods::pod_image::desired_image;
use crate::observe::pods::volumes::is_ours;
use crate::resources::etcd_container::data_owner;
use crate::resources::member_start::MemberStart;
use crate::resources::pod::member_pod;
use crate::resources::volume::{member_claim, mode_annotations};
use crate::spec::Effective;
use crate::spec::confirmation::is_confirmed;
use crate::spec::modes::tls_annotation;
use crate::status::outcome::StepOutcome;

impl StepRunner<'_> {
    /// Creates the PVC of a new member, if members have volumes. An existing PVC of the cluster comes from an earlier
    /// attempt, since each number is used once.
    pub async fn create_volume(&self, number: u32) -> Result<(), Error> {
        let Some(storage) = &self.cluster.storage else { return Ok(()) };
        let mut claim = member_claim(self.cluster, storage, number);
        claim.annotations_mut().extend(mode_annotations(self.cluster.tls_mode(), storage));
        let owner = data_owner(self.cluster, number);
        claim.annotations_mut().insert(annotations::DATA_OWNER.into(), owner);
        match self.claims().create(&claim, CREATING_A_CLAIM).await {
            Ok(_) => Ok(()),
            Err(Error::Conflict { .. }) => self.claimed(&claim.name_any()).await,
            Err(error) => Err(error),
        }
    }

    async fn claimed(&self, name: &str) -> Result<(), Error> {
        let there = self.claims().get(name, "reading a claim").await?;
        let there = there.ok_or(Error::Conflict { what: CREATING_A_CLAIM })?;
        if is_ours(&there, &self.cluster.uid) && there.labels().contains_key(labels::CLUSTER_UID) {
            return Ok(());
        }
        Err(Error::Clash { kind: "PersistentVolumeClaim", name: name.to_owned() })
    }

    /// Refuses to start empty beside volumes that an earlier cluster of this name has left, and that the caches do not
    /// have yet. The user may expect their data.
    pub async fn refuse_kept_volumes(&self) -> Result<(), Error> {
        if self.cluster.storage.is_none() || is_confirmed(&self.object, annotations::START_EMPTY) {
            return Ok(());
        }
        let (name, member) = (&self.cluster.name.name, labels::COMPONENT_MEMBER);
        let selector = format!("{}={name},{}={member}", labels::CLUSTER, labels::COMPONENT);
        let there = self.claims().list(&selector, "listing the claims").await?;
        // Kubernetes deletes a PVC with its owner.
        let is_kept = |claim: &&PersistentVolumeClaim| {
            let of = claim.labels().get(labels::CLUSTER_UID);
            of.is_some_and(|uid| *uid != self.cluster.uid)
                && claim.owner_references().is_empty()
                && !claim.annotations().contains_key(annotations::FOREIGN_DATA)
                && claim.metadata.deletion_timestamp.is_none()
        };
        match there.iter().find(is_kept) {
            Some(claim) => Err(Error::KeptVolume {
                claim: claim.name_any(),
                uid: claim.labels().get(labels::CLUSTER_UID).cloned().unwrap_or_default(),
            }),
            None => Ok(()),
        }
    }

    pub async fn mark_volume(&self, number: u32) -> Result<(), Error> {
        let Some(claim) = self.current.claims.get(&number) else { return Ok(()) };
        let Membership::Known(members) = &self.current.observed.membership else { return Ok(()) };
        let id = etcd::ClusterId(members.cluster_id).to_string();
        if claim.annotations().get(annotations::HOLDS) == Some(&id) {
            return Ok(());
        }
        let mut notes = BTreeMap::from([(annotations::HOLDS, id)]);
        if let Some(runs) = self.current.pods.get(&number).and_then(|pod| desired_image(pod)) {
            notes.insert(annotations::IMAGE, runs.reference);
            notes.insert(annotations::ETCD_VERSION, runs.version.to_string());
        }
        self.annotate_volume(number, &json!(notes)).await
    }

    pub async fn annotate_volume(&self, number: u32, notes: &Value) -> Result<(), Error> {
        let Some(claim) = self.current.claims.get(&number) else { return Ok(()) };
        let change = json!({"metadata": {"annotations": notes}});
        self.claims().patch(claim.as_ref(), change, "marking a claim").await.map(drop)
    }

    /// Deletes the PVC that was read. Kubernetes keeps it until no pod uses it. A PVC with somebody else's data is
    /// only released, whichever rule has given up its member.
    pub async fn delete_volume(&self, number: u32) -> Result<StepOutcome, Error> {
        let Some(claim) = self.current.claims.get(&number) else { return Ok(StepOutcome::Done) };
        if claim.metadata.deletion_timestamp.is_some() {
            return Ok(StepOutcome::Done);
        }
        match foreign_data::finding(self.current, number) {
            Some(finding) => {
                foreign_data::release(self.client, self.current, claim, &finding).await?;
            }
            None => self.claims().delete_unchanged(claim.as_ref(), "deleting a claim").await?,
        }
        Ok(StepOutcome::Done)
    }

    /// The member that this one is replacing in a rollout. Their volumes may be in one zone, so they must not repel
    /// each other.
    fn predecessor(&self, number: u32) -> Option<u32> {
        let record = &self.current.observed.record;
        let old = record.rollout.as_ref()?.recreating?;
        let is_newest = record.members.keys().max() == Some(&number);
        let is_extra = is_newest && record.members.len() > self.cluster.desired.size;
        (is_extra && old != number).then_some(old)
    }

    /// Creates the pod of a member on its volume. One that has held data is marked from its first
    /// moment, so that its guard refuses a volume that is empty.
    pub async fn return_member(
        &self,
        number: u32,
        initial: Vec<u32>,
        marked: bool,
    ) -> Result<StepOutcome, Error> {
        let start = MemberStart::Joiner {
            initial,
            ask: self.peer_addresses(number),
            old: self.old_members(),
            leaving: self.predecessor(number),
            off: crate::resources::placement::NodeLimits::default(),
        };
        let own = Box::new(self.cluster.for_member(number));
        if self.cluster.modes.members.get(&number).is_some_and(|mode| mode.tls != own.tls_mode()) {
            let mode = tls_annotation(own.tls_mode());
            self.annotate_volume(number, &json!({annotations::TLS_MODE: mode})).await?;
        }
        let claim = self.current.claims.get(&number).filter(|_| marked);
        let noted = claim.map(|claim| as_noted(as_claimed(&own, claim), claim));
        let mut pod = member_pod(noted.as_ref().unwrap_or(&own), number, &start, self.init_image);
        copy_data_owner(&mut pod, self.current.claims.get(&number).map(Arc::as_ref));
        if marked {
            pod.annotations_mut().insert(annotations::SERVED.into(), "true".into());
        }
        if let Some(claim) = claim {
            continue_image_change(&mut pod, claim);
        }
        let moved_from = claim.and_then(|claim| claim.annotations().get(annotations::MOVED_FROM));
        if let Some(node) = moved_from {
            pod.annotations_mut().insert(annotations::MOVED_FROM.into(), node.clone());
        }
        let made = self.create_pod(&pod).await;
        if let Err(error) = &made
            && let Some(refusal) = Box::pin(self.refusal_by_successor(number, error)).await
        {
            return Ok(StepOutcome::Refused(refusal));
        }
        if made.is_ok() && moved_from.is_some() {
            self.annotate_volume(number, &json!({annotations::MOVED_FROM: null})).await?;
        }
        self.unless_last_good_template(made)
    }

    fn claims(&self) -> Objects<PersistentVolumeClaim> {
        Objects::new(self.client, &self.cluster.name.namespace)
    }
}

/// The cluster with the image that runs on this volume.
fn as_noted(cluster: Effective, claim: &PersistentVolumeClaim) -> Effective {
    let noted = |key| claim.annotations().get(key).cloned();
    match (noted(annotations::ETCD_VERSION), noted(annotations::IMAGE)) {
        (Some(version), Some(image)) => cluster.with_image(image, version),
        _ => cluster,
    }
}

/// The PVC names the owner of its data: a member of an earlier Cluster if it was taken over, and none if an earlier
/// release has created it.
fn copy_data_owner(pod: &mut Pod, claim: Option<&PersistentVolumeClaim>) {
    pod.annotations_mut().remove(annotations::DATA_OWNER);
    if let Some(owner) = claim.and_then(|claim| claim.annotations().get(annotations::DATA_OWNER)) {
        pod.annotations_mut().insert(annotations::DATA_OWNER.into(), owner.clone());
    }
}

/// An image change goes on in the new pod, so that the member is rolled back if it does not start.
fn continue_image_change(pod: &mut Pod, claim: &PersistentVolumeClaim) {
    let noted = claim.annotations().get(annotations::IMAGE_CHANGE);
    let change = noted.and_then(|noted| serde_json::from_str::<image::Change>(noted).ok());
    let change = change.map(|change| image::Change {
        // Every start in the new pod comes after the image change.
        restarts: BEFORE_THE_FIRST,
        unheard: false,
        ..change
    });
    if let Some(text) = change.and_then(|change| serde_json::to_string(&change).ok()) {
        pod.annotations_mut().insert(annotations::IMAGE_CHANGE.into(), text);
    }
}
