//! Volumes that were used before, for each role.

use std::fs;

use testbed::{cluster::Cluster, programs::Version, until};

use crate::harness::{Pod, stderr};

testbed::on_default_version!(data_without_a_record_is_described_by_its_members);

const OWN: &str = "orchard/quince-7/u-1";
const OF_DELETED_CLUSTER: &str = "orchard/quince-7/u-0";
const OF_OTHER_MEMBER: &str = "orchard/quince-2/u-1";

const LOG: &[&str] = &["member/snap/db", "member/wal/0000000000000000-0000000000000000.wal"];
const DATA: [&[&str]; 4] = [LOG, &["member/snap/db"], &["member/wal.tmp/0.wal"], &["notes.txt"]];

/// A joiner with a member list that never comes, and the socket that keeps it waiting.
fn joiner() -> (Pod, std::net::TcpListener) {
    let deaf = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    (Pod::joiner(&[format!("http://{}", deaf.local_addr().unwrap())]), deaf)
}

fn owned(pod: Pod, has_served: bool) -> Pod {
    pod.annotate(&format!(
        "etcd.coreos.com/data-owner=\"{OWN}\"\netcd.coreos.com/served=\"{has_served}\"\n"
    ));
    pod
}

fn record(pod: &Pod) -> Option<String> {
    let text = fs::read_to_string(pod.data_dir().with_extension("owner")).ok()?;
    Some(text.trim_end().to_owned())
}

fn recorded(pod: Pod, owner: Option<&str>) -> Pod {
    if let Some(owner) = owner {
        fs::write(pod.data_dir().with_extension("owner"), owner).unwrap();
    }
    pod
}

async fn exit_code(pod: &Pod) -> i32 {
    pod.run().await.status.code().unwrap()
}

fn message(pod: &Pod) -> String {
    let left = pod.termination_message().unwrap();
    assert_eq!(left["reason"], "ForeignData");
    left["message"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_new_member_refuses_any_data_that_it_finds_and_changes_nothing() {
    for (owner, whose) in [
        (None, "data of unknown origin"),
        (Some("pulp"), "data of unknown origin"),
        (Some(OF_DELETED_CLUSTER), "quince-7 of another Cluster (namespace orchard, UID u-0)"),
        (Some(OF_OTHER_MEMBER), "quince-2, another member of this cluster"),
    ] {
        for paths in DATA {
            let (joiner, _deaf) = joiner();
            for pod in [Pod::seed(), joiner] {
                let tools = pod.data_dir().with_file_name("tools");
                let pod = pod.flag("--install-to", tools.to_str().unwrap());
                let pod = recorded(owned(pod, false), owner).with_data(paths);
                let before = pod.data();

                let output = pod.run().await;

                assert_eq!(output.status.code(), Some(4), "{paths:?}: {}", stderr(&output));
                assert!(message(&pod).contains(whose), "{}", message(&pod));
                assert_eq!((pod.data(), record(&pod).as_deref()), (before, owner));
                assert!(!tools.exists());
            }
        }
    }
}

#[tokio::test]
async fn a_first_start_that_was_interrupted_at_any_point_goes_on() {
    // The record of an earlier owner does not matter once its data is gone.
    for owner in [None, Some(OF_DELETED_CLUSTER)] {
        for paths in DATA {
            let pod = recorded(owned(Pod::seed(), false), owner);
            assert_eq!(exit_code(&pod).await, 0);
            assert_eq!(record(&pod).as_deref(), Some(OWN));
            assert!(!pod.data_dir().exists(), "a restore creates the data directory");

            assert_eq!(exit_code(&pod.with_data(paths)).await, 0, "{paths:?}");
        }
    }
}

#[tokio::test]
async fn a_joiner_records_its_volume_before_it_waits_and_restarts_without_other_members() {
    let (pod, _deaf) = joiner();
    let mut guard = owned(pod, false).start();
    guard.line().await;
    assert_eq!(record(&guard.pod).as_deref(), Some(OWN));

    let (pod, _deaf) = joiner();
    let pod = recorded(owned(pod, false), Some(OWN)).with_data(LOG);
    assert_eq!(exit_code(&pod).await, 0);
}

#[tokio::test]
async fn a_member_that_has_served_returns_on_any_data_but_another_owners() {
    for (owner, paths, code) in [
        (Some(OWN), LOG, 0),
        // An earlier release of the guard has let it start.
        (None, LOG, 0),
        (Some(OF_DELETED_CLUSTER), LOG, 4),
        (Some(OF_OTHER_MEMBER), LOG, 4),
        (Some(OWN), &[][..], 3),
        (None, &[][..], 3),
    ] {
        let (pod, _deaf) = joiner();
        let pod = recorded(owned(pod, true), owner).with_data(paths);

        assert_eq!(exit_code(&pod).await, code, "{owner:?} {paths:?}");
        assert_eq!(record(&pod).as_deref(), owner);
    }
}

#[tokio::test]
async fn a_pod_of_an_earlier_operator_is_not_checked() {
    for owner in [None, Some(OF_DELETED_CLUSTER)] {
        let pod = recorded(Pod::seed(), owner).with_data(LOG);

        assert_eq!(exit_code(&pod).await, 0, "{owner:?}");
        assert_eq!(record(&pod).as_deref(), owner);
    }
}

async fn data_without_a_record_is_described_by_its_members(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let member = &cluster.members[0];
    let pod = owned(Pod::seed(), false).with_data(LOG);

    // etcd commits its members to the database a moment after its start.
    until("the message has the peer URL", async || {
        let database = "member/snap/db";
        fs::copy(member.data_dir().join(database), pod.data_dir().join(database)).unwrap();
        assert_eq!(exit_code(&pod).await, 4);
        message(&pod).contains(&member.place.peer_url).then_some(())
    })
    .await;
}
