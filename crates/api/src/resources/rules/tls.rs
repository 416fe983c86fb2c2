//! Rules of certificates.

use super::rule::Rule;

pub(crate) const TLS: [Rule; 5] = [
    Rule {
        rule: "!has(self.enabled) || self.enabled || !has(self.auto) && !has(self.static) && !has(self.plainClients)",
        message: "TLS with enabled: false has no other settings: remove auto, static and plainClients, or remove \
                  enabled",
    },
    Rule {
        rule: "!has(self.auto) || !has(self.static)",
        message: "TLS is either auto or static: remove static to have the operator generate and renew certificates, or \
                  auto to use your own",
    },
    Rule {
        rule: "!has(self.static) || has(self.static.member) && \
               (has(self.static.member.peerSecret) || has(self.static.member.clientSecret) || \
               has(self.static.member.serverSecret))",
        message: "TLS needs the members' certificates: add static: {member: {peerSecret: NAME}}, or remove static \
                  to have the operator generate them",
    },
    Rule {
        rule: "!has(self.static) || !has(self.static.member) || \
               !has(self.static.member.clientSecret) || !has(self.static.member.serverSecret)",
        message: "serverSecret and clientSecret are aliases: set only one of them",
    },
    Rule {
        rule: "!has(self.static) || !has(self.static.member) || \
               (has(self.static.member.clientSecret) || has(self.static.member.serverSecret)) == \
               has(self.static.operatorSecret)",
        message: "operatorSecret and the members' clientSecret must be set together: members that serve TLS require a \
                  certificate from every client, including the operator",
    },
];

pub(crate) const SECRET_NAME: [Rule; 1] = [Rule {
    rule: "!format.dns1123Subdomain().validate(self).hasValue()",
    message: "must be the name of a Secret in the cluster's namespace, such as etcd-peer-tls",
}];

pub(crate) const CONFIG_MAP_NAME: [Rule; 1] = [Rule {
    rule: "!format.dns1123Subdomain().validate(self).hasValue()",
    message: "must be the name of a ConfigMap in the cluster's namespace, such as company-ca",
}];
