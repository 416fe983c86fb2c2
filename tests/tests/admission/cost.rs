//! The CEL rules keep a margin to the API server's cost budgets. Kubernetes 1.32 and 1.33 have the highest estimates.

use anyhow::{Context, ensure};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, api::PostParams};
use serde_json::{Value, json};

use crate::{client_with_definition, in_time};

/// The share of its budget that one rule, or all rules of a CRD together, may use. A quantity's rule uses 0.503.
const LARGEST_SHARE: f64 = 0.55;

/// The API server reveals an estimate only if it exceeds the budget, so every rule is doubled.
#[tokio::test]
async fn rules_use_about_half_of_their_budgets_at_most() -> anyhow::Result<()> {
    let definitions = Api::all(Box::pin(client_with_definition()).await?);
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    for definition in [
        api::resources::crd::cluster(),
        api::resources::crd::backup(),
        api::resources::crd::etcd_restore(),
    ] {
        let status = match in_time(definitions.create(&dry_run, &doubled(definition)?)).await? {
            Ok(_) => continue,
            Err(kube::Error::Api(status)) => status,
            Err(error) => return Err(error).context("asking the API server"),
        };
        let causes = status.details.map_or_default(|details| details.causes);
        ensure!(!causes.is_empty(), "{}", status.message);
        // If the total is too high, the most expensive rules are named too, without a figure.
        for cause in causes.iter().filter(|cause| !cause.message.contains("contributed to")) {
            let share = factor(&cause.message).with_context(|| status.message.clone())? / 2.0;
            ensure!(share <= LARGEST_SHARE, "{} uses {share:.2} of its budget", cause.field);
        }
    }
    Ok(())
}

/// The CRD with each rule at twice its cost. It has another group, so that it does not exist yet.
fn doubled(mut definition: CustomResourceDefinition) -> anyhow::Result<CustomResourceDefinition> {
    "doubled.example.com".clone_into(&mut definition.spec.group);
    definition.metadata.name =
        Some(format!("{}.{}", definition.spec.names.plural, definition.spec.group));
    let mut definition = serde_json::to_value(definition)?;
    ensure!(double_rules(&mut definition) > 0, "the CRD has no rules");
    Ok(serde_json::from_value(definition)?)
}

/// Returns the number of rules.
fn double_rules(value: &mut Value) -> usize {
    if let Some(rule) = value["rule"].as_str() {
        value["rule"] = json!(format!("({rule}) && ({rule})"));
        return 1;
    }
    match value {
        Value::Object(fields) => fields.values_mut().map(double_rules).sum(),
        Value::Array(items) => items.iter_mut().map(double_rules).sum(),
        _ => 0,
    }
}

/// The number in "exceeds budget by factor of 1.25x".
fn factor(message: &str) -> Option<f64> {
    let (_, rest) = message.split_once("exceeds budget by factor of ")?;
    rest.split_once('x')?.0.parse().ok()
}
