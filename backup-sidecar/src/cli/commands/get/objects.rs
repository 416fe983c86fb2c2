//! Prints values as Kubernetes objects.

use std::convert::Infallible;
use std::io::IsTerminal;

use anyhow::{Context, bail, ensure};
use archive_reader::{KeyValue, Keyspace, printable, show_key};
use kube_objects::{Error, Object};
use serde::Serialize;
use serde_json::Value;

use crate::reading::selection;
use crate::reading::selection::objects::Named;
use crate::terminal::output::{self, Streamed, counted};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    Yaml,
    Json,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Printer {
    pub format: Format,
    pub for_apply: bool,
    pub allow_inexact: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct List<'a> {
    api_version: &'static str,
    kind: &'static str,
    items: Streamed<'a, Value>,
}

impl Printer {
    pub fn one(self, key: &[u8], value: &[u8], revision: u64) -> anyhow::Result<()> {
        let object = self.object(key, value, revision)?;
        match self.format {
            Format::Yaml => print_yaml(&object.to_yaml()?),
            Format::Json => output::json(&object.json),
        }
    }

    /// Prints YAML documents or a JSON `List`. An object that cannot be printed is named, and fails the command at the
    /// end. Blocks.
    pub fn all(self, keyspace: &Keyspace, named: &[Named], when: &str) -> anyhow::Result<()> {
        let mut all = Vec::new();
        for one in named {
            let parts = one.parts.iter().map(|part| keyspace.values(&selection::of_objects(part)));
            let values = parts.collect::<Result<Vec<_>, _>>()?.into_iter().flatten();
            let mut live =
                values.filter(|it| !it.as_ref().is_ok_and(|it| it.value.is_none())).peekable();
            if live.peek().is_none() {
                ensure!(!one.is_required, "{}", one.not_found(when));
                output::warn(one.not_found(when));
            }
            all.push(live);
        }
        let mut left_out = 0_u64;
        let objects = all.into_iter().flatten().filter_map(|row| {
            let object = row.map_err(anyhow::Error::from).and_then(|row| {
                let KeyValue { key, revision, value, .. } = row;
                self.object(&key, &value.unwrap_or_default(), revision)
            });
            left_out += u64::from(object.is_err());
            object.inspect_err(|error| output::warn(format!("{error:#}"))).ok()
        });
        self.list(objects)?;
        ensure!(
            left_out == 0,
            "the output lacks {}; see the warnings",
            counted(left_out, "object")
        );
        Ok(())
    }

    fn list(self, mut objects: impl Iterator<Item = Object>) -> anyhow::Result<()> {
        match self.format {
            Format::Yaml => {
                objects.try_for_each(|it| print_yaml(&format!("---\n{}", it.to_yaml()?)))
            }
            Format::Json => {
                let items = Streamed::new(objects.map(|it| Ok::<_, Infallible>(it.json)));
                output::json(&List { api_version: "v1", kind: "List", items })
            }
        }
    }

    fn object(self, key: &[u8], value: &[u8], revision: u64) -> anyhow::Result<Object> {
        let key = show_key(key);
        let mut object = decode(value).with_context(|| key.to_string())?;
        if let Some(summary) = unknown_fields(&object) {
            ensure!(
                !self.for_apply || self.allow_inexact,
                "{key} has an {summary}, which the manifest would lack; use `put-back`, or pass --allow-inexact"
            );
            output::warn(format!("{key} has an {summary}; -o yaml lists them as comments"));
        }
        object.set_revision(revision);
        if self.for_apply {
            if object.has_owners() {
                output::warn(format!(
                    "{key}: ownerReferences are left out, because Kubernetes deletes an object whose owner has a new UID"
                ));
            }
            object.prepare_for_apply();
        }
        Ok(object)
    }
}

fn decode(value: &[u8]) -> anyhow::Result<Object> {
    match kube_objects::decode(value) {
        Ok(object) => Ok(object),
        Err(error @ Error::Encrypted(_)) => {
            bail!("{error}; `put-back` can still restore it, if the API server has the key")
        }
        Err(error) => bail!("{error}; `get KEY` without -o prints its bytes"),
    }
}

/// `unknown field 99 in .spec and 2 more`
fn unknown_fields(object: &Object) -> Option<String> {
    Some(match object.unknown.split_first()? {
        (only, []) => only.to_string(),
        (first, more) => format!("{first} and {} more", more.len()),
    })
}

fn print_yaml(yaml: &str) -> anyhow::Result<()> {
    let yaml = yaml.strip_suffix('\n').unwrap_or(yaml);
    if std::io::stdout().is_terminal() {
        return output::line(printable(yaml.as_bytes()));
    }
    output::line(yaml)
}
