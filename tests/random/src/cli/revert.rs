//! A mistake among a writer's changes, its line in `history --summary`, and `put-back --revert`.

use std::collections::BTreeSet;

use anyhow::Result;
use etcd_client::{DeleteOptions, TxnOp};
use fastrand::Rng;

use super::{
    marker::MARKER,
    program::Output,
    selection::{Selection, Target},
    warnings::Concern,
    world::World,
};
use crate::{
    ledger::{Entry, StateId},
    plan::{Keys, Reason, Request, Revert},
    rules::Rule,
};

const SHOP: &str = "/shop/";

/// What must become of one key.
#[derive(Debug, PartialEq)]
enum Fate<'a> {
    Untouched,
    Reverted(Option<&'a Entry>),
    /// It is named, and stays as it is.
    Skipped,
    /// It is named, stays as it is, and fails the command.
    Overtaken,
}

impl World {
    pub async fn revert(&mut self, how: Revert, salt: u16, kill: bool) -> Result<bool> {
        let [before, last] = self.make_mistake(salt).await?;
        self.catch_up().await?;
        if self.follower.is_none() {
            self.back_up(Keys::All, Reason::OnDemand, None, None).await?;
        }
        let revisions = [before, last].map(|it| self.ledger[it].revision);
        let Some(mut selection) = self.select(Request::default())? else { return Ok(false) };
        // The user could mean another etcd's revisions.
        if (revisions[0]..=revisions[1]).any(|it| self.ledger.is_ambiguous(it)) {
            return Ok(false);
        }
        let present = self.ledger.current();
        let is_stored = (before..=present).all(|state| {
            selection.target = Target::Revision(state);
            self.must_answer(&selection)
        });
        selection.target = Target::Revision(last);
        if is_stored {
            self.check_summary(&selection, before, last).await?;
        }
        let mut call = self.site.pass(selection.sidecar(self, "put-back")).flag("--yes");
        call.words.retain(|it| !it.starts_with("--at="));
        let call = call
            .with("--revert", format!("{}-{}", revisions[0] + 1, revisions[1]))
            .with_some("--prefix", how.only_shop.then_some(SHOP))
            .flag_if(how.only_deletions, "--only-deletions")
            .flag_if(how.overwrite, "--overwrite");
        let output = self.call_writing(&call.kill_at(kill.then_some("mid-put-back"))).await?;
        let reached =
            (before..=last).find(|it| output.json["revision"] == self.ledger[*it].revision);
        match reached {
            Some(reached) if reached == last || output.call.has("--allow-inexact") => {
                let fault = self.revert_fault(how, [before, reached, present], &output);
                if let Some(fault) = fault {
                    self.violate(Rule::Exact, "revert", format!("{fault}: {output}"));
                }
            }
            _ if output.is_ok() || self.ledger.current() != present => {
                self.violate(Rule::Exact, "revert", format!("it read other revisions: {output}"));
            }
            _ if is_stored => self.unavailable("revert", selection.request.store, &output),
            _ => {}
        }
        Ok(true)
    }

    /// Returns the states before and after the mistake. The writer goes on afterwards, also in the shop.
    async fn make_mistake(&mut self, salt: u16) -> Result<[StateId; 2]> {
        let mut rng = Rng::with_seed(salt.into());
        let key = |number: u8| format!("{SHOP}{}/{number}", number % 3);
        let stock = (0..12).map(|it| TxnOp::put(key(it), self.name(MARKER), None)).collect();
        self.commit(stock).await?;
        let mut states = [self.ledger.current(); 2];
        let length = rng.u8(1..5);
        for step in 0..length + 3 {
            let number = rng.u8(..16);
            let change = match rng.u8(..4) {
                _ if step == 0 => TxnOp::delete(key(number % 12), None),
                0 => TxnOp::delete(key(number), None),
                1 => {
                    let folder = format!("{SHOP}{}/", number % 3);
                    TxnOp::delete(folder, Some(DeleteOptions::new().with_prefix()))
                }
                _ => TxnOp::put(key(number), self.name(MARKER), None),
            };
            self.commit(vec![change]).await?;
            if step < length {
                states[1] = self.ledger.current();
            }
            self.write(rng.u8(..2), rng.u16(..)).await?;
        }
        Ok(states)
    }

    async fn check_summary(
        &mut self,
        selection: &Selection,
        before: StateId,
        last: StateId,
    ) -> Result<()> {
        let call = selection.sidecar(self, "history").flag("--summary").flag("--only-deletions");
        let call = call.with("--from", self.ledger[before].revision);
        let output = self.insist(&call, self.any_taste()).await?;
        let deleted = |state: StateId| {
            let keys = self.ledger[state - 1].data.keys();
            keys.filter(|key| !self.ledger[state].data.contains_key(*key)).count()
        };
        let expected: usize = (before + 1..=last).map(deleted).sum();
        let counted: u64 = output.items().iter().filter_map(|it| it["deleted"].as_u64()).sum();
        if !output.is_ok() || counted != u64::try_from(expected)? {
            self.violate(Rule::Exact, "summary", format!("{expected} keys were deleted: {output}"));
        }
        Ok(())
    }

    /// `states` are those before the mistake, after it, and before the command.
    fn revert_fault(&self, how: Revert, states: [StateId; 3], output: &Output) -> Option<String> {
        let [before, _, present] = states;
        let keys: BTreeSet<_> =
            (before..=self.ledger.current()).flat_map(|it| self.ledger[it].data.keys()).collect();
        let named = output.json["leftAlone"].as_array().map_or(&[][..], Vec::as_slice);
        let mut must_fail = false;
        for key in keys {
            let [old, new] =
                [present, self.ledger.current()].map(|it| self.ledger[it].data.get(key));
            let is_named = named.iter().any(|it| it["key"] == *key);
            let fate = self.fate(how, states, key);
            let is_right = match fate {
                Fate::Untouched => new == old && !is_named,
                Fate::Reverted(wanted) => new.map(|it| &it.value) == wanted.map(|it| &it.value),
                // The user has accepted that a key which was created and deleted again may return.
                Fate::Overtaken if old.is_none() && output.accepts(Concern::PartlyUndone) => true,
                Fate::Skipped | Fate::Overtaken => new == old && is_named,
            };
            if !is_right {
                return Some(format!("{key} went from {old:?} to {new:?}, and not {fate:?}"));
            }
            must_fail |= fate == Fate::Overtaken && is_named;
        }
        (output.is_ok() == must_fail).then(|| "the exit code is wrong".to_owned())
    }

    fn fate(&self, how: Revert, [before, last, present]: [StateId; 3], key: &str) -> Fate<'_> {
        let at = |state: StateId| self.ledger[state].data.get(key);
        let changes = || (before + 1..=present).filter(|it| at(*it) != at(it - 1));
        let mut reverted =
            changes().filter(|it| *it <= last && (at(*it).is_none() || !how.only_deletions));
        let Some(latest) = reverted.next_back().filter(|_| key.starts_with(SHOP) || !how.only_shop)
        else {
            return Fate::Untouched;
        };
        let (wanted, now) = (at(if how.only_deletions { latest - 1 } else { before }), at(present));
        let is_leased = wanted.into_iter().chain(now).any(|it| it.lease != 0);
        let is_overtaken = changes().any(|it| it > latest) && !how.overwrite;
        let is_lock = wanted.or(now).is_some_and(|it| it.lease != 0);
        let is_same = wanted.map(|it| (&it.value, it.lease)) == now.map(|it| (&it.value, it.lease));
        if is_overtaken && !is_lock && !is_same {
            Fate::Overtaken
        } else if is_leased || is_same {
            Fate::Skipped
        } else {
            Fate::Reverted(wanted)
        }
    }
}
