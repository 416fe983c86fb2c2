//! The planner in a world that changes while it decides.
//!
//! A model checker visits every state that a cluster can reach in a few scenarios. Pods start and vanish, nodes become
//! unreachable, the operator is killed between any two calls, a second operator acts for a moment, and every decision
//! may rest on old observations. The decisions are those of [`planner::plan`] itself. Kubernetes, the kubelets and etcd
//! are simulated, etcd with the requests that it refuses. The rules hold in every state. From every state, a cluster
//! without further faults becomes what the spec asks for. `liveness` checks the same with a member that never recovers.

#[cfg(test)]
mod action;
#[cfg(test)]
mod archive;
#[cfg(test)]
mod checks;
#[cfg(test)]
mod convergence;
#[cfg(test)]
mod etcd;
#[cfg(test)]
mod grace_period;
#[cfg(test)]
mod hibernation;
#[cfg(test)]
mod history;
#[cfg(test)]
mod in_place;
#[cfg(test)]
mod kubelet;
#[cfg(test)]
mod liveness;
#[cfg(test)]
mod mixed_members;
#[cfg(test)]
mod mode_record;
#[cfg(test)]
mod modes;
#[cfg(test)]
mod on_volumes;
#[cfg(test)]
mod operator;
#[cfg(test)]
mod recoveries;
#[cfg(test)]
mod rules;
#[cfg(test)]
mod scenario;
#[cfg(test)]
mod steps;
#[cfg(test)]
mod successions;
#[cfg(test)]
mod symptoms;
#[cfg(test)]
mod trial;
#[cfg(test)]
mod verdict;
#[cfg(test)]
mod view;
#[cfg(test)]
mod volumes;
#[cfg(test)]
mod waiting;
#[cfg(test)]
mod world;

use std::sync::Arc;

use stateright::{Checker, HasDiscoveries, Model, Property};

use crate::action::Action;
use crate::convergence::Converged;
use crate::scenario::Scenario;
use crate::world::World;

/// The search of a scenario ends after this many steps. Most thorough scenarios have more, so only their shorter paths
/// are checked: without a limit they need more than 8 GB.
const MOST_STEPS: usize = 1_500_000;

/// A scenario, the events that must happen in it or in another, and the known outcomes of states.
struct Clusters {
    scenario: Scenario,
    reached: fn() -> Vec<Property<Self>>,
    converged: Arc<Converged>,
}

impl Model for Clusters {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![self.scenario.start()]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        world.actions(actions);
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        next.take(&action);
        (next != *world).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        [rules::safety(), (self.reached)()].concat()
    }
}

/// Checks one scenario at a time, so that only its states are in memory. A minimum of states is required, since a
/// model without actions would break no rule.
fn check(scenarios: Vec<Scenario>, reached: fn() -> Vec<Property<Clusters>>, fewest: usize) {
    let converged = Arc::new(Converged::default());
    let mut unseen: Vec<&str> = reached().iter().map(|event| event.name).collect();
    let mut all_states = 0;
    for (index, scenario) in scenarios.into_iter().enumerate() {
        let model = Clusters { scenario, reached, converged: Arc::clone(&converged) };
        let checker = model.checker().threads(2).finish_when(HasDiscoveries::AnyFailures);
        let checker = checker.target_state_count(MOST_STEPS).spawn_bfs().join();
        let states = checker.unique_state_count();
        let is_cut_off = checker.state_count() >= MOST_STEPS;
        let extent = if is_cut_off { "the first" } else { "all" };
        println!("scenario {index}: {extent} {states} states, {} deep", checker.max_depth());
        assert!(!is_cut_off || scenario::is_thorough(), "scenario {index} is too large for CI");
        for rule in rules::safety() {
            checker.assert_no_discovery(rule.name);
        }
        unseen.retain(|event| checker.discovery(event).is_none());
        all_states += states;
    }
    assert!(unseen.is_empty(), "these events never happen: {unseen:?}");
    assert!(all_states >= fewest, "only {all_states} states were reached");
}

#[test]
fn clusters_keep_the_rules_and_become_what_the_spec_asks_for() {
    let reached = if scenario::is_thorough() { rules::of_many_members } else { rules::of_members };
    check(scenario::chosen(), reached, 200_000);
}

#[test]
fn lost_clusters_are_recovered_or_report_that_no_data_is_left() {
    check(recoveries::chosen(), rules::of_recoveries, 400_000);
}

#[test]
fn a_restore_in_place_loses_no_write_if_it_fails_and_no_recovery_reverts_it() {
    check(in_place::chosen(), rules::of_restores_in_place, 2_000);
}

#[test]
fn hibernated_clusters_lose_no_write_and_return_from_every_point() {
    check(hibernation::chosen(), rules::of_hibernation, 2_000);
}

#[test]
fn members_return_on_their_volumes_and_a_restore_in_place_keeps_them_until_it_serves() {
    check(on_volumes::chosen(), rules::of_volumes, 2_000);
}

#[test]
fn a_member_that_is_stuck_or_moves_keeps_its_volume_until_its_successor_has_a_place() {
    check(successions::chosen(), rules::of_successions, 2_000);
}

#[test]
fn members_get_the_storage_and_tls_of_the_spec_from_every_point() {
    check(mixed_members::chosen(), rules::of_mixed_members, 100_000);
}
