//! Checks the kustomizations: roles, probes, and what deleting them leaves.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::{deploy, documents, render};

#[tokio::test]
async fn no_role_grants_everything_or_lists_secrets() -> anyhow::Result<()> {
    for folder in ["operator", "namespaced", "local"] {
        for manifest in documents(&render(folder).await?)? {
            let kind = manifest["kind"].as_str().unwrap_or_default();
            let is_whole_cluster = kind.starts_with("ClusterRole");
            ensure!(folder != "namespaced" || !is_whole_cluster, "deploy/{folder} has a {kind}");
            let rules = manifest["rules"].to_string();
            ensure!(!rules.contains("\"*\""), "deploy/{folder} grants everything: {rules}");
            for rule in manifest["rules"].as_array().into_iter().flatten() {
                let has = |field: &str, word: &str| {
                    rule[field].as_array().is_some_and(|all| all.iter().any(|one| one == word))
                };
                let lists = ["list", "watch", "deletecollection"];
                let lists_secrets =
                    has("resources", "secrets") && lists.iter().any(|verb| has("verbs", verb));
                ensure!(!lists_secrets, "deploy/{folder} lists Secrets: {rule}");
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_operators_pod_has_probes_resources_and_a_restricted_security_context()
-> anyhow::Result<()> {
    for folder in ["operator", "namespaced", "local"] {
        let manifests = documents(&render(folder).await?)?;
        let deployment = manifests.iter().find(|one| one["kind"] == "Deployment");
        let pod = &deployment.context("no Deployment")?["spec"]["template"]["spec"];
        ensure!(
            pod["securityContext"]["runAsNonRoot"] == true,
            "{folder}: the pod may run as root"
        );
        ensure!(pod["securityContext"]["seccompProfile"]["type"] == "RuntimeDefault", "{folder}");
        let containers = pod["containers"].as_array().context("no containers")?;
        ensure!(!containers.is_empty(), "{folder}: no containers");
        for container in containers {
            let probe = |name: &str| container[name]["httpGet"]["path"].clone();
            ensure!(probe("livenessProbe") == "/healthz", "{folder}: {container}");
            ensure!(probe("readinessProbe") == "/readyz", "{folder}: {container}");
            let resources = &container["resources"];
            for (kind, what) in [("requests", "cpu"), ("requests", "memory"), ("limits", "memory")]
            {
                ensure!(resources[kind][what].is_string(), "{folder}: no {kind} of {what}");
            }
            let security = &container["securityContext"];
            ensure!(security["allowPrivilegeEscalation"] == false, "{folder}: {security}");
            ensure!(security["readOnlyRootFilesystem"] == true, "{folder}: {security}");
            ensure!(security["capabilities"]["drop"] == json!(["ALL"]), "{folder}: {security}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn uninstalling_the_operator_leaves_the_definition() -> anyhow::Result<()> {
    for folder in ["operator", "namespaced"] {
        let manifests = documents(&render(folder).await?)?;
        ensure!(manifests.iter().any(|manifest| manifest["kind"] == "Deployment"));
        let has_definition =
            manifests.iter().any(|manifest| manifest["kind"] == "CustomResourceDefinition");
        ensure!(!has_definition, "deleting deploy/{folder} would delete every cluster");
    }
    Ok(())
}

/// `cargo xtask manifests` renders the kustomizations without kubectl.
#[tokio::test]
async fn install_yaml_is_what_kustomize_makes_with_the_image_of_a_release() -> anyhow::Result<()> {
    let named = |manifests: Vec<Value>| -> BTreeMap<String, Value> {
        let name = |one: &Value| format!("{} {}", one["kind"], one["metadata"]["name"]);
        manifests.into_iter().map(|one| (name(&one), one)).collect()
    };
    let mut installed = named(documents(&std::fs::read_to_string(deploy("install.yaml"))?)?);
    let kustomized = format!("{}\n---\n{}", render("crds").await?, render("operator").await?);
    let expected = named(documents(&kustomized)?);
    let deployment = installed.get_mut("\"Deployment\" \"etcd-operator\"");
    let container = "/spec/template/spec/containers/0";
    let container = deployment.and_then(|one| one.pointer_mut(container)).context("no operator")?;
    let image = container["image"].take();
    ensure!(image.as_str().is_some_and(|image| image.contains("/etcd-operator:")), "{image}");
    container["image"] = json!("etcd-operator");
    ensure!(installed.keys().eq(expected.keys()), "{:?}", installed.keys());
    // Kustomize writes 1.0 as 1.
    let text = |object: &Value| object.to_string().replace(".0", "");
    for (name, there) in installed {
        let there = text(&there);
        ensure!(Some(&there) == expected.get(&name).map(text).as_ref(), "{name} differs: {there}");
    }
    Ok(())
}

/// The comment at the top names three objects. Deleting them has to delete everything but the definitions.
#[tokio::test]
async fn the_delete_command_in_install_yaml_names_everything_but_the_definitions()
-> anyhow::Result<()> {
    let text = std::fs::read_to_string(deploy("install.yaml"))?;
    let command =
        text.lines().find(|line| line.contains("kubectl delete ")).context("no command")?;
    let definitions = documents(&render("crds").await?)?;
    for object in documents(&text)? {
        let (kind, name) = (&object["kind"], &object["metadata"]["name"]);
        let is_definition =
            definitions.iter().any(|one| one["kind"] == *kind && one["metadata"]["name"] == *name);
        let word = format!(" {}/{}", kind.as_str().unwrap_or("?"), name.as_str().unwrap_or("?"));
        let is_named = format!("{command} ").contains(&format!("{} ", word.to_lowercase()));
        let goes = is_named || object["metadata"]["namespace"] == "etcd-operator";
        ensure!(goes != is_definition, "{word}: deleted {goes}, definition {is_definition}");
    }
    Ok(())
}
