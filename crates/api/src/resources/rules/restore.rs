//! Rules of what a cluster starts from.

use super::backup::storage_type;
use super::rule::Rule;

pub(crate) const BACKUP_CLUSTER_NAME: [Rule; 1] = [Rule {
    rule: "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    message: "backupClusterName must be the name of the cluster whose backup you want to restore, such as kv-store",
}];

pub(crate) const RESTORE: [Rule; 2] = [
    Rule {
        rule: "(has(self.backupClusterName) ? 1 : 0) + (has(self.backup) ? 1 : 0) + \
               (has(self.location) ? 1 : 0) == 1",
        message: "restore must say what to restore: set exactly one of backupClusterName, backup (the name of a \
                  Backup) and location",
    },
    Rule {
        rule: "!has(self.backup) || !has(self.target)",
        message: "backup already selects one backup: remove target",
    },
];

/// At the root. A manifest with `ifNoBackup` stays in Git, so it must not have anything that suits only one loss.
pub(crate) const IF_NO_BACKUP: [Rule; 4] = [
    Rule {
        rule: "!has(self.spec.restore) || !has(self.spec.restore.ifNoBackup) || \
               has(self.spec.restore.backupClusterName) && \
               self.spec.restore.backupClusterName == self.metadata.name",
        message: "restore.ifNoBackup restores the cluster's own backups: set restore.backupClusterName to \
                  metadata.name and omit restore.backup and restore.location, or remove ifNoBackup",
    },
    Rule {
        rule: "!has(self.spec.restore) || !has(self.spec.restore.ifNoBackup) || \
               !has(self.spec.restore.target) && !self.spec.restore.keepRevisions",
        message: "restore.ifNoBackup cannot be combined with target or keepRevisions, because they would apply to \
                  every later loss: remove them, or remove ifNoBackup for this restore",
    },
    Rule {
        rule: "!has(self.spec.restore) || !has(self.spec.restore.ifNoBackup) || !has(self.spec.backup) || \
               !self.spec.backup.cleanupBackupsOnClusterDelete",
        message: "restore.ifNoBackup needs backups that outlive the Cluster: remove \
                  backup.cleanupBackupsOnClusterDelete, or remove spec.restore",
    },
    Rule {
        rule: concat!(
            "!has(self.spec.restore) || !has(self.spec.restore.ifNoBackup) || \
             self.spec.restore.ifNoBackup != 'StartEmpty' || !has(self.spec.backup) || \
             has(self.spec.backup.copy) || 'PersistentVolume' != ",
            storage_type!("self.spec.backup")
        ),
        message: "restore.ifNoBackup: StartEmpty needs a bucket, because a lost backup volume looks like a first \
                  installation: store the backups in S3, GCS or Azure, or add backup.copy",
    },
];

pub(crate) const IN_PLACE: [Rule; 3] = [
    Rule {
        rule: "has(self.target) || has(self.backup) || has(self.location)",
        message: "an EtcdRestore must say what to restore: set target (a revision or a time), backup (the name of a \
                  Backup) or location",
    },
    Rule {
        rule: "!has(self.backup) || !has(self.target) && !has(self.location)",
        message: "backup already selects one backup: remove target and location",
    },
    Rule {
        rule: "self == oldSelf",
        message: "the spec of an EtcdRestore cannot be changed: create another EtcdRestore",
    },
];

pub(crate) const LOCATION: [Rule; 1] = [Rule {
    rule: "(has(self.pv) ? 1 : 0) + (has(self.s3) ? 1 : 0) + (has(self.gcs) ? 1 : 0) + \
           (has(self.azure) ? 1 : 0) == 1",
    message: "location must say where the backups are: set exactly one of pv, s3, gcs and azure, such as pv: \
              {claimName: kv-pvc}",
}];

pub(crate) const TARGET: [Rule; 1] = [Rule {
    rule: "has(self.revision) != has(self.time)",
    message: "target must be a revision or a time; omit it to restore the newest data",
}];

pub(crate) const ADOPT: [Rule; 2] = [
    Rule {
        rule: "!has(self.freeze) || !self.freeze || has(self.mode) && self.mode == 'Copy'",
        message: "freeze needs mode Copy: in a join, clients keep writing",
    },
    Rule {
        rule: "!has(self.tls) && !has(self.auth) || has(self.mode) && self.mode == 'Copy'",
        message: "tls and auth need mode Copy: members that join a running etcd use spec.TLS.static and spec.auth",
    },
];

pub(crate) const ENDPOINTS: [Rule; 2] = [
    Rule {
        rule: "self.all(url, url.matches('^https?://[^/@:]+:[0-9]+/?$') || \
               url.matches('^https?://\\\\[[0-9A-Fa-f:.]+\\\\]:[0-9]+/?$'))",
        message: "endpoints must be client URLs of etcd members, such as http://etcd-0.etcd.shop.svc:2379",
    },
    Rule {
        rule: "self.all(url, url.startsWith('https:') == self[0].startsWith('https:'))",
        message: "endpoints must all be http or all be https",
    },
];
