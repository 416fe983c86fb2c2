//! `serve --standalone`, which must follow etcd through restores that nobody tells it about.
//!
//! A quarter of the seeds run `serve --standalone`, and with `--standalone` all of them do. A third of these have no
//! change log. The other features and operations stay, and etcd is often restored without notice: by
//! `etcd-restore-init`, or by a plain `etcdutl snapshot restore`, with the first cluster ID or a new one.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Protected` | Within a minute of a start or a restore, `/status` shows a backup of the running etcd, its log and its copy. From then on, `latest` in both stores is a state that no restore has undone. If etcd has started empty in the place of one with keys, `fetch` refuses |
//! | `Available` | At that point, the last state of each earlier archive can be read with `--uid`. Another history in the store is no cause to refuse |
//! | `Retained` | An earlier archive keeps a backup. It keeps its last state for `changeLog.keep` after the restore |
//! | `Untouched` | etcd's keys, revision, compaction, leases, users, alarms, members and database file change only through the tester or `put-back` |
//!
//! A store is exempt from `Protected` while it refuses writes, has been damaged, or has data that the program has no
//! key for. Without a log, a restore need not be noticed if it keeps the cluster ID and at least the revision of the
//! newest backup.

use std::{
    collections::BTreeSet,
    fs,
    os::unix::fs::MetadataExt,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use testbed::TIMEOUT;

use super::{
    advice::Taste,
    contents::Object,
    etcd,
    follower::{GRACE, KEEP_HOURS, MAX_LOSS},
    http,
    keyring::Held,
    program::Call,
    upkeep::opens_all,
    world::{Protected, World},
};
use crate::{
    ledger::Origin,
    plan::{Feature, Keys, Which},
    rules::Rule,
};

/// Named descriptions of everything that a client can change in etcd.
pub type Aspects = Vec<(&'static str, String)>;

impl World {
    pub fn standalone(&self, choice: Keys, keys: &Held) -> Result<Call> {
        let mut policy = json!({"backupIntervalInSecond": 3600, "maxBackups": 2});
        policy["changeLog"] = if self.config.has_log() {
            json!({"maxLoss": MAX_LOSS, "keep": format!("{KEEP_HOURS}h")})
        } else {
            json!({"enabled": false})
        };
        let path = self.folder.join("policy.json");
        fs::write(&path, self.spelling().policy(&policy)?)?;
        let copy = self.config.has(Feature::Copy).then(|| self.store(Which::Second).url());
        let call = self.writer("serve", choice, keys).flag("--standalone");
        let call = call.with("--policy", path.display()).with_some("--copy-to", copy);
        Ok(call.with("--health-listen", self.site.sidecar[1]))
    }

    /// After a start or a restore, waits until the program protects the running etcd, and reads what it has stored.
    pub async fn await_protection(&mut self) -> Result<()> {
        let Some(follower) = &self.follower else { return Ok(()) };
        let keys = follower.keys.clone();
        let last = follower.protected.as_ref().map(|it| (it.uid.clone(), it.branch));
        let branch = self.ledger.branch(self.ledger.current());
        let is_known = last.as_ref().is_some_and(|it| it.1 == branch);
        if is_known || !self.store(Which::First).is_writable() {
            return Ok(());
        }
        let last = last.map(|it| it.0);
        let id = self.live.client.status().await?.header().context("no header")?.cluster_id();
        // Without a log, only another cluster ID or a lower revision shows a restore before the next backup.
        let can_notice =
            self.config.has_log() || !last.as_ref().is_some_and(|it| self.fits(it, id));
        let start = Instant::now();
        let mut moved_at = None;
        let (status, stores) = loop {
            // The status comes first, so that the stores have at least what it says.
            let status = http::json(self.site.sidecar[1], "GET /status").await.unwrap_or_default();
            if self.has_exited()? {
                return Ok(());
            }
            self.scan()?;
            let uid = status["uid"].as_str();
            let has_moved = uid != last.as_deref();
            let stores = self.sound_stores(&keys);
            let says_so =
                uid.is_some_and(|it| self.fits(it, id)) && self.protects(&status, &stores);
            if !can_notice && !has_moved {
                break (status, Vec::new());
            }
            // Until the program has noticed a restore, its status is about the etcd before.
            let is_stale =
                stores.iter().any(|it| !self.ends_in_present_history(*it) || !self.is_caught_up());
            // In an archive that it has used before, the status names old backups until the first new one begins.
            if has_moved && status["ready"] == true {
                moved_at.get_or_insert_with(Instant::now);
            }
            let is_firm = moved_at.is_some_and(|time| time.elapsed() > GRACE);
            if says_so && (!is_stale || is_firm) {
                break (status, stores);
            }
            let is_excused = stores.is_empty() && start.elapsed() > GRACE;
            if is_excused || start.elapsed() > TIMEOUT {
                println!("it does not protect this etcd, and is stopped: {status}");
                if !is_excused {
                    self.violate(Rule::Protected, "resumed", format!("the status is {status}"));
                }
                return self.stop_following(true).await.map(drop);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        };
        println!("waited {:.1?} for the status {status}", start.elapsed());
        let uid = status["uid"].as_str().map(str::to_owned).or(last).unwrap_or_default();
        for which in stores {
            self.read_histories(which, &keys, &uid).await?;
        }
        if let Some(follower) = &mut self.follower {
            follower.protected = Some(Protected { uid, branch });
        }
        Ok(())
    }

    /// Whether a backup of the running etcd, which has this cluster ID, would be the newest one of a UID.
    fn fits(&self, uid: &str, id: u64) -> bool {
        let revision = self.ledger[self.ledger.current()].revision;
        let backups = self.store(Which::First).contents.backups();
        let is_higher = |it: &&Object| it.uid == uid && self.ledger[it.state].revision > revision;
        uid.starts_with(&format!("etcd-{id:016x}")) && !backups.iter().any(is_higher)
    }

    /// The stores that give the program no excuse. The copy needs the first store.
    pub fn sound_stores(&self, keys: &Held) -> Vec<Which> {
        let is_sound = |which: &Which| {
            let store = self.store(*which);
            let is_used = *which == Which::First || self.config.has(Feature::Copy);
            is_used && store.is_writable() && !store.is_tampered && opens_all(keys, &store.contents)
        };
        [Which::First, Which::Second].into_iter().take_while(is_sound).collect()
    }

    /// Whether the status says that these stores are up to date.
    fn protects(&self, status: &Value, stores: &[Which]) -> bool {
        let sidecar = &status["sidecar"];
        let newest = &sidecar["recentBackup"]["id"];
        let is_idle = sidecar["running"].is_null() && sidecar["failing"].is_null();
        let has_log = !self.config.has_log() || !sidecar["log"]["since"].is_null();
        let copied = sidecar["protection"]["copy"]["backups"].as_array();
        let is_copied = copied.is_some_and(|it| it.contains(newest));
        // It is not ready until the copy has a backup.
        let is_complete = match (self.config.has(Feature::Copy), stores.contains(&Which::Second)) {
            (false, _) => status["ready"] == true,
            (true, true) => status["ready"] == true && is_copied,
            (true, false) => !sidecar["lastSuccess"].is_null(),
        };
        !newest.is_null() && is_idle && has_log && is_complete
    }

    fn ends_in_present_history(&self, which: Which) -> bool {
        self.store(which).contents.latest().is_some_and(|it| self.ledger.leads_to_present(it))
    }

    /// Reads `latest`, and the end of each history that a restore has undone.
    async fn read_histories(&mut self, which: Which, keys: &Held, own: &str) -> Result<()> {
        // The program may still be copying or deleting.
        while !self.copy_for_probes(which)? {}
        let call = keys.pass(self.on_store("keys", which)).flag("--json");
        let output = self.probe_insisting(call.clone(), Taste::SameData).await?;
        let states = self.states_with_keys(&output);
        let is_present = states.iter().any(|it| self.ledger.leads_to_present(*it));
        // Backups under a UID of the user's choice may be of another cluster.
        let may_refuse = self.has_alarm(which)
            || self.store(which).contents.objects.iter().any(|it| !it.uid.starts_with("etcd-"));
        let is_right = if output.is_ok() { is_present } else { may_refuse };
        if !is_right {
            let details = format!("the {which:?} store gives states {states:?}: {output}");
            self.violate(Rule::Protected, "latest", details);
        } else if self.has_displaced_data(which) {
            self.await_refusal(which, keys).await?;
        }

        let contents = self.store(which).contents.clone();
        let others: BTreeSet<_> = contents.objects.iter().map(|it| &it.uid).collect();
        for uid in others.into_iter().filter(|it| *it != own) {
            let objects: Vec<_> = contents.objects.iter().filter(|it| it.uid == *uid).collect();
            let Some(last) = objects.last().map(|it| it.state) else { continue };
            // A revision of several histories needs `--backup`.
            let branch = self.ledger.branch(last);
            let is_mixed = objects.iter().any(|it| self.ledger.branch(it.state) != branch);
            let reach = contents.reach_with(&self.ledger, |it| it.uid == *uid && it.is_intact);
            if is_mixed || !reach.all.contains(&self.ledger.original(last)) {
                continue;
            }
            let at = call.clone().with("--uid", uid).with("--at", self.ledger[last].revision);
            let output = self.probe_insisting(at, Taste::SameData).await?;
            let is_read = output.is_ok() && self.states_with_keys(&output).contains(&last);
            if !is_read && !self.has_alarm(which) {
                let details = format!("state {last} of {uid} in the {which:?} store: {output}");
                self.violate(Rule::Available, "undone", details);
            }
        }
        Ok(())
    }

    /// Whether the running etcd has started empty, in the place of one whose keys the store has.
    fn has_displaced_data(&self, which: Which) -> bool {
        let first = self.ledger.branch(self.ledger.current());
        let objects = &self.store(which).contents.objects;
        let last = objects.iter().rfind(|it| it.state < first);
        self.ledger[first].origin == Origin::Empty
            && last.is_some_and(|it| !self.ledger[it.state].data.is_empty())
    }

    /// The backup of an emptied etcd does not wait for the decision that it is unrelated.
    pub async fn await_refusal(&mut self, which: Which, keys: &Held) -> Result<()> {
        let call = keys.pass(self.on_store("fetch", which)).with("--at", "latest").flag("--json");
        let call = call.with("--output", "fetched.db").flag("--force");
        let start = Instant::now();
        loop {
            let output = self.probe(call.clone()).await?;
            if !output.is_ok() {
                return Ok(());
            }
            if start.elapsed() > TIMEOUT {
                let details = format!("the {which:?} store gives an emptied etcd: {output}");
                self.violate(Rule::Protected, "emptied", details);
                return Ok(());
            }
            tokio::time::sleep(GRACE).await;
            while !self.copy_for_probes(which)? {}
        }
    }

    /// `None` unless the run has `serve --standalone`.
    pub async fn aspects(&mut self) -> Result<Option<Aspects>> {
        if !self.config.has(Feature::Standalone) {
            return Ok(None);
        }
        let database = self.live.process.data_dir().join("member/snap/db");
        let client = &mut self.live.client;
        let members = client.member_list().await?;
        let members: Vec<_> = members.members().iter().map(etcd_client::Member::id).collect();
        Ok(Some(vec![
            ("keys", format!("{:?}", etcd::read(client, 0).await?)),
            ("compaction", client.hash_kv(0).await?.compact_version().to_string()),
            ("leases", format!("{:?}", etcd::leases(client).await?)),
            ("users", format!("{:?}", etcd::users(client).await?)),
            ("alarms", format!("{:?}", etcd::alarms(client).await?)),
            ("members", format!("{members:?}")),
            // Defragmentation replaces the file.
            ("file", fs::metadata(database)?.ino().to_string()),
        ]))
    }

    pub async fn check_untouched(&mut self, before: Option<Aspects>) -> Result<()> {
        let Some((before, after)) = before.zip(self.aspects().await?) else { return Ok(()) };
        if let Some(((name, old), (_, new))) = before.iter().zip(&after).find(|it| it.0 != it.1) {
            self.violate(Rule::Untouched, name, format!("etcd had {old}, and now has {new}"));
        }
        Ok(())
    }
}
