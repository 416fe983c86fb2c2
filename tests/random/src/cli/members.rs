//! Restores the members of one cluster separately.
//!
//! After the first member, the store may grow. The second member is then restored in three ways: with the command that
//! the first has printed, with the same command as the first, and with the first's revision.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result};
use serde_json::Value;
use testbed::{eventually, member::Place};

use super::{
    advice::{SKIP_LEASED, Taste},
    etcd::{self, FIRST_TOKEN},
    leases::restored,
    program::{Call, Output, tool},
    selection::{Selection, Target},
    world::World,
};
use crate::{
    plan::{Between, Keys, Reason, Request},
    rules::Rule,
};

const PRINTED: &str = "printed";

impl World {
    pub async fn restore_members(&mut self, request: Request, between: Between) -> Result<bool> {
        let Some(selection) = self.select(request)? else { return Ok(false) };
        let folder = self.new_folder()?;
        let [one, other] = self.site.spare.clone();
        let members = [&one, &other].map(|it| format!("{}={}", it.name, it.peer_url)).join(",");
        let run = selection
            .restore_init(self, "run")
            .with("--initial-cluster", members)
            .with("--initial-cluster-token", self.name("token"));
        let first = self.insist(&for_member(run, &one, &folder), self.any_taste()).await?;
        if !first.is_ok() {
            self.judge(&selection, &first, &[]);
            return Ok(true);
        }
        self.judge_new_token(&first);
        self.judge_raised(&selection, &first, first.json["bumpedRevision"].as_i64());
        self.judge_against_earlier_runs(&selection, &first);
        let printed = self.printed_command(&first).await?;

        let has_changed = match between {
            Between::Nothing => false,
            Between::Write => self.write(1, 2).await?,
            Between::AddUser => self.add_user().await?,
            Between::GrantLease => self.live.client.lease_grant(3600, None).await.map(|_| true)?,
        };
        if has_changed {
            self.back_up(Keys::All, Reason::OnDemand, None, None).await?;
        }
        let mut ways =
            vec![("same", first.call.clone()), ("revision", self.pinned(&selection, &first))];
        ways.splice(..0, printed.map(|it| (PRINTED, it)));
        let mut compared = Vec::new();
        for (way, call) in ways {
            let pair = self.new_folder()?;
            let second = if way == PRINTED {
                self.call_printed(call.replace("--data-dir", pair.join(&other.name).display()))
                    .await?
            } else {
                self.call(&for_member(call, &other, &pair)).await?
            };
            if second.is_ok() && !compared.contains(&choice(&second)) {
                compared.push(choice(&second));
                tool(Command::new("cp").arg("-a").arg(folder.join(&one.name)).arg(&pair))?;
                self.compare_members(&pair, way, &selection, &first, &second).await?;
            }
            super::remove(&pair)?;
        }
        Ok(true)
    }

    /// The command for the other member. Only `--json` is added.
    async fn printed_command(&mut self, first: &Output) -> Result<Option<Call>> {
        let mut plain =
            first.call.clone().replace("--data-dir", self.new_folder()?.join("plain").display());
        plain.words.retain(|it| it != "--json");
        let output = self.call(&plain).await?;
        let mut lines = output.stdout.lines().chain(output.stderr.lines());
        let Some(flags) = lines.find_map(|it| it.trim().strip_prefix("etcd-restore-init run "))
        else {
            self.violate(Rule::EqualMembers, "unprinted", output);
            return Ok(None);
        };
        let words = tool(Command::new("sh").arg("-c").arg(format!(r"printf '%s\n' {flags}")))?;
        Ok(Some(words.lines().fold(Call::restore_init("run"), Call::set)))
    }

    /// Only a lock that has changed hands since the first member's restore may stop the command.
    async fn call_printed(&mut self, call: Call) -> Result<Output> {
        let output = self.insist(&call, Taste::SameData).await?;
        let has_moved = self.has_successor(self.ledger.current().saturating_sub(1));
        let is_explained = output.refusals.iter().all(|it| has_moved && it.contains(SKIP_LEASED));
        if !output.is_ok() || !is_explained {
            self.violate(Rule::Available, "printed", &output);
        }
        Ok(output)
    }

    /// The manual asks for the same revision, and for the same backup too if etcd has users.
    fn pinned(&self, selection: &Selection, first: &Output) -> Call {
        let call = first.call.clone();
        if matches!(selection.target, Target::Backup(_)) {
            return call;
        }
        let needs_backup =
            (self.site.has_passwords || self.has_added_user) && call.value("--backup").is_none();
        let call = call.replace("--at", &first.json["revision"]);
        call.with_some("--backup", needs_backup.then(|| first.text("backup")))
    }

    /// Starts both members in `folder`.
    async fn compare_members(
        &mut self,
        folder: &Path,
        way: &str,
        selection: &Selection,
        first: &Output,
        second: &Output,
    ) -> Result<()> {
        let places = self.site.spare.clone();
        let _processes = places.each_ref().map(|it| self.site.start(it, folder, FIRST_TOKEN));
        if cluster_id(folder, &places[0]).await != cluster_id(folder, &places[1]).await {
            if way == PRINTED || choice(first) == choice(second) {
                self.violate(
                    Rule::Available,
                    "members",
                    format!("they cannot join after {second}"),
                );
            }
            return Ok(());
        }
        let mut found = Vec::new();
        for place in &places {
            let look = async || {
                let mut client = self.site.connect(place, self.site.has_passwords).await?;
                etcd::disarm(&mut client).await?;
                let (revision, data) = etcd::read(&mut client, 0).await?;
                let users = etcd::users(&mut client).await?;
                let leases = etcd::leases(&mut client).await?;
                anyhow::Ok((revision, data, users, leases))
            };
            // On a busy machine the two may lose their leader, which fails a request.
            let answer = async || look().await.inspect_err(|error| println!("{error:#}")).ok();
            found.push(eventually("a restored member answers", answer).await);
        }
        let [one, other] = found.as_array().context("a member is missing")?;
        let aspects = [
            ("keys", one.1 != other.1),
            ("revision", one.0 != other.0),
            ("users", one.2 != other.2),
            ("leases", one.3 != other.3),
        ];
        if let Some((aspect, _)) = aspects.iter().find(|it| it.1) {
            let details = format!("they joined after {first}; {second}");
            self.violate(Rule::EqualMembers, &format!("{aspect}+{way}"), details);
        }
        if way == PRINTED {
            let mut states = self.states_with_revision(first);
            states.retain(|it| restored(&self.ledger[*it].data, first) == one.1);
            self.judge(selection, first, &states);
        }
        Ok(())
    }
}

fn for_member(call: Call, place: &Place, folder: &Path) -> Call {
    call.replace("--name", &place.name)
        .replace("--initial-advertise-peer-urls", &place.peer_url)
        .replace("--data-dir", folder.join(&place.name).display())
}

/// What a restore says that it has written.
fn choice(output: &Output) -> [Value; 4] {
    ["clusterUid", "backup", "revision", "bumpedRevision"].map(|it| output.json[it].clone())
}

/// From the member's log, because it answers no client without a quorum.
async fn cluster_id(folder: &Path, place: &Place) -> String {
    let log = folder.join(format!("{}.log", place.name));
    eventually("a restored member logs its cluster's ID", async || {
        let text = fs::read_to_string(&log).ok()?;
        let mut lines = text.lines().filter_map(|it| serde_json::from_str::<Value>(it).ok());
        let line = lines.find(|it| it["msg"] == "restarting local member")?;
        line["cluster-id"].as_str().map(str::to_owned)
    })
    .await
}
