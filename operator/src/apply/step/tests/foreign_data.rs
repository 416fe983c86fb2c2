//! Steps on volumes that may hold somebody else's data.

use api::names::annotations::{DATA_OWNER, FOREIGN_DATA};
use kube::ResourceExt;

use super::*;
use crate::observe::pods::fixture::{guarded, refused_data};

fn with_claim_annotation(key: &str, value: Option<&str>) -> ClusterState {
    let mut current = current();
    durable(&mut current);
    let claim = Arc::make_mut(current.claims.get_mut(&2).unwrap());
    claim.annotations_mut().extend(value.map(|value| (key.to_owned(), value.to_owned())));
    current
}

#[tokio::test]
async fn a_new_claim_and_its_pod_name_the_same_owner() {
    let data = PodData::Members { initial: [2, 7].into(), instead_of: None };
    let (_, calls) = act_on_volumes(Step::CreatePod { number: 7, data }, &[echo, echo, echo]).await;
    for created in &calls[1..=2] {
        assert_eq!(created.body["metadata"]["annotations"][DATA_OWNER], "shop/orders-0007/u-1");
    }
}

/// The PVC may come from an earlier release, or from a Cluster that was taken over.
#[tokio::test]
async fn a_member_returns_with_the_owner_that_its_claim_names() {
    for owner in [None, Some("shop/orders-0002/u-0")] {
        for marked in [false, true] {
            let data = PodData::Volume { initial: [1, 2].into(), marked };
            let current = with_claim_annotation(DATA_OWNER, owner);
            let step = Step::CreatePod { number: 2, data };
            let (_, calls) = Box::pin(act_with(current, step, &[echo])).await;
            assert_eq!(calls[0].body["metadata"]["annotations"][DATA_OWNER].as_str(), owner);
        }
    }
}

#[tokio::test]
async fn no_step_deletes_a_claim_with_foreign_data() {
    let noted = || with_claim_annotation(FOREIGN_DATA, Some("it holds data of u-0"));
    let reported = || {
        let mut current = with_claim_annotation(FOREIGN_DATA, None);
        let pod = Arc::make_mut(current.pods.get_mut(&2).unwrap());
        pod.status = guarded(&refused_data(), &json!({})).status;
        current
    };
    let claim: Answer = |_| (StatusCode::OK, json!({"metadata": {"name": "data-orders-0002"}}));
    let with_pod: [Answer; 2] = [our_pod, claim];
    let cases = vec![
        (noted(), Step::DeleteVolume { number: 2 }, &with_pod[1..]),
        (noted(), Step::DeletePod { number: 2 }, &with_pod[..]),
        (reported(), Step::DeletePod { number: 2 }, &with_pod[..]),
    ];
    for (current, step, answers) in cases {
        let (outcome, calls) = Box::pin(act_with(current, step, answers)).await;
        assert_eq!(outcome.unwrap(), StepOutcome::Done);
        let last = calls.last().unwrap();
        assert_eq!(last.method, Method::PATCH);
        assert_eq!(last.body["metadata"]["ownerReferences"], json!([]));
    }
}
