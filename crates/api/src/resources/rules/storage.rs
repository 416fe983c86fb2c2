//! Rules of members' volumes.

use super::rule::Rule;

pub(crate) const STORAGE: [Rule; 1] = [Rule {
    rule: "has(self.volumeClaimTemplate)",
    message: "storage needs a volumeClaimTemplate with a size; omit storage to keep the data in the pods",
}];

pub(crate) const CLAIM: [Rule; 1] = [Rule {
    rule: "has(self.resources) && has(self.resources.requests) && \
           'storage' in self.resources.requests",
    message: "the volumes need a size: add resources: {requests: {storage: 10Gi}}",
}];

/// Schema of an access mode. The length is what lets the API server bound the rules' cost.
pub(crate) fn access_mode() -> serde_json::Value {
    serde_json::json!({ "type": "string", "maxLength": 32 })
}
