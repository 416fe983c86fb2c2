//! Rules of members' volumes.

use super::rule::Rule;

pub(crate) const STORAGE: [Rule; 1] = [Rule {
    rule: "has(self.volumeClaimTemplate)",
    message: "storage needs a volumeClaimTemplate with a size; omit storage to keep the data in the pods",
}];

/// Only for the CRD of the exhaustive types, which lacks the record of modes.
pub(crate) const STORAGE_STAYS: Rule = Rule {
    rule: "!has(oldSelf.status) || !has(oldSelf.status.nextMember) || \
           oldSelf.status.nextMember == 0 || has(self.spec.storage) == has(oldSelf.spec.storage)",
    message: "storage cannot be added or removed once the cluster has members: revert the change, or restore a backup \
              into a new cluster with spec.restore",
};

/// Like [`STORAGE_STAYS`], only for the CRD of the exhaustive types.
pub(crate) const VOLUMES_STAY: Rule = Rule {
    rule: "!has(oldSelf.status) || !has(oldSelf.status.served) || !oldSelf.status.served || \
           has(oldSelf.status.restore) && has(oldSelf.status.restore.backup) || \
           !has(self.spec.storage) || !has(self.spec.storage.volumeClaimTemplate) || \
           !has(oldSelf.spec.storage) || !has(oldSelf.spec.storage.volumeClaimTemplate) || \
           has(self.spec.storage.volumeClaimTemplate.spec.storageClassName) == \
           has(oldSelf.spec.storage.volumeClaimTemplate.spec.storageClassName) && \
           (!has(self.spec.storage.volumeClaimTemplate.spec.storageClassName) || \
           self.spec.storage.volumeClaimTemplate.spec.storageClassName == \
           oldSelf.spec.storage.volumeClaimTemplate.spec.storageClassName) && \
           has(self.spec.storage.volumeClaimTemplate.spec.accessModes) == \
           has(oldSelf.spec.storage.volumeClaimTemplate.spec.accessModes) && \
           (!has(self.spec.storage.volumeClaimTemplate.spec.accessModes) || \
           self.spec.storage.volumeClaimTemplate.spec.accessModes == \
           oldSelf.spec.storage.volumeClaimTemplate.spec.accessModes)",
    message: "storageClassName and accessModes cannot be changed once the cluster holds data, only the size, labels \
              and annotations: revert the change, or restore a backup into a new cluster",
};

pub(crate) const CLAIM: [Rule; 1] = [Rule {
    rule: "has(self.resources) && has(self.resources.requests) && \
           'storage' in self.resources.requests",
    message: "the volumes need a size: add resources: {requests: {storage: 8Gi}}",
}];

/// Schema of an access mode. The length is what lets the API server bound the rules' cost.
pub(crate) fn access_mode() -> serde_json::Value {
    serde_json::json!({ "type": "string", "maxLength": 32 })
}
