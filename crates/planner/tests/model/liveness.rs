//! From every state with a healthy quorum, with any one member stuck for ever, a cluster reaches its spec unless a named
//! exception applies. It never replaces members without end, and deletes no volume with sound data unless a successor can
//! run or the user has agreed. Meanwhile the operator may be absent, or a second member may flap.
//!
//! All combinations would take days. So each symptom and each starting state is tried, and a fixed sequence of draws
//! picks the rest of its case. Unless the model is thorough, it draws the minor flags too, and has fewer scenarios.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use planner::{Exception, NodeState, PodState};

use crate::convergence::{bring_back, quiet};
use crate::etcd::is_alive;
use crate::mixed_members;
use crate::modes::{Class, PLAIN};
use crate::scenario::{self, Scenario, is_thorough, of};
use crate::symptoms::{FLAGS, MAIN_FLAGS, Symptom, states_on_nodes};
use crate::trial::{Case, Data, Disturbance, Lasting, Room, Trial};
use crate::verdict::Verdict;
use crate::world::{Budget, World, is_unmanaged};

/// Repeated values are drawn more often.
const ROOMS: [Room; 10] = [
    Room::SpareNode,
    Room::SpareNode,
    Room::FreedNode,
    Room::FreedNode,
    Room::NoNode,
    Room::Refused,
    Room::TightQuota { answers: false },
    Room::TightQuota { answers: true },
    Room::FewVolumes { answers: false },
    Room::FewVolumes { answers: true },
];

/// Each of these must be the end of some trial. Otherwise the model would prove less than it seems to.
const VERDICTS: [Verdict; 9] = [
    Verdict::Healed,
    Verdict::PodsAreRetried,
    Verdict::Kept(Exception::OwnChange),
    Verdict::Kept(Exception::OwnAccess),
    Verdict::Kept(Exception::UserEdit),
    Verdict::Kept(Exception::DisputedData),
    Verdict::Kept(Exception::NoPlace),
    Verdict::Kept(Exception::OwnVolume),
    Verdict::Kept(Exception::Unmanaged),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Voter,
    Learner,
    Waiting,
}

/// A state, and the member that gets stuck in it.
type Start = (World, u32);

/// The starting states by the role of the stuck member, and then by their scenario.
type Starts = BTreeMap<Role, BTreeMap<usize, Vec<Start>>>;

#[test]
fn a_cluster_with_a_stuck_member_reaches_its_spec_unless_a_named_exception_applies() {
    let starts = starts();
    let states = states_on_nodes();
    let mut trials = Trials::default();
    let (listed_flags, repeats) = if is_thorough() { (FLAGS, 1) } else { (MAIN_FLAGS, 36) };
    let listed = (1 << listed_flags) - 1;
    let roles: Vec<Vec<_>> = starts.values().map(|it| it.values().collect()).collect();
    for state in &states {
        for (index, of_role) in (0..repeats << listed_flags).zip(roles.iter().cycle()) {
            let flags = (index & listed) | (trials.draw_flags() & !listed);
            let of_scenario = *trials.draw_from(of_role);
            let start = trials.draw_from(of_scenario);
            trials.run(start, Symptom::new(state.clone(), flags));
        }
    }
    for start in starts.values().flat_map(BTreeMap::values).flatten() {
        let symptom = Symptom::new(trials.draw_from(&states).clone(), trials.draw_flags());
        trials.run(start, symptom);
        // The draws seldom hit the member that a rollout is restarting.
        let (world, number) = start;
        let recreating = world.status.rollout.as_ref().and_then(|rollout| rollout.recreating);
        if recreating == Some(*number) && world.spec.has_volumes() {
            for state in states.iter().filter(|(_, node)| *node == NodeState::Ready) {
                trials.run(start, Symptom::new(state.clone(), 0));
            }
        }
    }
    println!("{:#?}", trials.ends);
    let examples: Vec<String> = trials.examples.into_values().collect();
    assert!(examples.is_empty(), "{}", examples.join("\n\n"));
    for verdict in VERDICTS {
        assert!(trials.ends.contains_key(&format!("{verdict:?}")), "no trial ends as {verdict:?}");
    }
}

fn scenarios() -> Vec<Scenario> {
    let quick = || Budget { deletes_at_once: true, ..Budget::default() };
    let mut all = vec![
        of(3, 3, 1, quick()),
        of(1, 3, 1, quick()),
        of(3, 5, 2, quick()),
        of(5, 3, 1, quick()),
        of(3, 3, 1, Budget { losses: 1, ..quick() }),
        of(3, 3, 1, Budget { template_changes: 1, ..quick() }),
        of(3, 3, 1, Budget { moves: 1, ..quick() }),
        Scenario { has_unmanaged: true, ..of(4, 4, 1, quick()) },
    ];
    if is_thorough() {
        all.extend(scenario::usual());
    }
    // The model has no adoption onto volumes.
    let own = all.clone().into_iter().filter(|scenario| !scenario.spec.adopts());
    all.extend(own.map(Scenario::on_volumes));
    let classes = [PLAIN.on(Class::Standard), PLAIN.on(Class::Fast)];
    all.push(mixed_members::of(3, &classes, quick()));
    all
}

fn starts() -> Starts {
    let mut starts = Starts::new();
    let mut known = HashSet::new();
    for (index, scenario) in scenarios().iter().enumerate() {
        visit_states(scenario, |world| {
            let mut world = quiet(world);
            bring_back(&mut world);
            world.settle();
            if !known.insert(hash(&world)) {
                return;
            }
            for &number in world.pods.keys() {
                let Some(role) = role_beside_quorum(&world, number) else { continue };
                let of_scenario = starts.entry(role).or_default().entry(index).or_default();
                of_scenario.push((world.clone(), number));
            }
        });
    }
    assert_eq!(starts.len(), 3, "each role needs a starting state");
    starts
}

fn visit_states(scenario: &Scenario, mut visit: impl FnMut(&World)) {
    let mut known = HashSet::new();
    let mut open = vec![scenario.start()];
    while let Some(world) = open.pop() {
        visit(&world);
        let mut actions = Vec::new();
        world.actions(&mut actions);
        for action in actions {
            let mut next = world.clone();
            next.take(&action);
            if known.insert(hash(&next)) {
                open.push(next);
            }
        }
    }
}

/// The role of this pod, if the other voters are a healthy quorum and stay.
fn role_beside_quorum(world: &World, number: u32) -> Option<Role> {
    let home = world.etcd.get(&world.status.served?)?;
    let stays = |number| {
        world.pods.get(&number).is_some_and(|pod| !pod.terminating && pod.shutting_down.is_none())
    };
    // The operator asks no member that a person has added.
    let is_asked = |number| world.spec.adopts() || !is_unmanaged(number);
    let others =
        home.voters().map(|voter| voter.number).filter(|it| *it != number && is_asked(*it));
    let healthy = others.filter(|other| is_alive(&world.pods, *other) && stays(*other)).count();
    let has_quorum = healthy >= planner::quorum(home.voters().count());
    (has_quorum && stays(number) && !is_unmanaged(number)).then(|| match home.member(number) {
        Some(member) if member.learner => Role::Learner,
        Some(_) => Role::Voter,
        None => Role::Waiting,
    })
}

fn lastings(symptom: &Symptom) -> Vec<Lasting> {
    let mut all = vec![Lasting::Pod, Lasting::Undeletable, Lasting::Refused];
    // A member whose etcd works in each new pod is not stuck if somebody deletes each of them.
    let works = symptom.takes_part() || symptom.state == Some(PodState::Unlabelled);
    if !(works && (symptom.is_deletion() || symptom.shutting_down)) {
        all.push(Lasting::Volume);
    }
    // A new member that answers has not failed to join. A deletion asks for another attempt.
    if !symptom.answers && !symptom.is_deletion() {
        all.extend([Lasting::EveryPod, Lasting::EveryLearner]);
    }
    all
}

/// Whether a healthy member is due for a new pod. Without room that waits, which is not a matter of healing.
fn is_changing(world: &World) -> bool {
    let mut pods = world.pods.values();
    world.moving.is_some()
        || pods.any(|pod| {
            pod.template != world.spec.template
                || pod.mode != world.spec.mode
                || pod.shutting_down.is_some()
        })
}

fn summary(world: &World) -> String {
    let members = world.home().into_iter().flat_map(|home| &home.members);
    let (learners, voters): (Vec<_>, Vec<_>) = members.partition(|member| member.learner);
    let [voters, learners] =
        [voters, learners].map(|all| all.iter().map(|it| it.number).collect::<Vec<_>>());
    let pods: BTreeMap<_, _> = world.pods.iter().map(|(number, pod)| (number, pod.stage)).collect();
    format!(
        "size {}, voters {voters:?}, learners {learners:?}, pods {pods:?}, volumes {:?}, changing: {}",
        world.spec.size,
        world.volumes.keys(),
        is_changing(world)
    )
}

/// The same in every run.
fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

#[derive(Default)]
struct Trials {
    draws: u64,
    /// How many trials had each verdict or error.
    ends: BTreeMap<String, usize>,
    /// The first case with each error.
    examples: BTreeMap<String, String>,
}

impl Trials {
    fn run(&mut self, (world, number): &Start, symptom: Symptom) {
        let lasting = *self.draw_from(&lastings(&symptom));
        // The world would count the old members of an adoption as pods on the cluster's nodes.
        let needs_room = is_changing(world) || world.spec.adopts();
        let room = if needs_room { Room::SpareNode } else { *self.draw_from(&ROOMS) };
        let data = match self.draw(24) {
            0 => Data::Corrupt,
            1 => Data::Disputed,
            // The operator reports a pod on foreign data as pending.
            2..8 if matches!(symptom.state, Some(PodState::Pending(_))) => Data::Foreign,
            _ => Data::Sound,
        };
        let disturbance = match self.draw(12) {
            0 => Disturbance::OperatorAbsent,
            1 => Disturbance::SecondMemberFlaps,
            _ => Disturbance::None,
        };
        let case = Case { number: *number, symptom, lasting, room, data, disturbance };
        let mut trial = Trial::new(world, &case);
        let end = match trial.verdict() {
            Ok(verdict) => format!("{verdict:?}"),
            Err(error) => {
                let error = format!("{error}: {:?}", trial.prospects());
                let example = || {
                    let (from, to) = (summary(world), summary(&trial.world));
                    format!("{error}\n{case:?}\nfrom {from}\nto {to}\n{}", trial.message)
                };
                self.examples.entry(error.clone()).or_insert_with(example);
                error
            }
        };
        *self.ends.entry(end).or_default() += 1;
    }

    fn draw(&mut self, below: usize) -> usize {
        self.draws += 1;
        usize::try_from(hash(self.draws) >> 32).expect("32 bits") % below
    }

    fn draw_from<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        &all[self.draw(all.len())]
    }

    /// Each flag is set in one of four draws, so that ordinary symptoms are not rare.
    fn draw_flags(&mut self) -> usize {
        let some = self.draw(1 << FLAGS);
        some & self.draw(1 << FLAGS)
    }
}
