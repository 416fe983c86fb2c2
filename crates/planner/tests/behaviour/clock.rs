//! What the clock for members that are down counts, and what resets it.

use jiff::SignedDuration;
use planner::{Clock, Downtime, NodeState, PodState};

use crate::builder::{Cluster, FIRST, cluster, now};
use crate::template_rollout::{SECOND, THIRD, recreating};

/// Takes a reading every ten seconds, through each of these states for its number of seconds.
fn after(states: &[(Cluster, i64)]) -> Option<Downtime> {
    let (mut clock, mut time) = (Clock::default(), now());
    for (cluster, seconds) in states {
        let scheduled = cluster.observed.pods.keys().copied().collect();
        for _ in 0..=seconds / 10 {
            clock.advance(
                &cluster.observed,
                &scheduled,
                cluster.sharing.moves,
                cluster.desired.paused,
                time,
            );
            time += SignedDuration::from_secs(10);
        }
    }
    clock.downtimes().get(&THIRD).copied()
}

fn total(states: &[(Cluster, i64)]) -> i64 {
    after(states).map_or(0, |downtime| downtime.total.as_secs())
}

fn crashing() -> Cluster {
    cluster(3).pod_is(THIRD, PodState::CrashLooping(now()))
}

#[test]
fn the_clock_stands_still_without_a_quorum_and_during_a_pause() {
    for stopped in [crashing().no_quorum(), crashing().down(FIRST), crashing().paused()] {
        assert_eq!(total(&[(crashing(), 60), (stopped, 3_600), (crashing(), 30)]), 90);
    }
}

#[test]
fn another_member_s_restarts_take_no_time_back() {
    let mut states = Vec::new();
    for _ in 0..10 {
        states.extend([(crashing(), 30), (crashing().down(SECOND), 0)]);
    }
    assert_eq!(total(&states), 300);
}

#[test]
fn only_ten_healthy_minutes_reset_it() {
    let twice = |healthy| total(&[(crashing(), 60), (cluster(3), healthy), (crashing(), 30)]);
    assert_eq!((twice(580), twice(600)), (90, 30));
    assert_eq!(after(&[(crashing(), 60), (cluster(3), 600)]), None);
}

#[test]
fn most_of_a_long_gap_between_two_readings_does_not_count() {
    let (mut clock, down) = (Clock::default(), crashing().0.observed);
    for hours in [0, 1, -5] {
        clock.advance(&down, &[].into(), None, false, now() + SignedDuration::from_hours(hours));
    }
    assert_eq!(clock.downtimes()[&THIRD].total, SignedDuration::from_mins(1));
}

#[test]
fn a_slow_join_does_not_count_against_the_next_stage() {
    let (waiting, learner) = (cluster(2).waiting(THIRD), cluster(2).unstarted(THIRD));
    assert_eq!(total(&[(waiting.clone(), 200)]), 200);
    assert_eq!(total(&[(waiting, 200), (learner.clone(), 100)]), 100);
    assert_eq!(total(&[(learner, 100), (cluster(3), 0), (crashing(), 30)]), 30);
}

#[test]
fn restarts_give_an_etcd_no_more_time_until_it_has_been_healthy() {
    let running = |states: &[(Cluster, i64)]| after(states)?.running.map(|time| time.as_secs());
    let hung = || cluster(3).down(THIRD);
    assert_eq!(running(&[(crashing(), 60)]), None);
    assert_eq!(running(&[(crashing(), 60), (hung(), 20), (crashing(), 0), (hung(), 20)]), Some(60));
    assert_eq!(running(&[(hung(), 60), (cluster(3), 0), (hung(), 20)]), Some(20));
    assert_eq!(running(&[(cluster(3).node_is(THIRD, NodeState::Away(now())), 60)]), None);
}

#[test]
fn a_volume_s_move_begins_when_its_node_is_gone() {
    let on = |node| cluster(3).node_is(THIRD, node);
    let attaching = cluster(3).pod_is(THIRD, PodState::Pending("PodInitializing".into()));
    let states = [(on(NodeState::Away(now())), 200), (on(NodeState::Gone), 0), (attaching, 20)];
    assert_eq!(after(&states[..1]).unwrap().moving, None);
    assert_eq!(after(&states).unwrap().moving, Some(SignedDuration::from_secs(30)));
}

#[test]
fn a_restart_and_its_correction_are_each_noted_once_in_an_outage() {
    let restarted =
        |states: &[(Cluster, i64)]| after(states)?.restarted.map(|(_, time)| time.as_secs());
    let with = |state| cluster(3).rollout(recreating(THIRD)).pod_is(THIRD, state);
    let (pending, outdated) =
        (|| with(PodState::Pending("no node".into())), || with(PodState::Outdated));
    assert_eq!(restarted(&[(crashing(), 60)]), None);
    assert_eq!(restarted(&[(crashing(), 60), (pending(), 300)]), Some(300));
    assert_eq!(
        restarted(&[(pending(), 300), (outdated(), 0), (pending(), 20), (outdated(), 0)]),
        Some(40)
    );
}
