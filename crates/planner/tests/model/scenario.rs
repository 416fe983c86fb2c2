//! Where the model starts, and which faults may happen.

use std::collections::{BTreeMap, BTreeSet};

use planner::{PodRole, TlsModes};

use crate::action::Action;
use crate::archive::Archive;
use crate::convergence;
use crate::etcd::{Etcd, Rules};
use crate::history::History;
use crate::modes::{Class, ModeRecord, PLAIN};
use crate::operator::Operator;
use crate::world::{Budget, Node, Pod, Spec, Stage, Status, UNMANAGED, World};

/// A cluster of some size, the desired sizes, and faults.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    /// How many members the cluster has when the model starts; 0 for a new one.
    pub(crate) members: usize,
    pub(crate) spec: Spec,
    /// The revisions of the backups that exist at the start, in this order, and whether each is damaged.
    pub(crate) stored: Vec<(u8, bool)>,
    /// A person added a voter by hand.
    pub(crate) has_unmanaged: bool,
    pub(crate) rules: Rules,
    pub(crate) budget: Budget,
}

/// Scenarios in which members join and leave.
pub(crate) fn chosen() -> Vec<Scenario> {
    if is_thorough() { [usual(), thorough()].concat() } else { usual() }
}

/// Whether `PLANNER_MODEL=thorough` asks for the scenarios that take minutes.
pub(crate) fn is_thorough() -> bool {
    match std::env::var("PLANNER_MODEL").as_deref() {
        Ok("thorough") => true,
        Ok(other) => panic!("PLANNER_MODEL is `{other}`; it can be `thorough` or absent"),
        Err(_) => false,
    }
}

pub(crate) fn usual() -> Vec<Scenario> {
    let none = Budget::default;
    vec![
        // Creation.
        of(0, 2, 1, Budget { wedges: 1, losses: 1, crashes: 1, ..none() }),
        of(0, 1, 1, Budget { second_reads: 2, crashes: 1, ..none() }),
        of(0, 1, 1, Budget { node_failures: 1, wipes: 1, ..none() }),
        of(0, 2, 1, Budget { second_reads: 1, ..none() }),
        // Growth.
        of(1, 3, 1, Budget { losses: 1, crashes: 1, ..none() }),
        of(1, 2, 1, Budget { node_failures: 1, ..none() }),
        of(1, 3, 2, none()),
        // Scaling down, and up again.
        of(3, 2, 1, Budget { losses: 1, second_reads: 1, ..none() }),
        of(3, 1, 1, Budget { node_failures: 1, ..none() }),
        of(2, 1, 1, Budget { losses: 1, resizes: vec![3], ..none() }),
        // Replacement of lost members.
        of(3, 3, 1, Budget { losses: 1, wipes: 1, ..none() }),
        of(3, 3, 1, Budget { node_failures: 1, losses: 1, ..none() }),
        of(3, 3, 1, Budget { losses: 1, second_reads: 1, ..none() }),
        // Pods that are deleted by hand.
        of(1, 1, 1, Budget { evictions: 2, ..none() }),
        of(2, 2, 1, Budget { evictions: 2, ..none() }),
        of(3, 3, 1, Budget { evictions: 3, ..none() }),
        of(1, 1, 1, Budget { evictions: 1, expiries: 1, second_reads: 1, ..none() }),
        of(3, 3, 1, Budget { evictions: 1, losses: 1, ..none() }),
        of(3, 1, 1, Budget { evictions: 1, ..none() }),
        // A running etcd cluster is taken over.
        adopting(1, 1, Budget { losses: 1, crashes: 1, ..none() }),
        adopting(1, 1, Budget { second_reads: 1, ..none() }),
        adopting(1, 2, Budget { evictions: 1, ..none() }),
        adopting(3, 1, Budget { node_failures: 1, ..none() }),
        adopting(2, 1, Budget { second_reads: 1, ..none() }),
        // A new pod template.
        of(1, 1, 1, Budget { template_changes: 2, ..none() }),
        of(1, 1, 1, Budget { template_changes: 1, crashes: 1, ..none() }),
        of(2, 2, 1, Budget { template_changes: 1, losses: 1, ..none() }),
        // etcd without its strict check: the operator alone keeps the quorum.
        not_strict(1, 3, Budget { losses: 1, timeouts: 1, ..none() }),
        not_strict(3, 1, Budget { node_failures: 1, timeouts: 1, ..none() }),
        not_strict(3, 3, Budget { losses: 1, timeouts: 1, ..none() }),
    ]
}

/// Larger scenarios with several faults.
fn thorough() -> Vec<Scenario> {
    let none = Budget::default;
    vec![
        of(0, 2, 1, Budget { second_reads: 2, ..none() }),
        of(0, 1, 1, Budget { second_reads: 2, losses: 1, wedges: 1, ..none() }),
        of(0, 3, 2, Budget { losses: 1, wedges: 1, node_failures: 1, ..none() }),
        of(1, 3, 2, Budget { second_reads: 1, ..none() }),
        of(1, 3, 2, Budget { node_failures: 1, losses: 1, ..none() }),
        of(1, 3, 1, Budget { second_reads: 1, losses: 1, ..none() }),
        of(3, 1, 1, Budget { node_failures: 1, resizes: vec![3], ..none() }),
        of(3, 2, 1, Budget { second_reads: 1, resizes: vec![3], ..none() }),
        of(3, 3, 1, Budget { node_failures: 1, second_reads: 1, ..none() }),
        of(3, 5, 2, Budget { losses: 1, wipes: 1, ..none() }),
        of(5, 3, 1, Budget { losses: 2, ..none() }),
        of(4, 4, 1, Budget { losses: 1, node_failures: 1, ..none() }),
        adopting(1, 3, Budget { losses: 1, node_failures: 1, ..none() }),
        adopting(3, 3, Budget { node_failures: 1, crashes: 1, ..none() }),
        adopting(1, 2, Budget { second_reads: 1, losses: 1, ..none() }),
        of(3, 3, 1, Budget { template_changes: 1, losses: 1, ..none() }),
        of(3, 3, 1, Budget { evictions: 2, second_reads: 1, ..none() }),
        of(3, 3, 1, Budget { evictions: 3, expiries: 1, ..none() }),
        of(3, 3, 1, Budget { evictions: 1, node_failures: 1, expiries: 1, ..none() }),
        of(3, 5, 2, Budget { evictions: 2, ..none() }),
        of(3, 3, 1, Budget { evictions: 1, template_changes: 1, ..none() }),
        of(3, 3, 1, Budget { template_changes: 1, node_failures: 1, ..none() }),
        of(3, 1, 1, Budget { template_changes: 1, resizes: vec![3], ..none() }),
        not_strict(5, 3, Budget { node_failures: 2, ..none() }),
        not_strict(3, 2, Budget { node_failures: 1, timeouts: 1, second_reads: 1, ..none() }),
    ]
}

pub(crate) fn of(members: usize, wanted: usize, learner_limit: usize, budget: Budget) -> Scenario {
    let rules = Rules { learner_limit, strict: true };
    Scenario {
        members,
        spec: spec(wanted),
        stored: Vec::new(),
        has_unmanaged: false,
        rules,
        budget,
    }
}

/// The cluster takes over an etcd with this many members.
fn adopting(old_members: u32, wanted: usize, budget: Budget) -> Scenario {
    let scenario = of(0, wanted, 1, budget);
    Scenario { spec: Spec { old_members, ..scenario.spec }, ..scenario }
}

/// etcd runs without `--strict-reconfig-check`.
fn not_strict(members: usize, wanted: usize, budget: Budget) -> Scenario {
    let rules = Rules { learner_limit: 1, strict: false };
    Scenario {
        members,
        spec: spec(wanted),
        stored: Vec::new(),
        has_unmanaged: false,
        rules,
        budget,
    }
}

fn spec(size: usize) -> Spec {
    Spec {
        size,
        has_backups: false,
        mode: PLAIN,
        may_open: false,
        is_manual: false,
        source: None,
        old_members: 0,
        template: 0,
        hibernated: false,
        request: None,
    }
}

/// The unmanaged member runs where the operator cannot see it, and the status lists it.
fn add_unmanaged(world: &mut World) {
    world.etcd.values_mut().for_each(|etcd| etcd.add_unmanaged(UNMANAGED));
    world.pods.insert(UNMANAGED, process());
    world.status.unmanaged = [(UNMANAGED, true)].into();
}

/// A member that the operator did not create.
fn process() -> Pod {
    Pod {
        role: PodRole::Joiner(BTreeSet::new()),
        stage: Stage::Running,
        marked: false,
        terminating: false,
        shutting_down: None,
        has_service_labels: false,
        node: Node::Ready,
        template: 0,
        mode: PLAIN,
    }
}

impl Scenario {
    pub(crate) fn on_volumes(self) -> Self {
        Self { spec: Spec { mode: PLAIN.on(Class::Standard), ..self.spec }, ..self }
    }

    /// The first state. The operator itself creates the members.
    pub(crate) fn start(&self) -> World {
        let mut world = World {
            spec: Spec { size: self.members.max(1), source: None, ..self.spec },
            approved: None,
            status: Status::default(),
            pods: BTreeMap::new(),
            volumes: BTreeMap::new(),
            still_running: BTreeMap::new(),
            etcd: BTreeMap::new(),
            archive: Archive::default(),
            operators: [Operator::Idle, Operator::Idle],
            budget: Budget::default(),
            trouble: None,
            stuck: None,
            moving: None,
            rules: self.rules,
            late: false,
            history: History::default(),
        };
        if self.members > 0 {
            convergence::complete(&mut world);
        }
        for number in world.pods.keys() {
            world.history.use_number(*number);
        }
        self.back_up(&mut world);
        if self.spec.adopts() {
            let mut etcd = Etcd::seeded(UNMANAGED, 1);
            (1..self.spec.old_members).for_each(|index| etcd.add_unmanaged(UNMANAGED + index));
            world.pods.extend(etcd.numbers().into_iter().map(|number| (number, process())));
            world.etcd.insert(UNMANAGED, etcd);
        }
        if self.has_unmanaged {
            add_unmanaged(&mut world);
        }
        let mut world =
            World { spec: self.spec, budget: self.budget.clone(), late: false, ..world };
        world.note_tls_modes();
        if let Some(&edit) = self.budget.edits.first() {
            let tls = TlsModes::all(self.spec.mode.tls);
            world.record_modes(ModeRecord { tls, has_volumes: self.spec.has_volumes() });
            assert!(world.admits(edit), "admission refuses the first edit: {edit:?}");
            world.take(&Action::Edit);
        }
        world
    }

    /// All members hold the data of the stored backups.
    fn back_up(&self, world: &mut World) {
        for &(revision, is_damaged) in &self.stored {
            world.archive.store(0, revision, is_damaged);
            world.etcd.values_mut().for_each(|etcd| etcd.reach(revision));
        }
    }
}
