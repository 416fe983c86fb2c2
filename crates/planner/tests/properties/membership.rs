//! What must be true before each change of the membership.

use planner::{NodeState, PodState, Step};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::input::majority;
use crate::rules::{Planned, Rule, rules};

pub(crate) const RULES: &[Rule] = rules![
    the_leader_is_never_removed,
    an_unhealthy_voter_is_removed_only_while_a_quorum_is_healthy,
    leadership_moves_to_another_healthy_managed_voter,
    only_a_started_healthy_managed_learner_is_promoted,
    no_healthy_member_is_replaced,
    a_member_that_answers_is_replaced_only_in_a_full_cluster,
];

fn the_leader_is_never_removed(input: &Planned) -> TestCaseResult {
    let Some(Step::RemoveMember { id, number }) = input.step() else { return Ok(()) };
    let members = input.members().expect("a membership");
    let leaving = input.member(id).expect("a member is removed");
    prop_assert_eq!(leaving.number, Some(number));
    prop_assert_ne!(members.leader, Some(id));
    prop_assert!(leaving.learner || members.leader.is_some());
    Ok(())
}

fn an_unhealthy_voter_is_removed_only_while_a_quorum_is_healthy(input: &Planned) -> TestCaseResult {
    let Some(Step::RemoveMember { id, .. }) = input.step() else { return Ok(()) };
    let leaving = input.member(id).expect("a member is removed");
    if !leaving.learner && !input.is_healthy(leaving) {
        prop_assert!(input.healthy_voters() >= majority(input.voters().len()));
    }
    Ok(())
}

fn leadership_moves_to_another_healthy_managed_voter(input: &Planned) -> TestCaseResult {
    let Some(Step::MoveLeader { to, number }) = input.step() else { return Ok(()) };
    let next_leader = input.member(to).expect("a member");
    prop_assert_eq!(next_leader.number, Some(number));
    prop_assert!(!next_leader.learner && input.is_healthy(next_leader));
    prop_assert_ne!(input.members().expect("a membership").leader, Some(to));
    Ok(())
}

fn only_a_started_healthy_managed_learner_is_promoted(input: &Planned) -> TestCaseResult {
    let Some(Step::PromoteLearner { id, number }) = input.step() else { return Ok(()) };
    let learner = input.member(id).expect("a member");
    prop_assert_eq!(learner.number, Some(number));
    prop_assert!(learner.learner && learner.started && input.is_healthy(learner));
    prop_assert!(input.lasting_voters() < input.max_members());
    Ok(())
}

/// A healthy voter is removed only if there are more members than desired.
fn no_healthy_member_is_replaced(input: &Planned) -> TestCaseResult {
    let Some(Step::RemoveMember { id, number }) = input.step() else { return Ok(()) };
    let members = input.members().expect("a membership");
    let managed = members.members.iter().filter(|member| member.number.is_some()).count();
    let leaving = input.member(id).expect("a member is removed");
    let runs = input.pod_of(leaving).is_some_and(|pod| {
        let on_a_node = matches!(pod.node, NodeState::Ready | NodeState::Unknown);
        on_a_node && matches!(pod.state, PodState::Running { .. })
    });
    // The rollout replaces a member that failed twice with the new image.
    let rollout = input.observed.record.rollout.as_ref();
    let mut replaced = rollout.into_iter().flat_map(|rollout| &rollout.replaced);
    let is_replaced = replaced.any(|number| leaving.number == Some(*number));
    let is_wanted = leaving.started && !is_replaced && !input.is_leaving(leaving);
    if managed <= input.desired.size && is_wanted && !input.is_overdue(number) {
        prop_assert!(!runs, "it runs on a node that is there");
    }
    Ok(())
}

/// Several kubelets may stop reporting for one reason.
fn a_member_that_answers_is_replaced_only_in_a_full_cluster(input: &Planned) -> TestCaseResult {
    let Some(Step::RemoveMember { id, .. }) = input.step() else { return Ok(()) };
    let members = input.members().expect("a membership");
    let managed = members.members.iter().filter(|member| member.number.is_some()).count();
    let leaving = input.member(id).expect("a member is removed");
    if managed <= input.desired.size && !leaving.learner && input.is_healthy(leaving) {
        prop_assert!(input.lasting_voters() >= input.desired.size);
    }
    Ok(())
}
