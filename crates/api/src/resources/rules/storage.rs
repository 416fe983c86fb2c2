//! Rules of members' volumes.

use super::rule::Rule;

pub(crate) const STORAGE: [Rule; 3] = [
    Rule {
        rule: "!has(self.enabled) || self.enabled || !has(self.size) && !has(self.volumeClaimTemplate)",
        message: "storage with enabled: false has no volumes: remove size and volumeClaimTemplate, or remove enabled",
    },
    Rule {
        rule: "!has(self.size) || !has(self.volumeClaimTemplate) || !has(self.volumeClaimTemplate.spec.resources)",
        message: "set the volumes' size in either size or volumeClaimTemplate, not both",
    },
    Rule {
        rule: "!has(self.whenDeleted) || !has(self.keep) || !self.keep",
        message: "keep: true and whenDeleted: Delete contradict each other: remove one of them",
    },
];

pub(crate) const STORAGE_SIZE: [Rule; 1] = [Rule {
    rule: "isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))",
    message: "size must be an amount of storage, such as 10Gi",
}];

/// Schema of an access mode. The length is what lets the API server bound the rules' cost.
pub(crate) fn access_mode() -> serde_json::Value {
    serde_json::json!({ "type": "string", "maxLength": 32 })
}
