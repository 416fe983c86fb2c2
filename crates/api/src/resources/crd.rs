//! The custom resource definitions, as they are installed.
//!
//! kube's derive generates the definitions from the types, and this module adds what the derive cannot express. `cargo
//! xtask manifests` writes them to `deploy/crds`. The operator never installs them, so it needs no permission to change
//! its own API.

use std::iter;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
    ValidationRule,
};
use kube::CustomResourceExt;
use serde_json::json;

use super::backup::Backup;
use super::cluster::Cluster;
use super::etcd_restore::EtcdRestore;
use super::rules;
use crate::names::release;

/// The definition of [`Cluster`].
pub fn cluster() -> CustomResourceDefinition {
    let mut crd = Cluster::crd();
    if let Some(root) = root_of(&mut crd) {
        root.x_kubernetes_validations = Some(rules::cluster().map(ValidationRule::from).collect());
    }
    corrected(crd)
}

fn root_of(crd: &mut CustomResourceDefinition) -> Option<&mut JSONSchemaProps> {
    crd.spec.versions.first_mut()?.schema.as_mut()?.open_api_v3_schema.as_mut()
}

/// The definition of [`Backup`].
pub fn backup() -> CustomResourceDefinition {
    corrected(Backup::crd())
}

/// The definition of [`EtcdRestore`].
pub fn etcd_restore() -> CustomResourceDefinition {
    corrected(EtcdRestore::crd())
}

fn corrected(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let schemas = crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut());
    for root in schemas.filter_map(|schema| schema.open_api_v3_schema.as_mut()) {
        root.title = Some(release::schema_title(&crd.spec.names.kind));
        refuse_null(root);
        begin_unobserved(root);
        check_quantities(root);
        unwrap_lines(root);
    }
    crd
}

/// Removes `nullable` from every field. The API server then drops an optional field that is null, and applies its
/// default. Otherwise the rules would see a set field that has no value for the operator.
fn refuse_null(schema: &mut JSONSchemaProps) {
    schema.nullable = None;
    children(schema).for_each(refuse_null);
}

/// Gives a new object a default status that marks it as not yet observed. Flux, and Helm from version 4 on, treat an
/// object without a status as ready.
fn begin_unobserved(root: &mut JSONSchemaProps) {
    let status = root.properties.as_mut().and_then(|fields| fields.get_mut("status"));
    if let Some(status) = status {
        status.default = Some(JSON(json!({"observedGeneration": -1})));
    }
}

/// Adds a rule that checks quantities of CPU, memory and storage. Kubernetes checks them only in its own types. The
/// bounds let the API server estimate the rule's cost.
fn check_quantities(schema: &mut JSONSchemaProps) {
    if let Some(JSONSchemaPropsOrBool::Schema(value)) = schema.additional_properties.as_mut()
        && value.x_kubernetes_int_or_string == Some(true)
    {
        value.description =
            Some("A quantity, such as 500m for CPU or 512Mi for memory.".to_owned());
        value.max_length = Some(32);
        value.x_kubernetes_validations = Some(rules::QUANTITY.map(ValidationRule::from).into());
        schema.max_properties = Some(16);
    }
    children(schema).for_each(check_quantities);
}

/// Joins the lines of each paragraph, because `kubectl explain` wraps text itself. Lines of lists, which begin with a
/// space or a dash, are kept.
fn unwrap_lines(schema: &mut JSONSchemaProps) {
    if let Some(text) = schema.description.take() {
        schema.description = Some(join_lines(&text));
    }
    children(schema).for_each(unwrap_lines);
}

fn join_lines(text: &str) -> String {
    let mut joined = String::with_capacity(text.len());
    for line in text.split('\n') {
        let starts_anew = line.is_empty() || line.starts_with([' ', '-']);
        match joined.chars().last() {
            None => {}
            Some('\n') => joined.push('\n'),
            Some(_) if starts_anew => joined.push('\n'),
            Some(_) => joined.push(' '),
        }
        joined.push_str(line);
    }
    joined
}

/// The schemas directly below one: of its fields, of its items, of a map's values.
fn children(schema: &mut JSONSchemaProps) -> impl Iterator<Item = &mut JSONSchemaProps> {
    let fields = schema.properties.iter_mut().flat_map(|fields| fields.values_mut());
    let items: Box<dyn Iterator<Item = &mut JSONSchemaProps>> = match schema.items.as_mut() {
        Some(JSONSchemaPropsOrArray::Schema(item)) => Box::new(iter::once(&mut **item)),
        Some(JSONSchemaPropsOrArray::Schemas(items)) => Box::new(items.iter_mut()),
        None => Box::new(iter::empty()),
    };
    let values = match schema.additional_properties.as_mut() {
        Some(JSONSchemaPropsOrBool::Schema(value)) => Some(&mut **value),
        Some(JSONSchemaPropsOrBool::Bool(_)) | None => None,
    };
    fields.chain(items).chain(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_optional_enum_has_the_description_of_its_field() {
        let text = serde_json::to_string(&cluster()).unwrap();
        for words in [
            "Default: Refuse.",
            "A wrong prefix looks like",
            "Default: Periodic.",
            "Default: ClusterIP",
        ] {
            assert!(text.contains(words), "{words}");
        }
    }

    fn count(schema: &mut JSONSchemaProps, is_hit: fn(&JSONSchemaProps) -> bool) -> usize {
        let below: usize = children(schema).map(|child| count(child, is_hit)).sum();
        below + usize::from(is_hit(schema))
    }

    fn schema() -> JSONSchemaProps {
        let version = cluster().spec.versions.remove(0);
        version.schema.unwrap().open_api_v3_schema.unwrap()
    }

    #[test]
    fn every_field_is_reached_and_none_takes_null() {
        let fields = count(&mut schema(), |_| true);
        assert!(fields > 200, "only {fields} fields");
        assert_eq!(count(&mut schema(), |schema| schema.nullable.is_some()), 0);
    }

    #[test]
    fn amounts_are_checked_wherever_they_stand() {
        let is_amount = |schema: &JSONSchemaProps| schema.x_kubernetes_int_or_string == Some(true);
        let is_checked = |schema: &JSONSchemaProps| {
            schema.x_kubernetes_int_or_string == Some(true)
                && schema.x_kubernetes_validations.is_some()
        };
        // Requests and limits, of the members' resources, the sidecar's and the volume's; the size of the database.
        assert_eq!(count(&mut schema(), is_checked), 7);
        // The retention of history, which is checked beside its mode, and the divisor of a variable's source,
        // which Kubernetes checks.
        assert_eq!(count(&mut schema(), is_amount), 9);
    }

    #[test]
    fn paragraphs_are_joined_and_lists_stay() {
        let text = "One\ntwo.\n\nThree\nfour:\n - a\n - b";
        assert_eq!(join_lines(text), "One two.\n\nThree four:\n - a\n - b");
    }

    #[test]
    fn what_was_just_created_is_not_taken_for_ready() {
        for definition in [cluster(), backup(), etcd_restore()] {
            let schema = definition.spec.versions[0].schema.clone().unwrap();
            let status = schema.open_api_v3_schema.unwrap().properties.unwrap().remove("status");
            let begins = status.unwrap().default.unwrap().0;
            assert_eq!(begins, json!({"observedGeneration": -1}), "{:?}", definition.metadata.name);
        }
    }

    #[test]
    fn a_version_is_never_defaulted() {
        let spec = schema().properties.unwrap().remove("spec").unwrap();
        // The API server would apply a default to existing clusters, which would upgrade them.
        assert!(spec.properties.unwrap()["version"].default.is_none());
    }
}
