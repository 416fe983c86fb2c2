//! Rules of certificates.

use super::rule::Rule;

pub(crate) const TLS: [Rule; 4] = [
    Rule {
        rule: "has(self.auto) != has(self.static)",
        message: "TLS is either auto or static: set auto: {} to have the operator generate and renew certificates, or \
                  static to use your own, or omit TLS",
    },
    Rule {
        rule: "!has(self.static) || has(self.static.member) && \
               (has(self.static.member.peerSecret) || has(self.static.member.clientSecret) || \
               has(self.static.member.serverSecret))",
        message: "TLS needs the members' certificates: add static: {member: {peerSecret: NAME}}, or set auto: {}, or \
                  omit TLS",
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
