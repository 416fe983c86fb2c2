//! Members whose pods were deleted by force keep the quorum for a second or two. `Healing` would promise that clients
//! are served, and would stay in the status until the survivor has noticed the loss.

use planner::{Phase, Plan, quorum, status_command};

use crate::observe::state::ClusterState;

/// The plan as the status reports it: without a quorum, once the pods of a majority are gone.
#[must_use]
pub fn with_ending_quorum(plan: Plan, current: &ClusterState) -> Plan {
    let Some(listed) = current.members().filter(|_| plan.phase == Phase::Healing) else {
        return plan;
    };
    let voters: Vec<_> = listed.members.iter().filter(|member| !member.learner).collect();
    let managed = voters.iter().filter_map(|voter| voter.number);
    let gone = managed.filter(|number| !current.pods.contains_key(number)).count();
    let all = voters.len();
    if all - gone >= quorum(all) {
        return plan;
    }
    let who = if all == 1 { "the only member".into() } else { format!("{gone} of {all} members") };
    let verb = if gone == 1 { "has" } else { "have" };
    let message = format!(
        "{who} {verb} no pod, so clients are about to lose service; follow the repair with {}",
        status_command(&current.name)
    );
    Plan { phase: Phase::NoQuorum, message, ..plan }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use planner::{Member, Membership, Requeue};

    use super::*;
    use crate::status::alarms::tests::current;

    #[test]
    fn a_cluster_is_healing_only_while_a_majority_has_pods() {
        let mut current = current("");
        let mut listed = current.members().unwrap().clone();
        let member = |number: u32| Member {
            id: number.into(),
            number: Some(number),
            started: true,
            learner: number == 6,
            healthy: true,
        };
        listed.members = (3..=6).map(member).collect();
        current.observed.membership = Membership::Known(listed);
        for (pods, expected) in [([3, 4], Phase::Healing), ([3, 6], Phase::NoQuorum)] {
            current.pods = pods.map(|number| (number, Arc::default())).into();
            let plan = Plan {
                phase: Phase::Healing,
                message: String::new(),
                step: None,
                image_to_pull: None,
                prospects: Vec::new(),
                must_stay: [].into(),
                question: None,
                requeue: Requeue::Soon,
            };
            assert_eq!(with_ending_quorum(plan, &current).phase, expected, "{pods:?}");
        }
    }
}
