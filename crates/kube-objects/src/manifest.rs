//! Turns an object into a manifest from which `kubectl apply` can create it again.

use serde_json::Value;

/// A new owner has a new UID, and the garbage collector deletes an object whose owners do not exist. So the
/// references go too.
const METADATA: [&str; 9] = [
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "generation",
    "managedFields",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];
/// The API server adds these when an object is deleted.
const FINALIZERS: [&str; 3] =
    ["foregroundDeletion", "orphan", "customresourcecleanup.apiextensions.k8s.io"];
const JOB_LABELS: [&str; 2] = ["controller-uid", "batch.kubernetes.io/controller-uid"];
const BINDING: [&str; 2] =
    ["pv.kubernetes.io/bind-completed", "pv.kubernetes.io/bound-by-controller"];

pub(crate) fn prepare(object: &mut Value) {
    // In a custom resource without the subresource, the status is the user's data.
    if !is_from_client(object, "/f:status") {
        remove(object, "", &["status"]);
    }
    remove_by_kind(object);
    if object.pointer("/metadata/deletionTimestamp").is_some()
        && let Some(Value::Array(finalizers)) = object.pointer_mut("/metadata/finalizers")
    {
        finalizers.retain(|it| !FINALIZERS.iter().any(|added| it == added));
        if finalizers.is_empty() {
            remove(object, "/metadata", &["finalizers"]);
        }
    }
    remove(object, "/metadata", &METADATA);
}

/// Removes fields of the map at a JSON pointer.
pub(crate) fn remove(object: &mut Value, pointer: &str, names: &[&str]) {
    if let Some(Value::Object(fields)) = object.pointer_mut(pointer) {
        fields.retain(|name, _| !names.contains(&name.as_str()));
    }
}

fn remove_by_kind(object: &mut Value) {
    let text = |pointer| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    match (text("/apiVersion"), text("/kind")) {
        // Another Service may have the address by now.
        ("v1", "Service")
            if text("/spec/clusterIP") != "None"
                && !is_from_client(object, "/f:spec/f:clusterIP")
                && !is_from_client(object, "/f:spec/f:clusterIPs") =>
        {
            remove(object, "/spec", &["clusterIP", "clusterIPs"]);
        }
        // The API server refuses to create a pod that has them.
        ("v1", "Pod") => remove(object, "/spec", &["ephemeralContainers"]),
        // With the UID of a claim that is gone, the volume would be released, and perhaps deleted.
        ("v1", "PersistentVolume") => remove(object, "/spec/claimRef", &["resourceVersion", "uid"]),
        // A new claim that says it is bound becomes Lost.
        ("v1", "PersistentVolumeClaim") => remove(object, "/metadata/annotations", &BINDING),
        // The generated selector has the Job's UID.
        ("batch/v1", "Job") if object.pointer("/spec/manualSelector") != Some(&true.into()) => {
            remove(object, "/spec", &["selector"]);
            remove(object, "/metadata/labels", &JOB_LABELS);
            remove(object, "/spec/template/metadata/labels", &JOB_LABELS);
        }
        _ => {}
    }
}

/// Whether `managedFields` says that a client has set this field in the object itself, and not in a subresource.
fn is_from_client(object: &Value, pointer: &str) -> bool {
    let entries = object.pointer("/metadata/managedFields").and_then(Value::as_array);
    entries.into_iter().flatten().any(|entry| {
        entry.get("subresource").is_none()
            && entry.get("fieldsV1").is_some_and(|fields| fields.pointer(pointer).is_some())
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn prepared(mut object: Value) -> Value {
        prepare(&mut object);
        object
    }

    #[test]
    fn the_marks_of_a_deletion_go_and_the_finalizers_of_controllers_stay() {
        let object = json!({"metadata": {
            "name": "db", "uid": "1", "deletionTimestamp": "2026-11-24T03:00:00Z",
            "deletionGracePeriodSeconds": 0, "ownerReferences": [{"uid": "2"}],
            "finalizers": ["foregroundDeletion", "example.com/keep"],
        }});
        let metadata = json!({"name": "db", "finalizers": ["example.com/keep"]});
        assert_eq!(prepared(object), json!({"metadata": metadata}));
    }

    #[test]
    fn a_status_stays_only_if_it_is_part_of_what_a_client_wrote() {
        let fields = json!({"f:status": {}});
        for (entry, stays) in [
            (json!({"fieldsV1": fields}), true),
            (json!({"fieldsV1": fields, "subresource": "status"}), false),
        ] {
            let object = json!({"metadata": {"managedFields": [entry]}, "status": {"a": 1}});
            assert_eq!(prepared(object).get("status").is_some(), stays);
        }
    }

    #[test]
    fn only_an_allocated_address_of_a_service_goes() {
        let chosen = json!({"f:spec": {"f:clusterIP": {}}});
        for (address, fields, stays) in
            [("None", json!({}), true), ("10.0.0.9", chosen, true), ("10.0.0.9", json!({}), false)]
        {
            let service = json!({
                "apiVersion": "v1", "kind": "Service", "spec": {"clusterIP": address},
                "metadata": {"managedFields": [{"fieldsV1": fields}]},
            });
            assert_eq!(prepared(service)["spec"].get("clusterIP").is_some(), stays, "{address}");
        }
    }

    #[test]
    fn a_volume_and_its_claim_keep_their_names_and_forget_their_binding() {
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume",
            "spec": {"claimRef": {"name": "data", "uid": "1", "resourceVersion": "7"}}});
        assert_eq!(prepared(volume)["spec"], json!({"claimRef": {"name": "data"}}));
        let claim = prepared(json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"annotations": {BINDING[0]: "yes"}}, "spec": {"volumeName": "disk"}}));
        assert_eq!(claim["metadata"]["annotations"], json!({}));
        assert_eq!(claim["spec"]["volumeName"], "disk");
    }
}
