//! Which changes of `TLS` and `storage` a cluster with members accepts.
//!
//! Every change needs `status.records.modes`. The rules are at the root because they read the status.

use super::rule::Rule;

/// A rule that holds until the first member is created.
macro_rules! with_members {
    ($rule:literal) => {
        concat!("oldSelf.?status.nextMember.orValue(0) == 0 || ", $rule)
    };
}

/// A rule about two claim templates. Until the cluster has served, the volumes are empty and are recreated. While a
/// backup is being restored no member has a volume, and the class may be gone.
macro_rules! with_data {
    ($rule:literal) => {
        concat!(
            "!oldSelf.?status.served.orValue(false) || oldSelf.?status.restore.backup.hasValue() || \
             !self.spec.?storage.volumeClaimTemplate.hasValue() || \
             !oldSelf.spec.?storage.volumeClaimTemplate.hasValue() || ",
            $rule
        )
    };
}

pub(super) const TLS_CHANGES: [Rule; 7] = [
    Rule {
        rule: "!has(self.spec.TLS) || !has(self.spec.TLS.plainClients) || !has(self.spec.TLS.static) || \
               has(self.spec.TLS.static.operatorSecret) && self.spec.TLS.static.?member.peerSecret.hasValue()",
        message: "TLS.plainClients needs certificates for both clients and peers: set static.operatorSecret, \
                  static.member.clientSecret and static.member.peerSecret, or use auto: {}; if members already run \
                  with only some of them, restore a backup into a new cluster with spec.restore",
    },
    Rule {
        rule: with_members!(
            "!has(self.spec.TLS) || !has(oldSelf.spec.TLS) || \
             has(self.spec.TLS.static) == has(oldSelf.spec.TLS.static) && \
             (!has(self.spec.TLS.static) || self.spec.TLS.static == oldSelf.spec.TLS.static)"
        ),
        message: "TLS cannot be changed once the cluster has members, except for plainClients: revert the change; to \
                  replace certificates, update the same Secrets; for other TLS settings, turn TLS off and on again, \
                  as in docs/tls.md; if TLS covers only clients or only peers, restore a backup into a new cluster \
                  with spec.restore instead",
    },
    Rule {
        rule: with_members!(
            "has(oldSelf.spec.TLS) || !has(self.spec.TLS) || self.spec.TLS.?plainClients.orValue('') == 'Allow'"
        ),
        message: "TLS cannot be turned on in one step, because that would lock out the present clients: add it with \
                  TLS.plainClients: Allow, move the clients to TLS, and then set Refuse",
    },
    Rule {
        rule: with_members!(
            "has(self.spec.TLS) || !has(oldSelf.spec.TLS) || \
             oldSelf.spec.TLS.?plainClients.orValue('') == 'Allow' && \
             oldSelf.?status.records.modes.mostSecure.orValue('Secure') != 'Secure'"
        ),
        message: "TLS cannot be turned off until every member serves plain clients: revert the change, or set \
                  TLS.plainClients: Allow first and follow the status message; if TLS covers only clients or only \
                  peers, restore a backup into a new cluster with spec.restore instead",
    },
    Rule {
        rule: "has(oldSelf.spec.TLS) || !has(self.spec.TLS) || \
               oldSelf.?status.records.modes.mostSecure.orValue('Plain') == 'Plain' || \
               has(self.spec.TLS.static) == oldSelf.?status.records.modes.hasStaticCertificates.orValue(false)",
        message: "TLS is still being turned off, and some members have the earlier certificates: add it as it was, \
                  or wait until the cluster is Ready",
    },
    Rule {
        rule: "!has(self.spec.TLS) || self.spec.TLS.?plainClients.orValue('') == 'Allow' || \
               oldSelf.spec.?TLS.plainClients.orValue('') != 'Allow' || \
               oldSelf.?status.records.modes.leastSecure.orValue('Both') != 'Plain'",
        message: "plain clients cannot be refused before all members serve TLS: keep TLS.plainClients: Allow until the \
                  cluster is Ready and the clients have moved",
    },
    Rule {
        rule: with_members!(
            "oldSelf.?status.records.modes.hasValue() || \
             (self.spec.?TLS.plainClients.orValue('') == 'Allow') == \
             (oldSelf.spec.?TLS.plainClients.orValue('') == 'Allow')"
        ),
        message: "TLS.plainClients cannot be changed until the operator has written status.records.modes: upgrade the \
                  operator, and retry when the cluster is running, is not paused and has finished any adoption",
    },
];

pub(super) const STORAGE_CHANGES: [Rule; 4] = [
    Rule {
        rule: with_members!(
            "has(oldSelf.spec.storage) || !has(self.spec.storage) || oldSelf.?status.records.modes.hasValue()"
        ),
        message: "storage cannot be added until the operator has written status.records.modes: upgrade the operator, \
                  and retry when the cluster is running, is not paused and has finished any adoption",
    },
    Rule {
        rule: with_members!(
            "has(self.spec.storage) || !has(oldSelf.spec.storage) || \
             !oldSelf.?status.records.modes.hasVolumes.orValue(true)"
        ),
        message: "storage cannot be removed once a volume may hold data, because all volumes would be deleted: revert \
                  the change, or restore a backup into a new cluster with spec.restore",
    },
    Rule {
        rule: with_data!(
            "oldSelf.?status.records.modes.hasValue() || \
             has(self.spec.storage.volumeClaimTemplate.spec.storageClassName) == \
             has(oldSelf.spec.storage.volumeClaimTemplate.spec.storageClassName) && \
             (!has(self.spec.storage.volumeClaimTemplate.spec.storageClassName) || \
             self.spec.storage.volumeClaimTemplate.spec.storageClassName == \
             oldSelf.spec.storage.volumeClaimTemplate.spec.storageClassName) && \
             has(self.spec.storage.volumeClaimTemplate.spec.accessModes) == \
             has(oldSelf.spec.storage.volumeClaimTemplate.spec.accessModes) && \
             (!has(self.spec.storage.volumeClaimTemplate.spec.accessModes) || \
             self.spec.storage.volumeClaimTemplate.spec.accessModes == \
             oldSelf.spec.storage.volumeClaimTemplate.spec.accessModes)"
        ),
        message: "storageClassName and accessModes cannot be changed until the operator has written \
                  status.records.modes: upgrade the operator, and retry when the cluster is running, is not paused \
                  and has finished any adoption",
    },
    Rule {
        rule: with_data!(
            "has(self.spec.storage.volumeClaimTemplate.spec.storageClassName) || \
             !has(oldSelf.spec.storage.volumeClaimTemplate.spec.storageClassName) || \
             !oldSelf.?status.records.modes.hasStorageClass.orValue(false)"
        ),
        message: "storageClassName cannot be removed once a volume of that class holds data, because all volumes \
                  would be replaced: revert the change, or name the class that you want",
    },
];
