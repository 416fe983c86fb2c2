//! Every message can be read at once, and its commands work as pasted.

use planner::Archive;
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::rules::{Planned, Rule, rules};
use crate::words::{most_words, own_words};

pub(crate) const RULES: &[Rule] = rules![
    a_message_is_short,
    a_diverged_archive_is_planned_like_an_unknown_one,
    a_single_member_has_no_plural,
    a_command_has_its_namespace_and_works_on_openshift,
];

fn a_message_is_short(input: &Planned) -> TestCaseResult {
    let message = &input.plan().message;
    prop_assert!(own_words(message) <= most_words(input, input.plan()), "too long: {}", message);
    prop_assert!(!message.contains("kubectl etcd status"), "{}", message);
    Ok(())
}

fn a_diverged_archive_is_planned_like_an_unknown_one(input: &Planned) -> TestCaseResult {
    let unknown = input.plan();
    prop_assert!(!unknown.awaits_history);
    if !matches!(input.observed.archive, Archive::Unknown(_)) {
        return Ok(());
    }
    let mut diverged = planner::Input::clone(input);
    diverged.observed.archive = Archive::Diverged;
    let plan = planner::plan(&diverged);
    let message = &plan.message;
    prop_assert_eq!((plan.phase, plan.requeue), (unknown.phase, unknown.requeue));
    // A restore in place records why it is given up.
    if !message.starts_with("giving up") {
        prop_assert_eq!(&plan.step, &unknown.step);
    }
    prop_assert!(!message.contains("backup sidecar"), "{}", message);
    prop_assert_eq!(
        plan.awaits_history,
        message.contains("choose a timeline: run `kubectl etcd resolve")
    );
    prop_assert!(!plan.awaits_history || plan.step.is_none() && plan.question.is_none());
    Ok(())
}

fn a_single_member_has_no_plural(input: &Planned) -> TestCaseResult {
    let message = format!(" {}", input.plan().message);
    for wrong in [" 1 members", " 1 new members", " 1 voters", "(s)"] {
        prop_assert!(!message.contains(wrong), "{}", message);
    }
    Ok(())
}

fn a_command_has_its_namespace_and_works_on_openshift(input: &Planned) -> TestCaseResult {
    let message = &input.plan().message;
    let namespace = format!(" -n {}", input.desired.cluster.namespace);
    for command in message.split('`').skip(1).step_by(2) {
        if let Some(arguments) = command.strip_prefix("kubectl ") {
            prop_assert!(command.contains(&namespace), "{}", message);
            // OpenShift has a resource `etcd` of its own, and kubectl accepts no flag before a plugin's name.
            let mut later = arguments.split(' ').skip(1);
            prop_assert!(!later.any(|it| it == "etcd" || it.starts_with("etcd/")), "{}", message);
        } else {
            // The plugin cannot reach an adopted etcd before a new member runs.
            prop_assert!(message.contains("old member"), "{}", message);
        }
    }
    Ok(())
}
