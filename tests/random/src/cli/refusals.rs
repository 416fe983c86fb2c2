//! Runs a command until it has no more doubts, and judges whether the history gave cause for them.

use anyhow::Result;

use super::{
    advice::{ALLOW_INEXACT, LENIENT, Letdown, OTHER_CLUSTER, SKIP_LEASED, Taste, User},
    folders::files,
    program::{Call, Output},
    selection::{Selection, Target},
    upkeep::opens_all,
    warnings::Concern,
    world::World,
};
use crate::{ledger::Origin, plan::Scope, rules::Rule};

impl World {
    /// Varies the flags that the user takes, without a random number.
    pub fn any_taste(&self) -> Taste {
        Taste::Nth(self.step)
    }

    /// Like [`Self::call`], but repeats a refused command with the flags that it names.
    pub async fn insist(&mut self, call: &Call, taste: Taste) -> Result<Output> {
        let output = self.insist_unscanned(call, taste).await?;
        self.scan()?;
        Ok(output)
    }

    pub async fn insist_unscanned(&mut self, call: &Call, taste: Taste) -> Result<Output> {
        let listing = |world: &Self| world.stores.each_ref().map(|it| files(&it.cluster()));
        let before = listing(self);
        let user = User {
            taste,
            expects_success: self.leaves_only_doubts(call),
            knows_of_other_cluster: self.ledger.branch(self.ledger.current()) > 0,
        };
        let (output, letdown) = user.insist(call, async |it| self.call_unscanned(it).await).await?;
        // What a follower has stored between two attempts may have ended the refusal, or the data that it offered.
        let has_moved = self.follower.is_some() && listing(self) != before;
        if let Some(letdown) = letdown.filter(|it| *it == Letdown::Repeated || !has_moved) {
            self.violate(Rule::Advised, &letdown.subject(&output), &output);
        }
        Ok(output)
    }

    /// Whether the command has no cause to fail once its doubts are settled.
    fn leaves_only_doubts(&self, call: &Call) -> bool {
        // The data that the flags select may lack an object or a file that the command asks for.
        let reads_all = !["get", "put-back"].contains(&call.words[0].as_str())
            && call.value("--files-to").is_none();
        let is_of_file = call.value("--cluster").is_none();
        let keys = self.keyring.all();
        let has_all_keys = call.value("--key-file").map(Into::into) == self.keyring.file_of_all();
        let is_sound =
            self.stores.iter().all(|it| !it.is_tampered && opens_all(&keys, &it.contents));
        let has_alarm = self.taken.values().any(|it| it.alarm.is_some());
        reads_all && !is_of_file && has_all_keys && is_sound && !has_alarm
    }

    /// Whether the clock and the UIDs were right, and each etcd after the first was restored above all earlier revisions.
    pub fn has_plain_history(&self) -> bool {
        let is_plain = |state| match self.ledger[state].origin {
            Origin::Empty => state == 0,
            Origin::Written(_) => true,
            Origin::Continued(_) => {
                (0..state).all(|it| self.ledger[it].revision < self.ledger[state].revision)
            }
        };
        (0..=self.ledger.current()).all(is_plain) && !self.clock.was_wrong && !self.has_mixed_uids
    }

    /// Judges the refusals that came before this output. `leases.rs` judges those about locks.
    pub fn judge_refusals(&mut self, selection: &Selection, output: &Output) {
        let is_about_data =
            |word: &&String| !word.starts_with(SKIP_LEASED) && *word != OTHER_CLUSTER;
        let needed: Vec<_> = output.added.iter().filter(is_about_data).collect();
        let is_only_of_locks = output.refusals.iter().all(|it| it.contains(SKIP_LEASED));
        if needed.is_empty() || is_only_of_locks {
            return;
        }
        // These have rules of their own.
        let doubts = [Concern::UnreadableObject, Concern::PartlyUndone, Concern::UnknownOwners];
        let doubts_objects = doubts.iter().any(|it| output.warns_of(*it))
            || output.call.has("--deleted") && output.has_added("--at");
        let (which, is_owed) = (selection.request.store, self.must_answer(selection));
        let was_lenient = output.call.has(LENIENT) && !output.has_added("--strict");
        let was_inexact = output.has_added(ALLOW_INEXACT) && !output.is_redirected();
        if is_owed && !doubts_objects && (was_lenient || was_inexact) {
            return self.unavailable(&output.command, which, output);
        }
        // The tester does not know which times a log covers.
        let is_doubted_time = matches!(selection.target, Target::Time(_))
            && needed.iter().any(|it| *it != ALLOW_INEXACT)
            && selection.request.scope == Scope::Name
            && self.ledger.branch(self.ledger.current()) == 0
            && !self.store(which).is_tampered
            && opens_all(&selection.keys, &selection.contents);
        if (is_owed || is_doubted_time) && !doubts_objects && self.has_plain_history() {
            self.violate(Rule::Quiet, &output.command, output);
        }
    }
}
