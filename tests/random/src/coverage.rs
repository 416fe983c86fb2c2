//! Counts which operations have run directly after each other.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// For each operation that has run, those that have followed it.
#[derive(Default)]
pub struct Coverage(BTreeMap<String, BTreeSet<String>>);

impl Coverage {
    pub fn add(&mut self, ran: &[String]) {
        for (index, name) in ran.iter().enumerate() {
            self.0.entry(name.clone()).or_default().extend(ran.get(index + 1).cloned());
        }
    }

    pub fn summary(&self) -> String {
        let pairs: usize = self.0.values().map(BTreeSet::len).sum();
        let kinds = self.0.len();
        format!("{kinds} kinds of operations ran, in {pairs} of {} pairs", kinds * kinds)
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, next) in &self.0 {
            let (ran, missing): (Vec<_>, Vec<_>) =
                self.0.keys().map(String::as_str).partition(|it| next.contains(*it));
            writeln!(out, "{name}\n  followed by: {}", ran.join(" "))?;
            writeln!(out, "  never by: {}", missing.join(" "))?;
        }
        Ok(())
    }
}
