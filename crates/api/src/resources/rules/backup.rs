//! Rules of backups: when they are taken, where they go, which are kept.

use super::rule::Rule;

/// The type of the store in a backup policy, as [`crate::resources::spec::BackupPolicy::storage_type`] finds it.
macro_rules! storage_type {
    ($policy:literal) => {
        concat!(
            "(has(",
            $policy,
            ".storageType) ? (",
            $policy,
            ".storageType == '' ? 'PersistentVolume' : ",
            $policy,
            ".storageType) : has(",
            $policy,
            ".pv) ? 'PersistentVolume' : has(",
            $policy,
            ".s3) ? 'S3' : has(",
            $policy,
            ".gcs) ? 'GCS' : 'Azure')"
        )
    };
}
pub(super) use storage_type;

pub(crate) const BACKUP: [Rule; 6] = [
    Rule {
        rule: "has(self.storageType) || has(self.pv) || \
               (has(self.s3) ? 1 : 0) + (has(self.gcs) ? 1 : 0) + (has(self.azure) ? 1 : 0) == 1",
        message: "backup must name one store: set s3: {bucket: NAME}, gcs, azure, or pv: {volumeSizeInMB: 10240}; a \
                  second store goes under copy",
    },
    Rule {
        rule: "!has(self.storageType) || self.storageType in ['S3', 'GCS', 'Azure'] || has(self.pv)",
        message: "backups on a PersistentVolume need its size: add pv: {volumeSizeInMB: 10240}; for a bucket, set \
                  storageType to S3, GCS or Azure",
    },
    Rule {
        rule: "!has(self.storageType) || self.storageType != 'GCS' || has(self.gcs)",
        message: "backups in GCS need a bucket: add gcs: {bucket: NAME}",
    },
    Rule {
        rule: "!has(self.storageType) || self.storageType != 'Azure' || has(self.azure)",
        message: "backups in Azure need a container: add azure: {container: NAME, account: NAME}",
    },
    Rule {
        rule: "!has(self.schedule) || !has(self.backupIntervalInSecond) || \
               self.backupIntervalInSecond == 0",
        message: "set either schedule or backupIntervalInSecond, not both",
    },
    Rule {
        rule: "!has(self.timeZone) || has(self.schedule)",
        message: "timeZone requires schedule: add a schedule, such as 0 3 * * *, or remove timeZone",
    },
];

pub(crate) const STORAGE_TYPE: [Rule; 1] = [Rule {
    rule: "self in ['', 'PersistentVolume', 'S3', 'GCS', 'Azure']",
    message: "storageType must be PersistentVolume, S3, GCS or Azure, or be omitted",
}];

/// Five fields of the characters that a CronJob's schedule has, or a word that stands for them.
/// The operator checks whether it is ever due, and reports that in a condition.
pub(crate) const SCHEDULE: [Rule; 1] = [Rule {
    rule: r"self.matches('^ *([0-9A-Za-z*,/?-]+( +[0-9A-Za-z*,/?-]+){4}|@(yearly|annually|monthly|weekly|daily|midnight|hourly)) *$')",
    message: "schedule must have the five fields of a CronJob (minute, hour, day of month, month, \
              day of week), such as 0 3 * * *, or be @hourly, @daily, @weekly, @monthly or @yearly",
}];

pub(crate) const TIME_ZONE: [Rule; 1] = [Rule {
    rule: r"self.matches('^[A-Za-z][A-Za-z0-9_+-]*(/[A-Za-z0-9_+-]+)*$')",
    message: "timeZone must be the name of a time zone, such as Europe/Berlin or UTC",
}];

pub(crate) const RETENTION: [Rule; 2] = [
    Rule {
        rule: "has(self.keepLast) || has(self.keepHourly) || has(self.keepDaily) || \
               has(self.keepWeekly) || has(self.keepMonthly)",
        message: "retention must say what to keep, such as keepDaily: 7",
    },
    Rule {
        rule: "(!has(self.keepLast) || self.keepLast > 0) && \
               (!has(self.keepHourly) || self.keepHourly > 0) && \
               (!has(self.keepDaily) || self.keepDaily > 0) && \
               (!has(self.keepWeekly) || self.keepWeekly > 0) && \
               (!has(self.keepMonthly) || self.keepMonthly > 0)",
        message: "retention values must be more than 0, such as keepDaily: 7; omit the ones that you do not need",
    },
];

pub(crate) const CHANGE_LOG: [Rule; 2] = [
    Rule {
        rule: "!has(self.maxLoss) || duration(self.maxLoss) <= duration('10m')",
        message: "changeLog.maxLoss must be 10m or less, such as 2s; if you can lose more, set changeLog: {enabled: false}",
    },
    Rule {
        rule: "!has(self.enabled) || self.enabled || !has(self.maxLoss) && !has(self.keep)",
        message: "changeLog with enabled: false takes no other fields: remove maxLoss and keep",
    },
];

pub(crate) const S3: [Rule; 4] = [
    Rule {
        rule: "has(self.bucket) || has(self.s3Bucket) || (!has(self.endpoint) && \
               !has(self.credentialsSecret) && !has(self.awsSecret) && !has(self.region) && \
               !has(self.caSecret) && !has(self.caConfigMap))",
        message: "s3 with an endpoint, a region or a Secret needs a bucket too: add bucket: NAME",
    },
    Rule {
        rule: "!has(self.bucket) || !has(self.s3Bucket)",
        message: "bucket and s3Bucket are aliases: set only one of them",
    },
    Rule {
        rule: "!has(self.credentialsSecret) || !has(self.awsSecret)",
        message: "credentialsSecret and awsSecret are aliases: set only one of them",
    },
    Rule {
        rule: "!has(self.caSecret) || !has(self.caConfigMap)",
        message: "set either caSecret or caConfigMap for the store's CA, not both",
    },
];

pub(crate) const PREFIX: [Rule; 1] = [Rule {
    rule: r"self.matches('^[A-Za-z0-9._=-]+(/[A-Za-z0-9._=-]+)*$') && !self.matches('(^|/)[.][.]?(/|$)')",
    message: "prefix must be a folder such as backups/production, of letters, digits, dots, dashes \
              and underscores, without a slash at either end",
}];

pub(crate) const ENDPOINT: [Rule; 1] = [Rule {
    rule: r"self.matches('^https?://[^/?# ]+/?$')",
    message: "endpoint must be a URL without a path, such as http://seaweedfs.storage.svc:8333",
}];

pub(crate) const LOCK_DAYS: [Rule; 1] =
    [Rule { rule: "self >= 1 && self <= 36500", message: "days must be 1 to 36500, such as 30" }];

pub(crate) const BACKUP_SPEC: [Rule; 1] = [Rule {
    rule: "self.clusterName == oldSelf.clusterName",
    message: "the cluster of a Backup cannot be changed: create another Backup",
}];

pub(crate) const CLUSTER_NAME: [Rule; 1] = [Rule {
    rule: "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    message: "clusterName must be the name of the cluster to back up, such as kv-store",
}];

pub(crate) const VOLUME_SIZE: [Rule; 1] = [Rule {
    rule: "self > 0",
    message: "volumeSizeInMB must be more than 0, such as 10240, and large enough for the backups and the change log",
}];

pub(crate) const BACKUP_INTERVAL: [Rule; 1] = [Rule {
    rule: "self >= 0",
    message: "backupIntervalInSecond must not be negative: set a number of seconds, or omit it for the default of 1800",
}];

pub(crate) const MAX_BACKUPS: [Rule; 1] = [Rule {
    rule: "self >= 0",
    message: "maxBackups must not be negative: set the number to keep, such as 5, or 0 to keep all",
}];

pub(crate) const ENCRYPTION: [Rule; 1] = [Rule {
    rule: "has(self.keySecret) || has(self.escrow) && self.escrow.size() > 0",
    message: "encryption needs a key that also exists outside Kubernetes: run age-keygen, keep its file safe, and set \
              escrow: [PUBLIC_KEY]; or set keySecret to a Secret with your own key",
}];

pub(crate) const ESCROW: [Rule; 1] = [Rule {
    rule: "self.all(key, key.size() == 62 && key.startsWith('age1'))",
    message: "escrow must list public keys as age-keygen prints them: age1 and 58 more characters. Never put a secret \
              key here; post-quantum keys are not supported",
}];

pub(crate) const COPY: [Rule; 2] = [
    Rule {
        rule: "(has(self.s3) ? 1 : 0) + (has(self.gcs) ? 1 : 0) + (has(self.azure) ? 1 : 0) == 1",
        message: "copy must name its store: set exactly one of s3, gcs and azure, such as s3: {bucket: NAME}",
    },
    Rule {
        rule: "!has(self.s3) || has(self.s3.bucket) || has(self.s3.s3Bucket)",
        message: "copy.s3 needs a bucket: add bucket: NAME",
    },
];
