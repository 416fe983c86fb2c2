//! Repeats a plan's reads with a user's mishaps. Like all probes, these use a copy of the store.

use std::fs;

use anyhow::Result;

use super::{folders::remove, program::ABORTED, selection::Selection, world::World};
use crate::{
    plan::{Request, Which},
    rules::Rule,
};

impl World {
    /// Reads `latest` from a folder that is too deep, and with CR line ends in the key file.
    pub async fn probe_wrong_input(&mut self, store: Which) -> Result<()> {
        let Some(selection) = self.select(Request { store, ..Request::default() })? else {
            return Ok(());
        };
        if !self.copy_for_probes(store)? {
            return Ok(());
        }
        let keys = selection.sidecar(self, "keys");
        let right = self.probe(keys.clone()).await?;
        if !right.is_ok() {
            return Ok(());
        }
        let copy = self.probed_store();
        let deeper = copy.join(["v1", "v1/_", "v1/_/kv"][self.step % 3]);
        let output =
            self.call_unscanned(&keys.clone().replace("--store", deeper.display())).await?;
        if !output.stderr.contains(&format!("`{}`", copy.display())) {
            self.violate(Rule::Explained, "folder", output);
        }

        let Some(file) = selection.keys.file() else { return Ok(()) };
        let converted = self.folder.join("key-with-cr.txt");
        fs::write(
            &converted,
            format!("# keys\n{}", fs::read_to_string(file)?).replace('\n', "\r"),
        )?;
        fs::set_permissions(&converted, file.metadata()?.permissions())?;
        let output = self.probe(keys.replace("--key-file", converted.display())).await?;
        if output.json != right.json {
            self.violate(Rule::Available, "line-ends", output);
        }
        Ok(())
    }

    /// A drill's folder has the decrypted database, so the next drill must remove that of a killed one.
    pub async fn probe_killed_drill(&mut self, selection: &Selection) -> Result<()> {
        if !self.copy_for_probes(selection.request.store)? {
            return Ok(());
        }
        let folder = self.folder.join("drills");
        fs::create_dir(&folder)?;
        let drill = selection
            .restore_init(self, "drill")
            .replace("--from", self.probed_store().display())
            .variable("TMPDIR", folder.to_str());
        if self.call_unscanned(&drill.clone().kill_at(Some("workspace"))).await?.code == ABORTED {
            self.call_unscanned(&drill).await?;
            if let Some(entry) = fs::read_dir(&folder)?.next() {
                self.violate(Rule::Access, "drill", format!("{} is left", entry?.path().display()));
            }
        }
        remove(&folder)
    }
}
