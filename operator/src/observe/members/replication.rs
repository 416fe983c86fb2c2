//! Whether the leader replicates to members whose etcd runs but is not healthy. The operator may be the only one that
//! cannot reach them, so only the leader can tell.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etcd::{MemberId, Traffic, leader_traffic};
use jiff::{SignedDuration, Timestamp};
use planner::{Members, PodState};

use crate::observe::state::ClusterState;

/// The time between two requests, and before the first. An ordinary restart is over by then.
const INTERVAL: SignedDuration = SignedDuration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(3);
/// The leader sends ten heartbeats a second, so this is more than a hiccup of the network.
const SILENT_AFTER: SignedDuration = SignedDuration::from_mins(1);
/// An answer is evidence for this long, which outlasts two failed requests.
const VALID_FOR: SignedDuration = SignedDuration::from_secs(100);
/// A member that catches up with the log gets at least this many more bytes than the others between two requests.
const CATCH_UP_BYTES: u64 = 64 << 10;

type Peers = BTreeMap<MemberId, Traffic>;

/// What the leader reports about the unhealthy members whose etcd runs, by member number.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Replicated {
    /// The members to which the leader evidently does not replicate.
    pub silent: BTreeSet<u32>,
    /// The members to which it evidently does.
    pub heard: BTreeSet<u32>,
    /// A counter that grows while a member receives a Raft snapshot, or catches up with the log. etcd does not report
    /// how far a snapshot has come, so only the growth means something.
    pub snapshot_bytes: BTreeMap<u32, u64>,
}

/// What the leader has reported since members became unhealthy.
#[derive(Default)]
pub struct Replication {
    unhealthy: BTreeMap<MemberId, Unhealthy>,
    asked: Option<Timestamp>,
    last: Option<Sample>,
}

struct Unhealthy {
    number: u32,
    since: Timestamp,
    /// The first sample after which the leader has not replicated to it.
    quiet_since: Option<Timestamp>,
    /// Whether the leader has replicated to it at any time since it became unhealthy.
    was_heard: bool,
    caught_up: u64,
}

struct Sample {
    time: Timestamp,
    leader: MemberId,
    peers: Peers,
}

impl Replication {
    /// Asks the leader if that is due. A request that fails leaves the members without evidence.
    pub async fn observe(&mut self, current: &ClusterState, now: Timestamp) -> Replicated {
        let Some(members) = current.members() else { return Replicated::default() };
        let pods = current.observed.pods.iter();
        let running = pods.filter(|(_, pod)| matches!(pod.state, PodState::Running { .. }));
        let running: BTreeSet<u32> = running.map(|(number, _)| *number).collect();
        if self.is_due(members, &running, now) {
            let peers = Box::pin(ask_leader(current, members)).await;
            self.record(members, peers, now);
        }
        self.result(members, &running, now)
    }

    /// Notes which members are unhealthy, and returns whether to ask the leader now.
    fn is_due(&mut self, members: &Members, running: &BTreeSet<u32>, now: Timestamp) -> bool {
        let mut before = std::mem::take(&mut self.unhealthy);
        // The leader has no traffic with itself.
        let followers = members.members.iter().filter(|it| Some(it.id) != members.leader);
        for member in followers.filter(|member| !member.healthy) {
            let Some(number) = member.number else { continue };
            let new =
                Unhealthy { number, since: now, quiet_since: None, was_heard: false, caught_up: 0 };
            let id = MemberId(member.id);
            self.unhealthy.insert(id, before.remove(&id).unwrap_or(new));
        }
        let has_passed = |since: Timestamp| now.duration_since(since) >= INTERVAL;
        self.asked.is_none_or(has_passed)
            && self
                .unhealthy
                .values()
                .any(|it| running.contains(&it.number) && has_passed(it.since))
    }

    fn record(&mut self, members: &Members, peers: Option<Peers>, now: Timestamp) {
        self.asked = Some(now);
        let Some((leader, peers)) = members.leader.map(MemberId).zip(peers) else { return };
        let sample = Sample { time: now, leader, peers };
        // Each leader has its own counters.
        let last = self.last.take().filter(|last| last.leader == leader);
        let healthy = members.members.iter().filter(|it| it.healthy && it.id != leader.0);
        let to_healthy: Option<u64> = last.as_ref().and_then(|last| {
            let ids = healthy.map(|it| MemberId(it.id));
            ids.map(|id| sample.of(id).sent.saturating_sub(last.of(id).sent)).max()
        });
        for (id, member) in &mut self.unhealthy {
            // If healthy followers get nothing, the leader has restarted or these metrics have changed their meaning.
            let usable = |last: &&Sample| last.time >= member.since && to_healthy != Some(0);
            let Some(last) = last.as_ref().filter(usable) else {
                member.quiet_since = Some(now);
                continue;
            };
            let (before, after) = (last.of(*id), sample.of(*id));
            // Heartbeats also go to a frozen member, and one that receives nothing may still ask for votes.
            if after.sent != before.sent && after.received != before.received {
                member.quiet_since = Some(now);
                member.was_heard = true;
                member.caught_up =
                    member.caught_up.saturating_add(catch_up(before, after, to_healthy));
            }
        }
        self.last = Some(sample);
    }

    fn result(&self, members: &Members, running: &BTreeSet<u32>, now: Timestamp) -> Replicated {
        let evidence = self.last.as_ref().filter(|last| {
            Some(last.leader.0) == members.leader && now.duration_since(last.time) < VALID_FOR
        });
        let mut result = Replicated::default();
        for member in self.unhealthy.values().filter(|it| running.contains(&it.number)) {
            let quiet = evidence.zip(member.quiet_since);
            if quiet.is_some_and(|(last, since)| last.time.duration_since(since) >= SILENT_AFTER) {
                result.silent.insert(member.number);
            } else if member.was_heard && evidence.is_some() {
                result.heard.insert(member.number);
            }
            if member.caught_up > 0 {
                result.snapshot_bytes.insert(member.number, member.caught_up);
            }
        }
        result
    }
}

impl Sample {
    fn of(&self, peer: MemberId) -> Traffic {
        self.peers.get(&peer).copied().unwrap_or_default()
    }
}

/// How many of the bytes that a responsive member got belong to a catch-up. `to_healthy` is what a healthy follower got
/// meanwhile: heartbeats and new entries, which a member gets for ever if only the operator cannot reach it.
fn catch_up(before: Traffic, after: Traffic, to_healthy: Option<u64>) -> u64 {
    let sent = after.sent.saturating_sub(before.sent);
    // A member without room for the snapshot gets one after the other.
    if after.failed_snapshots != before.failed_snapshots {
        return 0;
    }
    if after.snapshots_in_flight > 0 {
        return sent;
    }
    // The leader also answers the reads of the member's clients, with about as many bytes as they take.
    let received = after.received.saturating_sub(before.received);
    let extra = to_healthy.map(|usual| sent.saturating_sub(usual).saturating_sub(received));
    extra.filter(|extra| *extra >= CATCH_UP_BYTES).unwrap_or_default()
}

async fn ask_leader(current: &ClusterState, members: &Members) -> Option<Peers> {
    let leader = members.members.iter().find(|member| Some(member.id) == members.leader)?;
    let (endpoint, tls) = current.endpoint(leader.number?)?;
    let peers = leader_traffic(&endpoint, tls, MemberId(leader.id), TIMEOUT).await;
    if peers.is_none() {
        tracing::debug!(url = %endpoint.url, "no metrics from the leader");
    }
    peers
}

#[cfg(test)]
mod tests {
    use planner::Member;

    use super::*;

    /// What leaders of etcd 3.6 have sent and received in 30 seconds.
    const IDLE: Traffic = bytes(11_820, 11_100);
    const FROZEN: Traffic = bytes(11_760, 0);
    const WRITTEN: Traffic = bytes(8_011_786, 8_399);

    const fn bytes(sent: u64, received: u64) -> Traffic {
        Traffic { sent, received, snapshots_in_flight: 0, failed_snapshots: 0 }
    }

    /// Three members whose IDs are their numbers. Member 0 leads, and member 2 is unhealthy.
    struct World {
        replication: Replication,
        members: Members,
        running: BTreeSet<u32>,
        peers: Peers,
        is_answering: bool,
        now: Timestamp,
        requests: u32,
    }

    impl World {
        fn new() -> Self {
            let member = |number: u32| Member {
                id: number.into(),
                number: Some(number),
                started: true,
                learner: false,
                healthy: number != 2,
            };
            let members = (0..3).map(member).collect();
            Self {
                replication: Replication::default(),
                members: Members { cluster_id: 7, leader: Some(0), learner_limit: 1, members },
                running: (0..3).collect(),
                peers: Peers::new(),
                is_answering: true,
                now: Timestamp::UNIX_EPOCH,
                requests: 0,
            }
        }

        /// Lets this many intervals pass, each with six reconciles, and with this traffic of the healthy follower and
        /// of member 2.
        fn pass(&mut self, intervals: u32, healthy: Traffic, unhealthy: Traffic) -> Replicated {
            let follower = u64::from(self.members.leader == Some(0));
            for _ in 0..intervals {
                for (id, more) in [(follower, healthy), (2, unhealthy)] {
                    let total = self.peers.entry(MemberId(id)).or_default();
                    total.sent += more.sent;
                    total.received += more.received;
                    total.failed_snapshots += more.failed_snapshots;
                    total.snapshots_in_flight = more.snapshots_in_flight;
                }
                for _ in 0..6 {
                    self.now += SignedDuration::from_secs(5);
                    if self.replication.is_due(&self.members, &self.running, self.now) {
                        self.requests += 1;
                        let peers = self.is_answering.then(|| self.peers.clone());
                        self.replication.record(&self.members, peers, self.now);
                    }
                }
            }
            self.replication.result(&self.members, &self.running, self.now)
        }

        fn is_silent_after(&mut self, intervals: u32, traffic: Traffic) -> bool {
            self.pass(intervals, IDLE, traffic).silent.contains(&2)
        }
    }

    #[test]
    fn the_leader_is_asked_only_for_a_running_member_that_stays_unhealthy() {
        let mut world = World::new();
        for (is_healthy, is_running, intervals, requests) in [
            (true, true, 10, 0),
            (false, true, 1, 0),
            (true, true, 1, 0),
            (false, false, 10, 0),
            (false, true, 10, 10),
        ] {
            world.members.members[2].healthy = is_healthy;
            world.running = (0..2 + u32::from(is_running)).collect();
            world.pass(intervals, IDLE, IDLE);
            assert_eq!(world.requests, requests);
        }
    }

    #[test]
    fn a_member_is_silent_after_a_minute_without_traffic_in_one_direction() {
        let frozen_in_a_snapshot = Traffic { snapshots_in_flight: 1, ..FROZEN };
        for traffic in [FROZEN, frozen_in_a_snapshot, bytes(0, 0), bytes(0, 500)] {
            let mut world = World::new();
            assert!(!world.is_silent_after(3, traffic), "{traffic:?}");
            let expected = Replicated { silent: [2].into(), ..Replicated::default() };
            assert_eq!(world.pass(1, IDLE, traffic), expected, "{traffic:?}");
            assert!(!world.is_silent_after(1, IDLE), "it is back");
            assert!(!world.is_silent_after(1, traffic), "the minute starts again");
        }
    }

    #[test]
    fn no_member_is_silent_without_recent_evidence_from_the_present_leader() {
        let changes: [fn(&mut World); 4] = [
            |world| world.members.leader = Some(1),
            // The leader has restarted.
            |world| world.peers.clear(),
            |world| world.members.leader = Some(2),
            |world| world.running.clear(),
        ];
        for (index, change) in changes.into_iter().enumerate() {
            let mut world = World::new();
            assert!(world.is_silent_after(10, FROZEN));
            change(&mut world);
            assert!(!world.is_silent_after(2, FROZEN), "change {index}");
            assert_eq!(world.is_silent_after(1, FROZEN), index < 2, "change {index}");
        }

        let mut world = World::new();
        assert!(world.is_silent_after(10, FROZEN));
        world.is_answering = false;
        assert!(world.is_silent_after(1, FROZEN));
        assert!(!world.is_silent_after(2, FROZEN));

        let without_counters = World::new().pass(10, bytes(0, 0), bytes(0, 0));
        assert_eq!(without_counters, Replicated::default());
    }

    #[test]
    fn only_a_snapshot_or_missed_entries_count_as_catching_up() {
        let snapshot = Traffic { snapshots_in_flight: 1, ..IDLE };
        for (healthy, unhealthy, expected) in [
            (IDLE, IDLE, false),
            (WRITTEN, WRITTEN, false),
            // Its own clients read.
            (IDLE, bytes(2_000_000, 2_000_000), false),
            (IDLE, WRITTEN, true),
            (IDLE, snapshot, true),
            (IDLE, Traffic { failed_snapshots: 1, ..snapshot }, false),
        ] {
            let mut world = World::new();
            let before = world.pass(5, healthy, unhealthy);
            let after = world.pass(1, healthy, unhealthy);
            let has_grown = after.snapshot_bytes.get(&2) > before.snapshot_bytes.get(&2);
            assert_eq!(has_grown, expected, "{unhealthy:?}");
            assert!(after.silent.is_empty(), "{unhealthy:?}");
        }
    }
}
