//! Clusters that take over a running etcd, and the rules for its members.

use std::collections::BTreeMap;

use planner::{Member, Membership, OldMembers, RunningCluster, Step};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::input::Input;
use crate::maintenance::revision;
use crate::plausible::{healthy_cluster, plausible};
use crate::rules::{Planned, Rule, rules};

/// The etcd member IDs of the old members start here.
const OLD: u64 = 200;

/// Members beside some old ones, with something wrong. Some have not begun.
pub(crate) fn adopted() -> BoxedStrategy<Input> {
    let running = prop_oneof![3 => Just(None), 1 => any::<bool>().prop_map(Some)];
    let old = (0..4u64, prop::bool::weighted(0.3), prop::bool::weighted(0.2));
    let whole = (1..=5u32).prop_map(healthy_cluster);
    (prop_oneof![plausible(), whole], old, prop::bool::weighted(0.8), running)
        .prop_map(|(mut input, (old, leads, is_down), leaves, running)| {
            input.desired.adopts = Some(if leaves { OldMembers::Leave } else { OldMembers::Stay });
            let names: BTreeMap<u64, String> =
                (OLD..OLD + old).map(|id| (id, format!("etcd-{id}"))).collect();
            if let Some(fits) = running {
                let version = "3.5.35".parse().unwrap();
                let running = RunningCluster { cluster_id: 100, version, members: names };
                input.observed = planner::Observed::default();
                input.running = Some(fits.then_some(running).ok_or_else(|| "it is 3.4".to_owned()));
                return input;
            }
            let observed = &mut input.observed;
            observed.revisions = observed.pods.keys().map(|&it| (it, revision(0))).collect();
            if let Membership::Known(members) = &mut observed.membership {
                members.members.extend(names.keys().map(|&id| Member {
                    id,
                    number: None,
                    started: true,
                    learner: false,
                    healthy: !(is_down && id == OLD),
                }));
                if leads && old > 0 {
                    members.leader = Some(OLD + old - 1);
                }
            }
            // Those that were removed are still recorded.
            observed.record.old_members = names;
            observed.record.old_members.insert(OLD + 9, "etcd-gone".into());
            input
        })
        .boxed()
}

pub(crate) const RULES: &[Rule] =
    rules![an_old_member_is_removed_only_if_the_spec_adopts_its_cluster,];

/// The operator did not create it.
fn an_old_member_is_removed_only_if_the_spec_adopts_its_cluster(input: &Planned) -> TestCaseResult {
    let Some(Step::RemoveOldMember { id }) = input.step() else { return Ok(()) };
    let leaving = input.member(id).expect("a member is removed");
    let members = input.members().expect("a membership");
    prop_assert_eq!(leaving.number, None);
    prop_assert_eq!(input.desired.adopts, Some(OldMembers::Leave));
    prop_assert!(!input.observed.record.old_members.is_empty());
    prop_assert!(members.leader.is_some_and(|leader| leader != id));
    let managed = input.voters().into_iter().filter(|voter| voter.number.is_some());
    prop_assert!(managed.count() >= input.desired.size);
    Ok(())
}
