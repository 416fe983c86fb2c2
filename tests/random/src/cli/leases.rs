//! Locks and leaders. None may move unless the user has asked for that, and a lease that has merely expired stops nothing.
//!
//! The holder of a leader key, a lock or a Kubernetes Event loses its lease, with or without a successor. Events never
//! count as keys with leases for a refusal or a warning.
//!
//! | `fetch` and `run` | It is required | It is forbidden |
//! |---|---|---|
//! | a refusal that names `--skip-leased` | an intact log leads to a successor of a restored holder, and no flag has decided | no restored holder has had a successor |
//! | the warning `LeasedKeys` | the latest readable data has a successor of a restored holder | no restored key has a lease, or an intact log shows no successor |
//!
//! With `--skip-leased`, they restore exactly the keys without a lease. `put-back` changes no key that has a lease now, or
//! had one at the moment. With `--skip-leased=false`, it warns if it changes a key that has a lease or brings back a lock
//! or leader key, and not if it changes no such key.

use std::collections::BTreeSet;

use anyhow::Result;
use etcd_client::{PutOptions, TxnOp};
use serde_json::json;

use super::{
    advice::{LENIENT, SKIP_LEASED, WITH_LEASED},
    marker::MARKER,
    program::Output,
    selection::Selection,
    upkeep::opens_all,
    warnings::Concern,
    world::World,
};
use crate::{
    ledger::{Data, StateId},
    plan::Leased,
    rules::Rule,
};

const LEADER: &str = "/database/leader";
const LOCK: &str = "/jobs/lock/";
pub const EVENTS: &str = "/registry/events/default/";

impl World {
    pub async fn end_lease(&mut self, of: Leased, has_successor: bool) -> Result<bool> {
        let prefix = match of {
            Leased::Leader => LEADER,
            Leased::Lock => LOCK,
            Leased::Event => EVENTS,
        };
        let data = &self.ledger[self.ledger.current()].data;
        let entries = data.iter().filter(|(key, _)| key.starts_with(prefix));
        let ending = entries.map(|(_, entry)| entry.lease).find(|lease| *lease != 0);
        if let Some(lease) = ending {
            self.live.client.lease_revoke(lease).await?;
            self.observe().await?;
        }
        if !has_successor {
            return Ok(ending.is_some());
        }
        let lease = self.live.client.lease_grant(3600, None).await?.id();
        let name = self.name(MARKER);
        let (key, value) = match of {
            Leased::Leader => (LEADER.to_owned(), name),
            Leased::Lock => (format!("{LOCK}{lease:x}"), String::new()),
            // An Event that repeats keeps its name, and gets a new lease.
            Leased::Event => {
                let metadata = json!({"name": "started", "namespace": "default", "uid": name});
                let event = json!({"apiVersion": "v1", "kind": "Event", "metadata": metadata});
                (format!("{EVENTS}started"), event.to_string())
            }
        };
        let put = TxnOp::put(key, value, Some(PutOptions::new().with_lease(lease)));
        self.commit(vec![put]).await.map(|()| true)
    }

    /// Judges the refusal and the warning of `fetch` or `run`, which has returned one of `states`.
    pub fn judge_restored_leases(
        &mut self,
        selection: &Selection,
        output: &Output,
        states: &[StateId],
    ) {
        if !output.is_ok() || states.is_empty() {
            return;
        }
        let has_decided = [SKIP_LEASED, WITH_LEASED, LENIENT].iter().any(|it| output.call.has(it));
        if !has_decided && states.iter().all(|it| self.logs_successor(selection, *it)) {
            self.violate(Rule::Leaders, &format!("unrefused+{}", output.command), output);
        }
        let is_same_data = !output.is_redirected();
        if output.was_told(SKIP_LEASED)
            && is_same_data
            && !states.iter().any(|it| self.has_successor(*it))
        {
            self.violate(Rule::Leaders, &format!("refused+{}", output.command), output);
        }
        let skips = output.call.has(SKIP_LEASED);
        let is_due = !skips && states.iter().all(|it| self.shows_successor(selection, *it));
        let is_needless = skips || states.iter().all(|it| self.rules_out_successor(selection, *it));
        self.judge_warning(Rule::Leaders, Concern::LeasedKeys, output, is_due, is_needless);
    }

    /// Whether a holder of this state was ever replaced.
    pub fn has_successor(&self, state: StateId) -> bool {
        (state + 1..=self.ledger.current()).any(|later| self.succeeds(state, later))
    }

    /// Whether `later` has a new holder for a role that was taken in `state`.
    fn succeeds(&self, state: StateId, later: StateId) -> bool {
        let [earlier, later] = [state, later].map(|it| holders(&self.ledger[it].data));
        later.difference(&earlier).any(|(role, _)| earlier.iter().any(|(other, _)| other == role))
    }

    /// Whether one intact log has every change from this state to a successor of one of its holders.
    fn logs_successor(&self, selection: &Selection, state: StateId) -> bool {
        let (contents, store) = (&selection.contents, self.store(selection.request.store));
        // A follower may have let the pieces expire meanwhile.
        let [before, after] =
            [contents, &store.contents].map(|it| it.reach(&self.ledger, &selection.keys).logged);
        let is_logged = |it: &StateId| {
            before.contains(it)
                && after.contains(it)
                && self.ledger.branch(*it) == self.ledger.branch(state)
        };
        !store.is_tampered
            && opens_all(&selection.keys, contents)
            && !self.has_mixed_uids
            && !self.ledger.is_ambiguous(self.ledger[state].revision)
            && (state + 1..=selection.state)
                .take_while(is_logged)
                .any(|later| self.succeeds(state, later))
    }

    /// Whether a holder of this state has been replaced in the latest data that the command can read.
    fn shows_successor(&self, selection: &Selection, state: StateId) -> bool {
        let reach = selection.contents.reach(&self.ledger, &selection.keys).all;
        let Some(&latest) = reach.last() else { return false };
        let is_later = self.ledger.writes(0, latest).iter().any(|(before, _)| *before == state);
        let (earlier, later) =
            (holders(&self.ledger[state].data), holders(&self.ledger[latest].data));
        let is_replaced = |(role, _): &(&str, i64)| later.iter().any(|(other, _)| other == role);
        is_later && earlier.difference(&later).any(is_replaced)
    }

    /// Whether the state has no holder, or one readable log shows that each has at most expired.
    fn rules_out_successor(&self, selection: &Selection, state: StateId) -> bool {
        let earlier = holders(&self.ledger[state].data);
        let contents = &selection.contents;
        let logged = contents.reach(&self.ledger, &selection.keys).logged;
        let is_known = self.ledger.branch(selection.state) == 0
            && !self.store(selection.request.store).is_tampered
            && opens_all(&selection.keys, contents)
            && contents.objects.windows(2).all(|pair| pair[0].uid == pair[1].uid)
            && (state + 1..=contents.latest().unwrap_or_default()).all(|it| logged.contains(&it));
        let has_successor = |later| self.succeeds(state, later);
        earlier.is_empty() || is_known && !(state + 1..=selection.state).any(has_successor)
    }

    /// Judges a `put-back` that has changed etcd from `before`, with the data of one of `states`.
    pub fn judge_written_leases(&mut self, before: StateId, output: &Output, states: &[StateId]) {
        let Some(&state) = states.last() else { return };
        let [old, stored, new] =
            [before, state, self.ledger.current()].map(|it| &self.ledger[it].data);
        let is_changed = |key: &&String| old.get(*key) != new.get(*key) && !key.starts_with(EVENTS);
        let changed: Vec<_> = old.keys().chain(new.keys()).filter(is_changed).collect();
        let deposes = changed.iter().any(|key| is_leased(old, key));
        let revived: Vec<_> = changed.iter().filter(|key| is_leased(stored, key)).collect();
        // Without its lease, a dead holder keeps its role for ever.
        let reinstates = revived.iter().any(|key| [LEADER, LOCK].contains(&role(key)));
        let is_needless = !deposes && revived.is_empty();
        if !is_needless && !output.call.has(WITH_LEASED) {
            return self.violate(
                Rule::Leaders,
                "moved",
                format!("it changed {changed:?}: {output}"),
            );
        }
        let is_due = deposes || reinstates;
        self.judge_warning(Rule::Leaders, Concern::LeasedKeys, output, is_due, is_needless);
    }
}

pub fn is_leased(data: &Data, key: &str) -> bool {
    data.get(key).is_some_and(|it| it.lease != 0)
}

/// The keys that this command restores of the data.
pub fn restored(data: &Data, output: &Output) -> Data {
    let skips_leased = output.call.has(SKIP_LEASED);
    let mut data = data.clone();
    data.retain(|_, entry| !skips_leased || entry.lease == 0);
    data
}

/// What the holders of a key compete for.
fn role(key: &str) -> &str {
    if key.starts_with(LOCK) { LOCK } else { key }
}

/// Each role with the lease of its holder.
fn holders(data: &Data) -> BTreeSet<(&str, i64)> {
    let held = data.iter().filter(|(key, entry)| entry.lease != 0 && !key.starts_with(EVENTS));
    held.map(|(key, entry)| (role(key), entry.lease)).collect()
}
