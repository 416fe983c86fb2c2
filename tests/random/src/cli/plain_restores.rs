//! Restores a file with `etcdutl snapshot restore` and none of its options for revisions, as distributions do.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use etcd_client::Client;

use super::{
    advice::Taste,
    etcd::{self, FIRST_TOKEN},
    leases,
    program::{Output, tool},
    selection::Selection,
    world::World,
};
use crate::{
    ledger::{Origin, StateId},
    plan::{Bump, Request, Style, from_end},
    rules::Rule,
};

const FILE: &str = "plain.db";

impl World {
    pub async fn roll_back(&mut self, index: u8, same_id: bool, writes: u8) -> Result<bool> {
        let Some(snapshot) = from_end(&self.snapshots, index).cloned() else { return Ok(false) };
        fs::write(self.folder.join(FILE), &snapshot.bytes)?;
        let folder = self.restore_plainly(same_id)?;
        self.take_over(&folder).await?;
        // etcdutl keeps the alarms of a snapshot, and the product has no part in this restore.
        etcd::disarm(&mut self.live.client).await?;
        self.record(0, Origin::Continued(snapshot.state)).await?;
        self.write(writes, index.into()).await
    }

    pub async fn fetch_bumped(
        &mut self,
        request: Request,
        bump: Bump,
        takes_over: bool,
        same_id: bool,
    ) -> Result<bool> {
        let Some(selection) = self.select(request)? else { return Ok(false) };
        let call = selection.sidecar(self, "fetch").with("--output", FILE).flag("--force");
        let call = match bump {
            Bump::Auto => call.flag_if(request.style == Style::Saved, "--bump-revision=auto"),
            Bump::By(number) => call.with("--bump-revision", number),
            Bump::Keep => call.flag("--keep-revisions"),
        };
        let output =
            self.insist(&call, if takes_over { Taste::SameData } else { self.any_taste() }).await?;
        if !output.is_ok() {
            self.judge(&selection, &output, &[]);
            return Ok(true);
        }
        let folder = self.restore_plainly(same_id)?;
        let states = if takes_over {
            self.take_over(&folder).await?;
            let mut client = self.live.client.clone();
            let states = self.inspect_bumped(&mut client, &selection, &output).await?;
            let origin = states.last().map_or(Origin::Empty, |it| Origin::Continued(*it));
            self.record(0, origin).await?;
            states
        } else {
            let place = &self.site.spare[0];
            let _process = self.site.start(place, &folder, FIRST_TOKEN);
            let mut client = self.site.connect(place, self.site.has_passwords).await?;
            self.inspect_bumped(&mut client, &selection, &output).await?
        };
        self.judge(&selection, &output, &states);
        self.judge_restored_leases(&selection, &output, &states);
        Ok(true)
    }

    /// Returns the folder that has the new data directory.
    fn restore_plainly(&mut self, same_id: bool) -> Result<PathBuf> {
        let token = if same_id { FIRST_TOKEN.to_owned() } else { self.name("token") };
        let folder = self.new_folder()?;
        let place = &self.site.live;
        let mut etcdutl = Command::new(self.site.version().program("etcdutl"));
        etcdutl.args(["snapshot", "restore"]).arg(self.folder.join(FILE));
        etcdutl.arg("--data-dir").arg(folder.join(&place.name));
        etcdutl.args(["--name", &place.name, "--initial-cluster-token", &token]);
        etcdutl.args(["--initial-advertise-peer-urls", &place.peer_url]);
        etcdutl.args(["--initial-cluster", &format!("{}={}", place.name, place.peer_url)]);
        println!("$ {etcdutl:?}");
        tool(&mut etcdutl)?;
        Ok(folder)
    }

    async fn take_over(&mut self, folder: &Path) -> Result<()> {
        self.hand_over(folder.into()).await?;
        self.start_live(FIRST_TOKEN, self.site.has_passwords).await
    }

    /// Checks the revisions of a restored etcd, and returns the states that have its keys and the reported revision.
    async fn inspect_bumped(
        &mut self,
        client: &mut Client,
        selection: &Selection,
        output: &Output,
    ) -> Result<Vec<StateId>> {
        self.disarm_as_told(client, output).await?;
        let (revision, data) = etcd::read(client, 0).await?;
        let mut states = self.states_with_revision(output);
        states.retain(|it| leases::restored(&self.ledger[*it].data, output) == data);

        let restored = output.json["revision"].as_i64().unwrap_or_default();
        if output.call.has("--keep-revisions") {
            if revision != restored {
                self.violate(
                    Rule::Exact,
                    "kept",
                    format!("etcd has revision {revision}: {output}"),
                );
            }
            return Ok(states);
        }
        let number = output.call.value("--bump-revision").and_then(|it| it.parse::<i64>().ok());
        let is_as_asked = number.map_or(revision > restored, |it| revision == restored + it);
        if !is_as_asked || output.json["bumpedRevision"] != revision {
            self.violate(Rule::Exact, "bump", format!("etcd has revision {revision}: {output}"));
        }
        // A watch from before the restore must be cancelled.
        if etcd::read(client, revision - 1).await.is_ok() {
            self.violate(Rule::Exact, "bump+compaction", format!("it is not compacted: {output}"));
        }
        self.judge_raised(selection, output, Some(revision));
        Ok(states)
    }
}
