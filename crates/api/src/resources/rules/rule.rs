//! A validation rule, and its conversions for kube and Kubernetes.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::ValidationRule;
use serde::Serialize;

/// `kubectl apply --force`, Argo CD and Flux answer a refused change by deleting the object and creating it again.
const DO_NOT_FORCE: &str = "; do not force the change, because that deletes the Cluster";

/// One entry of `x-kubernetes-validations`.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Rule {
    pub(crate) rule: &'static str,
    pub(crate) message: &'static str,
}

impl From<Rule> for kube::core::Rule {
    fn from(Rule { rule, message }: Rule) -> Self {
        Self::new(rule).message(message)
    }
}

impl From<Rule> for ValidationRule {
    fn from(Rule { rule, message }: Rule) -> Self {
        // A rule that reads the earlier spec would accept a recreated Cluster, so forcing would seem to help.
        let warning = if rule.contains("oldSelf.spec") { DO_NOT_FORCE } else { "" };
        let message = Some(format!("{message}{warning}"));
        Self { rule: rule.to_owned(), message, ..Self::default() }
    }
}
