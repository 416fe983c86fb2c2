//! Changes of a released type that break a struct literal, a `match` or an `impl` of a trait.

use std::collections::{BTreeMap, BTreeSet};

use crate::items::PRIVATE;

/// One message for each such change from the lines of the releases to those of `now`. No exception allows one.
pub(crate) fn breaks(
    released: &BTreeSet<String>,
    exceptions: &BTreeSet<String>,
    now: &BTreeSet<String>,
) -> Vec<String> {
    let members: BTreeMap<_, _> =
        released.iter().filter_map(|it| Some((member(it)?, it))).collect();
    // A member that a release has removed is new if it comes back.
    let new = now.iter().filter(|line| !released.contains(*line) || exceptions.contains(*line));
    let gained = new.filter_map(|line| {
        let (path, fact) = split(line)?;
        let was_exhaustive = released.contains(&format!("rust {path}: exhaustive"));
        match members.get(&member(line)?) {
            // No program can name that type, so it may be renamed or exported, with an exception.
            Some(before) if before.contains(PRIVATE) => None,
            // Also in a non-exhaustive enum, a pattern can name every field of a variant.
            Some(before) if *before != line => (was_exhaustive || fact.starts_with("variant "))
                .then(|| format!("{path} has changed its {fact}")),
            _ => was_exhaustive.then(|| format!("{path} has gained {fact}")),
        }
    });
    let closed = released.difference(now).filter_map(|line| {
        let (path, fact) = split(line)?;
        let is_closed = fact == "exhaustive" && now.contains(&format!("rust {path}: type"));
        is_closed.then(|| format!("{path} has gained #[non_exhaustive] or a private field"))
    });
    gained.chain(closed).collect()
}

/// The path of an item, and a fact about it.
fn split(line: &str) -> Option<(&str, &str)> {
    line.strip_prefix("rust ")?.split_once(": ")
}

/// The path of a type, and the name of a field, a variant, or a trait's item without a default.
fn member(line: &str) -> Option<(&str, &str)> {
    let (path, fact) = split(line)?;
    let rest = ["field ", "variant ", "required "].iter().find_map(|it| fact.strip_prefix(it))?;
    Some((path, rest.split([':', '(', ' ']).next()?))
}
