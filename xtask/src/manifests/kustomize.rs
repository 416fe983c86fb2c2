//! Renders a kustomization as `kubectl kustomize` does, with the fields that `deploy` uses. `cargo xtask manifests`
//! runs before kubectl is built. A test on the local Kubernetes compares the result with kubectl's.

use std::path::Path;

use anyhow::{Context, Result, bail};
use serde_json::{Map, Value, json};

use super::files::{kind, read};

/// Renders the kustomization in this folder.
pub(super) fn render(folder: &Path) -> Result<Vec<Value>> {
    let file = folder.join("kustomization.yaml");
    let fields: Map<String, Value> = serde_saphyr::from_str(&read(&file)?)
        .with_context(|| format!("reading {}", file.display()))?;
    let mut all = Vec::new();
    let resources = fields.get("resources").and_then(Value::as_array).into_iter().flatten();
    for resource in resources.filter_map(Value::as_str) {
        let path = folder.join(resource);
        all.extend(if path.is_dir() { render(&path)? } else { documents(&path)? });
    }
    for (field, value) in &fields {
        match &**field {
            "apiVersion" | "kind" | "resources" => {}
            "namespace" => all.iter_mut().for_each(|object| place(object, value)),
            "labels" => all.iter_mut().for_each(|object| label(object, value)),
            _ => bail!(
                "{} has `{field}`, which `cargo xtask manifests` does not know",
                file.display()
            ),
        }
    }
    Ok(all)
}

/// The objects in a file.
pub(super) fn documents(file: &Path) -> Result<Vec<Value>> {
    serde_saphyr::from_multiple(&read(file)?).with_context(|| format!("reading {}", file.display()))
}

/// Sets the namespace of an object, and of the service accounts in a binding.
pub(super) fn place(object: &mut Value, namespace: &Value) {
    let is_of_all = ["ClusterRole", "ClusterRoleBinding", "CustomResourceDefinition", "Namespace"];
    if !is_of_all.contains(&kind(object)) {
        set(object, "/metadata/namespace", namespace.clone());
    }
    let subjects = object.get_mut("subjects").and_then(Value::as_array_mut);
    for subject in subjects.into_iter().flatten().filter(|it| kind(it) == "ServiceAccount") {
        set(subject, "/namespace", namespace.clone());
    }
}

fn label(object: &mut Value, labels: &Value) {
    let pairs = labels.as_array().into_iter().flatten().filter_map(|one| one.get("pairs"));
    for (name, value) in pairs.filter_map(Value::as_object).flatten() {
        set(object, &format!("/metadata/labels/{}", name.replace('/', "~1")), value.clone());
    }
}

/// Sets the field at a JSON pointer, and creates the objects above it.
pub(super) fn set(object: &mut Value, pointer: &str, value: Value) {
    let Some(rest) = pointer.strip_prefix('/') else {
        *object = value;
        return;
    };
    let (field, rest) = rest.find('/').map_or((rest, ""), |at| rest.split_at(at));
    if let Value::Array(items) = object {
        let index = field.parse::<usize>().ok();
        if let Some(item) = index.and_then(|index| items.get_mut(index)) {
            set(item, rest, value);
        }
    } else if let Value::Object(fields) = object {
        set(fields.entry(field.replace("~1", "/")).or_insert_with(|| json!({})), rest, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_set_wherever_it_is() {
        let mut object = json!({"spec": {"containers": [{"name": "a"}]}});
        set(&mut object, "/spec/containers/0/image", json!("b"));
        set(&mut object, "/metadata/labels/example.com~1part", json!("c"));
        let expected = json!({
            "spec": {"containers": [{"name": "a", "image": "b"}]},
            "metadata": {"labels": {"example.com/part": "c"}},
        });
        assert_eq!(object, expected);
    }

    #[test]
    fn an_unknown_field_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("kustomization.yaml");
        std::fs::write(file, "kind: Kustomization\nnamePrefix: my-\n").unwrap();
        let error = render(folder.path()).unwrap_err().to_string();
        assert!(error.contains("`namePrefix`"), "{error}");
    }
}
