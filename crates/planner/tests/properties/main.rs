//! What must hold for every plan, whatever the input.
//!
//! The rules are the safety rules of `docs/architecture.md`. They use only the observations and none of the planner's
//! functions, so that an error in one of those cannot hide itself.

#[cfg(test)]
mod adoption;
#[cfg(test)]
mod arbitrary;
#[cfg(test)]
mod deadline;
#[cfg(test)]
mod hibernation;
mod input;
#[cfg(test)]
mod maintenance;
#[cfg(test)]
mod membership;
#[cfg(test)]
mod messages;
#[cfg(test)]
mod plausible;
#[cfg(test)]
mod pods;
#[cfg(test)]
mod quorum_loss;
#[cfg(test)]
mod recovery;
#[cfg(test)]
mod rollout;
#[cfg(test)]
mod rules;
#[cfg(test)]
mod safety;
#[cfg(test)]
mod saving;
#[cfg(test)]
mod total;
#[cfg(test)]
mod volumes;
#[cfg(test)]
#[path = "../behaviour/words.rs"]
mod words;

use proptest::prelude::ProptestConfig;

/// How many cases each rule is tried on, unless `PROPTEST_CASES` is set.
const CASES: u32 = 20_000;

fn config() -> ProptestConfig {
    with_cases(CASES)
}

/// For a property that generates inputs for itself alone. It gets all cases only with `THOROUGH_TESTS`.
fn config_of_one() -> ProptestConfig {
    with_cases(if std::env::var_os("THOROUGH_TESTS").is_some() { CASES } else { CASES / 10 })
}

fn with_cases(cases: u32) -> ProptestConfig {
    let default = ProptestConfig::default();
    let is_set = std::env::var_os("PROPTEST_CASES").is_some();
    let cases = if is_set { default.cases } else { cases };
    // A failure becomes a test in `behaviour`, not a file of seeds.
    ProptestConfig { cases, failure_persistence: None, ..default }
}
