//! The image that a member's pod is configured to run, and the progress of its change.

use api::names::{annotations, image};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt;
use planner::{Image, ImageChange, ImageFailure};

use crate::k8s::containers::{CRASH_LOOP, ETCD_CONTAINER, app_container, is_running};
use crate::observe::pods::containers::{ended_with_its_node, exit_message, not_started};
use crate::observe::pods::etcd_container;

/// The image that the operator has set for the pod. Pods of earlier releases have no annotation for
/// it.
pub fn desired_image(pod: &Pod) -> Option<Image> {
    let version = pod.annotations().get(annotations::ETCD_VERSION)?.parse().ok()?;
    let noted = pod.annotations().get(annotations::IMAGE).cloned();
    let named = || etcd_container::find(pod)?.image.clone();
    Some(Image { reference: noted.or_else(named)?, version })
}

pub fn image_change(pod: &Pod) -> Option<ImageChange> {
    let text = pod.annotations().get(annotations::IMAGE_CHANGE)?;
    let noted: image::Change = serde_json::from_str(text).ok()?;
    let version = noted.from_version.parse().ok()?;
    let etcd = app_container(pod, ETCD_CONTAINER);
    // The kubelet may start the abandoned image once more before it learns of a rollback.
    let earlier_restarts = noted.restarts.saturating_add(i32::from(noted.back));
    Some(ImageChange {
        from: Image { reference: noted.from, version },
        since: noted.since,
        again: noted.again,
        back: noted.back,
        started: etcd.is_some_and(|etcd| {
            etcd.restart_count > noted.restarts || noted.unheard && is_running(etcd)
        }),
        failure: etcd.and_then(|etcd| image_failure(etcd, earlier_restarts)),
    })
}

/// Why the container does not run after its image was changed, if that is known. Restarts count
/// from the change on: the first one starts the new image.
pub fn image_failure(etcd: &ContainerStatus, restarts: i32) -> Option<ImageFailure> {
    let state = etcd.state.as_ref()?;
    if let Some(why) = not_started(etcd) {
        return Some(ImageFailure { why, ended: false });
    }
    let starts = etcd.restart_count.saturating_sub(restarts);
    let waiting = state.waiting.as_ref().and_then(|waiting| waiting.reason.as_deref());
    let has_ended = match starts {
        ..=0 => false,
        1 => state.terminated.is_some() || waiting == Some(CRASH_LOOP),
        _ => true,
    };
    (has_ended && !ended_with_its_node(etcd))
        .then(|| ImageFailure { why: exit_message(etcd), ended: true })
}
