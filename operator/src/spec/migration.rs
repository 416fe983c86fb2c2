//! What the user has decided about a running etcd that the Cluster takes over, in the spec or by an answer. Pure.

use api::names::annotations::{CLIENTS_MOVED, COPY_WITHOUT_FREEZE, FREEZE_SOURCE};
use api::resources::Cluster;
use api::resources::spec::AdoptPolicy;
use planner::OldMembers;

use crate::spec::confirmation::is_confirmed;
use crate::spec::source;

pub fn old_members(cluster: &Cluster, policy: &AdoptPolicy) -> OldMembers {
    // The CRD of release 0.1.2 has stored its default in `spec.adopt`, but `selfHosted` has no such field.
    let begun = cluster.status.as_ref().and_then(|status| status.adoption.as_ref());
    let began_unasked =
        cluster.spec.adopt.is_none() && begun.is_some_and(|it| !it.asks_before_removal);
    if policy.remove_old_members.unwrap_or(began_unasked) || is_confirmed(cluster, CLIENTS_MOVED) {
        OldMembers::Leave
    } else {
        OldMembers::Stay
    }
}

pub fn freezes(cluster: &Cluster) -> bool {
    source::copied(cluster)
        .is_some_and(|it| it.freeze.unwrap_or(is_confirmed(cluster, FREEZE_SOURCE)))
}

/// Whether a copy has yet to begin, and the user has not said whether to freeze its source.
pub fn is_freeze_undecided(cluster: &Cluster) -> bool {
    source::copied(cluster).is_some_and(|policy| policy.freeze.is_none())
        && !source::has_begun(cluster)
        && ![FREEZE_SOURCE, COPY_WITHOUT_FREEZE].iter().any(|key| is_confirmed(cluster, key))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn cluster(mut spec: Value, status: &Value, annotations: &Value) -> Cluster {
        spec["size"] = json!(3);
        let metadata =
            json!({"name": "kv", "uid": "u-1", "generation": 1, "annotations": annotations});
        let mut status = status.clone();
        status["records"] = json!({"start": {"emptyGeneration": 1}});
        from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
    }

    #[test]
    fn old_members_stay_until_the_answer_unless_the_spec_or_an_earlier_release_removes_them() {
        let adopt = |remove: Value| json!({"adopt": {"endpoints": ["http://old:2379"], "removeOldMembers": remove}});
        let of_2017 = json!({"selfHosted": {"bootMemberClientEndpoint": "http://old:2379"}});
        let begun = json!({"adoption": {"oldMembers": [], "asksBeforeRemoval": true}});
        let (released, none) = (json!({"adoption": {"oldMembers": []}}), json!({}));
        for (spec, status, annotations, leave) in [
            (adopt(Value::Null), &begun, &none, false),
            (adopt(Value::Null), &begun, &json!({CLIENTS_MOVED: "u-0"}), false),
            (adopt(Value::Null), &begun, &json!({CLIENTS_MOVED: "u-1"}), true),
            (adopt(json!(true)), &released, &none, true),
            (adopt(json!(false)), &released, &none, false),
            (adopt(Value::Null), &released, &none, false),
            (of_2017.clone(), &none, &none, false),
            (of_2017.clone(), &begun, &none, false),
            (of_2017.clone(), &begun, &json!({CLIENTS_MOVED: "u-1"}), true),
            (of_2017, &released, &none, true),
        ] {
            let adopts =
                crate::spec::validate(&cluster(spec.clone(), status, annotations)).desired.adopts;
            assert_eq!(adopts == Some(OldMembers::Leave), leave, "{spec} {status} {annotations}");
        }
    }

    #[test]
    fn only_a_copy_that_has_not_begun_asks_whether_to_freeze() {
        let (none, begun) = (
            json!({}),
            json!({"restore": {"cause": "Manual", "firstMember": 0, "stage": "Restoring"}}),
        );
        for (freeze, status, annotations, expected) in [
            (None, &none, &none, (true, false)),
            (None, &none, &json!({FREEZE_SOURCE: "u-0"}), (true, false)),
            (None, &none, &json!({FREEZE_SOURCE: "u-1"}), (false, true)),
            (None, &none, &json!({COPY_WITHOUT_FREEZE: "u-1"}), (false, false)),
            (None, &begun, &none, (false, false)),
            (None, &json!({"served": true}), &none, (false, false)),
            (Some(true), &none, &none, (false, true)),
            (Some(false), &none, &json!({FREEZE_SOURCE: "u-1"}), (false, false)),
        ] {
            let spec = json!({"adopt": {"endpoints": ["http://old:2379"], "mode": "Copy", "freeze": freeze}});
            let copy = cluster(spec, status, annotations);
            assert_eq!(
                (is_freeze_undecided(&copy), freezes(&copy)),
                expected,
                "{freeze:?} {status} {annotations}"
            );
        }
    }
}
