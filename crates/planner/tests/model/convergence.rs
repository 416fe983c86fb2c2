//! A cluster without further faults becomes what the spec asks for.
//!
//! From a given state, everything that can happen by itself happens, in one order, and no new fault is added. Nodes
//! that are away come back only when nothing else can happen, and only then does a person repair a lasting fault. Apart
//! from that, a person only approves recoveries and plain clients.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::Mutex;

use planner::{Phase, Plan};

use crate::action::Action;
use crate::archive::Work;
use crate::history::History;
use crate::operator::Operator;
use crate::view::View;
use crate::waiting;
use crate::world::{Budget, Node, Trouble, World, is_unmanaged};

/// The number of steps from the creation of a pod to a member that has published its name.
pub(crate) const STAGES: usize = 3;

/// More rounds than any cluster of the model needs.
const ROUNDS: usize = 200;

/// The known outcome of each state, by the state's hash.
#[derive(Default)]
pub(crate) struct Converged {
    known: Mutex<HashMap<u64, End>>,
    hasher: RandomState,
}

/// The outcome for a cluster without further faults.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Wanted,
    /// The operator waits for a person. That is right only if a fault took the quorum.
    Waiting,
    Stuck,
    /// etcd has a quorum, and stays frozen until a person does something.
    Frozen,
    /// The cluster stays down as long as no new PVC is bound.
    Unbound,
}

impl Converged {
    /// Whether this state leads to what the spec asks for, or to waiting for a person because a fault took the quorum.
    pub(crate) fn from(&self, world: &World) -> bool {
        let world = quiet(world);
        let is_with_unmanaged = waiting::has_unmanaged(&world);
        let had_quorum = world.home().is_some_and(|etcd| etcd.has_quorum(&world.pods));
        match self.end(world) {
            End::Wanted => true,
            End::Waiting => !had_quorum || is_with_unmanaged,
            End::Stuck | End::Frozen | End::Unbound => false,
        }
    }

    /// Whether a restore in place is under way that ends in this way.
    pub(crate) fn restore_ends(&self, world: &World, end: End) -> bool {
        world.status.in_place.is_some() && self.end(quiet(world)) == end
    }

    fn end(&self, mut world: World) -> End {
        let mut passed = Vec::new();
        for _ in 0..ROUNDS {
            let hash = self.hasher.hash_one(&world);
            let known = self.known.lock().expect("no thread died").get(&hash).copied();
            if let Some(end) = known {
                return self.cache(passed, end);
            }
            passed.push(hash);
            if round(&mut world) {
                continue;
            }
            if is_as_wanted(&world) {
                return self.cache(passed, End::Wanted);
            }
            if let_time_pass(&mut world) {
                continue;
            }
            if let Some(end) = outage(&world) {
                return self.cache(passed, end);
            }
            if !bring_back(&mut world) && world.trouble.take().is_none() {
                let waits = waiting::is_right(&world, &plan(&world));
                return self.cache(passed, if waits { End::Waiting } else { End::Stuck });
            }
        }
        End::Stuck
    }

    fn cache(&self, passed: Vec<u64>, end: End) -> End {
        let all = passed.into_iter().map(|hash| (hash, end));
        self.known.lock().expect("no thread died").extend(all);
        end
    }
}

/// What clients suffer needlessly in a state in which nothing more happens by itself.
fn outage(world: &World) -> Option<End> {
    let home = world.home()?;
    let has_quorum = home.has_quorum(&world.pods);
    let is_wanted = world.spec.hibernated && world.status.in_place.is_none();
    if home.is_frozen && has_quorum && !is_wanted {
        return Some(End::Frozen);
    }
    (!has_quorum && world.trouble == Some(Trouble::Provisioner)).then_some(End::Unbound)
}

/// The same state without further faults and with idle operators.
pub(crate) fn quiet(world: &World) -> World {
    let mut quiet = world.clone();
    quiet.budget = Budget::default();
    quiet.history = History::default();
    quiet.operators = [Operator::Idle, Operator::Idle];
    let nodes =
        quiet.pods.values_mut().map(|pod| &mut pod.node).chain(quiet.still_running.values_mut());
    for node in nodes {
        if matches!(node, Node::Away { .. }) {
            *node = Node::Away { long: true };
        }
    }
    quiet
}

/// Lets the kubelets do all they can, and the operator one step. Returns whether anything changed.
pub(crate) fn round(world: &mut World) -> bool {
    let before = world.clone();
    let numbers: Vec<u32> = world.pods.keys().copied().collect();
    for number in numbers {
        for _ in 0..STAGES {
            world.take(&Action::Progress(number));
        }
    }
    for number in before.volumes.keys() {
        world.release(*number);
    }
    other_work(world);
    reconcile(world);
    end_released_pods(world);
    world.history = History::default();
    *world != before
}

/// The sidecar works off its orders, and a person approves what the status asks for.
pub(crate) fn other_work(world: &mut World) {
    for index in 0..world.archive.orders.len() {
        for work in [Work::Read, Work::Store { is_damaged: false }] {
            world.take(&Action::Work(index, work));
        }
    }
    if world.spec.is_manual {
        world.approved = world.approval();
    }
    if world.asks_to_open() {
        world.take(&Action::AllowPlainClients);
    }
}

/// Ends the deleted pods that the operator no longer keeps running.
pub(crate) fn end_released_pods(world: &mut World) {
    let is_let_go = |pod: &crate::world::Pod| pod.shutting_down == Some(false);
    let pods = world.pods.iter().filter(|(_, pod)| is_let_go(pod));
    for number in pods.map(|(&number, _)| number).collect::<Vec<_>>() {
        world.take(&Action::Expire(number));
    }
}

fn reconcile(world: &mut World) {
    world.take(&Action::ReadKubernetes(0));
    let Operator::HasRead(view, _) = &world.operators[0] else { return };
    let from = world.answers(view).first().copied().flatten();
    world.take(&Action::Decide { operator: 0, from, unanswered: None });
    finish_reconcile(world);
}

pub(crate) fn finish_reconcile(world: &mut World) {
    while world.operators[0] != Operator::Idle {
        world.take(&Action::Act(0));
    }
}

fn let_time_pass(world: &mut World) -> bool {
    !std::mem::replace(&mut world.late, true)
}

/// Nodes come back, and processes without a pod end.
pub(crate) fn bring_back(world: &mut World) -> bool {
    let is_away = |node: Node| matches!(node, Node::Away { .. });
    let mut any = !world.still_running.is_empty();
    world.still_running.clear();
    for pod in world.pods.values_mut().filter(|pod| is_away(pod.node)) {
        pod.node = Node::Ready;
        any = true;
    }
    any
}

/// Whether the cluster has the desired number of voters, each alive, marked and in a pod with the desired template, and
/// nothing else.
pub(crate) fn is_as_wanted(world: &World) -> bool {
    if world.spec.hibernated {
        return world.pods.is_empty() && plan(world).phase == Phase::Hibernated;
    }
    let Some(etcd) = world.status.served.and_then(|seed| world.etcd.get(&seed)) else {
        return false;
    };
    let alive = |number| crate::etcd::is_alive(&world.pods, number);
    let all_run = etcd.members.iter().all(|m| m.started && !m.learner && alive(m.number));
    let staying = world.pods.iter().filter(|(_, pod)| !pod.terminating);
    // The process of an old member may run on after it was removed.
    let staying = staying.filter(|(number, _)| !world.spec.adopts() || !is_unmanaged(**number));
    let numbers: BTreeSet<u32> = staying.clone().map(|(&number, _)| number).collect();
    etcd.members.len() == world.spec.size
        && all_run
        && world.moving.is_none_or(|number| !numbers.contains(&number))
        && etcd.numbers() == numbers
        && staying
            .clone()
            .all(|(_, pod)| pod.marked && pod.has_service_labels && pod.shutting_down.is_none())
        && staying.into_iter().all(|(_, pod)| pod.template == world.spec.template)
        && (!world.spec.has_volumes() || world.volumes.keys().eq(&numbers))
        && world.volumes.values().all(|volume| volume.holds == world.status.served)
        && world.has_wanted_modes()
        && !etcd.is_frozen
        && world.status.hibernation.is_none()
        && world.status.in_place.is_none()
        && (world.spec.request.is_none() || world.status.is_request_done)
        && world.status.restore.is_none()
        && world.status.rollout.is_none()
        && !world.status.has_old
        && plan(world).phase == Phase::Running
}

fn plan(world: &World) -> Plan {
    let view = View::of(world);
    let from = world.answers(&view).first().copied().flatten();
    let observed = view.observed(world, from, None);
    planner::plan(&view.input(world, observed))
}

/// Lets everything happen until the cluster is what the spec asks for.
pub(crate) fn complete(world: &mut World) {
    for _ in 0..ROUNDS {
        if !round(world) && !let_time_pass(world) {
            break;
        }
    }
    assert!(is_as_wanted(world), "the cluster does not become what the spec asks for: {world:#?}");
}
