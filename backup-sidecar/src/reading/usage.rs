//! What fills a backup's database, for `usage` and the page.
//!
//! Only backups are measured. A database that is rebuilt with the change log has neither etcd's free pages nor its
//! compactions, so its sizes would mislead.

mod advice;

use std::borrow::Cow;
use std::path::Path;

use archive::formats::layout::BackupId;
use archive_reader::{
    ByName, ByPrefix, Destination, KeySizes, Keyspace, OnProgress, Reader, RestorePlan, SizeGroups,
    Sizes, Totals,
};
use kube_objects::{Names, Place};
use serde::Serialize;

use super::moment::{ChoiceArgs, blocking};
use super::opened::Opened;
use crate::flags::args::{ScopeArgs, SourceArgs};
use advice::Advice;

const REBUILT: &str = "this database was rebuilt, as by `fetch --at`, so its old revisions and free space are not \
                       those of the etcd that it came from; measure a backup or a snapshot of that etcd";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "camelCase")]
pub(crate) enum By {
    Prefix,
    Resource,
    Namespace,
}

/// Which keys are grouped, and how.
#[derive(Debug)]
pub(crate) struct Question {
    pub by: Option<By>,
    pub prefix: Vec<u8>,
    pub resource: Option<Vec<u8>>,
    pub namespace: Option<Vec<u8>>,
    /// The number of groups that are listed.
    pub top: usize,
}

/// The sizes of one backup, which answer any number of questions.
pub(crate) struct Measured {
    sizes: KeySizes,
    /// One for each --etcd-prefix.
    names: Vec<Names>,
    /// Whether most bytes are below those prefixes.
    is_kubernetes: bool,
    backup: Option<BackupId>,
    revision: u64,
    compact_revision: u64,
    warnings: Vec<String>,
}

/// `usage --help` defines the numbers.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Report {
    /// `None` for a snapshot file.
    backup: Option<BackupId>,
    revision: u64,
    compact_revision: u64,
    pub size: u64,
    pub size_in_use: u64,
    pub free_bytes: u64,
    pub overhead_bytes: u64,
    pub leases: u64,
    /// A part of `overhead_bytes`.
    pub lease_bytes: u64,
    #[serde(flatten)]
    pub all: Sizes,
    pub by: By,
    #[serde(flatten)]
    pub found: SizeGroups,
    pub advice: Vec<Advice>,
    pub warnings: Vec<String>,
}

/// A file whose newest transaction is broken is read as of the one before. The report then has a warning.
pub(crate) async fn open(source: &SourceArgs, scope: &ScopeArgs) -> anyhow::Result<Opened> {
    Opened::choosing(source, scope, ChoiceArgs { backup: None, allow_inexact: true, strict: false })
        .await
}

impl Measured {
    /// `plan` must be that of a backup alone. The database is in `folder` meanwhile. Nothing is written to the store.
    pub async fn new(
        reader: &Reader,
        mut plan: RestorePlan,
        names: Vec<Names>,
        folder: &Path,
        on_progress: OnProgress<'_>,
    ) -> anyhow::Result<Self> {
        let mut to = Destination::new(folder, true, on_progress);
        to.pins = false;
        let keyspace = Keyspace::open(&Box::pin(reader.write_database(&mut plan, &to)).await?)?;
        let RestorePlan { manifest, warnings, inexact, .. } = plan;
        let warnings = warnings.into_iter().map(|warning| warning.text).chain(inexact).collect();
        let is_stored = !manifest.is_from_file() || !manifest.stored.encodings.is_empty();
        blocking(move || {
            let (mut objects, mut others) = (0, 0);
            let sizes = KeySizes::of(&keyspace, |record| {
                if names.iter().any(|it| record.key.starts_with(it.prefix().as_bytes())) {
                    objects += record.size;
                } else {
                    others += record.size;
                }
            })?;
            Ok(Self {
                sizes,
                names,
                is_kubernetes: objects > others,
                backup: is_stored.then_some(manifest.id),
                revision: manifest.revision,
                compact_revision: manifest.compact_revision,
                warnings,
            })
        })
        .await
    }

    /// Blocks.
    pub fn report(&mut self, question: &Question) -> anyhow::Result<Report> {
        let by = question.by.unwrap_or_else(|| question.next_level(self.is_kubernetes));
        let (totals, found) = self.group(question, by)?;
        let Totals { space, sizes: all, .. } = totals;
        let mut warnings = self.warnings.clone();
        warnings.extend(space.is_rebuilt().then(|| REBUILT.to_owned()));
        let size_in_use = space.size - space.free;
        Ok(Report {
            backup: self.backup,
            revision: self.revision,
            compact_revision: self.compact_revision,
            size: space.size,
            size_in_use,
            free_bytes: space.free,
            overhead_bytes: size_in_use.saturating_sub(all.bytes()),
            leases: space.leases,
            lease_bytes: space.lease_bytes,
            all,
            by,
            found,
            advice: Advice::all(&totals),
            warnings,
        })
    }

    fn group(&mut self, question: &Question, by: By) -> anyhow::Result<(Totals, SizeGroups)> {
        let names = &self.names;
        if by == By::Prefix {
            let mut groups = ByPrefix::new(&question.prefix, question.top);
            let totals = self.sizes.visit(|key, sizes| {
                if question.selects(names, key) {
                    groups.add(key, sizes);
                }
                Ok(())
            })?;
            return Ok((totals, groups.finish()));
        }
        let mut groups = ByName::new(question.top);
        let totals = self.sizes.visit(|key, sizes| {
            if !question.selects(names, key) {
                return Ok(());
            }
            let name = place(names, key).and_then(|place| match by {
                By::Namespace => place.namespace.map(Cow::from),
                By::Prefix | By::Resource => Some(place.resource()),
            });
            groups.add(name.unwrap_or_default().as_bytes(), sizes)
        })?;
        Ok((totals, groups.finish()?))
    }
}

impl Question {
    /// The grouping that says most about the selected keys.
    fn next_level(&self, is_kubernetes: bool) -> By {
        match (&self.resource, &self.namespace) {
            (Some(_), None) => By::Namespace,
            (None, Some(_)) => By::Resource,
            (None, None) if is_kubernetes && self.prefix.is_empty() => By::Resource,
            _ => By::Prefix,
        }
    }

    fn selects(&self, names: &[Names], key: &[u8]) -> bool {
        let is_resource = |wanted: &[u8]| {
            place(names, key).is_some_and(|place| place.resource().as_bytes() == wanted)
        };
        let is_namespace = |wanted: &[u8]| {
            place(names, key).and_then(|place| place.namespace).map(str::as_bytes) == Some(wanted)
        };
        key.starts_with(&self.prefix)
            && self.resource.as_deref().is_none_or(is_resource)
            && self.namespace.as_deref().is_none_or(is_namespace)
    }
}

fn place<'a>(names: &[Names], key: &'a [u8]) -> Option<Place<'a>> {
    names.iter().find_map(|names| names.place(key))
}
