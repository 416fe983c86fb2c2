//! `fetch --files-to`: writes the attachments of a backup into a folder.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use archive::Error;
use archive::formats::layout::BackupId;
use archive::listing::catalogue::Listed;
use archive::restoring::attachments;
use archive_reader::{Backup, RestorePlan};
use bytes::Bytes;
use tempfile::NamedTempFile;

use crate::reading::opened::Opened;
use crate::terminal::output;

/// The attachments of one backup, checked against the folder that will get them.
pub(super) struct Extraction {
    pub(super) backup: BackupId,
    pub(super) names: Vec<String>,
    folder: PathBuf,
    /// The files that the folder does not have yet.
    new: Vec<(PathBuf, Bytes)>,
}

impl Extraction {
    /// Writes nothing. `allows_fewer` accepts a backup that was stored without some of its files.
    pub(super) async fn prepare(
        opened: &Opened,
        plan: &RestorePlan,
        folder: &Path,
        allows_fewer: bool,
    ) -> anyhow::Result<Self> {
        let backup = plan.manifest.id;
        let store = opened.store.as_deref().context("a snapshot file has no attachments")?;
        let files = match attachments::read(store, &plan.manifest).await {
            Ok(Some(files)) => files,
            Ok(None) => return Err(refusal(opened, plan, "has no attachments").await),
            Err(error @ (Error::NotFound(_) | Error::Damaged { .. })) => {
                let problem = format!("has lost its attachments ({error})");
                return Err(refusal(opened, plan, &problem).await);
            }
            Err(error) => return Err(error.into()),
        };
        if let Some(problem) = files.problem() {
            let problem = format!("lacks some attachments ({problem})");
            if !allows_fewer {
                let problem = format!("{problem}; to write the others, pass --allow-inexact");
                return Err(refusal(opened, plan, &problem).await);
            }
            output::warn(format!("backup {backup} {problem}"));
        }
        let mut new = Vec::new();
        for (name, content) in files.contents() {
            let path = folder.join(name.as_str());
            if !is_there(&path, content)? {
                new.push((path, content.clone()));
            }
        }
        let names = files.names().map(str::to_owned).collect();
        Ok(Self { backup, names, folder: folder.to_owned(), new })
    }

    pub(super) fn write(&self) -> anyhow::Result<Created> {
        let mut created = Created::default();
        for (path, content) in &self.new {
            created
                .add(path, content)
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(created)
    }

    pub(super) fn summary(&self) -> String {
        let names = if self.names.is_empty() { "none".to_owned() } else { self.names.join(", ") };
        format!("{}: attachments in {}: {names}", self.backup, self.folder.display())
    }
}

/// An error that names the newest other backup with all its attachments.
async fn refusal(opened: &Opened, plan: &RestorePlan, problem: &str) -> anyhow::Error {
    let id = plan.manifest.id;
    let is_complete = |one: &Backup| {
        one.id != id
            && one.archive.namespace() == plan.archive.namespace()
            && one.archive.cluster() == plan.archive.cluster()
            && one.attachments.as_ref().is_some_and(|attached| attached.missing.is_empty())
            && one.listed.as_ref().is_some_and(Listed::has_attachments)
    };
    let catalog = Box::pin(opened.reader.catalog()).await.unwrap_or_default();
    let other = catalog.backups.iter().find(|one| is_complete(one));
    let other = other.map(|one| format!(", and get the files with `fetch {} --files-to`", one.id));
    anyhow!(
        "backup {id} {problem}. Leave out --files-to to fetch only its data{}",
        other.unwrap_or_default()
    )
}

/// Whether the file exists with this content. Fails if something else has its name.
fn is_there(path: &Path, content: &[u8]) -> anyhow::Result<bool> {
    let unreadable = || format!("cannot read {}", path.display());
    match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        found => found.with_context(unreadable)?,
    };
    let has_size =
        |it: fs::Metadata| it.is_file() && usize::try_from(it.len()) == Ok(content.len());
    if path.metadata().is_ok_and(has_size) && fs::read(path).with_context(unreadable)? == content {
        return Ok(true);
    }
    bail!(
        "{} already exists and differs from the attachment; move it away, or pass another folder to --files-to",
        path.display()
    )
}

/// What this run has created. It is removed on drop, so that a failed or interrupted `fetch` leaves no keys behind.
#[derive(Default)]
#[must_use]
pub(super) struct Created {
    files: Vec<PathBuf>,
    /// Parents come first.
    folders: Vec<PathBuf>,
}

impl Created {
    pub(super) fn keep(mut self) {
        self.files.clear();
        self.folders.clear();
    }

    /// The file appears whole or not at all, with mode 0600, and replaces nothing.
    fn add(&mut self, path: &Path, content: &[u8]) -> io::Result<()> {
        let folder = path.parent().unwrap_or(path);
        self.add_folder(folder)?;
        let mut file = NamedTempFile::new_in(folder)?;
        file.write_all(content)?;
        file.as_file().sync_all()?;
        file.persist_noclobber(path)?;
        self.files.push(path.to_owned());
        File::open(folder)?.sync_all()
    }

    fn add_folder(&mut self, folder: &Path) -> io::Result<()> {
        let mut path = PathBuf::new();
        for component in folder.components() {
            path.push(component);
            match DirBuilder::new().mode(0o700).create(&path) {
                Ok(()) => self.folders.push(path.clone()),
                Err(_) if path.is_dir() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Drop for Created {
    fn drop(&mut self) {
        for file in &self.files {
            if let Err(error) = fs::remove_file(file) {
                output::warn(format!(
                    "cannot remove {} ({error}); delete it yourself",
                    file.display()
                ));
            }
        }
        for folder in self.folders.iter().rev() {
            // A folder stays if somebody else has put a file into it.
            drop(fs::remove_dir(folder));
        }
    }
}
