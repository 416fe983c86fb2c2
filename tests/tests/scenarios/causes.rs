//! The status names the real cause of a problem.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use api::names::condition;
use api::names::reason::Reason;
use api::resources::status::{ClusterStatus, Phase};
use k8s_openapi::api::core::v1::Service;
use kube::api::ListParams;
use serde_json::json;
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, request, until};

use crate::connection::switch_on;
use crate::data::{backup_now, filled, keys, same_keys};
use crate::name_clash::{reported, wait_for_event};
use crate::storage::storage;

#[tokio::test]
async fn a_mistyped_size_a_refused_service_and_a_wrong_root_password_are_named() -> Result<()> {
    Sandbox::run("causes", async |sandbox| {
        sandbox.put_user("root", "root", "plum").await?;
        let spec = json!({"size": 1, "storage": storage("512m"), "auth": {"rootSecret": "root"}});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.condition_that("the size", |it| it.reason == Reason::VolumeTooSmall.name()).await?;
        ensure!(cluster.pods().await?.is_empty(), "a member was started");
        cluster
            .change(json!({"storage": storage("512Mi"), "service": {"type": "LoadBalancer"}}))
            .await?;
        cluster.ready(1).await?;

        let ranges = json!({"spec": {"loadBalancerSourceRanges": ["192.0.2.0/24"]}}).to_string();
        has_type(sandbox, "LoadBalancer").await?;
        sandbox
            .kubectl(&["patch", "service", "kv-client", "--type=merge", "-p", &ranges], "")
            .await?;
        cluster.change(json!({"service": null})).await?;
        has_type(sandbox, "ClusterIP").await?;
        sandbox.kubectl(&["create", "quota", "none", "--hard=services.nodeports=0"], "").await?;
        cluster.change(json!({"service": {"type": "NodePort"}})).await?;
        wait_for_event(sandbox, Reason::KubernetesRefused.name(), "quota: none").await?;
        cluster.change(json!({"service": null})).await?;
        cluster
            .condition_that("no warning", |it| it.reason == Reason::MembersHealthy.name())
            .await?;

        switch_on(&cluster).await?;
        Box::pin(crate::ctl::passes_on_input_exit_code_and_a_snapshot(sandbox)).await?;
        sandbox.put_user("typo", "root", "plum\n").await?;
        cluster.change(json!({"auth": {"rootSecret": "typo"}})).await?;
        let status = cluster.phase(Phase::Failed).await?;
        let of = |type_: &str| {
            status.conditions.iter().find(|it| it.type_ == type_).context("no such condition")
        };
        for message in
            [status.message.as_deref().unwrap_or_default(), &of(condition::AUTH_READY)?.message]
        {
            ensure!(
                message.starts_with("etcd refuses the user and password in Secret typo"),
                "{message}"
            );
            ensure!(message.contains("ends with a line break"), "{message}");
        }
        ensure!(of(condition::READY)?.status == "False", "{status:?}");
        cluster.change(json!({"auth": {"rootSecret": "root"}})).await?;
        cluster.phase(Phase::Running).await.map(drop)
    })
    .await
}

#[tokio::test]
async fn a_hibernated_cluster_without_volumes_says_what_it_cannot_do() -> Result<()> {
    Sandbox::run("causes-asleep", async |sandbox| {
        let cluster = filled(sandbox, 1).await?;
        let before = keys(&cluster).await?;
        cluster.change(json!({"hibernated": true})).await?;
        cluster.phase(Phase::Hibernated).await?;
        let refused = backup_now(sandbox, "asleep").await.err().context("a backup was stored")?;
        ensure!(format!("{refused:#}").contains("is hibernated"), "{refused:#}");

        cluster.change(json!({"backup": null})).await?;
        cluster
            .condition_that("the policy", |it| it.reason == Reason::NoBackupPolicy.name())
            .await?;
        cluster.change(json!({"hibernated": false})).await?;
        reported(&cluster, "cannot return from hibernation").await?;
        let policy = BackupStore::Volume.policy(&json!({"s3": {"bucket": "far"}}));
        cluster.change(json!({"backup": policy})).await?;
        cluster.ready(1).await?;
        same_keys(&cluster, &before).await?;
        let is_named = |status: &ClusterStatus| {
            status
                .conditions
                .iter()
                .any(|it| it.type_ == condition::IGNORED_FIELD && it.message.contains("backup.s3"))
        };
        cluster.until("the unused bucket", TIMEOUT, is_named).await.map(drop)
    })
    .await
}

/// The webhook's Service does not exist, so the API server answers with an internal error.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_secret_that_cannot_be_written_shows_in_a_condition() -> Result<()> {
    Sandbox::run("causes-webhook", async |sandbox| {
        let namespace = sandbox.namespace();
        let webhook = json!({
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
            "metadata": {"name": namespace, "ownerReferences": [sandbox.owner().await?]},
            "webhooks": [{
                "name": "down.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
                "clientConfig": {"service": {"namespace": namespace, "name": "nobody"}},
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]}],
            }],
        });
        sandbox.kubectl(&["apply", "-f", "-"], &webhook.to_string()).await?;
        until("the webhook to be in effect", TIMEOUT, async || {
            let tried = sandbox.kubectl(&["create", "secret", "generic", "probe", "--dry-run=server"], "").await;
            Ok(Poll::ready_if(tried.is_err(), || "a Secret is accepted".into()))
        })
        .await?;
        let cluster = sandbox.cluster("kv", json!({"size": 1, "TLS": {"auto": {}}})).await?;
        let refused = cluster.condition_that("the failure", |it| it.reason == Reason::KubernetesRefused.name()).await?;
        ensure!(refused.message.contains("down.example.com"), "{refused:?}");
        sandbox.kubectl(&["delete", "validatingwebhookconfiguration", namespace], "").await?;
        cluster.ready(1).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_is_ready_only_while_a_policy_allows_its_client_service() -> Result<()> {
    Sandbox::run("causes-service", async |sandbox| {
        refuse_client_service(sandbox).await?;
        let cluster = sandbox.cluster("kv", json!({"size": 1})).await?;
        is_stalled_without_service(&cluster).await?;

        let binding = ["delete", "validatingadmissionpolicybinding", sandbox.namespace()];
        sandbox.kubectl(&binding, "").await?;
        cluster.condition(condition::READY).await?;
        let services = request(sandbox.api::<Service>().list(&ListParams::default())).await?.items;
        let selectors: BTreeSet<_> =
            services.iter().filter_map(|it| it.spec.as_ref()?.selector.as_ref()).collect();
        ensure!(selectors.len() == 2, "the selectors are {selectors:?}");

        sandbox.say("the Service is deleted, and cannot be created again");
        refuse_client_service(sandbox).await?;
        sandbox.kubectl(&["delete", "service", "kv-client"], "").await?;
        is_stalled_without_service(&cluster).await?;
        sandbox.kubectl(&binding, "").await?;
        cluster.condition(condition::READY).await.map(drop)
    })
    .await
}

const REFUSAL: &str = "no Service for clients here";

async fn refuse_client_service(sandbox: &Sandbox) -> Result<()> {
    let name = sandbox.namespace();
    let metadata = json!({"name": name, "ownerReferences": [sandbox.owner().await?]});
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["services"]});
    let namespaces = json!({"matchLabels": {"kubernetes.io/metadata.name": name}});
    let policy = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": metadata,
        "spec": {
            "matchConstraints": {"resourceRules": [rule], "namespaceSelector": namespaces},
            "validations": [{"expression": "!object.metadata.name.endsWith('-client')", "message": REFUSAL}],
        },
    });
    let binding = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": metadata, "spec": {"policyName": name, "validationActions": ["Deny"]},
    });
    for object in [policy, binding] {
        sandbox.kubectl(&["apply", "-f", "-"], &object.to_string()).await?;
    }
    let probe = ["create", "service", "clusterip", "probe-client", "--tcp=1", "--dry-run=server"];
    until("the policy is in force", TIMEOUT, async || {
        let tried = sandbox.kubectl(&probe, "").await;
        let is_denied = tried.as_ref().is_err_and(|error| error.to_string().contains(REFUSAL));
        Ok(Poll::ready_if(is_denied, || format!("{tried:?}")))
    })
    .await
}

async fn is_stalled_without_service(cluster: &TestCluster) -> Result<()> {
    let is_reported = |status: &ClusterStatus| {
        let has = |type_: &str, value: &str, why: &str| {
            status.conditions.iter().any(|it| {
                it.type_ == type_
                    && it.status == value
                    && it.reason == why
                    && it.message.contains(REFUSAL)
            })
        };
        has(condition::READY, "False", Reason::ServiceMissing.name())
            && has(condition::STALLED, "True", Reason::KubernetesRefused.name())
    };
    cluster.until("the refused Service", TIMEOUT, is_reported).await.map(drop)
}

async fn has_type(sandbox: &Sandbox, type_: &str) -> Result<()> {
    until(&format!("a Service of type {type_}"), TIMEOUT, async || {
        let service = request(sandbox.api::<Service>().get_opt("kv-client")).await?;
        let found = service.and_then(|it| it.spec?.type_);
        Ok(Poll::ready_if(found.as_deref() == Some(type_), || format!("{found:?}")))
    })
    .await
}
