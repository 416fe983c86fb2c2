//! Since when a cluster waits for things that may still arrive.
//!
//! A condition's transition time does not say that: it stays when one reason follows another.

use std::collections::BTreeMap;

use jiff::Timestamp;

/// The start of each wait, by its reason.
#[derive(Default)]
pub struct Waits {
    generation: Option<i64>,
    since: BTreeMap<String, Timestamp>,
}

impl Waits {
    /// After a restart of the operator, keeps a wait overdue that the status reports as such for this generation.
    pub fn resume_overdue(&mut self, reason: &str, generation: Option<i64>) {
        if self.generation.is_none() {
            self.generation = generation;
            self.since.insert(reason.to_owned(), Timestamp::UNIX_EPOCH);
        }
    }

    /// Notes the present waits, and forgets the others. A new spec restarts all of them, because it may be the remedy.
    pub fn note<'a>(
        &mut self,
        reasons: impl Iterator<Item = &'a str>,
        generation: Option<i64>,
        now: Timestamp,
    ) {
        self.follow(generation);
        self.since = reasons.map(|it| (it.to_owned(), self.since(it).unwrap_or(now))).collect();
    }

    /// Notes one wait while it is not known whether the others go on.
    pub fn add(&mut self, reason: &str, generation: Option<i64>, now: Timestamp) {
        self.follow(generation);
        self.since.entry(reason.to_owned()).or_insert(now);
    }

    fn follow(&mut self, generation: Option<i64>) {
        if std::mem::replace(&mut self.generation, generation) != generation {
            self.since.clear();
        }
    }

    /// When this wait began.
    pub fn since(&self, reason: &str) -> Option<Timestamp> {
        self.since.get(reason).copied()
    }
}
