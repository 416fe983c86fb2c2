//! The files that `--attach` stores with each backup, and `fetch --files-to`.

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use anyhow::Result;

use super::{
    advice::Taste,
    attached_files::{Files, REQUIRED, STORED, read},
    contents::Object,
    program::Output,
    selection::{Selection, Target},
    store::Store,
    warnings::Concern,
    world::World,
};
use crate::{
    plan::{Feature, FileChange, Request},
    rules::Rule,
};

impl World {
    pub fn change_file(&mut self, change: FileChange) -> Result<bool> {
        if !self.config.has(Feature::Attachments) {
            return Ok(false);
        }
        self.attachments.change(change)
    }

    /// Whether a backup was stored with attachments that are no longer as they were written.
    pub fn has_lost_files(&self, store: &Store, backup: &Object) -> bool {
        let path = Path::new(&backup.path).with_file_name(STORED).display().to_string();
        backup.has_files && !self.catalog.is_intact(&store.cluster(), &path)
    }

    pub async fn fetch_files(
        &mut self,
        request: Request,
        with_data: bool,
        is_occupied: bool,
    ) -> Result<bool> {
        let selection = self.select(request)?;
        let Some(selection) = selection.filter(|_| self.config.has(Feature::Attachments)) else {
            return Ok(false);
        };
        let folder = self.new_folder()?;
        if is_occupied {
            fs::create_dir_all(folder.join(REQUIRED).with_file_name(""))?;
            fs::write(folder.join(REQUIRED), "the user's own file")?;
        }
        let before = read(&folder)?;
        let mut call = selection.sidecar(self, "fetch").with("--files-to", folder.display());
        // These are about the database.
        call.words.retain(|it| with_data || !it.starts_with("--skip-leased"));
        let call = call.with_some("--output", with_data.then_some("fetched.db"));
        let output = self.insist(&call.flag_if(with_data, "--force"), Taste::SameData).await?;

        let mut written = read(&folder)?;
        let is_kept = before.iter().all(|(name, text)| written.remove(name).as_ref() == Some(text));
        if !is_kept || !output.is_ok() && !written.is_empty() {
            self.violate(Rule::Unchanged, "files", format!("the folder has changed: {output}"));
        } else if output.is_ok() {
            self.judge_files(&folder, &written, &output)?;
            if with_data {
                self.judge(&selection, &output, &self.states_with_revision(&output));
            }
        } else if !is_occupied && self.has_all_files(&selection) {
            self.judge(&selection, &output, &[]);
        }
        Ok(true)
    }

    fn judge_files(&mut self, folder: &Path, written: &Files, output: &Output) -> Result<()> {
        let is_right = match self.attachments.promised.get(output.text("id")) {
            Some(promised) => promised == written,
            None => self.attachments.versions.contains(written),
        };
        if !is_right {
            self.violate(Rule::Exact, "files", format!("it wrote {written:?}: {output}"));
        } else if !written.contains_key(REQUIRED) && !output.accepts(Concern::MissingFiles) {
            self.violate(Rule::Whole, "files", format!("{REQUIRED} is missing, but {output}"));
        }
        for name in written.keys() {
            let mode = fs::metadata(folder.join(name))?.permissions().mode() & 0o777;
            if mode != 0o600 {
                self.violate(Rule::Access, "files", format!("{name} has mode {mode:o}"));
            }
        }
        Ok(())
    }

    /// Whether every backup that the command could choose has all its attachments.
    fn has_all_files(&self, selection: &Selection) -> bool {
        let store = self.store(selection.request.store);
        let backups = match &selection.target {
            Target::Backup(backup) => vec![backup],
            _ => [selection.contents.backups(), store.contents.backups()].concat(),
        };
        self.attachments.versions.iter().all(|it| it.contains_key(REQUIRED))
            && backups.iter().all(|it| it.has_files && !self.has_lost_files(store, it))
    }
}
