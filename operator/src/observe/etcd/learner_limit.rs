//! How many learners a cluster allows at the same time.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use planner::Member;
use planner::version::Version;

use crate::observe::etcd::member_answer::MemberAnswer;
use crate::observe::pods::{etcd_container, pod_image};
use crate::resources::etcd_container::MAX_LEARNERS;

/// Each member checks the limit when it applies the change, so the lowest limit of all members
/// counts. etcd 3.5 allows one learner. Later versions have the limit that their pod is configured
/// with. A learner may not answer in its first seconds; until then its version is the one that its
/// pod is configured with.
pub fn limit(
    members: &[Member],
    answers: &BTreeMap<u32, MemberAnswer>,
    pods: &BTreeMap<u32, Arc<Pod>>,
) -> usize {
    let admits = |member: &Member| {
        let number = member.number?;
        let pod = pods.get(&number)?;
        let reported = answers.get(&number).and_then(|answer| answer.status.as_ref().ok());
        let reported = reported.and_then(|status| status.version.parse().ok());
        let configured =
            || pod_image::desired_image(pod).filter(|_| member.learner).map(|image| image.version);
        let version: Version = reported.or_else(configured)?;
        let limit =
            etcd_container::variable(etcd_container::find(pod)?, MAX_LEARNERS)?.parse().ok();
        limit.filter(|_| version.admits_more_learners())
    };
    let started = members.iter().filter(|member| member.started);
    started.map(|member| admits(member).unwrap_or(1)).min().unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use etcd::{ClusterId, MemberStatus};
    use serde_json::json;

    use super::*;
    use crate::k8s::containers::ETCD_CONTAINER;
    use crate::observe::etcd::member_answer::leader_status;

    fn status(version: &str) -> MemberStatus {
        MemberStatus { version: version.into(), ..leader_status(1, ClusterId(1)) }
    }

    /// The limit for members of these versions, whose pods are configured with these limits.
    fn admitted(made: &[(&str, Option<&str>)]) -> usize {
        let numbered = || (0..).zip(made);
        let member = |(number, _): (u32, _)| Member {
            id: number.into(),
            number: Some(number),
            started: true,
            learner: false,
            healthy: true,
        };
        let members: Vec<Member> = numbered().map(member).collect();
        let answer = |version| MemberAnswer { client: None, status: Ok(status(version)) };
        let answers = numbered().map(|(number, (version, _))| (number, answer(version))).collect();
        let pod = |configured: Option<&str>| {
            let env =
                configured.map(|configured| json!({"name": MAX_LEARNERS, "value": configured}));
            let env: Vec<_> = env.into_iter().collect();
            let containers = json!([{"name": ETCD_CONTAINER, "env": env}]);
            Arc::new(serde_json::from_value(json!({"spec": {"containers": containers}})).unwrap())
        };
        let pods = numbered().map(|(number, (_, configured))| (number, pod(*configured))).collect();
        limit(&members, &answers, &pods)
    }

    #[test]
    fn a_cluster_admits_what_the_lowest_of_its_members_does() {
        assert_eq!(admitted(&[("3.6.16", Some("4")), ("3.7.3", Some("4"))]), 4);
        assert_eq!(admitted(&[("3.6.16", Some("4")), ("3.6.16", Some("2"))]), 2);
        assert_eq!(admitted(&[("3.6.16", Some("4")), ("3.5.35", Some("4"))]), 1);
        assert_eq!(admitted(&[("3.6.16", Some("4")), ("3.6.16", None)]), 1);
    }

    /// A new learner may not answer for seconds. An unreachable voter may run any version.
    #[test]
    fn the_version_of_an_unreachable_learner_is_the_configured_one() {
        let pod: Arc<Pod> = Arc::new(
            serde_json::from_value(json!({
                "metadata": {"annotations": {api::names::annotations::ETCD_VERSION: "3.6.16"}},
                "spec": {"containers": [{
                    "name": ETCD_CONTAINER,
                    "image": "etcd:v3.6.16",
                    "env": [{"name": MAX_LEARNERS, "value": "4"}],
                }]},
            }))
            .unwrap(),
        );
        let pods = BTreeMap::from([(1, pod)]);
        for (learner, expected) in [(true, 4), (false, 1)] {
            let unreachable =
                Member { id: 1, number: Some(1), started: true, learner, healthy: false };
            assert_eq!(limit(&[unreachable], &BTreeMap::new(), &pods), expected);
        }
    }
}
