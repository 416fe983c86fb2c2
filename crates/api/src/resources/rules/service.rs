//! Rules of the Service for clients.

use serde_json::{Value, json};

use super::rule::Rule;

/// The last part of a DNS name begins with a letter, so a mistyped IP address is no DNS name.
const CLIENT_NAME: Rule = Rule {
    rule: "isIP(self) || self.matches('^([*][.])?([a-z0-9]([-a-z0-9]*[a-z0-9])?[.])*[a-z]([-a-z0-9]*[a-z0-9])?$')",
    message: "names must be DNS names in lower case or IP addresses, without scheme and port, such as \
              etcd.example.com or 192.0.2.7",
};

/// Schema of a name by which clients reach the cluster. The length is what lets the API server bound the rule's cost.
pub(crate) fn client_name() -> Value {
    json!({ "type": "string", "maxLength": 253, "x-kubernetes-validations": [CLIENT_NAME] })
}
