//! Adds problems with the spec to the message of a cluster that is healthy otherwise.

use api::condition::reason;

use crate::spec::{SpecProblem, ValidatedCluster};

/// The phase does not show these problems, so the message does. Volumes that are growing or changing are no problem.
pub fn with_problems(message: &str, cluster: &ValidatedCluster) -> String {
    let passing = [reason::VOLUME_GROWING, reason::VOLUMES_CHANGING];
    let is_reported =
        |it: &&SpecProblem| !passing.contains(&it.reason) && !message.contains(&it.message);
    let problems =
        cluster.problems.iter().filter(is_reported).map(|problem| problem.message.as_str());
    [message].into_iter().chain(problems).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use api::condition::STORAGE_READY;

    use super::*;
    use crate::spec::validate;

    #[test]
    fn the_message_has_each_volume_problem_once_and_no_growing_volume() {
        let cluster = serde_json::json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop"}, "spec": {"size": 3}});
        let cluster = validate(&serde_json::from_value(cluster).unwrap());
        let message_with = |before: &str, reason, message: &str| {
            let message = message.to_owned();
            let problems =
                vec![SpecProblem { condition: STORAGE_READY, reason, message, blocks: false }];
            with_problems(before, &ValidatedCluster { problems, ..cluster.clone() })
        };
        let (healthy, going) = ("all 3 members are healthy", "data-orders-0001 is being deleted");
        let both = format!("{healthy}; {going}");
        assert_eq!(message_with(healthy, reason::VOLUME_GOING, going), both);
        assert_eq!(message_with(&both, reason::VOLUME_GOING, going), both);
        assert_eq!(message_with(healthy, reason::VOLUME_GROWING, "larger"), healthy);
    }
}
