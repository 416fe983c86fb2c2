//! Single backups, and imports.

use std::{fs, io::Read};

use anyhow::Result;

use super::{
    etcd,
    keyring::Held,
    marker::MARKER,
    program::{ABORTED, Call, Output},
    warnings::Concern,
    world::{Extras, World},
};
use crate::{
    plan::{Alarm, Feature, Keys, Reason, Which},
    rules::Rule,
};

impl World {
    pub async fn back_up(
        &mut self,
        choice: Keys,
        reason: Reason,
        alarm: Option<Alarm>,
        kill_at: Option<&str>,
    ) -> Result<bool> {
        let is_plain =
            (choice, reason, alarm, kill_at) == (Keys::All, Reason::OnDemand, None, None);
        if is_plain && self.follower.is_some() && self.config.has(Feature::Serve) {
            return self.ask_for_backup().await;
        }
        // The operator's `serve` has a UID that `once` does not know.
        self.has_mixed_uids |= self.config.has(Feature::Serve);
        let keys = self.keyring.hold_to_write(choice)?;
        let before = self.store(Which::First).contents.clone();
        let once = |world: &Self| {
            let call = world.writer("once", choice, &keys).flag("--json").kill_at(kill_at);
            call.flag_if(reason == Reason::Scheduled, "--reason=scheduled")
                .flag_if(reason == Reason::Final, "--reason=final")
        };
        let extras = Extras { users: etcd::users(&mut self.live.client).await?, alarm };
        etcd::raise(&mut self.live.client, alarm).await?;
        let mut output = self.call(&once(self)).await?;
        // After a stored backup, that flag is from a warning about the earlier etcd.
        let asks_for_uid = |output: &Output| {
            !output.is_ok() && !output.json["id"].is_string() && output.stderr.contains("--uid")
        };
        if asks_for_uid(&output) && self.has_other_history() {
            self.uid = Some(self.name("advised"));
            output = self.call(&once(self)).await?;
        }
        etcd::disarm(&mut self.live.client).await?;

        // The backup is stored without a file that cannot be read.
        let lacks_file = self.attaches(&keys) && self.attachments.is_incomplete();
        let has_result = output.json["id"].is_string() || output.json["unchanged"] == true;
        let is_stored_anyway = lacks_file && has_result;
        if !output.is_ok() && !is_stored_anyway {
            let has_cause = output.code == ABORTED || alarm.is_some() || self.may_refuse(&keys);
            if !has_cause || asks_for_uid(&output) {
                self.unavailable("once", Which::First, &output);
            }
            return Ok(true);
        }
        let store = self.store(Which::First);
        let current = self.ledger.original(self.ledger.current());
        let stored = store.contents.backups().into_iter().rfind(|it| {
            let is_named = reason == Reason::Scheduled || it.id() == Some(output.text("id"));
            let is_good = it.is_intact || (reason == Reason::Scheduled && store.is_unverified);
            let is_current = self.ledger.original(it.state) == current;
            is_named && is_good && is_current && keys.opens(it.key.as_ref())
        });
        let Some(stored) = stored.cloned() else {
            self.violate(Rule::Whole, "once", format!("no good backup is stored, but {output}"));
            return Ok(true);
        };
        if before.files.contains(&stored.path) {
            return Ok(true);
        }
        if stored.id() == Some(output.text("id")) {
            self.taken.insert(output.text("id").to_owned(), extras);
            // A scheduled backup may turn out to be one that the follower has just taken.
            if self.attaches(&keys) && reason != Reason::Scheduled {
                self.attachments.promise(output.text("id"));
                if !stored.has_files || lacks_file && output.is_ok() {
                    self.violate(Rule::Whole, "attach", format!("a file is missing, but {output}"));
                }
            }
        }
        self.judge_drop(&output, &keys, &before, &stored);
        let was_encrypted = before.backups().last().is_some_and(|it| it.key.is_some());
        if was_encrypted
            && keys.is_empty()
            && choice != Keys::Declined
            && !output.warns_of(Concern::Unencrypted)
        {
            let details = format!("an unencrypted backup follows an encrypted one, but {output}");
            self.violate(Rule::Access, "once", details);
        }
        if alarm.is_none() {
            self.check_seeded(&keys).await?;
        }
        Ok(true)
    }

    async fn ask_for_backup(&mut self) -> Result<bool> {
        let status = self.site.certificates.post(self.site.sidecar[0], "/v1/backupnow").await;
        println!("POST /v1/backupnow: {status:?}");
        self.scan()?;
        let Some(follower) = &mut self.follower else { return Ok(false) };
        let has_ended = follower.child.try_wait()?.is_some();
        let keys = follower.keys.clone();
        let current = self.ledger.original(self.ledger.current());
        let backups = self.store(Which::First).contents.backups();
        let is_stored = backups.iter().any(|it| self.ledger.original(it.state) == current);
        match status {
            Ok(200) if is_stored => {}
            Ok(200) => self.violate(Rule::Whole, "backupnow", "no backup is stored after 200"),
            _ if has_ended || status.is_err() || self.may_refuse(&keys) => {}
            _ => self.violate(Rule::Available, "backupnow", format!("{status:?}")),
        }
        Ok(true)
    }

    /// A command that writes the running etcd's data to the first store.
    pub fn writer(&self, command: &str, choice: Keys, keys: &Held) -> Call {
        let call = self.site.pass(keys.pass(self.on_store(command, Which::First)));
        let call = if self.attaches(keys) { self.attachments.pass(call) } else { call };
        call.with_some("--uid", self.uid.as_ref())
            .flag_if(choice == Keys::Declined, "--no-encryption")
    }

    /// Attachments need a key.
    fn attaches(&self, keys: &Held) -> bool {
        self.config.has(Feature::Attachments) && !keys.is_empty()
    }

    /// Whether the manual gives a writer a reason to refuse: the store, a missing key, or another history.
    pub fn may_refuse(&self, keys: &Held) -> bool {
        self.cannot_write(keys) || self.has_other_history()
    }

    pub fn cannot_write(&self, keys: &Held) -> bool {
        let store = self.store(Which::First);
        let mut objects = store.contents.objects.iter();
        let lacks_key = objects.any(|it| it.key.is_some() && !keys.opens(it.key.as_ref()));
        !store.is_writable() || lacks_key
    }

    fn has_other_history(&self) -> bool {
        let own = self.ledger.branch(self.ledger.current());
        self.store(Which::First)
            .contents
            .objects
            .iter()
            .any(|it| self.ledger.branch(it.state) != own)
    }

    /// Looks for values in the folders of encrypted objects.
    pub fn check_encryption(&mut self, earlier_files: &[String]) {
        let store = self.store(Which::First);
        let encrypted = store.contents.objects.iter().filter(|it| it.key.is_some());
        let folders: Vec<_> =
            encrypted.filter_map(|it| Some(it.path.rsplit_once('/')?.0)).collect();
        let has_marker = |path: &&String| {
            let mut bytes = fs::read(store.cluster().join(path)).unwrap_or_default();
            let packed = bytes.clone();
            // What is not gzip adds nothing.
            flate2::read::MultiGzDecoder::new(&packed[..]).read_to_end(&mut bytes).ok();
            String::from_utf8_lossy(&bytes).contains(MARKER)
        };
        let new = store.contents.files.iter().filter(|it| !earlier_files.contains(it));
        let mut beside = new.filter(|path| folders.iter().any(|it| path.starts_with(it)));
        if let Some(path) = beside.find(has_marker).cloned() {
            self.violate(Rule::Access, "encryption", format!("{path} contains a value"));
        }
    }

    /// Imports the newest snapshot file under a new name, and reads it back.
    pub async fn import(&mut self) -> Result<bool> {
        let Some(snapshot) = self.snapshots.last().cloned() else { return Ok(false) };
        let keys = self.keyring.hold(Keys::All)?;
        let name = self.name("imported");
        let store = self.store(Which::First).path.display().to_string();
        let on_import = |command| {
            let call = Call::sidecar(command).with("--store", &store).with("--cluster", &name);
            keys.pass(call).flag("--json")
        };
        let import = Call { input: snapshot.bytes, ..on_import("import").flag("-") };
        let output = self.call(&import).await?;
        if !output.is_ok() {
            if self.store(Which::First).is_writable() && snapshot.extras.alarm.is_none() {
                self.violate(Rule::Available, "import", &output);
            }
            return Ok(true);
        }
        let output = self.call(&on_import("keys")).await?;
        if !output.is_ok() || !self.states_with_keys(&output).contains(&snapshot.state) {
            self.violate(Rule::Exact, "import", format!("the keys differ from the file: {output}"));
        }
        Ok(true)
    }
}
