//! Advice to delete, taint or restart something comes only when the wait is unusual, and once for all members.

use jiff::Timestamp;
use planner::{InPlaceRestore, MemberVolume, NodeState, PodState, UNUSUAL_WAIT};

use crate::archive::{backup, three_without};
use crate::builder::{CLUSTER_ID, Cluster, FIRST, ago, cluster, now};
use crate::hibernation::{ALL, ending};

fn assert_calm(message: &str) {
    for advice in ["delete the Node", "also the Node", "taint", "restart", "declare"] {
        assert!(!message.contains(advice), "{message}");
    }
}

/// The pods of these members are gone, and their nodes have not reported since this time.
fn missed(cluster: Cluster, numbers: &[u32], since: Timestamp) -> Cluster {
    cluster.ended(numbers).no_quorum().edit_record(|record| {
        for number in numbers {
            record.members.get_mut(number).unwrap().node = NodeState::Away(since);
        }
    })
}

#[test]
fn members_with_the_same_problem_are_named_together() {
    let message = missed(cluster(3), &ALL, now()).waits();
    let together = "orders-0004, orders-0005 and orders-0006 (their pods are gone";
    assert!(message.contains(together), "{message}");
    assert_calm(&message);

    let mut hung = cluster(3).ended(&[4, 6]).no_quorum();
    hung.observed.still_running = [4, 6].into();
    let message = hung.waits();
    assert!(message.contains("orders-0004 and orders-0006 (their pods are gone"), "{message}");
    assert!(message.contains("still answers) and 1 more"), "{message}");
    assert_eq!(message.matches("restart").count(), 1, "{message}");
}

#[test]
fn a_recovery_gives_the_last_member_time_to_end() {
    let lost = |since| missed(three_without(&[4, 5]), &[6], since).waits();
    assert_calm(&lost(now()));
    assert_calm(&three_without(&[4, 5]).terminating(6).waits());
    assert!(lost(ago(UNUSUAL_WAIT)).contains("to declare one lost"));
}

#[test]
fn a_restore_in_place_gives_its_members_time_to_stop() {
    let it = InPlaceRestore::new("r".into(), backup("b-target", 100, 60), now());
    let stopping = |since| {
        let mut cluster = missed(ending(), &ALL, since);
        (cluster.in_place.requested, cluster.in_place.recorded) =
            (Some(it.clone()), Some(it.clone()));
        cluster.plan().message
    };
    let message = stopping(now());
    assert!(message.ends_with("orders-0004, orders-0005 and orders-0006 to stop"), "{message}");
    assert_eq!(stopping(ago(UNUSUAL_WAIT)).matches("taint").count(), 1);
}

#[test]
fn a_single_member_that_keeps_crashing_says_how_to_restore_it_and_what_that_costs() {
    let crashing = |size, since| {
        let cluster = cluster(size).pod_is(FIRST, PodState::CrashLooping(since)).no_quorum();
        cluster.archive(vec![backup("b-new", 900, 5)])
    };
    let mut single = crashing(1, ago(UNUSUAL_WAIT));
    assert!(single.waits().contains("`kubectl -n prod delete pod/orders-0004`"));
    let holds = Some(CLUSTER_ID);
    let volume = MemberVolume { terminating: false, holds, node_away: None, is_closed: false };
    single.observed.volumes.insert(FIRST, volume);
    let message = single.waits();
    for part in ["delete pvc/data-orders-0004 pod/orders-0004`", "backup b-new", "are then lost"] {
        assert!(message.contains(part), "{message}");
    }

    let mut followed = single.clone().without_pod(FIRST);
    followed.observed.volumes.clear();
    assert!(followed.plan().message.contains("restored from the newest backup b-new"));

    for other in [crashing(1, now()), crashing(2, ago(UNUSUAL_WAIT))] {
        assert!(!other.waits().contains("kubectl"), "{}", other.waits());
    }

    for without_backup in [single.clone().archive(Vec::new()), single.no_policy()] {
        let message = without_backup.waits();
        let problem = "the only member orders-0004 keeps crashing, and its volume is the only copy";
        assert!(message.starts_with(problem), "{message}");
        assert!(!message.contains("delete") && !message.contains("lost"), "{message}");
    }
}
