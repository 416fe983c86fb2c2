//! The validation rules of admission, and their messages.
//!
//! Each rule is CEL, evaluated by the API server; its message says what to write instead. They
//! stand together, by part of the spec, so that their wording stays alike; the fields name them. Where a rule checks a
//! range, the schema does not check it too: the user would get two messages, one of them unclear.
//!
//! The API server refuses a CRD if the estimated cost of a rule, or of all rules, exceeds a budget. Before Kubernetes
//! 1.34 the estimate ignores the `maxLength` of an int-or-string field and assumes 3 MiB
//! (<https://github.com/kubernetes/kubernetes/pull/132837>). Each pass over such a field is therefore expensive, and a
//! regular expression counts as one pass for every four of its characters.

mod auth;
mod backup;
mod etcd;
mod modes;
mod pod;
mod restore;
mod rule;
mod service;
mod storage;
mod tls;

pub(crate) use self::auth::*;
pub(crate) use self::backup::*;
pub(crate) use self::etcd::*;
pub(crate) use self::pod::*;
pub(crate) use self::restore::*;
pub(crate) use self::rule::Rule;
pub(crate) use self::service::*;
pub(crate) use self::storage::*;
pub(crate) use self::tls::*;

/// The rules at the root of the Cluster's CRD.
pub(crate) fn cluster() -> impl Iterator<Item = Rule> {
    let general = [
        NAME,
        VERSION_STAYS_UP,
        ONE_TOKEN_SETTING,
        JWT_STAYS,
        TOKEN_VARIABLE_STAYS,
        modes::EXPOSURE,
    ];
    general.into_iter().chain(modes::TLS_CHANGES).chain(modes::STORAGE_CHANGES).chain(IF_NO_BACKUP)
}

/// `metadata.name`, checked at the root: CEL sees it nowhere else. A DNS label, because members'
/// host names and services are made of it; 48 as in [`crate::names::objects::CLUSTER_NAME_MAX`].
pub(crate) const NAME: Rule = Rule {
    rule: r"self.metadata.name.size() <= 48 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    message: "metadata.name must be at most 48 lower-case letters, digits and dashes, begin with a letter and not end \
              with a dash, such as kv-store, because it is used in host names",
};

pub(crate) const SPEC: [Rule; 6] = [
    Rule {
        rule: "!has(self.adopt) || !has(self.restore)",
        message: "adopt and restore are mutually exclusive, because a new cluster gets its data from one place: \
                  remove one of them",
    },
    Rule {
        rule: "!has(self.repository) || !self.repository.contains('@') || has(self.version)",
        message: "version must be set if repository has a digest: set it to the etcd version in that image, such as \
                  3.6.16",
    },
    Rule {
        rule: "!has(self.etcd) || !has(self.etcd.quotaBackendBytes) || \
               !isQuantity(string(self.etcd.quotaBackendBytes)) || \
               !has(self.storage) || !has(self.storage.volumeClaimTemplate) || \
               !has(self.storage.volumeClaimTemplate.spec.resources) || \
               !has(self.storage.volumeClaimTemplate.spec.resources.requests) || \
               !('storage' in self.storage.volumeClaimTemplate.spec.resources.requests) || \
               quantity(string(self.etcd.quotaBackendBytes)).isLessThan(quantity(string(\
               self.storage.volumeClaimTemplate.spec.resources.requests['storage'])))",
        message: "etcd.quotaBackendBytes must be smaller than the volumes of storage, because a full disk stops a \
                  member: set it to half of their size or less",
    },
    Rule {
        rule: "!has(self.etcd) || !has(self.etcd.quotaBackendBytes) || !has(self.storage) || !has(self.storage.size) || \
               !isQuantity(self.storage.size) || !isQuantity(string(self.etcd.quotaBackendBytes)) || \
               quantity(string(self.etcd.quotaBackendBytes)).isLessThan(quantity(self.storage.size))",
        message: "etcd.quotaBackendBytes must be smaller than storage.size, because a full disk stops a member: set it \
                  to half of that size or less",
    },
    Rule {
        rule: "!has(self.restore) || has(self.backup) || has(self.restore.location)",
        message: "backup policy must be set if restore policy is set: add spec.backup with the storage that holds the \
                  backups, or name that storage in restore.location",
    },
    Rule {
        rule: concat!(
            "!has(self.backup) || !has(self.restore) || !has(self.restore.backupClusterName) || \
             !has(self.restore.storageType) || \
             (self.restore.storageType == '' ? 'PersistentVolume' : self.restore.storageType) == ",
            backup::storage_type!("self.backup")
        ),
        message: "restore.storageType must be the type of the store in spec.backup: remove restore.storageType",
    },
];

pub(crate) const SIZE: [Rule; 1] = [Rule {
    rule: "self >= 1 && self <= 7",
    message: "size must be 1 to 7; use 3 to survive the loss of one member, or 5 to survive the loss of two. To stop all \
              members and keep the data, set hibernated: true",
}];

/// Semantic version 2.0.0 without build metadata, which an image tag cannot carry. Leading `v`s are admitted because
/// the etcd operator of 2017 stripped them.
pub(crate) const VERSION: [Rule; 1] = [Rule {
    rule: r"self.matches('^v*(0|[1-9][0-9]*)\\.(0|[1-9][0-9]*)\\.(0|[1-9][0-9]*)(-[0-9A-Za-z-]+(\\.[0-9A-Za-z-]+)*)?$')",
    message: "version must be a full version with three numbers, such as 3.6.16",
}];

/// etcd cannot downgrade its data to a lower minor version. The rule is at the root because it reads the running
/// version from the status. An upgrade can be reverted until it has finished.
pub(crate) const VERSION_STAYS_UP: Rule = Rule {
    rule: "!has(self.spec.version) || !has(oldSelf.status) || !has(oldSelf.status.served) || \
           !oldSelf.status.served || \
           (has(oldSelf.spec.version) && oldSelf.spec.version == self.spec.version) || \
           int(self.spec.version.replace('v', '').split('.')[1]) >= \
           int((has(oldSelf.status.currentVersion) ? oldSelf.status.currentVersion : \
           has(oldSelf.spec.version) ? oldSelf.spec.version : \
           self.spec.version).replace('v', '').split('.')[1])",
    message: "version cannot go down to a lower minor version, because etcd has migrated its data: set it to \
              status.currentVersion or later, or restore an earlier backup into a new cluster",
};

/// An image repository without a tag, or with a digest. A tag before a digest is ignored.
pub(crate) const REPOSITORY: [Rule; 1] = [Rule {
    rule: r"self.matches('^([A-Za-z0-9.-]+(:[0-9]+)?/)?[a-z0-9]+([._-]+[a-z0-9]+)*(/[a-z0-9]+([._-]+[a-z0-9]+)*)*((:[A-Za-z0-9_][A-Za-z0-9_.-]*)?@sha256:[0-9a-f]{64})?$')",
    message: "repository must be an image repository without a tag, such as quay.io/coreos/etcd, because the tag \
              comes from version; or one with a digest, such as quay.io/coreos/etcd@sha256: and 64 digits",
}];

/// A subset of what [`crate::resources::duration`] reads, with few enough digits that nothing overflows.
pub(crate) const DURATION: [Rule; 1] = [Rule {
    rule: r"self.matches('^([0-9]{1,6}h)?([0-9]{1,6}m)?([0-9]{1,6}s)?$') && self.matches('[1-9]')",
    message: "must be a positive duration in hours, minutes and seconds, such as 90s, 5m or 1h30m",
}];

/// An amount of CPU, memory or storage; a bare number is one too.
///
/// The rule runs for up to 16 entries of a map, so one pass over the value takes half of its budget. `string(self)` or
/// `type(self) == int` would each count as a second pass.
pub(crate) const QUANTITY: [Rule; 1] = [Rule {
    rule: "type(self) in [int] || isQuantity(self)",
    message: "must be a quantity, such as 500m for CPU or 512Mi for memory",
}];
