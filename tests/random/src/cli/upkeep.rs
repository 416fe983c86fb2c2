//! `prune`, `copy` and `verify`. What the first two must not delete is checked in `retention`.

use std::path::Path;

use anyhow::Result;

use super::{
    contents::{Contents, Kind, Object},
    follower::KEEP_HOURS,
    keyring::Held,
    program::{ABORTED, Call, Output},
    warnings::Concern,
    world::World,
};
use crate::{
    ledger::StateId,
    plan::{Condition, Feature, Keys, Which, from_end},
    rules::Rule,
};

impl World {
    pub async fn keep(&mut self, index: u8) -> Result<bool> {
        let backups = self.store(Which::First).contents.backups();
        let Some(backup) = from_end(&backups, index).map(|it| (*it).clone()) else {
            return Ok(false);
        };
        let call = self.on_store("prune", Which::First).with("--uid", &backup.uid);
        let call = call.with("--keep-last", 1000).with_some("--keep", backup.id());
        if self.call(&self.keyring.hold(Keys::All)?.pass(call)).await?.is_ok() {
            self.kept.insert((self.store(Which::First).path.clone(), backup.path));
        }
        Ok(true)
    }

    pub async fn prune(&mut self, which: Which, choice: Keys, last: u8) -> Result<bool> {
        let before = self.store(which).contents.clone();
        if before.backups().is_empty() {
            return Ok(false);
        }
        let keys = self.keyring.hold(choice)?;
        let call = keys.pass(self.on_store("prune", which)).with("--keep-last", last);
        let output = self.call(&call.flag("--json")).await?;

        let store = self.store(which);
        let is_sound = !store.is_tampered && opens_all(&keys, &before);
        let can_delete = store.condition != Condition::ReadOnly && opens_all(&keys, &before);
        // Damage may make it exit with 1, but must not stop it.
        let has_failed = can_delete && !output.is_ok() && (is_sound || output.json.is_null());
        let exists = |it: &Object| store.contents.files.contains(&it.path);
        let backups = before.backups();
        let is_deleted = |backup: &Object| {
            let mut fates = output.json["backups"].as_array().into_iter().flatten();
            fates.any(|it| {
                it["id"].as_str() == backup.id()
                    && it["clusterUid"] == backup.uid
                    && it["fate"] == "delete"
            })
        };
        let left = backups.iter().find(|it| output.is_ok() && is_deleted(it) && exists(it));
        // The last backup, and with a right clock those before it. A follower has rules of its own.
        let promised = if self.clock.was_wrong { 1 } else { last.into() };
        let is_judged = is_sound && self.follower.is_none();
        let gone = backups.iter().rev().take(promised).find(|it| is_judged && !exists(it));
        if has_failed {
            self.unavailable("prune", which, &output);
        }
        if let Some(left) = left {
            self.violate(Rule::Whole, "prune", format!("{} was not deleted", left.path));
        }
        if let Some(gone) = gone {
            self.violate(Rule::Retained, "keep-last", format!("{} was deleted", gone.path));
        }
        self.judge_pruned_drop(&keys, &before, which);
        Ok(true)
    }

    pub async fn copy(
        &mut self,
        choice: Keys,
        last: Option<u8>,
        expire_log: bool,
        kill_at: Option<&str>,
    ) -> Result<bool> {
        let source = self.store(Which::First).contents.clone();
        if !self.config.has(Feature::Copy) || source.backups().is_empty() {
            return Ok(false);
        }
        let target = self.store(Which::Second).contents.clone();
        let keys = self.keyring.hold(choice)?;
        let call = Call::sidecar("copy")
            .with("--from", self.store(Which::First).path.display())
            .with("--to", self.store(Which::Second).path.display())
            .with("--cluster", "kv")
            .with_some("--keep-last", last)
            .with_some("--keep-log", expire_log.then(|| format!("{KEEP_HOURS}h")));
        let output = self.call(&keys.pass(call).flag("--json").kill_at(kill_at)).await?;

        let [from, to] = &mut self.stores;
        to.is_tampered |= from.is_tampered;
        if output.is_ok() && !to.is_tampered {
            for (backup, revision) in &from.raised {
                let copied = to.raised.entry(backup.clone()).or_default();
                *copied = (*revision).max(*copied);
            }
        }
        let is_new_damage = |it: &&Object| it.is_broken && !target.files.contains(&it.path);
        let spread: Vec<_> = to.contents.objects.iter().filter(is_new_damage).cloned().collect();
        // A gap in the source is now one in the copy.
        let is_grown = from.is_tampered && to.contents.files != target.files;
        if output.code != ABORTED && (to.is_writable() || output.is_ok()) {
            let has_rules = last.is_some() || expire_log || self.follower.is_some();
            self.judge_copy(&output, &keys, has_rules, &spread);
        }
        self.store_mut(Which::Second).is_unverified |= is_grown;
        Ok(true)
    }

    /// `spread` is the damage that the copy did not have before. With rules, it may leave out old data.
    fn judge_copy(&mut self, output: &Output, keys: &Held, has_rules: bool, spread: &[Object]) {
        let [from, to] = &self.stores;
        let is_sound =
            !to.is_tampered && opens_all(keys, &from.contents) && opens_all(keys, &to.contents);
        let opens = |it: &Object| keys.opens(it.key.as_ref());
        let had = from.contents.full_reach(&self.ledger, &self.keyring.all()).all;
        let has = to.contents.full_reach(&self.ledger, &self.keyring.all()).all;
        let latest = from.contents.latest().map(|it| self.ledger.original(it));
        // Damage in the copy stays until a `verify` has found it.
        let is_hidden = !spread.is_empty()
            || to.is_unverified && to.contents.objects.iter().any(|it| !it.is_intact);
        let is_wanted = |state: &&StateId| !is_hidden && (!has_rules || Some(**state) == latest);
        let missing = had.difference(&has).find(is_wanted).copied();
        let mut left_out = from
            .contents
            .objects
            .iter()
            .filter(|it| !has_rules && !to.contents.files.contains(&it.path));
        let good = left_out.clone().find(|it| it.id().is_some() && it.is_intact && opens(it));
        let mut known =
            self.stores.iter().filter(|it| !it.is_unverified).flat_map(|it| it.contents.backups());
        let broken = left_out
            .find(|it| it.is_broken && !has.contains(&self.ledger.original(it.state)))
            .or(spread.iter().find(|it| opens(it)));
        // Damage that costs the copy nothing needs only a warning.
        let is_silent = output.conceals(&[Concern::NotCopied, Concern::Damage]);
        let broken =
            broken.or(known.find(|it| !it.is_intact && opens(it) && !has_rules && is_silent));
        if is_sound && !output.is_ok() {
            self.unavailable("copy", Which::First, output);
        } else if let Some(good) = good {
            self.unavailable("copy", Which::First, format!("{} is missing: {output}", good.path));
        } else if let Some(state) = missing.filter(|_| output.is_ok()) {
            self.violate(Rule::Whole, "copy", format!("the copy lacks state {state}: {output}"));
        } else if let Some(broken) = broken.filter(|_| output.is_ok()) {
            self.violate(Rule::Whole, "copy+damage", format!("{}: {output}", broken.path));
        }
    }

    pub async fn verify(&mut self, which: Which, choice: Keys, rebuild: bool) -> Result<bool> {
        let before = self.store(which).contents.clone();
        if before.backups().is_empty() {
            return Ok(false);
        }
        let keys = self.keyring.hold(choice)?;
        let call = keys.pass(self.on_store("verify", which)).flag("--all").flag("--json");
        let output = self.call(&call.flag_if(rebuild, "--change-log")).await?;

        let store = self.store(which);
        let is_complete = opens_all(&keys, &before);
        let opens = |it: &Object| keys.opens(it.key.as_ref());
        let is_good = |backup: &Object| {
            let mut results = output.items().iter();
            results.any(|it| it["id"].as_str() == backup.id() && it["found"] == "good")
        };
        let backups = before.backups();
        let mut good = backups.iter().filter(|it| opens(it) && it.is_intact);
        let doubted = good.find(|it| store.contents.has_intact(&it.path) && !is_good(it));
        // Damage counts if it costs a backup or a state.
        let whole = store.contents.reach_with(&self.ledger, opens).all;
        let usable = store.contents.reach_with(&self.ledger, |it| opens(it) && !it.is_broken).all;
        let has_gap = is_complete && which == Which::Second && self.has_copied_around_damage();
        let mut opened = store.contents.backups();
        opened.retain(|it| opens(it));
        let is_damaged = whole != usable || has_gap || opened.iter().any(|it| !it.is_intact);
        let lacks_files = opened.iter().any(|it| self.has_lost_files(store, it));
        let has_log = !before.reach(&self.ledger, &keys).logged.is_empty();
        // If the latest changes are of an etcd with lower revisions, they do not continue the newest backup.
        let is_sound =
            !store.is_tampered && !has_gap && !before.outranks_a_later_etcd(&self.ledger);
        // Without a way to record its result, or a log to rebuild, it has done only a part of its job.
        let must_succeed = is_complete && is_sound && store.is_writable() && (has_log || !rebuild);

        if let Some(doubted) = doubted {
            let details = format!("{} is not called good: {output}", doubted.path);
            self.unavailable("verify", which, details);
        } else if must_succeed && !output.is_ok() {
            self.unavailable("verify", which, &output);
        } else if (lacks_files || is_damaged) && output.is_ok() {
            self.violate(Rule::Whole, "verify", format!("the store is damaged, but {output}"));
        }

        // A file that cannot be opened is not damaged, so `verify` marks nothing.
        let store = self.store_mut(which);
        store.is_unverified &= !is_complete || !store.is_writable() || store.has_forbidden_file();
        Ok(true)
    }

    /// Whether the copy's log leads up to a piece that the tester has damaged in the first store, lacks that piece, and
    /// goes on after it. `verify` must report such a gap.
    fn has_copied_around_damage(&self) -> bool {
        let [from, to] = &self.stores;
        let reach = to.contents.reach(&self.ledger, &self.keyring.all());
        from.contents.objects.iter().filter(|it| it.is_broken).any(|lost| {
            let Kind::Piece { first } = lost.kind else { return false };
            let run = Path::new(&lost.path).parent();
            let goes_on =
                |it: &Object| Path::new(&it.path).parent() == run && it.state > lost.state;
            let is_end = |(before, after): &(StateId, StateId)| {
                reach.logged.contains(before) && !reach.all.contains(after)
            };
            self.ledger.writes(first, lost.state).iter().any(is_end)
                && to.contents.objects.iter().any(goes_on)
        })
    }
}

/// Whether the keys are right for everything in a store.
pub fn opens_all(keys: &Held, contents: &Contents) -> bool {
    contents.objects.iter().all(|it| keys.opens(it.key.as_ref()))
}
