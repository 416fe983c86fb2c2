//! What must be true before each step on a pod.

use planner::{Membership, PodData, PodRole, PodState, RecordChange, Step};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::config_of_one;
use crate::rules::{Planned, Rule, rules};

pub(crate) const RULES: &[Rule] = rules![
    a_new_number_is_above_every_one_that_was_used,
    a_joiner_is_made_for_the_members_and_itself,
    only_a_waiting_pod_is_added_as_a_learner,
    only_an_existing_pod_is_deleted,
    only_a_member_that_holds_data_is_marked,
    only_an_etcd_cluster_in_managed_pods_is_recorded,
];

fn a_new_number_is_above_every_one_that_was_used(input: &Planned) -> TestCaseResult {
    let new = |data: &PodData| !matches!(data, PodData::Volume { .. });
    if let Some(Step::CreatePod { number, data }) = input.step()
        && new(&data)
    {
        prop_assert!(input.used().iter().all(|used| *used < number));
        prop_assert!(number >= input.observed.record.next_number);
    }
    Ok(())
}

fn a_joiner_is_made_for_the_members_and_itself(input: &Planned) -> TestCaseResult {
    let Some(Step::CreatePod { number, data: PodData::Members { initial, instead_of } }) =
        input.step()
    else {
        return Ok(());
    };
    prop_assert!(initial.contains(&number));
    // An overdue voter is removed before its successor joins.
    let mut staying = input.numbers();
    staying.retain(|it| Some(*it) != instead_of || !input.is_overdue(*it));
    prop_assert!(initial.is_superset(&staying));
    prop_assert!(initial.len() <= input.max_members());
    let others = initial.iter().filter(|other| **other != number);
    let pods = &input.observed.pods;
    prop_assert!(others.into_iter().all(|n| input.numbers().contains(n) || pods.contains_key(n)));
    Ok(())
}

/// A member that is added can start at once, and its name is in DNS.
fn only_a_waiting_pod_is_added_as_a_learner(input: &Planned) -> TestCaseResult {
    let Some(Step::AddLearner { number }) = input.step() else { return Ok(()) };
    let pod = input.observed.pods.get(&number).expect("the pod comes first");
    let mut after = input.numbers();
    prop_assert!(after.insert(number), "a member already");
    prop_assert_eq!(&pod.role, &PodRole::Joiner(after.clone()));
    prop_assert_eq!(&pod.state, &PodState::Gated);
    prop_assert!(pod.published && !pod.terminating && !pod.marked);
    prop_assert!(after.len() <= input.max_members());
    let members = input.members().expect("a membership");
    prop_assert!(members.members.iter().all(|it| it.number.is_some() || input.is_old(it)));
    Ok(())
}

fn only_an_existing_pod_is_deleted(input: &Planned) -> TestCaseResult {
    let Some(Step::DeletePod { number }) = input.step() else { return Ok(()) };
    let pod = input.observed.pods.get(&number).expect("a pod");
    prop_assert!(!pod.terminating);
    prop_assert!(input.may_hold_data() || !pod.marked);
    Ok(())
}

fn only_a_member_that_holds_data_is_marked(input: &Planned) -> TestCaseResult {
    let Some(Step::MarkHasData { number }) = input.step() else { return Ok(()) };
    let pod = input.observed.pods.get(&number);
    let volume = input.observed.volumes.get(&number);
    let is_volume = volume.is_some_and(|volume| !volume.terminating && volume.holds.is_none());
    prop_assert!(is_volume || pod.is_some_and(|pod| !pod.marked && !pod.terminating));
    let members = input.members().expect("a membership");
    let member = members.members.iter().find(|member| member.number == Some(number));
    let member = member.expect("a member");
    let is_restored = number >= input.first();
    prop_assert!(member.started || !input.may_hold_data() || is_restored);
    Ok(())
}

/// The operator must not record another cluster that happened to answer.
fn only_an_etcd_cluster_in_managed_pods_is_recorded(input: &Planned) -> TestCaseResult {
    let Some(Step::SaveRecord(RecordChange::Served(cluster_id))) = input.step() else {
        return Ok(());
    };
    if input.observed.pods.is_empty() && input.observed.record.cluster_id.is_none() {
        let held: Vec<_> = input.observed.volumes.values().map(|volume| volume.holds).collect();
        prop_assert_eq!(held, [Some(cluster_id)]);
        return Ok(());
    }
    let members = input.members().expect("a membership");
    prop_assert_eq!(members.cluster_id, cluster_id);
    let (pods, record) = (&input.observed.pods, &input.observed.record);
    let answers = |marked| {
        pods.iter().any(|(number, pod)| {
            let volume = input.observed.volumes.get(number).and_then(|volume| volume.holds);
            let is_marked = pod.marked || volume == Some(cluster_id);
            members.numbers().contains(number) && is_marked == marked && !pod.terminating
        })
    };
    match record.cluster_id {
        Some(known) => prop_assert!(known == cluster_id && !record.served),
        None => prop_assert!(answers(true) || record.served && answers(false)),
    }
    Ok(())
}

proptest! {
    #![proptest_config(config_of_one())]

    /// The rules above would say nothing if the planner always made a step.
    #[test]
    fn a_healthy_cluster_is_not_changed(size in 1..=7u32, waits in any::<bool>()) {
        let mut input = crate::plausible::healthy_cluster(size);
        if waits {
            input.observed.membership = Membership::Unknown;
        }
        prop_assert_eq!(input.step(), None);
    }
}
