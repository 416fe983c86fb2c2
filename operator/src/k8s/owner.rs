//! Which cluster an object belongs to: by its owner reference, or without one by its labels.

use api::names::labels;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// Whether the cluster with this UID owns the object. Name and labels are not enough: an earlier cluster may have
/// had the same name.
pub fn is_owned(meta: &ObjectMeta, uid: &str) -> bool {
    meta.owner_references.iter().flatten().any(|owner| owner.uid == uid)
}

/// Makes the API server refuse, with a conflict, to apply over another object than the one that was read. If existing
/// was none, it refuses to apply over any object: it creates an object whatever version is named, and no existing
/// object ever has this version (`Store.Update` in the registry of the API server).
pub fn expect_version(desired: &mut ObjectMeta, existing: Option<&ObjectMeta>) {
    desired.uid = existing.and_then(|existing| existing.uid.clone());
    let seen = existing.map(|existing| existing.resource_version.clone());
    desired.resource_version = seen.unwrap_or_else(|| Some(NO_VERSION.into()));
}

/// The resource version of an empty store, which no object has.
pub const NO_VERSION: &str = "1";

/// Whether a cluster of this name created the object and no cluster owns it any more.
pub fn is_orphan(meta: &ObjectMeta, cluster: &str) -> bool {
    let is = |key, value: &str| meta.labels.iter().flatten().any(|it| it.0 == key && it.1 == value);
    meta.owner_references.iter().flatten().next().is_none()
        && meta.deletion_timestamp.is_none()
        && is(labels::MANAGED_BY, labels::MANAGED_BY_OPERATOR)
        && is(labels::CLUSTER, cluster)
}
