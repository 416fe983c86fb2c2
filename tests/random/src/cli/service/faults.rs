//! Changes the inputs of the running service.

use std::{fs, process::Command, time::Instant};

use anyhow::{Result, ensure};
use etcd_client::{PutOptions, Txn, TxnOp};
use testbed::TIMEOUT;

use super::{
    cluster::Cluster,
    host::{KEY_FILE, new_key},
    plan::{Address, Feature, Harm, KeyChange, Signal},
    watch::POLL,
    world::{World, now},
};
use crate::{
    cli::{program::tool, store::files_by_age},
    ledger::{Origin, StateId, as_bytes},
    plan::{Part, Which, from_end},
};

/// More than a seed writes before its disaster, so that the abandoned history has the higher revisions.
const ABANDONED_WRITES: u8 = 20;
/// What an application writes at each first start.
const FIRST_WRITES: usize = 12;
/// Enough that an etcd with only the first writes lacks most keys.
const USER_WRITES: u8 = 40;

impl World {
    pub fn has_store(&self, which: Which) -> bool {
        which == Which::First || self.has(Feature::Copy)
    }

    pub fn change_key_file(&mut self, change: KeyChange) -> Result<bool> {
        let path = self.host.folder.join(KEY_FILE);
        if !self.host.is_encrypted || !path.exists() {
            return Ok(false);
        }
        self.note_fault();
        match change {
            KeyChange::Append => {
                self.host.write(KEY_FILE, &(fs::read_to_string(path)? + &new_key()?))?;
            }
            KeyChange::Overwrite => self.host.write(KEY_FILE, &new_key()?)?,
            KeyChange::Delete => fs::remove_file(path)?,
        }
        Ok(true)
    }

    pub async fn change_password(&mut self) -> Result<bool> {
        if !self.has(Feature::Passwords) || self.is_lost() {
            return Ok(false);
        }
        self.note_fault();
        let password = self.name("password");
        self.client().await?.user_change_password("root", &password).await?;
        self.host.password = Some(password);
        Ok(true)
    }

    pub async fn damage(&mut self, which: Which, part: Part, back: u8, harm: Harm) -> Result<bool> {
        let store = self.host.store(which).to_owned();
        let start = Instant::now();
        // The log and the copy get their first files a while after the start.
        let path = loop {
            if let Some(path) = from_end(&files_by_age(&store, part), back) {
                break path.clone();
            }
            if start.elapsed() > TIMEOUT {
                return Ok(false);
            }
            self.idle(POLL).await?;
        };
        // The service may just have deleted it.
        let Ok(mut bytes) = fs::read(&path) else { return Ok(false) };
        println!("{harm:?} {}", path.display());
        self.note_fault();
        let middle = bytes.len() / 2;
        match harm {
            Harm::Delete => fs::remove_file(path)?,
            Harm::Truncate => fs::write(path, &bytes[..middle])?,
            Harm::FlipAndVerify => {
                bytes[middle] ^= 0x80;
                fs::write(path, bytes)?;
                self.host.call(&self.host.on_store("verify", which).flag("--all")).await?;
            }
        }
        Ok(true)
    }

    pub fn empty(&mut self, which: Which) -> Result<bool> {
        let archives = self.host.store(which).join("v1");
        if !archives.exists() {
            return Ok(false);
        }
        self.note_fault();
        fs::rename(archives, self.new_path("unmounted"))?;
        Ok(true)
    }

    pub async fn readdress(&mut self, to: Address) -> Result<bool> {
        let which = if let Address::NewFolder(which) = to { which } else { Which::Second };
        if !self.has_store(which) {
            return Ok(false);
        }
        self.note_fault();
        let name = self.name("store");
        let first = self.host.store(Which::First);
        let parent = if to == Address::CopyInsideFirst { first } else { &self.host.folder };
        let path = parent.join(name);
        if to == Address::CopyLinksToFirst {
            std::os::unix::fs::symlink(first, &path)?;
        } else {
            fs::create_dir(&path)?;
        }
        self.host.stores[which as usize] = path;
        if which == Which::Second {
            self.host.passes_copy = to != Address::CopyUnset;
        }
        self.restart(Signal::Term).await
    }

    pub async fn lose_disks(&mut self, all: bool) -> Result<bool> {
        if self.stray.is_some() {
            return Ok(false);
        }
        self.note_fault();
        let count = if all { self.production.places.len() } else { 1 };
        let places = self.production.members.drain(..count).map(|it| it.place.clone()).collect();
        let mut stray = self.new_cluster(places, true)?;
        let key = self.name("/stray");
        let password = self.host.password.as_deref();
        stray.found(password).await?;
        stray.connect(password).await?.put(key, "value", None).await?;
        // One backup may come before the passwords are on.
        self.watch.backups_due += u64::from(password.is_some());
        self.stray = Some(stray);
        self.note_outage();
        Ok(true)
    }

    pub async fn replay_first_writes(&mut self) -> Result<bool> {
        if !self.is_predictable() {
            return Ok(false);
        }
        self.write(USER_WRITES).await?;
        if !self.has(Feature::ChangeLog) {
            self.back_up().await?;
        }
        self.await_window(self.ledger.current()).await?;
        self.stop(Signal::Term).await?;
        self.note_fault();
        self.production.kill();

        let mut stray = self.new_cluster(self.production.places.clone(), true)?;
        let password = self.host.password.as_deref();
        stray.found(password).await?;
        let mut client = stray.connect(password).await?;
        let lease = client.lease_grant(3600, None).await?.id();
        for id in self.lineage().into_iter().take(FIRST_WRITES) {
            let state = &self.ledger[id];
            // `write` also puts the keys of a transaction in alphabetical order.
            let written = state.data.iter().filter(|(_, it)| it.modified == state.revision);
            let puts = written.map(|(key, it)| {
                let options = (it.lease != 0).then(|| PutOptions::new().with_lease(lease));
                TxnOp::put(key.as_str(), as_bytes(&it.value), options)
            });
            client.txn(Txn::new().and_then(puts.collect::<Vec<_>>())).await?;
        }
        self.stray = Some(stray);
        // The first process must find the problem, and the second must not forget it.
        for _ in 0..2 {
            self.restart_during("UnrelatedEtcd", Signal::Kill).await?;
        }
        Ok(true)
    }

    pub async fn revert_disks(&mut self) -> Result<bool> {
        if self.stray.is_some() {
            return Ok(false);
        }
        self.note_fault();
        let saved = self.save_disks()?;
        self.write(3).await?;
        self.await_window(self.ledger.current()).await?;
        self.return_to(saved).await.map(|()| true)
    }

    pub async fn revert_machine(&mut self) -> Result<bool> {
        if self.stray.is_some() || self.rehearsal.is_some() {
            return Ok(false);
        }
        self.note_fault();
        let binaries = self.host.binaries.clone();
        let (store, saved_store) =
            (self.host.store(Which::First).to_owned(), self.new_path("saved"));
        self.stop(Signal::Term).await?;
        tool(Command::new("cp").arg("-aT").args([&store, &saved_store]))?;
        let saved = self.save_disks()?;
        self.start(&binaries).await?;
        self.write(ABANDONED_WRITES).await?;

        self.stop(Signal::Term).await?;
        fs::remove_dir_all(&store)?;
        fs::rename(saved_store, store)?;
        self.return_to(saved).await?;
        self.start(&binaries).await.map(|()| true)
    }

    fn save_disks(&mut self) -> Result<(Cluster, StateId)> {
        let copy = self.new_cluster(self.production.places.clone(), true)?;
        self.production.kill();
        tool(Command::new("cp").arg("-aT").args([&self.production.folder, &copy.folder]))?;
        self.production.start();
        self.note_outage();
        Ok((copy, self.ledger.current()))
    }

    async fn return_to(&mut self, (copy, state): (Cluster, StateId)) -> Result<()> {
        let began = now();
        self.production = copy;
        self.production.start();
        self.record(&mut self.client().await?, began, Origin::Continued(state)).await?;
        self.note_outage();
        self.watch.log_began = self.ledger.current();
        Ok(())
    }

    pub async fn rehearse(&mut self) -> Result<bool> {
        if self.rehearsal.is_some() {
            return Ok(false);
        }
        let mut spare = self.new_spare()?;
        if !self.fetch_into(&spare, self.printed_fetch(Which::First, "latest")).await?.is_ok() {
            return Ok(false);
        }
        let Some(mut client) = self.open(&mut spare).await? else { return Ok(false) };
        self.note_fault();
        client.put("/rehearsal", "value", None).await?;
        let call = self.host.writer("follow", spare.entry());
        self.rehearsal = Some((spare, self.host.spawn(&self.host.binaries, &call)?));
        Ok(true)
    }

    pub async fn write_v2(&mut self) -> Result<bool> {
        if !self.has(Feature::V2) || self.is_lost() {
            return Ok(false);
        }
        self.note_fault();
        let answer = self.production.v2("PUT").await?;
        ensure!(answer["node"].is_object(), "the v2 store answers {answer}");
        self.has_v2_key = true;
        Ok(true)
    }
}
