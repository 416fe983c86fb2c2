//! Checks all rules of a generator on the same inputs, because generating an input takes much longer than a rule.

use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};

use planner::{Plan, Step};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::input::Input;
use crate::{
    adoption, arbitrary, config, deadline, hibernation, maintenance, membership, messages, pods,
    quorum_loss, recovery, rollout, safety, saving, total, volumes,
};

/// An input with its plan, which is made once for all rules.
pub(crate) struct Planned {
    input: Input,
    plan: Plan,
}

impl Planned {
    pub(crate) fn plan(&self) -> &Plan {
        &self.plan
    }

    pub(crate) fn step(&self) -> Option<Step> {
        self.plan.step.clone()
    }
}

impl Deref for Planned {
    type Target = Input;

    fn deref(&self) -> &Input {
        &self.input
    }
}

pub(crate) struct Rule {
    pub(crate) name: &'static str,
    pub(crate) check: fn(&Planned) -> TestCaseResult,
}

/// Lists a module's rules. The compiler reports a rule that is missing from the list as unused.
macro_rules! rules {
    ($($rule:ident),+ $(,)?) => {
        &[$(Rule { name: concat!(module_path!(), "::", stringify!($rule)), check: $rule }),+]
    };
}
pub(crate) use rules;

/// Fails with the name of the first rule that the plan breaks.
fn check(input: Input, modules: &[&[Rule]]) -> TestCaseResult {
    let planned = Planned { plan: input.plan(), input };
    for rule in modules.iter().copied().flatten() {
        let outcome = catch_unwind(AssertUnwindSafe(|| (rule.check)(&planned)));
        if let Err(why) = outcome.unwrap_or_else(|_| Err(TestCaseError::fail("it panicked"))) {
            return Err(TestCaseError::fail(format!("{} is broken: {why}", rule.name)));
        }
    }
    Ok(())
}

/// The rules that are checked on [`arbitrary::input`].
const GENERAL: &[&[Rule]] = &[
    safety::RULES,
    membership::RULES,
    pods::RULES,
    volumes::RULES,
    deadline::RULES,
    rollout::RULES,
    maintenance::RULES,
    adoption::RULES,
    total::RULES,
    messages::RULES,
];

proptest! {
    #![proptest_config(config())]

    #[test]
    fn every_plan_keeps_the_general_rules(input in arbitrary::input()) {
        check(input, GENERAL)?;
    }

    #[test]
    fn every_plan_keeps_the_rules_of_a_recovery(input in recovery::any_input()) {
        check(input, &[recovery::RULES, messages::RULES])?;
    }

    #[test]
    fn every_plan_without_a_quorum_keeps_the_rules_of_saving(input in quorum_loss::quorum_lost()) {
        check(input, &[saving::RULES])?;
    }

    #[test]
    fn every_plan_keeps_the_rules_of_a_hibernation(input in hibernation::hibernating()) {
        check(input, &[hibernation::RULES])?;
    }
}

#[test]
fn a_broken_rule_is_named() {
    fn fails(input: &Planned) -> TestCaseResult {
        prop_assert!(input.step().is_some());
        Ok(())
    }
    fn panics(input: &Planned) -> TestCaseResult {
        prop_assert!(input.step().expect("a step").changes_membership());
        Ok(())
    }
    let broken: [&[Rule]; 2] = [rules![fails], rules![panics]];
    for (rules, name) in broken.into_iter().zip(["rules::fails", "rules::panics"]) {
        let error =
            check(crate::plausible::healthy_cluster(3), &[safety::RULES, rules]).unwrap_err();
        assert!(error.to_string().contains(name), "{error}");
    }
}
