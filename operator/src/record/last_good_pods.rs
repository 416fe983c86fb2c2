//! The last pod template in which all members were healthy. The status keeps it for a rollback.

use api::resources::Cluster;
use planner::{MemberRevision, Observed, Phase};
use serde_json::Value;

#[cfg(test)]
use crate::spec::pod_template::template_hash;
use crate::spec::pod_template::{PodTemplate, without_metadata};

/// The template to record: that of the spec, whose hash is `policy`, once all members are healthy in it.
pub fn remembered(
    cluster: &Cluster,
    observed: &Observed,
    policy: &str,
    phase: Phase,
) -> Option<Value> {
    let before = cluster.status.as_ref().and_then(|status| status.proven_pods.clone());
    let is_known = observed.record.last_good_template.as_deref() == Some(policy);
    let is_so =
        |runs: &MemberRevision| runs.template.as_deref() == Some(policy) && !runs.must_recreate;
    // The template of a pod without the annotation is unknown.
    let are_known =
        !observed.revisions.is_empty() && observed.revisions.len() >= observed.pods.len();
    let are_all_so = are_known && observed.revisions.values().all(is_so);
    if is_known || phase != Phase::Running || !are_all_so {
        return before;
    }
    let pod = without_metadata(&cluster.spec.pod.clone().unwrap_or_default());
    let now = PodTemplate { pod, etcd: cluster.spec.etcd.clone().unwrap_or_default() };
    serde_json::to_value(now).ok().or(before)
}

#[cfg(test)]
mod tests {
    use planner::{FailedTemplate, Image, Record};
    use serde_json::json;

    use super::*;
    use crate::spec::validate;

    /// A cluster whose pods request this much memory.
    fn cluster(memory: &str, last_good: Option<&Value>) -> Cluster {
        let pod =
            json!({"labels": {"memory": memory}, "resources": {"limits": {"memory": memory}}});
        serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1",
            "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
            "spec": {"size": 1, "pod": pod, "etcd": {"snapshotCount": 500}},
            "status": {"served": true, "currentVersion": "3.6.16", "provenPods": last_good},
        }))
        .unwrap()
    }

    /// Its only member runs in a pod that was made from this policy.
    fn running(policy: &str) -> Observed {
        let image = Image { reference: "etcd".into(), version: "3.6.16".parse().unwrap() };
        let runs = MemberRevision {
            image,
            reports: None,
            storage_version: None,
            lag: None,
            change: None,
            pull: None,
            template: Some(policy.into()),
            must_recreate: false,
            unschedulable: None,
            failure: None,
        };
        Observed { revisions: [(0, runs)].into(), ..Observed::default() }
    }

    #[test]
    fn what_all_members_are_well_in_is_remembered_and_pods_can_be_made_from_it() {
        let before = cluster("1Gi", None);
        let policy = validate(&before).followed.desired.template;
        let remember = |policy: &str, phase| {
            remembered(&before, &running(policy), &validate(&before).desired.template, phase)
        };
        assert_eq!(remember(&policy, Phase::Healing), None);
        assert_eq!(remember("another", Phase::Running), None);
        let untold = Observed::default();
        assert_eq!(remembered(&before, &untold, &policy, Phase::Running), None);
        let last_good = remember(&policy, Phase::Running);
        assert!(last_good.is_some());

        let after = cluster("9Ti", last_good.as_ref());
        let read = || PodTemplate::read(&after);
        assert_eq!(read().unwrap().policy(), policy);
        let mut wanted = validate(&after).followed;
        let failed =
            FailedTemplate { template: wanted.desired.template.clone(), why: "no room".into() };
        let mut observed = running(&policy);
        observed.record = Record { last_good_template: Some(policy.clone()), ..Record::default() };
        wanted = wanted.for_new_pods(&observed, read());
        assert_eq!(
            template_hash(&wanted.pod, &wanted.etcd),
            wanted.desired.template,
            "nothing is given up"
        );
        observed.record.failed_template = Some(failed);
        wanted = wanted.for_new_pods(&observed, read());
        assert_eq!(template_hash(&wanted.pod, &wanted.etcd), policy);
        assert_eq!(wanted.pod.labels["memory"], "9Ti", "labels are as the spec says");
    }

    #[test]
    fn what_cannot_be_read_is_not_known() {
        assert_eq!(PodTemplate::read(&cluster("1Gi", Some(&json!({"pod": "none"})))), None);
    }
}
