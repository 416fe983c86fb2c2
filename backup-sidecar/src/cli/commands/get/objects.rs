//! Prints values as Kubernetes objects.

use anyhow::{Context, anyhow, ensure};
use archive_reader::{KeyValue, Keyspace, Sorter, show_key};
use encryption::AtRest;
use kube_objects::Object;
use serde::Serialize;
use serde_json::Value;

use super::manifests::Manifests;
use crate::reading::selection;
use crate::reading::selection::objects::Named;
use crate::terminal::output::{self, Streamed, counted};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    Yaml,
    Json,
}

#[derive(Debug)]
pub(super) struct Printer {
    pub format: Format,
    pub for_apply: bool,
    pub allow_inexact: bool,
    pub at_rest: AtRest,
}

/// A key, the stored bytes of its value, and its revision.
type Row = (Vec<u8>, Vec<u8>, u64);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct List<'a> {
    api_version: &'static str,
    kind: &'static str,
    items: Streamed<'a, Value>,
}

impl Printer {
    pub fn one(&self, key: &[u8], value: &[u8], revision: u64) -> anyhow::Result<()> {
        let object = self.object(key, value, revision, &mut Manifests::default())?;
        match self.format {
            Format::Yaml => print_yaml(&object.to_yaml()?),
            Format::Json => output::json(&object.json),
        }
    }

    /// Prints YAML documents or a JSON `List`. An object that cannot be printed is named, and fails the command at the
    /// end. Blocks.
    pub fn all(&self, keyspace: &Keyspace, named: &[Named], when: &str) -> anyhow::Result<()> {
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
        let rows = all.into_iter().flatten().map(|row| {
            let KeyValue { key, revision, value, .. } = row?;
            Ok((key, value.unwrap_or_default(), revision))
        });
        if self.for_apply { self.print(self.ordered(rows)?) } else { self.print(rows) }
    }

    /// Sorts the stored bytes, because decrypted ones must not reach a temporary file.
    fn ordered<I: Iterator<Item = anyhow::Result<Row>>>(
        &self,
        rows: I,
    ) -> anyhow::Result<impl Iterator<Item = anyhow::Result<Row>> + use<I>> {
        let mut sorter = Sorter::default();
        for (index, row) in rows.enumerate() {
            let (key, value, revision) = row?;
            // An object that cannot be decoded is named when its turn comes.
            let place = self.decode(&key, &value).map(|it| it.place_for_apply());
            let head = [u64::try_from(index)?, revision, u64::try_from(key.len())?];
            let head = head.map(u64::to_be_bytes);
            sorter
                .push(&place.unwrap_or_default(), &[head.as_flattened(), &key, &value].concat())?;
        }
        let entries = sorter.finish()?.entries()?;
        Ok(entries.map(|entry| unpack(&entry?.1).context("a temporary file is damaged")))
    }

    fn print(&self, rows: impl Iterator<Item = anyhow::Result<Row>>) -> anyhow::Result<()> {
        let mut left_out = 0_u64;
        let mut manifests = Manifests::default();
        let objects = rows.filter_map(|row| {
            let object = row.and_then(|(key, value, revision)| {
                self.object(&key, &value, revision, &mut manifests)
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

    fn list(&self, mut objects: impl Iterator<Item = Object>) -> anyhow::Result<()> {
        match self.format {
            Format::Yaml => {
                objects.try_for_each(|it| print_yaml(&format!("---\n{}", it.to_yaml()?)))
            }
            Format::Json => {
                let items = Streamed::new(objects.map(|it| Ok::<_, !>(it.json)));
                output::json(&List { api_version: "v1", kind: "List", items })
            }
        }
    }

    fn object(
        &self,
        key: &[u8],
        value: &[u8],
        revision: u64,
        manifests: &mut Manifests,
    ) -> anyhow::Result<Object> {
        let decoded = self.decode(key, value);
        let key = show_key(key);
        let mut object = decoded.with_context(|| key.to_string())?;
        if let Some(summary) = unknown_fields(&object) {
            ensure!(
                self.format == Format::Yaml && !self.for_apply || self.allow_inexact,
                "{key} has an {summary}, which the manifest would lack; use `put-back`, or pass --allow-inexact"
            );
            output::warn(format!("{key} has an {summary}; -o yaml lists them as comments"));
        }
        object.set_revision(revision);
        if self.for_apply {
            manifests.prepare(&key, &mut object);
        }
        Ok(object)
    }

    fn decode(&self, key: &[u8], value: &[u8]) -> anyhow::Result<Object> {
        let plain = self.at_rest.decrypt(key, value).map_err(|error| {
            anyhow!("{error}. `put-back` can still restore it, if the API server has the key")
        })?;
        kube_objects::decode(&plain)
            .map_err(|error| anyhow!("{error}; `get KEY` without -o prints its bytes"))
    }
}

fn unpack(entry: &[u8]) -> Option<Row> {
    let head = entry.as_chunks::<8>().0.first_chunk::<3>()?;
    let [_, revision, length] = head.map(u64::from_be_bytes);
    let rest = entry.get(size_of_val(head)..)?;
    let (key, value) = rest.split_at_checked(usize::try_from(length).ok()?)?;
    Some((key.to_vec(), value.to_vec(), revision))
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
    output::data(format!("{yaml}\n").as_bytes())
}
