//! docs/fields.md, from the CRDs.
//!
//! Each top-level field has a section, and so has each field that contains others. The rest are items of a list,
//! because a table's cell cannot hold paragraphs.

use anyhow::{Context, Result};
use serde_json::Value;

use super::reference::GENERATED;

pub(super) const PAGE: &str = "fields.md";

const INTRODUCTION: &str = "`kubectl explain clusters.etcd.coreos.com.spec`, `etcdbackup.spec` and `etcdrestore.spec` show the same descriptions.";

/// Fields with a type of Kubernetes, whose own documentation describes their content.
const OF_KUBERNETES: [&str; 8] = [
    "affinity",
    "conditions",
    "imagePullSecrets",
    "resources",
    "securityContext",
    "tolerations",
    "topologySpreadConstraints",
    "valueFrom",
];

struct Field {
    /// Such as `backup.s3.bucket`.
    path: String,
    /// The type, and the default or that the field is required.
    summary: String,
    paragraphs: Vec<String>,
    children: Vec<Field>,
}

pub(super) fn page() -> Result<String> {
    let mut contents = Vec::new();
    let mut blocks = Vec::new();
    for crd in [
        api::resources::crd::cluster(),
        api::resources::crd::backup(),
        api::resources::crd::etcd_restore(),
    ] {
        let crd = serde_json::to_value(crd)?;
        let kind = crd.pointer("/spec/names/kind").and_then(Value::as_str).context("no kind")?;
        let schema = crd.pointer("/spec/versions/0/schema/openAPIV3Schema").context("no schema")?;
        blocks.push(format!("## {kind}"));
        blocks.extend(paragraphs(schema));
        for name in ["spec", "status"] {
            let part = format!("{kind} {name}");
            let object = schema.pointer(&format!("/properties/{name}")).context(name)?;
            let fields = fields_of("", object);
            let links: Vec<_> = fields.iter().map(|field| link(&part, field)).collect();
            contents.push(format!("- **[{part}](#{})**: {}", anchor(&part), links.join(" · ")));
            blocks.push(format!("### {part}"));
            blocks.extend(fields.iter().map(|field| section("####", &part, field)));
        }
    }
    let contents = contents.join("\n");
    Ok(format!(
        "{GENERATED}\n# Fields\n\n{INTRODUCTION}\n\n{contents}\n\n{}\n",
        blocks.join("\n\n")
    ))
}

fn fields_of(prefix: &str, object: &Value) -> Vec<Field> {
    let required = object.get("required").and_then(Value::as_array);
    let properties = object.get("properties").and_then(Value::as_object);
    let mut fields = Vec::new();
    for (name, schema) in properties.into_iter().flatten() {
        let path = format!("{prefix}{name}");
        let is_required = required.is_some_and(|all| all.iter().any(|it| it == name));
        let summary = match schema.get("default") {
            Some(default) => format!("{}; default: `{default}`", type_name(schema)),
            None if is_required => format!("{}; required", type_name(schema)),
            None => type_name(schema),
        };
        let children = if OF_KUBERNETES.contains(&name.as_str()) {
            Vec::new()
        } else if let Some(items) = schema.get("items") {
            fields_of(&format!("{path}[]."), items)
        } else {
            fields_of(&format!("{path}."), schema)
        };
        fields.push(Field { path, summary, paragraphs: paragraphs(schema), children });
    }
    fields
}

/// `part`, such as "Cluster spec", keeps the anchor unique.
fn heading(part: &str, field: &Field) -> String {
    format!("{part}: `{}`", field.path)
}

/// As GitHub makes it.
pub(crate) fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    heading.chars().filter(|it| it.is_alphanumeric() || "-_".contains(*it)).collect()
}

fn link(part: &str, field: &Field) -> String {
    format!("[`{}`](#{})", field.path, anchor(&heading(part, field)))
}

fn section(level: &str, part: &str, field: &Field) -> String {
    let mut blocks =
        vec![format!("{level} {}", heading(part, field)), format!("Type: {}", field.summary)];
    blocks.extend_from_slice(&field.paragraphs);
    let (leaves, objects): (Vec<&Field>, Vec<&Field>) =
        field.children.iter().partition(|child| child.children.is_empty());
    if !objects.is_empty() {
        let links: Vec<_> = objects.iter().map(|child| link(part, child)).collect();
        blocks.push(format!("Sections: {}", links.join(" · ")));
    }
    blocks.extend(leaves.into_iter().map(list_item));
    blocks.extend(objects.into_iter().map(|child| section("#####", part, child)));
    blocks.join("\n\n")
}

fn list_item(field: &Field) -> String {
    let mut blocks = vec![format!("- **`{}`** ({})", field.path, field.summary)];
    blocks.extend(field.paragraphs.iter().map(|paragraph| paragraph.replace('\n', "\n  ")));
    blocks.join("\n\n  ")
}

fn enum_values(schema: &Value) -> Vec<&str> {
    let values = schema.get("enum").and_then(Value::as_array).into_iter().flatten();
    values.filter_map(Value::as_str).filter(|value| !value.is_empty()).collect()
}

fn type_name(schema: &Value) -> String {
    let values = enum_values(schema);
    if !values.is_empty() {
        return format!("one of `{}`", values.join("`, `"));
    }
    match (schema.get("items"), schema.get("type").and_then(Value::as_str)) {
        (Some(items), _) => format!("list of {}", type_name(items)),
        (None, name) => name.unwrap_or("integer or string").to_owned(),
    }
}

/// The description as Markdown.
fn paragraphs(schema: &Value) -> Vec<String> {
    let text = schema.get("description").and_then(Value::as_str).unwrap_or_default();
    let text = text.replace('*', "\\*").replace('<', "\\<").replace('~', "\\~");
    let values = enum_values(schema);
    text.split_terminator("\n\n").map(|paragraph| list_values(paragraph, &values)).collect()
}

/// Starts a list item at each sentence of the form "Value: meaning".
fn list_values(paragraph: &str, values: &[&str]) -> String {
    let mut text = String::new();
    for sentence in paragraph.split_inclusive(". ") {
        match sentence.trim().split_once(": ") {
            Some((value, meaning)) if values.contains(&value) => {
                text.extend(["\n- `", value, "`: ", meaning]);
            }
            _ => text.extend([" ", sentence.trim()]),
        }
    }
    text.trim_start().to_owned()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::{anchor, fields_of, page, section};

    #[test]
    fn a_section_keeps_paragraphs_lists_values_and_links_to_its_objects() {
        let mode = json!({"enum": ["A", "B"], "default": "A", "description": "A: one. Note: *. B: two.\n\nMore."});
        let stores = json!({"items": {"type": "object", "required": ["url"], "properties": {"url": {"type": "string"}}}});
        let backup = json!({"type": "object", "properties": {"mode": mode, "stores": stores}});
        let fields = fields_of("", &json!({"properties": {"backup": backup}}));
        let expected = [
            "#### Cluster spec: `backup`",
            "Type: object",
            "Sections: [`backup.stores`](#cluster-spec-backupstores)",
            "- **`backup.mode`** (one of `A`, `B`; default: `\"A\"`)",
            "  - `A`: one. Note: \\*.\n  - `B`: two.",
            "  More.",
            "##### Cluster spec: `backup.stores`",
            "Type: list of object",
            "- **`backup.stores[].url`** (string; required)",
        ];
        assert_eq!(section("####", "Cluster spec", &fields[0]), expected.join("\n\n"));
    }

    #[test]
    fn no_two_headings_share_an_anchor() {
        let mut anchors = BTreeSet::new();
        for heading in page().unwrap().lines().filter(|line| line.starts_with('#')) {
            assert!(anchors.insert(anchor(heading)), "{heading}");
        }
        assert!(anchors.contains("cluster-spec"));
    }
}
