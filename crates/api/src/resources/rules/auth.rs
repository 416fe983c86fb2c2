//! The rules for `spec.auth`.

use super::rule::Rule;

pub(crate) const AUTH: [Rule; 1] = [Rule {
    rule: "!has(self.users) || self.users.size() == 0 || has(self.enabled) && self.enabled",
    message: "auth.users needs auth.enabled: true; all clients must then log in, so give them the Secret \
              CLUSTER-connection first",
}];

/// Each backup has the spec, and so has the sidecar's `ConfigMap`, which holds 1 MiB.
pub(crate) const USERS: [Rule; 1] = [Rule {
    rule: "self.map(user, (has(user.read) ? user.read.size() : 0) + \
           (has(user.readWrite) ? user.readWrite.size() : 0)).sum() <= 1000",
    message: "auth.users may have at most 1000 prefixes in all: use fewer and shorter ones",
}];

/// The name is part of a Secret's name. It has no dot, because that separates the suffix of a rotated user.
pub(crate) const USER_NAME: [Rule; 2] = [
    Rule {
        rule: "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
        message: "a user's name must be lower-case letters, digits and dashes, with no dash at either end, such as \
                  team-blue",
    },
    Rule {
        rule: "self != 'root'",
        message: "root cannot be declared, because the operator needs it: choose another name",
    },
];

/// An empty prefix, as a template leaves for a missing value, would allow all keys. Sizes and a short pattern cost less
/// of the API server's budget.
pub(crate) const PREFIXES: [Rule; 2] = [
    Rule {
        rule: r"self.all(prefix, prefix != '' && prefix.size() == prefix.trim().size() && !prefix.matches('\\p{Cc}'))",
        message: "a prefix must not be empty, begin or end with a space, or contain control characters: write one such \
                  as /blue/",
    },
    Rule {
        rule: "self.all(prefix, !prefix.endsWith('*'))",
        message: "a prefix is not a pattern: remove the * at its end",
    },
];
