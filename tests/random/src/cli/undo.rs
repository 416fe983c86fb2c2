//! `put-back` of the Kubernetes objects that were deleted last.

use std::collections::BTreeSet;

use anyhow::Result;

use super::{
    at_rest,
    leases::EVENTS,
    objects::{ApiObject, Kind, REGISTRY, key_of, with_dependents},
    program::{ABORTED, Call, Output},
    selection::{Selection, Target},
    warnings::Concern,
    world::{Deletion, World},
};
use crate::{
    ledger::{Origin, StateId},
    plan::{AtRest, Moment, Request, Undo},
    rules::Rule,
};

/// One run of the command.
struct Attempt {
    deletion: Deletion,
    how: Undo,
    at_rest: AtRest,
    output: Output,
    /// etcd's state before it.
    before: StateId,
}

impl Attempt {
    /// A refusal may have made the user name the moment.
    fn has_searched(&self) -> bool {
        self.how.finds_the_moment() && !self.output.has_added("--at")
    }
}

impl World {
    pub async fn undo(
        &mut self,
        how: Undo,
        request: Request,
        at_rest: AtRest,
        kill: bool,
    ) -> Result<bool> {
        let Some(deletion) = self.deletion.clone() else { return Ok(false) };
        let Some(mut selection) = self.select(Request { at: Moment::Latest, ..request })? else {
            return Ok(false);
        };
        let has_latest = self.must_answer(&selection);
        selection.target = Target::Revision(deletion.moment);
        let is_undisturbed = self.is_undisturbed(&deletion) && at_rest != AtRest::Wrong;
        let call = at_rest::pass(self.undoing(&deletion, how, &selection), at_rest, &self.folder)?;
        let before = self.ledger.current();
        let output = self.call_writing(&call.kill_at(kill.then_some("mid-put-back"))).await?;

        let is_predictable = match how {
            Undo::At => at_rest != AtRest::Wrong,
            Undo::Settle => is_undisturbed,
            Undo::Deleted | Undo::Preview => {
                is_undisturbed && has_latest && self.is_stored(&deletion, &selection)
            }
        };
        let attempt = Attempt { deletion, how, at_rest, output, before };
        let states = self.judge_attempt(&attempt);
        let searched = attempt.has_searched().then_some(&attempt.deletion);
        self.judge_completeness(searched, at_rest, &attempt.output, &states);
        // A repeated command takes the objects that the killed one wrote for present ones.
        if !kill && how != Undo::Preview {
            self.judge_readability(before, at_rest, &attempt.output, &states);
        }
        let is_judged = is_predictable || attempt.output.is_ok() && !how.finds_the_moment();
        if is_judged && (!attempt.output.is_ok() || !states.is_empty()) {
            self.judge(&selection, &attempt.output, &states);
        }
        Ok(true)
    }

    fn undoing(&self, deletion: &Deletion, how: Undo, selection: &Selection) -> Call {
        let mut call = self.site.pass(selection.sidecar(self, "put-back"));
        if how.finds_the_moment() {
            call.words.retain(|it| !it.starts_with("--at="));
            call = call.flag("--deleted").flag(&deletion.object.reference());
            call = call.with_some("-n", deletion.object.namespace);
        } else {
            call = match namespace(&deletion.object) {
                Some(name) => call.with("-n", name),
                None => call.with("--prefix", REGISTRY),
            };
            call = call.flag("--no-delete");
        }
        if how == Undo::At {
            call = call.set("--settle=false");
        }
        if how == Undo::Preview {
            // A preview is remembered in this folder, and would limit what a later operation writes.
            return call.variable("TMPDIR", self.folder.to_str());
        }
        call.flag("--yes")
    }

    /// Whether everything that was deleted can come back: no object has changed since, and none lacked its owner.
    fn is_undisturbed(&self, deletion: &Deletion) -> bool {
        let current = self.ledger.current();
        let entries = |state: StateId| {
            self.ledger[state].data.iter().filter(|(key, _)| key.starts_with(REGISTRY))
        };
        let objects = self.objects(deletion.moment);
        let can_last = |it: &ApiObject| {
            !it.is_terminating && it.needs().iter().all(|key| objects.contains_key(key))
        };
        self.ledger.branch(current) == 0
            && (deletion.end..=current).all(|it| entries(it).eq(entries(deletion.end)))
            && objects.values().all(can_last)
    }

    /// Whether the store has had every state from the deletion on, before the command and after it.
    fn is_stored(&self, deletion: &Deletion, selection: &Selection) -> bool {
        let last = selection.contents.latest().unwrap_or_default().max(deletion.end);
        [&selection.contents, &self.store(selection.request.store).contents].iter().all(|it| {
            let reach = it.reach(&self.ledger, &selection.keys);
            reach.all.contains(&deletion.moment)
                && (deletion.moment + 1..=last).all(|state| reach.logged.contains(&state))
        })
    }

    /// Returns the states with the reported revision that explain what the command did.
    fn judge_attempt(&mut self, attempt: &Attempt) -> Vec<StateId> {
        let output = &attempt.output;
        let may_write = attempt.how != Undo::Preview && !output.json.is_null();
        if !may_write && self.ledger.current() != attempt.before {
            self.violate(Rule::Unchanged, "put-back", format!("etcd was changed, but {output}"));
        }
        if output.json.is_null() && !output.is_ok() {
            return Vec::new();
        }
        let mut states = self.states_with_revision(output);
        // After a rollback, the command's own write can get the revision that it has read.
        states.retain(|it| *it <= attempt.before);
        let faults: Vec<_> = states.iter().filter_map(|it| self.fault(attempt, *it)).collect();
        states.retain(|it| self.fault(attempt, *it).is_none());
        if states.is_empty() {
            self.violate(Rule::Exact, "undo", format!("{faults:?}: {output}"));
        }
        states
    }

    /// What the command did wrong, if it read this state.
    fn fault(&self, attempt: &Attempt, state: StateId) -> Option<String> {
        let Attempt { deletion, how, output, before, .. } = attempt;
        let key = deletion.object.key();
        if attempt.has_searched()
            && !output.accepts(Concern::OtherDeletion)
            && !self.precedes_deletion(state, &key)
        {
            return Some(format!("no deletion of {key} began after state {state}"));
        }
        let objects = self.objects(state);
        let selected: BTreeSet<_> = match namespace(&deletion.object) {
            _ if how.finds_the_moment() => with_dependents(&objects, &key),
            Some(name) => {
                let inside = objects.values().filter(|it| it.namespace == Some(name));
                inside.map(ApiObject::key).chain([key_of(Kind::Namespace, None, name)]).collect()
            }
            None => objects.keys().cloned().collect(),
        };
        let old = &self.ledger[*before].data;
        let new = &self.ledger[self.ledger.current()].data;
        if let Some((key, _)) = old.iter().find(|(key, entry)| new.get(*key) != Some(entry)) {
            return Some(format!("{key} was overwritten or deleted"));
        }
        let stored = &self.ledger[state].data;
        let mut written = Vec::new();
        for (key, entry) in new.iter().filter(|(key, _)| !old.contains_key(*key)) {
            if stored.get(key).is_none_or(|it| it.value != entry.value) {
                return Some(format!("{key} does not have the stored bytes"));
            }
            written.push(key.as_str());
        }
        if *how == Undo::Preview {
            let changes = output.json["changes"].as_array().into_iter().flatten();
            written.extend(changes.filter_map(|it| it["key"].as_str()));
        }
        let is_whole_registry = !how.finds_the_moment() && namespace(&deletion.object).is_none();
        let is_selected =
            |key: &str| selected.contains(key) || is_whole_registry && key.starts_with(EVENTS);
        if let Some(key) = written.iter().find(|it| !is_selected(it)) {
            return Some(format!("{key} is not selected"));
        }
        // Without their keys, nobody can know whom encrypted objects belong to.
        let may_be_hidden = how.finds_the_moment()
            && deletion.object.kind != Kind::Namespace
            && !attempt.at_rest.decrypts()
            && output.accepts(Concern::UnknownOwners);
        let terminating = objects.values().filter(|it| it.is_terminating);
        let doomed: BTreeSet<_> =
            terminating.flat_map(|it| with_dependents(&objects, &it.key())).collect();
        let is_owed = |it: &&ApiObject| {
            let is_excused = doomed.contains(&it.key()) || may_be_hidden && it.encryption.is_some();
            !is_excused && !old.contains_key(&it.key())
        };
        // A preview only names what cannot last.
        let is_complete = output.is_ok() && (*how != Undo::Preview || !output.is_set("skipped"));
        let mut owed = selected.iter().filter_map(|it| objects.get(it)).filter(is_owed);
        let missing = owed.find(|it| is_complete && !written.contains(&it.key().as_str()));
        missing.map(|it| format!("{} is missing", it.key()))
    }

    /// Whether a write after this state took the object away, replaced it, or marked it for deletion.
    fn precedes_deletion(&self, state: StateId, key: &str) -> bool {
        let lasting = |state| self.objects(state).remove(key).filter(|it| !it.is_terminating);
        let Some(object) = lasting(state) else { return false };
        let next = self.ledger.find(|it| it.origin == Origin::Written(state));
        next.into_iter().any(|it| lasting(it).is_none_or(|it| it.uid != object.uid))
    }

    /// Runs a `put-back`, twice if it is killed, records what it wrote, and checks the order of the writes.
    pub async fn call_writing(&mut self, call: &Call) -> Result<Output> {
        let start = self.ledger.current();
        let before = self.ledger[start].revision;
        // No controller deletes anything here, so there is nothing to wait for.
        let mut call = call.clone().flag("--settle-seconds=0");
        // The follower may store the new revisions before the ledger has them.
        let mut output = self.insist_unscanned(&call, self.any_taste()).await?;
        if output.code == ABORTED {
            call.variables.retain(|it| it.0 != "ETCD_FAULT_POINT");
            output = self.insist_unscanned(&call, self.any_taste()).await?;
        }
        self.observe().await?;
        self.scan()?;
        self.check_revisions(start, &output);
        let data = &self.ledger[self.ledger.current()].data;
        let is_early = |(key, object): (&String, &ApiObject)| {
            let revision = data[key].modified;
            let is_later = |it: &String| data.get(it).is_some_and(|it| it.modified > revision);
            let needed = object.needs().into_iter().find(is_later).filter(|_| revision > before)?;
            Some(format!("{key} was written before {needed}: {output}"))
        };
        if let Some(details) = self.registry.read(data).iter().find_map(is_early) {
            self.violate(Rule::OwnersFirst, "put-back", details);
        }
        Ok(output)
    }
}

/// The namespace that an object is, or is in.
fn namespace(object: &ApiObject) -> Option<&str> {
    if object.kind == Kind::Namespace { Some(&object.name) } else { object.namespace }
}
