//! How server-side apply merges lists and maps.

use anyhow::ensure;
use api::resources::Cluster;
use kube::{
    Api, Client,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

use crate::{apply, in_a_namespace, in_time};

#[tokio::test]
async fn two_field_managers_keep_each_others_rows_of_one_list() -> anyhow::Result<()> {
    in_a_namespace("merging-", async |client, namespace| {
        Box::pin(apply_both(client, namespace)).await
    })
    .await
}

/// The cluster is paused, so that an operator on this Kubernetes leaves it alone.
async fn apply_both(client: Client, namespace: &str) -> anyhow::Result<()> {
    let clusters: Api<Cluster> = Api::namespaced(client, namespace);
    let spread = |topology: &str| json!({"topologyKey": topology, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"});
    let first = json!({
        "etcdEnv": [{"name": "ETCD_HEARTBEAT_INTERVAL", "value": "200"}],
        "topologySpreadConstraints": [spread("zone")],
        "imagePullSecrets": [{"name": "plum"}],
    });
    let second = json!({
        "etcdEnv": [{"name": "ETCD_ELECTION_TIMEOUT", "value": "2000"}],
        "topologySpreadConstraints": [spread("rack")],
        "imagePullSecrets": [{"name": "fig"}],
    });
    for (manager, pod) in [("first", first), ("second", second)] {
        let cluster = cluster(&pod);
        let params = PatchParams::apply(manager);
        in_time(clusters.patch("kv", &params, &Patch::Apply(&cluster))).await??;
    }
    let pod = serde_json::to_value(in_time(clusters.get("kv")).await??.spec.pod)?;
    for list in ["etcdEnv", "topologySpreadConstraints", "imagePullSecrets"] {
        let rows = pod[list].as_array().map_or(0, Vec::len);
        ensure!(rows == 2, "{list} has {rows} rows: {pod}");
    }
    Ok(())
}

/// An emptied map becomes null. The fields must not be nullable, because the operator reads null as off.
#[tokio::test]
async fn emptying_a_map_never_turns_its_feature_off_and_the_manuals_values_are_accepted()
-> anyhow::Result<()> {
    in_a_namespace("emptied-", async |_, namespace| {
        for (field, before, advised) in [
            ("changeLog", "{maxLoss: 10s}", "{maxLoss: 2s}"),
            ("drill", "{rto: 2m}", r#"{schedule: "30 3 * * *"}"#),
        ] {
            ensure!(include_str!("../../../docs/git.md").contains(&format!("{field}: {advised}")));
            let flags = format!("--server-side -o jsonpath={{.spec.backup.{field}}}");
            for value in [before, "{}", advised] {
                let mut cluster = cluster(&json!({}));
                cluster["metadata"]["name"] = json!(field.to_lowercase());
                cluster["spec"]["backup"] = json!({"pv": {"volumeSizeInMB": 64}});
                cluster["spec"]["backup"][field] = serde_saphyr::from_str(value)?;
                match apply(namespace, &flags, &cluster).await {
                    Ok(stored) => ensure!(stored.starts_with('{'), "{field} is off: {stored}"),
                    Err(error) => ensure!(
                        value == "{}" && error.to_string().contains("must be of type object"),
                        error
                    ),
                }
            }
        }
        Ok(())
    })
    .await
}

fn cluster(pod: &Value) -> Value {
    json!({
        "apiVersion": "etcd.coreos.com/v1beta1",
        "kind": "Cluster",
        "metadata": {"name": "kv"},
        "spec": {"size": 3, "paused": true, "pod": pod},
    })
}
