//! Rules that the installed CRD replaces with those in `resources/rules/modes.rs`.
//!
//! Only the CRD that kube derives from the exhaustive spec has them, because it lacks `plainClients` and the record of
//! modes.

use crate::resources::rules::Rule;

pub(crate) const TLS_STAYS: Rule = Rule {
    rule: "!has(oldSelf.status) || !has(oldSelf.status.nextMember) || \
           oldSelf.status.nextMember == 0 || \
           (has(self.spec.TLS) == has(oldSelf.spec.TLS) && \
           (!has(self.spec.TLS) || self.spec.TLS == oldSelf.spec.TLS))",
    message: "TLS cannot be turned on or off, or be changed, once the cluster has members: revert the change; to \
              replace certificates, update the same Secrets; for other TLS settings, restore a backup into a new \
              cluster with spec.restore",
};

pub(crate) const STORAGE_STAYS: Rule = Rule {
    rule: "!has(oldSelf.status) || !has(oldSelf.status.nextMember) || \
           oldSelf.status.nextMember == 0 || has(self.spec.storage) == has(oldSelf.spec.storage)",
    message: "storage cannot be added or removed once the cluster has members: revert the change, or restore a backup \
              into a new cluster with spec.restore",
};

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
