//! Checks the operator's own Deployment in `deploy`.

use serde_json::{Value, json};

use crate::resources::placement::on_supported_nodes;
use crate::resources::pod_settings::with_quick_eviction;
use crate::resources::program;

const DEPLOYMENT: &str = include_str!("../../../deploy/base/deployment.yaml");
const CONTAINERFILE: &str = include_str!("../../../Containerfile");

#[test]
fn the_operator_has_two_replicas_with_probes_and_limits_and_without_privileges() {
    let deployment: Value = serde_saphyr::from_str(DEPLOYMENT).unwrap();
    let pod = &deployment["spec"]["template"]["spec"];
    let containers = pod["containers"].as_array().unwrap();
    assert_eq!((&deployment["spec"]["replicas"], containers.len()), (&json!(2), 1));
    assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
    assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
    let operator = &containers[0];
    let security = &operator["securityContext"];
    assert_eq!(security["readOnlyRootFilesystem"], true);
    assert_eq!(security["allowPrivilegeEscalation"], false);
    assert_eq!(security["capabilities"]["drop"], json!(["ALL"]));
    let path = |probe: &str| operator[probe]["httpGet"]["path"].clone();
    assert_eq!(
        (path("livenessProbe"), path("readinessProbe")),
        (json!("/healthz"), json!("/readyz"))
    );
    for figure in ["requests", "limits"] {
        assert!(operator["resources"][figure]["memory"].is_string(), "{figure}");
    }
    // The operator ends within five seconds after SIGTERM.
    assert!(pod["terminationGracePeriodSeconds"].as_i64().unwrap() >= 5);
}

/// One image has all programs. So the operator's pods can run on the same nodes as the operator, and name their
/// program.
#[test]
fn pods_of_the_operator_fit_its_image() {
    let deployment: Value = serde_saphyr::from_str(DEPLOYMENT).unwrap();
    let pod = &deployment["spec"]["template"]["spec"];
    assert_eq!(pod["affinity"]["nodeAffinity"], json!(on_supported_nodes(None)));
    let built = CONTAINERFILE.split("programs='").nth(1).unwrap().split('\'').next().unwrap();
    let installed = format!(" /out{};", program("$program")[0]);
    assert!(CONTAINERFILE.contains(&installed), "{installed}");
    for name in ["etcd-restore-init", "etcd-backup-sidecar"] {
        assert!(built.split(' ').any(|program| program == name), "{name}");
    }
}

#[test]
fn the_operator_leaves_a_dead_node_as_soon_as_a_sidecar() {
    let deployment: Value = serde_saphyr::from_str(DEPLOYMENT).unwrap();
    let pod = &deployment["spec"]["template"]["spec"];
    assert_eq!(pod["tolerations"], json!(with_quick_eviction(&[])));
}
