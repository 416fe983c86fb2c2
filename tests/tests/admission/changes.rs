//! Changes of `TLS` and `storage`, whose rules read `status.records.modes`.

use anyhow::ensure;
use api::resources::Cluster;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::{change, in_a_namespace, in_time, is_as_expected};

/// The status, the field before and after the change, and a part of the refusal. Null stands for an absent value.
type Case<'a> = (&'a Value, &'a Value, &'a Value, Option<&'a str>);

fn without_record() -> Value {
    json!({"nextMember": 3, "reachedSize": 3, "served": true})
}

/// A new cluster whose first member has been created.
fn starting() -> Value {
    json!({"nextMember": 1, "records": {"defaults": {"tls": "Secure", "storage": true}}})
}

fn with_tls_modes(least: &str, most: &str) -> Value {
    let mut status = without_record();
    status["records"]["modes"] = json!({"leastSecure": least, "mostSecure": most, "newMembers": most,
                                        "hasVolumes": false, "hasStorageClass": false});
    status
}

fn with_volumes(has_class: bool) -> Value {
    let mut status = with_tls_modes("Plain", "Plain");
    status["records"]["modes"]["hasVolumes"] = json!(true);
    status["records"]["modes"]["hasStorageClass"] = json!(has_class);
    status
}

#[tokio::test]
async fn tls_changes_only_through_members_that_serve_both() -> anyhow::Result<()> {
    let (none, auto) = (Value::Null, json!({"auto": {}}));
    let off = json!({"enabled": false});
    let [allow, refuse] = ["Allow", "Refuse"].map(|it| json!({"auto": {}, "plainClients": it}));
    let member = json!({"peerSecret": "peers", "clientSecret": "servers"});
    let own_closed = json!({"static": {"member": member, "operatorSecret": "operators"}});
    let [own, renamed, only_peers, only_clients] = [
        own_closed["static"].clone(),
        json!({"member": member, "operatorSecret": "others"}),
        json!({"member": {"peerSecret": "peers"}}),
        json!({"member": {"clientSecret": "servers"}, "operatorSecret": "operators"}),
    ]
    .map(|secrets| json!({"static": secrets, "plainClients": "Allow"}));
    let [plain, both, secure] = ["Plain", "Both", "Secure"].map(|it| with_tls_modes(it, it));
    let partly_plain = with_tls_modes("Plain", "Both");
    let partly_secure = with_tls_modes("Both", "Secure");
    let (unrecorded, starting) = (without_record(), starting());
    let partial = json!({"static": only_clients["static"]});
    let cases = [
        (&none, &none, &auto, None),
        (&none, &auto, &own, None),
        (&none, &auto, &none, None),
        (&none, &none, &only_peers, Some("certificates for both clients and peers")),
        (&none, &none, &only_clients, Some("certificates for both clients and peers")),
        (&plain, &none, &allow, None),
        (&plain, &none, &own, None),
        (&plain, &none, &auto, Some("TLS cannot be turned on in one step")),
        (&plain, &none, &refuse, Some("TLS cannot be turned on in one step")),
        (&partly_plain, &allow, &off, None),
        (&partly_plain, &allow, &refuse, Some("cannot be refused before all members")),
        (&partly_plain, &none, &allow, None),
        (&partly_plain, &none, &own, Some("TLS is still being turned off")),
        (&both, &allow, &refuse, None),
        (&both, &own, &own_closed, None),
        (&both, &allow, &off, None),
        (&both, &allow, &own, Some("except for plainClients")),
        (&both, &own, &renamed, Some("except for plainClients")),
        (&both, &refuse, &off, Some("TLS cannot be turned off")),
        (&partly_secure, &allow, &off, Some("TLS cannot be turned off")),
        (&secure, &auto, &allow, None),
        (&secure, &allow, &off, Some("TLS cannot be turned off")),
        (&secure, &partial, &own_closed, Some("into a new cluster")),
        (&secure, &partial, &off, Some("into a new cluster")),
        (&secure, &partial, &only_clients, Some("into a new cluster")),
        (&plain, &none, &off, None),
        (&plain, &off, &none, None),
        (&plain, &off, &auto, Some("TLS cannot be turned on in one step")),
        (&both, &allow, &none, None),
        (&secure, &auto, &none, None),
        (&secure, &none, &auto, None),
        (&secure, &none, &allow, None),
        (&secure, &none, &off, Some("TLS cannot be turned off")),
        (&secure, &own_closed, &none, Some("except for plainClients")),
        (&starting, &none, &auto, None),
        (&starting, &none, &off, Some("TLS cannot be turned off")),
        (&unrecorded, &none, &off, None),
        (&unrecorded, &none, &auto, Some("TLS cannot be turned on in one step")),
        (&unrecorded, &auto, &refuse, None),
        (&unrecorded, &allow, &off, Some("TLS cannot be turned off")),
        (&unrecorded, &none, &allow, Some("TLS.plainClients cannot be changed until")),
        (&unrecorded, &auto, &allow, Some("TLS.plainClients cannot be changed until")),
        (&unrecorded, &allow, &auto, Some("TLS.plainClients cannot be changed until")),
    ];
    in_a_namespace("tls-", async |client, namespace| {
        Box::pin(check(client, namespace, "TLS", &cases)).await
    })
    .await
}

#[tokio::test]
async fn a_service_is_newly_exposed_only_with_tls() -> anyhow::Result<()> {
    let none = Value::Null;
    let [port, balancer] = ["NodePort", "LoadBalancer"].map(|it| json!({"type": it}));
    let [plain, both, secure] = ["Plain", "Both", "Secure"].map(|it| with_tls_modes(it, it));
    let (unrecorded, refusal) = (without_record(), Some("without credentials"));
    let cases = [
        (&none, &none, &balancer, None),
        (&secure, &none, &balancer, None),
        (&plain, &none, &balancer, refusal),
        (&both, &none, &port, refusal),
        (&unrecorded, &none, &port, refusal),
        (&plain, &port, &balancer, None),
        (&plain, &port, &none, None),
    ];
    in_a_namespace("exposed-", async |client, namespace| {
        Box::pin(check(client, namespace, "service", &cases)).await
    })
    .await
}

#[tokio::test]
async fn storage_can_be_added_or_changed_but_not_removed() -> anyhow::Result<()> {
    let [default, slow, fast, shared] = [
        json!({}),
        json!({"storageClassName": "slow"}),
        json!({"storageClassName": "fast"}),
        json!({"accessModes": ["ReadWriteMany"]}),
    ]
    .map(|mut claim| {
        claim["resources"] = json!({"requests": {"storage": "2Gi"}});
        json!({"volumeClaimTemplate": {"spec": claim}})
    });
    let (none, unserved, unrecorded) = (Value::Null, json!({"nextMember": 1}), without_record());
    let (off, short, starting) = (json!({"enabled": false}), json!({"size": "10Gi"}), starting());
    let in_pods = with_tls_modes("Plain", "Plain");
    let [on_default, on_class] = [false, true].map(with_volumes);
    let mut saving = without_record();
    saving["restore"] = json!({"cause": "Recovery", "firstMember": 3, "stage": "Saving"});
    let mut restoring = saving.clone();
    restoring["restore"]["stage"] = json!("Restoring");
    restoring["restore"]["backup"] = json!({"id": "b", "manifestDigest": "ab", "revision": 42,
                                            "finishTime": "2026-11-24T03:00:00Z", "location": "s3://b"});
    let needs_record = Some("storageClassName and accessModes cannot be changed until");
    let cases = [
        (&none, &none, &slow, None),
        (&none, &slow, &none, None),
        (&unserved, &slow, &default, None),
        (&unrecorded, &none, &slow, Some("storage cannot be added until")),
        (&unrecorded, &slow, &none, Some("storage cannot be turned off")),
        (&unrecorded, &slow, &fast, needs_record),
        (&unrecorded, &slow, &default, needs_record),
        (&unrecorded, &default, &shared, needs_record),
        (&saving, &slow, &fast, needs_record),
        (&restoring, &slow, &fast, None),
        (&in_pods, &none, &slow, None),
        (&in_pods, &slow, &none, None),
        (&on_default, &default, &off, Some("storage cannot be turned off")),
        (&on_default, &none, &off, Some("storage cannot be turned off")),
        (&on_default, &default, &none, None),
        (&on_default, &none, &short, None),
        (&on_class, &slow, &none, Some("storageClassName cannot be removed")),
        (&in_pods, &none, &off, None),
        (&starting, &none, &off, None),
        (&starting, &none, &slow, None),
        (&on_default, &default, &shared, None),
        (&on_default, &default, &fast, None),
        (&on_default, &fast, &default, None),
        (&on_class, &slow, &fast, None),
        (&on_class, &slow, &default, Some("storageClassName cannot be removed")),
    ];
    in_a_namespace("storage-", async |client, namespace| {
        Box::pin(check(client, namespace, "storage", &cases)).await
    })
    .await
}

/// The clusters are paused, so that an operator on this Kubernetes leaves their records alone.
async fn check(
    client: Client,
    namespace: &str,
    field: &str,
    cases: &[Case<'_>],
) -> anyhow::Result<()> {
    let resource = ApiResource::erase::<Cluster>(&());
    let clusters: Api<DynamicObject> = Api::namespaced_with(client, namespace, &resource);
    // The API server drops a field that is null.
    let spec = |value: &Value| json!({"size": 3, "paused": true, field: value});
    let mut failures = Vec::new();
    for (index, &(status, before, after, refusal)) in cases.iter().enumerate() {
        let name = format!("kv-{index}");
        let new = DynamicObject::new(&name, &resource).data(json!({"spec": spec(before)}));
        let mut cluster = in_time(clusters.create(&PostParams::default(), &new)).await??;
        if !status.is_null() {
            let patch = Patch::Merge(json!({"status": status}));
            cluster =
                in_time(clusters.patch_status(&name, &PatchParams::default(), &patch)).await??;
        }
        cluster.data["spec"] = spec(after);
        let answer = change(&clusters, &cluster).await?;
        // This one refusal is not about the change: a new Cluster would get it too.
        let refused_change = answer.as_ref().filter(|it| !it.contains("needs certificates"));
        let lacks_warning = refused_change.is_some_and(|it| !it.contains("do not force"));
        if lacks_warning || !is_as_expected(answer.as_deref(), refusal) {
            failures.push(format!("from {before} to {after} with {status}: {answer:?}"));
        }
    }
    ensure!(failures.is_empty(), "{failures:#?}");
    Ok(())
}
