//! Pods in each state, for tests.

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

/// When the pods and containers came into their states.
pub const SINCE: &str = "2026-01-02T03:04:05Z";

/// A pod whose guard and etcd are in these states.
pub fn pod(phase: &str, guard: &Value, etcd: &Value) -> Pod {
    serde_json::from_value(json!({
        "metadata": {
            "name": "orders-0003",
            "annotations": {
                "etcd.coreos.com/role": "joiner",
                "etcd.coreos.com/served": "true",
                "etcd.coreos.com/initial-cluster":
                    "orders-0000=http://orders-0000.orders.shop.svc:2380,\
                     orders-0003=http://orders-0003.orders.shop.svc:2380"
            }
        },
        "status": {
            "phase": phase,
            "conditions": [
                {"type": "PodScheduled", "status": "True"},
                {"type": "Ready", "status": "False", "lastTransitionTime": SINCE}
            ],
            "initContainerStatuses": [guard],
            "containerStatuses": [etcd]
        }
    }))
    .unwrap()
}

/// A container that was restarted twice.
pub fn container(name: &str, state: &Value, last: &Value) -> Value {
    json!({"name": name, "image": "i", "imageID": "", "ready": false, "restartCount": 2,
           "state": state, "lastState": last})
}

/// The state of a container that ended with this code.
pub fn exited(code: i32) -> Value {
    json!({"terminated": {"exitCode": code}})
}

/// The state of a container that runs.
pub fn running() -> Value {
    json!({"running": {"startedAt": SINCE}})
}

/// The state of a container that waits for this reason.
pub fn waiting(reason: &str) -> Value {
    json!({"waiting": {"reason": reason}})
}

/// A pod whose etcd waits for a guard with this state and last state.
pub fn guarded(state: &Value, last: &Value) -> Pod {
    let etcd = container("etcd", &waiting("PodInitializing"), &json!({}));
    pod("Pending", &container("guard", state, last), &etcd)
}

/// The state of a guard that has found another owner's data.
pub fn refused_data() -> Value {
    let report = json!({"reason": "ForeignData", "message": "it holds data of u-0"});
    json!({"terminated": {"exitCode": 4, "message": format!("{report}\n")}})
}
