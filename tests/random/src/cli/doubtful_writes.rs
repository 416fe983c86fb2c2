//! The doubts for which `put-back` refuses a write. A missing one hides harm, and a needless one blocks an undo.

use super::{
    objects::{ApiObject, Kind},
    program::Output,
    warnings::Concern,
    world::{Deletion, World},
};
use crate::{ledger::StateId, plan::AtRest, rules::Rule};

/// Well within the pause of a minute that the manual allows between deletions that belong together.
const JUST_BEFORE_MS: i64 = 30_000;

impl World {
    /// Judges an uninterrupted `put-back` that has changed etcd from `before`, with the data of one of `states`.
    pub fn judge_readability(
        &mut self,
        before: StateId,
        at_rest: AtRest,
        output: &Output,
        states: &[StateId],
    ) {
        let Some(&state) = states.last().filter(|_| output.is_ok()) else { return };
        let current = self.ledger.current();
        // Only Secrets are encrypted, each type has one version, and no Secret is ever changed.
        let [present, mut written] = [before, current].map(|it| {
            let mut objects = self.objects(it);
            objects.retain(|_, object| object.kind == Kind::Secret);
            objects
        });
        written.retain(|key, _| !present.contains_key(key));

        let modified = |at: StateId, key: &str| self.ledger[at].data.get(key).map(|it| it.modified);
        let provider = |secret: &ApiObject| secret.encryption.map(|(provider, _)| provider);
        let is_outdated = |secret: &ApiObject| {
            present.values().all(|it| provider(it) != provider(secret))
                && present.keys().any(|it| modified(before, it) > modified(state, &secret.key()))
        };
        let is_in_use =
            |secret: &ApiObject| present.values().any(|it| it.encryption == secret.encryption);
        let is_due = !at_rest.decrypts()
            && self.ledger.branch(current) == self.ledger.branch(state)
            && written.values().any(is_outdated);
        let has_no_evidence = present.is_empty() || written.values().all(is_in_use);
        let is_needless = at_rest != AtRest::Wrong && has_no_evidence;
        self.judge_doubt(Rule::Readable, Concern::UnreadableObject, output, is_due, is_needless);
    }

    /// Judges a `put-back` that has read one of `states`. With `--at`, there is no `deletion` to search for.
    pub fn judge_completeness(
        &mut self,
        deletion: Option<&Deletion>,
        at_rest: AtRest,
        output: &Output,
        states: &[StateId],
    ) {
        if !output.is_ok() || states.is_empty() {
            return;
        }
        let is_due = deletion.is_some_and(|it| states == [it.moment] && self.leaves_out_start(it));
        let is_needless = deletion.is_none_or(|deletion| {
            states.iter().all(|it| self.has_lost_nothing(&deletion.object, *it, at_rest))
        });
        self.judge_doubt(Rule::Undone, Concern::PartlyUndone, output, is_due, is_needless);
    }

    /// Whether an object was deleted just before its Namespace or CRD, and is still missing.
    fn leaves_out_start(&self, deletion: &Deletion) -> bool {
        let Some(previous) = &deletion.previous else { return false };
        let current = self.ledger.current();
        let began = self.ledger[previous.moment + 1].earliest;
        let duration = self.ledger[deletion.end].since.shown - began.shown;
        self.ledger.branch(current) == 0
            && (0..JUST_BEFORE_MS).contains(&duration)
            && previous.object.needs().contains(&deletion.object.key())
            && !self.ledger[current].data.contains_key(&previous.object.key())
    }

    /// Whether this state still has each object without a known owner that was ever in the container.
    fn has_lost_nothing(&self, container: &ApiObject, state: StateId, at_rest: AtRest) -> bool {
        let (key, objects) = (container.key(), self.objects(state));
        let is_lost = |object: &ApiObject| {
            let hides_owners = object.encryption.is_some() && !at_rest.decrypts();
            (object.owners.is_empty() || hides_owners)
                && object.needs().contains(&key)
                && objects.get(&object.key()).is_none_or(|it| it.is_terminating)
        };
        !(0..=state).any(|it| self.objects(it).values().any(is_lost))
    }
}
