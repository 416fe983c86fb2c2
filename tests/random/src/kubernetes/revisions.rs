//! The revision at which a restored etcd continues.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Watched` | A restored etcd continues above every earlier state that descends from the restored data, even one without a backup |
//!
//! Nothing can know those revisions once a store has lost data or a volume was reverted, so the rule then ends.

use anyhow::Result;

use super::world::{Work, World};
use crate::{
    ledger::{Ledger, Origin, StateId},
    rules::Rule,
};

impl World<'_> {
    pub fn judge_revisions(&mut self, work: &Work) -> Result<()> {
        if self.may_repeat_revisions {
            return Ok(());
        }
        for restored in work.since + 1..=self.ledger.current() {
            if let Some(earlier) = not_exceeded(&self.ledger, restored) {
                let [was, is] = [earlier, restored].map(|id| self.ledger[id].revision);
                let details =
                    format!("state {restored} has revision {is}, and state {earlier} had {was}");
                return self.fail(Rule::Watched, "revision", &details);
            }
        }
        Ok(())
    }
}

/// An earlier state that descends from the restored data, and has at least the restored etcd's revision.
fn not_exceeded(ledger: &Ledger, restored: StateId) -> Option<StateId> {
    let Origin::Continued(source) = ledger[restored].origin else { return None };
    // A cluster that starts empty is not restored.
    if ledger[source].data.is_empty() {
        return None;
    }
    (source..restored).find(|&id| {
        ledger[id].revision >= ledger[restored].revision && ledger.lineage(id).contains(&source)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Data, Entry, State, Time};

    #[test]
    fn a_second_restore_must_exceed_the_first() {
        let mut ledger = Ledger::default();
        for (revision, origin, expected) in [
            (1, Origin::Empty, None),
            (2, Origin::Written(0), None),
            (1002, Origin::Continued(1), None),
            (1003, Origin::Written(2), None),
            (1003, Origin::Continued(1), Some(3)),
            (2002, Origin::Continued(1), None),
            (1, Origin::Continued(0), None),
        ] {
            let key = (revision > 1).then(|| ("key".to_owned(), Entry::default()));
            let (data, since) = (Data::from_iter(key), Time::default());
            ledger.record(State { revision, data, earliest: since, since, origin });
            assert_eq!(not_exceeded(&ledger, ledger.current()), expected, "{revision} {origin:?}");
        }
    }
}
