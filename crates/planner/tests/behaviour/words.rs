//! How long a message may be. The property tests use this file too.

use planner::{AlarmKind, Input, Phase, Plan};

/// If etcd is full, the operator says so before the plan's message.
pub(crate) fn most_words(input: &Input, plan: &Plan) -> usize {
    let is_full = input.observed.space.alarms.iter().any(|alarm| alarm.kind == AlarmKind::NoSpace);
    let has_quorum = input.observed.trusted_membership().is_ok();
    if is_full && has_quorum && matches!(plan.phase, Phase::Running | Phase::Healing) {
        30
    } else {
        45
    }
}

/// A command in backticks is one word, and the names of members do not count. Quoted errors do, so tests keep them short.
pub(crate) fn own_words(message: &str) -> usize {
    let is_name = |word: &str| word.contains("orders-0") || word.contains("foreign-");
    let words = message.split('`').step_by(2).flat_map(str::split_whitespace);
    let words = words.filter(|word| word.contains(char::is_alphanumeric) && !is_name(word));
    words.count() + message.matches('`').count() / 2
}
