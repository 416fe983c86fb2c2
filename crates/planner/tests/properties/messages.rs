//! Every message can be read at once, and its commands work as pasted.

use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::rules::{Planned, Rule, rules};

/// Without its commands. A message about several members may need this much for each.
const MOST_CHARACTERS: usize = 500;

pub(crate) const RULES: &[Rule] = rules![
    a_message_is_short,
    a_single_member_has_no_plural,
    a_command_has_its_namespace_and_works_on_openshift,
];

fn a_message_is_short(input: &Planned) -> TestCaseResult {
    let message = &input.plan().message;
    let prose: String = message.split('`').step_by(2).collect();
    let names = ["orders-", "foreign", "old member"].map(|name| prose.matches(name).count());
    let members = names.iter().sum::<usize>().max(1);
    prop_assert!(prose.len() <= MOST_CHARACTERS * members, "{}", message);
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
