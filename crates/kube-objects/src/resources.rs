//! Resource types: what kubectl calls them, and below which path the API server stores them.

use serde_json::Value;

use crate::schema::{MESSAGES, Role};

/// The API server has these in its code, and not in the types from which the schema is generated.
const SHORT_NAMES: [(&str, &str); 29] = [
    ("certificatesigningrequests", "csr"),
    ("configmaps", "cm"),
    ("cronjobs", "cj"),
    ("customresourcedefinitions", "crd"),
    ("customresourcedefinitions", "crds"),
    ("daemonsets", "ds"),
    ("deployments", "deploy"),
    ("endpoints", "ep"),
    ("events", "ev"),
    ("horizontalpodautoscalers", "hpa"),
    ("ingresses", "ing"),
    ("ipaddresses", "ip"),
    ("limitranges", "limits"),
    ("namespaces", "ns"),
    ("networkpolicies", "netpol"),
    ("nodes", "no"),
    ("persistentvolumeclaims", "pvc"),
    ("persistentvolumes", "pv"),
    ("poddisruptionbudgets", "pdb"),
    ("pods", "po"),
    ("priorityclasses", "pc"),
    ("replicasets", "rs"),
    ("replicationcontrollers", "rc"),
    ("resourcequotas", "quota"),
    ("serviceaccounts", "sa"),
    ("services", "svc"),
    ("statefulsets", "sts"),
    ("storageclasses", "sc"),
    ("volumeattributesclasses", "vac"),
];

/// The built-in types that are stored like custom resources.
const EXTENSIONS: [(&str, &str); 2] = [
    ("apiextensions.k8s.io", "CustomResourceDefinition"),
    ("apiregistration.k8s.io", "APIService"),
];

/// A resource type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Resource {
    pub group: String,
    pub plural: String,
    /// The singular, the kind and the short names, in lower case.
    aliases: Vec<String>,
    /// The part of a key between the API server's prefix and the namespace.
    pub path: String,
    pub is_namespaced: bool,
}

impl Resource {
    /// Has a type once for each of its API versions.
    pub fn built_in() -> Vec<Self> {
        let listed = MESSAGES.iter().filter_map(|(name, message)| {
            let (api_version, kind) = name.rsplit_once('.')?;
            let group = api_version.split_once('/').map_or("", |(group, _)| group);
            matches!(message.role, Role::Namespaced | Role::ClusterScoped)
                .then(|| Self::of_kind(group, kind, message.role == Role::Namespaced))
        });
        let extensions = EXTENSIONS.map(|(group, kind)| {
            let resource = Self::of_kind(group, kind, false);
            Self { path: format!("{group}/{}", resource.plural), ..resource }
        });
        listed.chain(extensions).collect()
    }

    /// The type that a CRD defines.
    pub fn custom(definition: &Value) -> Option<Self> {
        let text = |pointer| definition.pointer(pointer).and_then(Value::as_str);
        let (group, plural) = (text("/spec/group")?, text("/spec/names/plural")?);
        let short = definition.pointer("/spec/names/shortNames").and_then(Value::as_array);
        let aliases = short.into_iter().flatten().map(Value::as_str);
        let aliases = aliases.chain([text("/spec/names/singular"), text("/spec/names/kind")]);
        Some(Self {
            group: group.to_owned(),
            plural: plural.to_owned(),
            aliases: aliases.flatten().map(str::to_lowercase).collect(),
            path: format!("{group}/{plural}"),
            is_namespaced: text("/spec/scope")? == "Namespaced",
        })
    }

    /// `text` is `NAME`, `NAME.GROUP` or `NAME.VERSION.GROUP`, in lower case.
    pub fn is_called(&self, text: &str) -> bool {
        let (name, group) = text.split_once('.').map_or((text, None), |it| (it.0, Some(it.1)));
        let is_own = |group: &str| {
            let (version, rest) = group.split_once('.').unwrap_or((group, ""));
            group == self.group || is_version(version) && rest == self.group
        };
        (name == self.plural || self.aliases.iter().any(|it| it == name))
            && group.is_none_or(is_own)
    }

    fn of_kind(group: &str, kind: &str, is_namespaced: bool) -> Self {
        let singular = kind.to_lowercase();
        let plural = match singular.strip_suffix('y') {
            Some(stem) => format!("{stem}ies"),
            None if singular.ends_with("ss") || singular.ends_with("us") => format!("{singular}es"),
            None if singular.ends_with('s') => singular.clone(),
            None => format!("{singular}s"),
        };
        // `SpecialDefaultResourcePrefixes` in pkg/kubeapiserver of Kubernetes.
        let path = match &*plural {
            "endpoints" => "services/endpoints",
            "ingresses" => "ingress",
            "nodes" => "minions",
            "replicationcontrollers" => "controllers",
            "services" => "services/specs",
            other => other,
        };
        let short = SHORT_NAMES.iter().filter(|(long, _)| *long == plural);
        let aliases = short.map(|(_, short)| (*short).to_owned()).chain([singular]).collect();
        Self { group: group.to_owned(), aliases, path: path.to_owned(), plural, is_namespaced }
    }
}

fn is_version(text: &str) -> bool {
    matches!(text.as_bytes(), [b'v', b'0'..=b'9', ..])
}
