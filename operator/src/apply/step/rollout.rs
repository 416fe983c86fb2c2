//! Steps of a rollout. Each decision is recorded first. A pod's image is patched.

use api::names::{annotations, image};
use api::resources::status::FailedPods;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::version::Version;
use planner::{FailedTemplate, Image, Rollout};
use serde_json::{Value, json};

use crate::apply::end_members;
use crate::apply::step::StepRunner;
use crate::clock;
use crate::error::Error;
use crate::k8s::containers::{
    ETCD_CONTAINER, PULL_CONTAINER, RESTORE_CONTAINER, app_container, is_running, never_ran,
};
use crate::observe::pods::pod_image::{desired_image, image_change};
use crate::record::rollout;
use crate::status::outcome::StepOutcome;

/// The restart count of a container that has never started.
pub const BEFORE_THE_FIRST: i32 = -1;

impl StepRunner<'_> {
    /// Replaces the record whole.
    pub async fn record_rollout(&mut self, upgrade: &Rollout) -> Result<StepOutcome, Error> {
        let written = rollout::write(upgrade, &self.cluster.name);
        self.update_status(|status| {
            status.target_version = Some(written.to.version.clone());
            status.upgrade = Some(written);
        })
        .await
    }

    /// New pods get the last good template from now on.
    pub async fn fail_template(&mut self, failed: &FailedTemplate) -> Result<StepOutcome, Error> {
        let FailedTemplate { template: policy, why: message } = failed.clone();
        self.update_status(|status| status.failed_pods = Some(FailedPods { policy, message })).await
    }

    /// One write: from now on the members run this version.
    pub async fn finish_rollout(&mut self, version: &Version) -> Result<StepOutcome, Error> {
        self.update_status(|status| {
            status.current_version = Some(version.to_string());
            status.target_version = None;
            status.upgrade = None;
        })
        .await
    }

    /// Changes the image of a member's pod, and notes the old one there. The volume gets the note first, since the pod
    /// may go at any moment.
    pub async fn set_image(
        &self,
        number: u32,
        image: &Image,
        again: bool,
    ) -> Result<StepOutcome, Error> {
        let Some(pod) = self.current.pods.get(&number) else { return Ok(StepOutcome::Done) };
        let Some(before) = desired_image(pod).filter(|before| before != image) else {
            return Ok(StepOutcome::Done);
        };
        let spec = json!({
            "containers": [{"name": ETCD_CONTAINER, "image": image.reference}],
            "initContainers": init_containers(pod, &image.reference),
        });
        let as_it_was = json!({
            annotations::IMAGE: before.reference,
            annotations::ETCD_VERSION: before.version.to_string(),
            annotations::IMAGE_CHANGE: pod.annotations().get(annotations::IMAGE_CHANGE),
        });
        let annotations = image_annotations(pod, before, image, again);
        self.annotate_volume(number, &annotations).await?;
        let changed = self.patch("changing the image of a pod", pod, &annotations, &spec).await;
        if changed.is_ok() {
            // The kubelet also runs the preStop hook before it restarts the container.
            end_members::end(self.current, number).await;
        }
        if changed.as_ref().is_err_and(is_refusal) {
            // The member keeps its image, and may return on its volume long after this rollout has failed.
            self.annotate_volume(number, &as_it_was).await?;
        }
        changed
    }

    /// Removes the annotation of the image change from a member's pod.
    pub async fn confirm_image(&self, number: u32) -> Result<StepOutcome, Error> {
        let Some(pod) = self.current.pods.get(&number) else { return Ok(StepOutcome::Done) };
        let annotations = json!({annotations::IMAGE_CHANGE: null});
        self.annotate_volume(number, &annotations).await?;
        self.patch("finishing the change of a pod", pod, &annotations, &json!({})).await
    }

    /// The API server refuses the patch if the pod has changed since it was read.
    async fn patch(
        &self,
        what: &'static str,
        pod: &Pod,
        annotations: &Value,
        spec: &Value,
    ) -> Result<StepOutcome, Error> {
        let change = json!({"metadata": {"annotations": annotations}, "spec": spec});
        self.pods().patch_containers(pod, change, what).await.map(|_| StepOutcome::Done)
    }
}

/// Whether the API server has answered that nothing is changed.
fn is_refusal(error: &Error) -> bool {
    matches!(error, Error::Conflict { .. }) || crate::k8s::answer(error).is_some()
}

/// The annotations of a member whose image changes from `before` to `image`.
pub fn image_annotations(pod: &Pod, before: Image, image: &Image, again: bool) -> Value {
    let etcd = app_container(pod, ETCD_CONTAINER);
    let last = image_change(pod);
    let back = last.as_ref().is_some_and(|change| change.from == *image);
    let change = image::Change {
        from: before.reference,
        from_version: before.version.to_string(),
        since: clock::now(),
        // The restart count is 0 both before and after the first start.
        restarts: etcd
            .filter(|_| !never_ran(pod))
            .map_or(BEFORE_THE_FIRST, |etcd| etcd.restart_count),
        unheard: back && last.is_some_and(|last| !last.started) && etcd.is_some_and(is_running),
        again,
        back,
    };
    json!({
        annotations::IMAGE: image.reference,
        annotations::ETCD_VERSION: image.version.to_string(),
        annotations::IMAGE_CHANGE: serde_json::to_string(&change).unwrap_or_default(),
    })
}

/// The init containers with etcd's image run again after a reboot, when the node may no longer have the old image.
fn init_containers(pod: &Pod, reference: &str) -> Vec<Value> {
    let all = pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten());
    let of_etcd = all.filter(|it| [RESTORE_CONTAINER, PULL_CONTAINER].contains(&&*it.name));
    of_etcd.map(|container| json!({"name": container.name, "image": reference})).collect()
}
