//! Keeps the operator from asking anything of a sidecar of another release, except for its status and its backups.
//!
//! The pod template names the release that wrote it, so the first reconcile after an upgrade replaces the sidecar. That
//! includes a recovery: a first member retries its download. The sidecar's status shows when the new pod answers.
//!
//! The sidecar of a paused or deleted Cluster is not replaced. It is used as it is, because a final backup from another
//! release is better than none.

#[cfg(test)]
mod tests;

use api::names::release::{self, CURRENT};
use api::names::{annotations, objects};
use kube::Resource;

use crate::apply::sidecar::BackupContext;
use crate::error::Error;
use crate::sidecar::watch::SidecarReport;

impl BackupContext<'_> {
    /// Whether the sidecar must be replaced before it is used.
    pub(super) fn is_outdated(&self) -> bool {
        let seen = self.memory.watches.report(&self.cluster.uid);
        self.has_outdated_template() || !self.keeps_sidecar() && other_release(&seen).is_some()
    }

    /// Whether this release has yet to write the sidecar's pod template.
    pub(super) fn has_outdated_template(&self) -> bool {
        let name = objects::backup_sidecar(&self.cluster.name.name);
        let Some(there) = self.cached(&self.caches.deployments, &name) else { return false };
        let template = there.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref());
        let written_by = template.and_then(|it| it.annotations.as_ref()?.get(annotations::RELEASE));
        !self.keeps_sidecar() && written_by.is_none_or(|release| release != CURRENT)
    }

    /// Fails if the sidecar must be replaced, although the operator may not change it now. Of the reasons for that, only
    /// unusable certificates apply to a cluster that has a sidecar and is not paused.
    pub(super) fn check_unchanged(&self) -> Result<(), Error> {
        if !self.has_outdated_template() {
            return Ok(());
        }
        Err(Error::Unusable {
            kind: "Deployment",
            name: objects::backup_sidecar(&self.cluster.name.name),
            why: "it is of another release, and is replaced once the cluster's certificates are usable; see the \
                  condition TLSReady"
                .into(),
        })
    }

    /// Fails if the pod from this release's template is of another release too, so that waiting would not help.
    pub(super) fn check_image(&self, seen: &SidecarReport) -> Result<(), Error> {
        let is_replaced =
            seen.config.is_some() && seen.unreachable.is_none() && !self.keeps_sidecar();
        let Some(release) = other_release(seen).filter(|_| is_replaced) else { return Ok(()) };
        Err(Error::Unusable {
            kind: "image",
            name: self.memory.defaults.sidecar_image.clone(),
            why: format!(
                "its sidecar is of release {release}, but the operator is of release {CURRENT}; give the image \
                 of {CURRENT} a tag of its own, and use that for the operator and any SIDECAR_IMAGE"
            ),
        })
    }

    /// A sentence for the condition, if a sidecar of another release stays.
    pub(super) fn kept_release(&self, seen: &SidecarReport) -> Option<String> {
        let release = other_release(seen).filter(|_| self.cluster.desired.paused)?;
        Some(format!("the sidecar stays at release {release} while the cluster is paused"))
    }

    fn keeps_sidecar(&self) -> bool {
        let object = self.caches.clusters.get(&self.key());
        self.cluster.desired.paused
            || object.is_some_and(|it| it.meta().deletion_timestamp.is_some())
    }
}

/// The release of the sidecar that has answered last, unless it is the operator's.
fn other_release(seen: &SidecarReport) -> Option<&str> {
    let reported = seen.status.as_ref()?.release.as_deref();
    (reported != Some(CURRENT)).then(|| release::name(reported))
}
