//! Which changes of `TLS` and `storage` a cluster with members accepts.
//!
//! Every change needs `status.records.modes`. The rules are at the root because they read the status. They compare
//! effective values, so spelling out a default is no change.

use super::rule::Rule;

/// A rule that holds until the first member is created.
macro_rules! with_members {
    ($($part:expr),+) => {
        concat!("oldSelf.?status.nextMember.orValue(0) == 0 || ", $($part),+)
    };
}

/// The TLS mode that the spec of `self` or `oldSelf` asks for. It must agree with [`crate::resources::defaults`].
macro_rules! tls_mode {
    ($object:literal) => {
        concat!(
            "(has(",
            $object,
            ".spec.TLS) ? (!",
            $object,
            ".spec.TLS.?enabled.orValue(true) ? 'Plain' : ",
            $object,
            ".spec.TLS.?plainClients.orValue('') == 'Allow' ? 'Both' : 'Secure') : \
             !oldSelf.?status.records.modes.hasValue() ? oldSelf.?status.records.defaults.tls.orValue('Plain') : \
             oldSelf.status.records.modes.leastSecure == 'Plain' || \
             oldSelf.status.records.modes.?hasStaticCertificates.orValue(false) && \
             oldSelf.status.records.modes.mostSecure != 'Secure' ? 'Plain' : oldSelf.status.records.modes.newMembers)"
        )
    };
}

/// Whether the spec of `self` or `oldSelf` asks for volumes. It must agree with [`crate::resources::defaults`].
macro_rules! has_storage {
    ($object:literal) => {
        concat!(
            "(has(",
            $object,
            ".spec.storage) ? ",
            $object,
            ".spec.storage.?enabled.orValue(true) : oldSelf.?status.records.modes.hasVolumes.orValue(\
             oldSelf.?status.records.defaults.storage.orValue(false)))"
        )
    };
}

/// A rule about two claim templates. Until the cluster has served, the volumes are empty and are recreated. While a
/// backup is being restored no member has a volume, and the class may be gone.
macro_rules! with_data {
    ($rule:literal) => {
        concat!(
            "!oldSelf.?status.served.orValue(false) || oldSelf.?status.restore.backup.hasValue() || !",
            has_storage!("self"),
            " || !",
            has_storage!("oldSelf"),
            " || ",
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
            tls_mode!("self"),
            " == 'Plain' || ",
            tls_mode!("oldSelf"),
            " == 'Plain' || self.spec.?TLS.static.hasValue() == oldSelf.spec.?TLS.static.hasValue() && \
             (!self.spec.?TLS.static.hasValue() || self.spec.TLS.static == oldSelf.spec.TLS.static)"
        ),
        message: "TLS cannot be changed once the cluster has members, except for plainClients: revert the change; to \
                  replace certificates, update the same Secrets; for other TLS settings, turn TLS off and on again, \
                  as in docs/tls.md; if TLS covers only clients or only peers, restore a backup into a new cluster \
                  with spec.restore instead",
    },
    Rule {
        rule: with_members!(
            tls_mode!("oldSelf"),
            " != 'Plain' || ",
            tls_mode!("self"),
            " != 'Secure'"
        ),
        message: "TLS cannot be turned on in one step, because that would lock out the present clients: add it with \
                  TLS.plainClients: Allow, move the clients to TLS, and then set Refuse",
    },
    Rule {
        rule: with_members!(
            tls_mode!("self"),
            " != 'Plain' || ",
            tls_mode!("oldSelf"),
            " == 'Plain' || ",
            tls_mode!("oldSelf"),
            " == 'Both' && oldSelf.?status.records.modes.mostSecure.orValue('Secure') != 'Secure'"
        ),
        message: "TLS cannot be turned off until every member serves plain clients: revert the change, or set \
                  TLS.plainClients: Allow first and follow the status message; if TLS covers only clients or only \
                  peers, restore a backup into a new cluster with spec.restore instead",
    },
    Rule {
        rule: concat!(
            "oldSelf.?status.records.modes.mostSecure.orValue('Plain') == 'Plain' || ",
            tls_mode!("oldSelf"),
            " != 'Plain' || ",
            tls_mode!("self"),
            " == 'Plain' || \
             self.spec.?TLS.static.hasValue() == oldSelf.?status.records.modes.hasStaticCertificates.orValue(false)"
        ),
        message: "TLS is still being turned off, and some members have the earlier certificates: add it as it was, \
                  or wait until the cluster is Ready",
    },
    Rule {
        rule: concat!(
            "oldSelf.?status.records.modes.leastSecure.orValue('Both') != 'Plain' || ",
            tls_mode!("oldSelf"),
            " != 'Both' || ",
            tls_mode!("self"),
            " != 'Secure'"
        ),
        message: "plain clients cannot be refused before all members serve TLS: keep TLS.plainClients: Allow until the \
                  cluster is Ready and the clients have moved",
    },
    Rule {
        rule: with_members!(
            "oldSelf.?status.records.modes.hasValue() || (",
            tls_mode!("self"),
            " == 'Both') == (",
            tls_mode!("oldSelf"),
            " == 'Both')"
        ),
        message: "TLS.plainClients cannot be changed until the operator has written status.records.modes: upgrade the \
                  operator, and retry when the cluster is running, is not paused and has finished any adoption",
    },
];

/// A new Cluster's TLS may follow its data, so only the operator can check that case (`observe/exposure.rs`).
pub(super) const EXPOSURE: Rule = Rule {
    rule: with_members!(
        "self.spec.?service.type.orValue('ClusterIP') == 'ClusterIP' || \
         oldSelf.spec.?service.type.orValue('ClusterIP') != 'ClusterIP' || \
         self.spec.?auth.enabled.orValue(false) || !self.spec.?TLS.enabled.orValue(true) || ",
        tls_mode!("self"),
        " == 'Secure' && (!self.spec.?TLS.static.hasValue() || self.spec.?TLS.static.operatorSecret.hasValue())"
    ),
    message: "service.type would let anyone outside Kubernetes read and write without credentials: first turn on TLS \
              and refuse plain clients, or set auth.enabled: true; to accept that, set TLS: {enabled: false}",
};

pub(super) const STORAGE_CHANGES: [Rule; 4] = [
    Rule {
        rule: with_members!(
            "oldSelf.?status.records.modes.hasValue() || ",
            has_storage!("oldSelf"),
            " || !",
            has_storage!("self")
        ),
        message: "storage cannot be added until the operator has written status.records.modes: upgrade the operator, \
                  and retry when the cluster is running, is not paused and has finished any adoption",
    },
    Rule {
        rule: with_members!(
            "!oldSelf.?status.records.modes.hasVolumes.orValue(oldSelf.?status.served.orValue(false)) || ",
            has_storage!("self"),
            " || !",
            has_storage!("oldSelf")
        ),
        message: "storage cannot be turned off once a volume may hold data, because all volumes would be deleted: \
                  revert the change, or restore a backup into a new cluster with spec.restore",
    },
    Rule {
        rule: with_data!(
            "oldSelf.?status.records.modes.hasValue() || \
             self.spec.?storage.volumeClaimTemplate.spec.storageClassName.hasValue() == \
             oldSelf.spec.?storage.volumeClaimTemplate.spec.storageClassName.hasValue() && \
             (!self.spec.?storage.volumeClaimTemplate.spec.storageClassName.hasValue() || \
             self.spec.storage.volumeClaimTemplate.spec.storageClassName == \
             oldSelf.spec.storage.volumeClaimTemplate.spec.storageClassName) && \
             self.spec.?storage.volumeClaimTemplate.spec.accessModes.hasValue() == \
             oldSelf.spec.?storage.volumeClaimTemplate.spec.accessModes.hasValue() && \
             (!self.spec.?storage.volumeClaimTemplate.spec.accessModes.hasValue() || \
             self.spec.storage.volumeClaimTemplate.spec.accessModes == \
             oldSelf.spec.storage.volumeClaimTemplate.spec.accessModes)"
        ),
        message: "storageClassName and accessModes cannot be changed until the operator has written \
                  status.records.modes: upgrade the operator, and retry when the cluster is running, is not paused \
                  and has finished any adoption",
    },
    Rule {
        rule: with_data!(
            "self.spec.?storage.volumeClaimTemplate.spec.storageClassName.hasValue() || \
             !oldSelf.spec.?storage.volumeClaimTemplate.spec.storageClassName.hasValue() || \
             !oldSelf.?status.records.modes.hasStorageClass.orValue(false)"
        ),
        message: "storageClassName cannot be removed once a volume of that class holds data, because all volumes \
                  would be replaced: revert the change, or name the class that you want",
    },
];
