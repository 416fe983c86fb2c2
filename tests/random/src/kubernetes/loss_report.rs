//! What a recovery says that it has lost, in `records.lostChanges` and at the start of `lastRestore.message`.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `ReallyLost` | A loss is reported only if etcd has dropped a write since the restore before, and had reached the reported revision. A requested restore reports none |
//!
//! The report is a lower bound, so a loss without a report passes. A write without an answer may count as lost.

use anyhow::Result;
use serde_json::{Value, json};

use super::{
    objects::text,
    world::{Work, World},
};
use crate::{
    ledger::{Ledger, Origin, StateId},
    rules::Rule,
};

const OPENING: &str = "lost the changes after revision ";

impl World<'_> {
    /// Judges each report once, because it stays in the status while the ledger moves on.
    pub async fn judge_loss_report(&mut self, work: &Work) -> Result<()> {
        let view = self.look().await?;
        let (restore, records) = (&view.status()["lastRestore"], &view.status()["records"]);
        let is_new_cluster = restore["cause"] == "Manual";
        let is_requested = is_new_cluster || !records["restoredInPlace"].is_null();

        let record = &records["lostChanges"];
        if !record.is_null() && *record != self.judged.lost_changes {
            // If members were lost too, the record may be from a recovery just before the restore in place.
            let is_of_request = is_new_cluster || is_requested && work.may_serve.is_empty();
            self.judge_claim(recorded_revisions(record), is_of_request, &record.to_string())?;
        }

        let identity = json!([self.uid, restore["time"]]);
        if identity != self.judged.restore {
            let message = text(&restore["message"]);
            if message.starts_with(OPENING) {
                self.judge_claim(named_revisions(message), is_requested, message)?;
            }
            (self.judged.restore, self.judged.state) = (identity, self.ledger.current());
        }
        self.judged.lost_changes = record.clone();
        Ok(())
    }

    fn judge_claim(
        &mut self,
        revisions: Option<(i64, i64)>,
        is_requested: bool,
        claim: &str,
    ) -> Result<()> {
        self.sandbox.say(&format!("    reported as lost: {claim}"));
        if is_requested {
            return self.fail(Rule::ReallyLost, "request", claim);
        }
        let Some((_, seen)) = revisions.filter(|(restored, seen)| restored < seen) else {
            return self.fail(Rule::ReallyLost, "revisions", claim);
        };
        let since = self.judged.state;
        let unanswered = self.doubts.values().filter(|&&before| before >= since);
        let unanswered = unanswered.map(|&before| self.ledger[before].revision + 1);
        let highest = unanswered.chain(highest_dropped(&self.ledger, since)).max();
        if highest < Some(seen) {
            let details = format!("the highest lost revision is {highest:?}, but it says: {claim}");
            return self.fail(Rule::ReallyLost, "writes", &details);
        }
        Ok(())
    }
}

/// The restored revision, and the highest one that was seen.
fn recorded_revisions(record: &Value) -> Option<(i64, i64)> {
    record["restored"].as_i64().zip(record["seen"].as_i64())
}

/// The same from a message, which may group the digits.
fn named_revisions(message: &str) -> Option<(i64, i64)> {
    let (restored, rest) = message.strip_prefix(OPENING)?.split_once(", up to at least ")?;
    let seen = rest.split([' ', ';']).next()?;
    let number = |digits: &str| digits.replace(',', "").parse().ok();
    number(restored).zip(number(seen))
}

/// The highest revision that etcd has left behind since this state. A raised revision without a write is no loss.
fn highest_dropped(ledger: &Ledger, since: StateId) -> Option<i64> {
    let dropped_after = |last: StateId| {
        let kept = ledger.lineage(last + 1);
        let mut dropped = ledger.lineage(last).into_iter().filter(|id| !kept.contains(id));
        let has_write = dropped.any(|id| matches!(ledger[id].origin, Origin::Written(_)));
        has_write.then_some(ledger[last].revision)
    };
    (since..ledger.current()).filter_map(dropped_after).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Data, State, Time};

    #[test]
    fn a_message_names_two_revisions() {
        for (rest, expected) in [
            ("812, up to at least 4,310, which etcd had at 03:12:40", Some((812, 4310))),
            ("1,045, up to at least 1067; restored", Some((1045, 1067))),
            ("812; restored", None),
        ] {
            assert_eq!(named_revisions(&format!("{OPENING}{rest}")), expected);
        }
    }

    #[test]
    fn only_a_dropped_write_is_a_loss() {
        let mut ledger = Ledger::default();
        for (revision, origin, expected) in [
            (1, Origin::Empty, None),
            (2, Origin::Written(0), None),
            (1002, Origin::Continued(1), None),
            (2002, Origin::Continued(1), None),
            (2003, Origin::Written(3), None),
            (3003, Origin::Continued(3), Some(2003)),
        ] {
            let since = Time::default();
            ledger.record(State { revision, data: Data::new(), earliest: since, since, origin });
            assert_eq!(highest_dropped(&ledger, 0), expected, "at revision {revision}");
        }
        assert_eq!(highest_dropped(&ledger, ledger.current()), None);
    }
}
