//! Rules of etcd's own settings.

use super::rule::Rule;

/// Retention is a text or a number. etcd would take a bare number for hours.
pub(crate) const ETCD: [Rule; 2] = [
    Rule {
        rule: "!has(self.autoCompactionRetention) || \
               (has(self.autoCompactionMode) && self.autoCompactionMode == 'Revision') || \
               string(self.autoCompactionRetention) == '0' || \
               string(self.autoCompactionRetention).matches('^(\\\\d{1,6}h)?(\\\\d{1,6}m)?(\\\\d{1,6}s)?$') && \
               string(self.autoCompactionRetention).matches('[1-9]')",
        message: "autoCompactionRetention must be a duration, such as 1h or 30m, or 0 to keep all; for a number of \
                  revisions, add autoCompactionMode: Revision",
    },
    Rule {
        rule: "!has(self.autoCompactionMode) || self.autoCompactionMode != 'Revision' || \
               (has(self.autoCompactionRetention) && \
               string(self.autoCompactionRetention).matches('^(0|[1-9][0-9]{0,8})$'))",
        message: "autoCompactionMode: Revision needs the number of revisions to keep, such as \
                  autoCompactionRetention: 10000",
    },
];

/// A subset of what [`crate::resources::quantity`] reads.
pub(crate) const QUOTA: [Rule; 1] = [Rule {
    rule: "string(self).matches('^\\\\d{1,15}([.]\\\\d{1,3})?([KMG]i|[kMG])?$') && \
           quantity(string(self)).compareTo(quantity('16Mi')) >= 0 && \
           quantity(string(self)).compareTo(quantity('100Gi')) <= 0",
    message: "quotaBackendBytes must be 16Mi to 100Gi, such as 8Gi",
}];

pub(crate) const SNAPSHOT_COUNT: [Rule; 1] = [Rule {
    rule: "self >= 100 && self <= 1000000",
    message: "snapshotCount must be 100 to 1000000; the default is 10000",
}];

/// etcd does not start if a variable repeats a flag.
pub(crate) const ONE_TOKEN_SETTING: Rule = Rule {
    rule: "!has(self.spec.etcd) || !has(self.spec.etcd.jwt) || !has(self.spec.pod) || !has(self.spec.pod.etcdEnv) || \
           self.spec.pod.etcdEnv.all(v, v.name != 'ETCD_AUTH_TOKEN')",
    message: "etcd.jwt and the variable ETCD_AUTH_TOKEN configure the same thing: remove ETCD_AUTH_TOKEN from \
              pod.etcdEnv",
};

/// A rollout between the two kinds of token would run both at once. A member with JWT logs each login without a random
/// part, and a member with simple tokens turns that entry into a token that anyone can guess (`assign` in etcd's
/// `server/auth/simple_token.go`).
pub(crate) const JWT_STAYS: Rule = Rule {
    rule: "!has(oldSelf.status) || (!has(oldSelf.status.served) || !oldSelf.status.served) && \
           (!has(oldSelf.status.nextMember) || oldSelf.status.nextMember == 0) || \
           (has(self.spec.etcd) && has(self.spec.etcd.jwt)) == (has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.jwt))",
    message: "etcd.jwt cannot be added or removed once the cluster has members, because simple tokens can be guessed \
              while both kinds are in use: revert the change, or restore a backup into a new cluster",
};

/// The same for the variable. The spec does not show whether authentication is on, so the rule always applies.
pub(crate) const TOKEN_VARIABLE_STAYS: Rule = Rule {
    rule: "!has(oldSelf.status) || !has(oldSelf.status.served) || !oldSelf.status.served || \
           (has(self.spec.pod) && has(self.spec.pod.etcdEnv) && self.spec.pod.etcdEnv.exists(v, \
           v.name == 'ETCD_AUTH_TOKEN' && (!has(v.value) || v.value.startsWith('jwt')))) == \
           (has(oldSelf.spec.pod) && has(oldSelf.spec.pod.etcdEnv) && oldSelf.spec.pod.etcdEnv.exists(v, \
           v.name == 'ETCD_AUTH_TOKEN' && (!has(v.value) || v.value.startsWith('jwt'))))",
    message: "ETCD_AUTH_TOKEN cannot switch between simple tokens and JWT once the cluster has data, because simple \
              tokens can be guessed while both kinds are in use: revert the change, or restore a backup into a new \
              cluster",
};
