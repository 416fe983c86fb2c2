//! Rules of labels, annotations, variables and placement of members' pods.

use super::rule::Rule;

/// Labels that Kubernetes would refuse on a pod, or that would make a pod lie about its cluster.
pub(crate) const POD_LABELS: [Rule; 2] = [
    LABEL_SYNTAX,
    Rule {
        rule: "self.all(k, k != 'app' && !k.startsWith('etcd_') && \
               !k.startsWith('app.kubernetes.io/') && !k.startsWith('etcd.coreos.com/'))",
        message: "the labels app, etcd_*, app.kubernetes.io/* and etcd.coreos.com/* are reserved for the operator: \
                  choose other keys",
    },
];

pub(crate) const NODE_SELECTOR: [Rule; 1] = [LABEL_SYNTAX];

const LABEL_SYNTAX: Rule = Rule {
    rule: "self.all(k, !format.qualifiedName().validate(k).hasValue() && \
           !format.labelValue().validate(self[k]).hasValue())",
    message: "keys and values must be Kubernetes labels: at most 63 letters, digits, '-', '_' and '.', beginning and \
              ending with a letter or digit, such as disk: ssd; quote numbers and booleans",
};

/// Schema of a label's value. The length is what lets the API server bound the rules' cost.
pub(crate) fn label_value() -> serde_json::Value {
    serde_json::json!({ "type": "string", "maxLength": 63 })
}

pub(crate) const POD_ANNOTATIONS: [Rule; 2] = [
    Rule {
        rule: "self.all(k, !format.qualifiedName().validate(k.lowerAscii()).hasValue())",
        message: "keys must be Kubernetes annotation names, such as example.com/team",
    },
    Rule {
        rule: "self.all(k, k != 'etcd.version' && !k.startsWith('etcd.coreos.com/'))",
        message: "the annotations etcd.version and etcd.coreos.com/* are reserved for the operator: choose other keys",
    },
];

/// Refuses variables for settings that are made elsewhere. etcd exits at once when a variable repeats a flag
/// (`verifyEnv` in `pkg/flags`).
pub(crate) const ETCD_VARIABLE: [Rule; 4] = [
    Rule {
        rule: "self.matches('^ETCD_[A-Z0-9_]+$')",
        message: "names in etcdEnv must be ETCD_ followed by an etcd flag in capitals, such as ETCD_HEARTBEAT_INTERVAL",
    },
    Rule {
        rule: "!self.matches('^ETCD_(QUOTA_BACKEND_BYTES|AUTO_COMPACTION_(MODE|RETENTION)|SNAPSHOT_COUNT)$')",
        message: "this setting has its own field: set quotaBackendBytes, autoCompactionMode, autoCompactionRetention \
                  or snapshotCount in spec.etcd instead",
    },
    Rule {
        rule: "!self.matches('^ETCD_(EXPERIMENTAL_)?(PEER_|CLIENT_)*(CERT_|KEY_FILE|TRUSTED_CA_FILE|CRL_FILE|AUTO_TLS|SKIP_CLIENT_SAN_)')",
        message: "certificates cannot be set in etcdEnv: use spec.TLS, or TLS: {auto: {}} to have the operator \
                  generate them",
    },
    Rule {
        rule: "!self.matches('^ETCD_(NAME$|DATA_DIR|WAL_DIR|CONFIG_FILE|LISTEN_|ADVERTISE_|\
               INITIAL_(ADVERTISE|CLUSTER)|DISCOVERY|PROXY|FORCE_NEW_CLUSTER|STRICT_RECONFIG_CHECK|\
               (EXPERIMENTAL_)?MAX_LEARNERS|UNSAFE_NO_FSYNC|ENABLE_V2|EXPERIMENTAL_ENABLE_V2)')",
        message: "the operator manages the members' names, addresses, directories and membership, and does not allow \
                  fsync to be disabled: remove this variable from etcdEnv",
    },
];

pub(crate) const SECURITY_CONTEXT: [Rule; 1] = [Rule {
    rule: "(!has(self.runAsNonRoot) || self.runAsNonRoot) && (!has(self.runAsUser) || self.runAsUser > 0)",
    message: "members cannot run as root: set runAsUser above 0, or omit runAsUser and runAsNonRoot",
}];

pub(crate) const SERVICE_ACCOUNT: [Rule; 1] = [Rule {
    rule: "!format.dns1123Subdomain().validate(self).hasValue()",
    message: "serviceAccountName must be the name of a ServiceAccount in the cluster's namespace, such as \
              etcd-backup",
}];
