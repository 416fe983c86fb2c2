//! The planner in a world that changes while it decides.
//!
//! A model checker visits every state that a cluster can reach in a few scenarios. Pods start and vanish, nodes become
//! unreachable, the operator is killed between any two calls, a second operator acts for a moment, and every decision
//! may rest on old observations. The decisions are those of [`planner::plan`] itself. Kubernetes, the kubelets and etcd
//! are simulated, etcd with the requests that it refuses. The rules hold in every state. From every state, a cluster
//! without further faults becomes what the spec asks for.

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
mod hibernation;
#[cfg(test)]
mod history;
#[cfg(test)]
mod in_place;
#[cfg(test)]
mod kubelet;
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
mod view;
#[cfg(test)]
mod waiting;
#[cfg(test)]
mod world;

use stateright::{Checker, HasDiscoveries, Model, Property};

use crate::action::Action;
use crate::convergence::Converged;
use crate::scenario::Scenario;
use crate::world::World;

/// The scenarios, the events that must happen in them, and the known outcomes of states.
struct Clusters {
    scenarios: Vec<Scenario>,
    reached: fn() -> Vec<Property<Self>>,
    converged: Converged,
}

impl Model for Clusters {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        self.scenarios.iter().map(Scenario::start).collect()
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

/// A minimum of states is required, since a model without actions would break no rule.
fn check(scenarios: Vec<Scenario>, reached: fn() -> Vec<Property<Clusters>>, fewest: usize) {
    let model = Clusters { scenarios, reached, converged: Converged::default() };
    let checker =
        model.checker().threads(2).finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    let states = checker.unique_state_count();
    println!("{states} states, {} deep", checker.max_depth());
    checker.assert_properties();
    assert!(states >= fewest, "only {states} states were reached");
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
