//! What matters when `kubectl apply` creates several objects, one after the other.

use serde_json::Value;

use crate::manifest::remove;
use crate::object::Object;

/// Stands for every kind that [`ORDER`] does not name.
const OTHERS: (&str, &str) = ("*", "*");
const ACCOUNTS: (&str, &str) = ("", "ServiceAccount");
/// Groups and kinds. An object comes after what it needs.
const ORDER: [(&str, &str); 27] = [
    ("", "Namespace"),
    ("apiextensions.k8s.io", "CustomResourceDefinition"),
    ("scheduling.k8s.io", "PriorityClass"),
    ("node.k8s.io", "RuntimeClass"),
    ("storage.k8s.io", "StorageClass"),
    ("networking.k8s.io", "NetworkPolicy"),
    ("", "LimitRange"),
    ACCOUNTS,
    ("", "Secret"),
    ("", "ConfigMap"),
    ("", "PersistentVolume"),
    ("", "PersistentVolumeClaim"),
    ("rbac.authorization.k8s.io", "ClusterRole"),
    ("rbac.authorization.k8s.io", "Role"),
    ("rbac.authorization.k8s.io", "ClusterRoleBinding"),
    ("rbac.authorization.k8s.io", "RoleBinding"),
    ("", "Service"),
    // A controller that comes later adopts these. One that comes earlier creates them a second time.
    ("", "Pod"),
    ("apps", "ReplicaSet"),
    ("apps", "ControllerRevision"),
    OTHERS,
    // These could refuse the objects above, or make them wait for a server that does not run yet.
    ("", "ResourceQuota"),
    ("apiregistration.k8s.io", "APIService"),
    ("admissionregistration.k8s.io", "MutatingAdmissionPolicyBinding"),
    ("admissionregistration.k8s.io", "ValidatingAdmissionPolicyBinding"),
    ("admissionregistration.k8s.io", "MutatingWebhookConfiguration"),
    ("admissionregistration.k8s.io", "ValidatingWebhookConfiguration"),
];

/// The API server's limit for all annotations of an object together.
const ANNOTATIONS_LIMIT: usize = 256 << 10;
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

impl Object {
    /// Bytes that sort in the order in which objects can be applied. The token Secrets of a `ServiceAccount` directly
    /// follow it. Other objects of one kind are equal.
    pub fn place_for_apply(&self) -> Vec<u8> {
        let (kind, account) = match self.token_account() {
            Some(account) => (ACCOUNTS, account + "\0token"),
            None => (self.group_and_kind(), self.account().unwrap_or_default()),
        };
        let rank = |kind| ORDER.iter().position(|it| *it == kind);
        let rank = rank(kind).or_else(|| rank(OTHERS)).unwrap_or_default();
        [&rank.to_be_bytes()[..], account.as_bytes()].concat()
    }

    /// `NAMESPACE/NAME`, if this is a `ServiceAccount`.
    pub fn account(&self) -> Option<String> {
        (self.group_and_kind() == ACCOUNTS).then(|| self.in_namespace("/metadata/name"))
    }

    /// `NAMESPACE/NAME` of the `ServiceAccount` whose token this Secret holds.
    pub fn token_account(&self) -> Option<String> {
        let is_token = self.group_and_kind() == ("", "Secret")
            && self.text("/type") == "kubernetes.io/service-account-token";
        is_token
            .then(|| self.in_namespace("/metadata/annotations/kubernetes.io~1service-account.name"))
    }

    /// Removes from a token Secret what Kubernetes has generated for the old account, so that it issues a new token.
    pub fn remove_token(&mut self) {
        remove(&mut self.json, "/metadata/annotations", &["kubernetes.io/service-account.uid"]);
        remove(&mut self.json, "/data", &["ca.crt", "namespace", "token"]);
    }

    /// Whether the object is too large for the annotation in which a client-side `kubectl apply` keeps a copy of it.
    pub fn needs_server_side_apply(&self) -> bool {
        let mut copy = self.json.clone();
        remove(&mut copy, "/metadata/annotations", &[LAST_APPLIED]);
        let text = copy.to_string();
        // Go writes each of these as an escape of six bytes.
        let escapes = 5 * text.matches(['<', '>', '&']).count();
        let annotations = copy.pointer("/metadata/annotations").and_then(Value::as_object);
        let sizes = annotations.into_iter().flatten();
        let sizes = sizes.map(|(name, value)| name.len() + value.as_str().map_or(0, str::len));
        LAST_APPLIED.len() + text.len() + escapes + sizes.sum::<usize>() >= ANNOTATIONS_LIMIT
    }

    fn group_and_kind(&self) -> (&str, &str) {
        let group = self.text("/apiVersion").split_once('/').map_or("", |(group, _)| group);
        (group, self.text("/kind"))
    }

    fn in_namespace(&self, pointer: &str) -> String {
        format!("{}/{}", self.text("/metadata/namespace"), self.text(pointer))
    }

    fn text(&self, pointer: &str) -> &str {
        self.json.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }
}
