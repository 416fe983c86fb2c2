//! Values that cannot work fail the rendering, with a message that says what to do.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::super::helm::refused;
use super::render;

/// Each case is a list of the values and a part of the error.
async fn refuses(cases: Value) -> Result<()> {
    for (own, sentence) in serde_json::from_value::<Vec<(Value, String)>>(cases)? {
        refused(render(&own).await, &sentence).with_context(|| own.to_string())?;
    }
    Ok(())
}

#[tokio::test]
async fn a_store_that_cannot_work_is_refused() -> Result<()> {
    let beside = [json!({"name": "a", "mountPath": "/mnt/back"})];
    refuses(json!([
        [{"store": ""}, "store is required"],
        [{"store": "backups"}, "invalid store; set it to s3://"],
        [{"store": "s3://a\nb"}, "invalid store"],
        [{"store": "s3://s3://backups/"}, "give only the name"],
        [{"copy": {"store": "gs://https://far/backups"}}, "copy.store has a second URL"],
        [{"store": "s3://a?env=X_"}, "has the option env"],
        [{"store": "file:///tmp"}, "would be lost with the pod"],
        [{"store": "file:///mnt/backups", "extraVolumeMounts": beside}, "would be lost with the pod"],
        [{"copy": {"store": "s3://backups"}}, "the same as store"],
        [{"copy": {"retention": {"keepLast": 1}}}, "set copy.store"],
    ]))
    .await
}

#[tokio::test]
async fn a_refusal_does_not_show_a_secret() -> Result<()> {
    for own in [
        json!({"store": "s3://key:hunter/2@backups"}),
        json!({"endpoints": ["https://root:hunter2@kv:2379"]}),
        json!({"encryption": {"escrow": ["AGE-SECRET-KEY-hunter2"]}}),
    ] {
        let error = render(&own).await.err().with_context(|| format!("{own} is accepted"))?;
        let error = format!("{error:#}");
        ensure!(error.contains("execution error") && !error.contains("hunter"), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn an_etcd_that_cannot_be_reached_is_refused() -> Result<()> {
    refuses(json!([
        [{"preset": "openshift"}, "leave it empty and set endpoints"],
        [{"preset": "talos"}, "set endpoints and tlsSecret"],
        [{"readAnyFile": true, "runAsUser": 60}, "set runAsUser to 0"],
        [{"preset": ""}, "set preset to kubeadm, k3s or rke2"],
        [{"preset": "", "endpoints": "kv:2379"}, "invalid endpoints"],
        [{"preset": "", "endpoints": "https://kv:2379"}, "set tlsSecret"],
        [{"endpoints": "http://kv:2379"}, "would not use the certificates"],
        [{"tlsSecret": "a", "tls": {"hostFolder": "/pki"}}, "remove one of them"],
        [{"tls": {"hostFolder": "pki"}}, "absolute path on the node"],
        [{"tls": {"ca": "/pki/ca.crt"}}, "set it to a file name"],
        [{"tls": {"key": ""}}, "set both to file names"],
    ]))
    .await
}

#[tokio::test]
async fn keys_are_never_left_unprotected_or_left_out_silently() -> Result<()> {
    refuses(json!([
        [{"secret": ""}, "set encryption.enabled=false"],
        [{"attachKeys": true, "encryption": {"enabled": false}}, "attachKeys needs encryption"],
        [{"encryption": {"enabled": false, "escrow": ["age1"]}}, "escrow needs encryption"],
        [{"attachKeys": true, "preset": "", "endpoints": "http://kv:2379"}, "has nothing to store"],
        [{"attachKeys": true, "keys": {"files": ["../admin.conf"]}}, "list paths below keys.hostFolder"],
        [{"attachKeys": true, "keys": {"files": ["a,b=/c"]}}, "list paths below keys.hostFolder"],
        [{"attachKeys": true, "keys": {"files": ["ca.key"]}}, "attached twice"],
        [{"encryptionConfig": "/etc/enc.yaml"}, "set attachKeys=true"],
        [{"attachKeys": true, "encryptionConfig": "/enc.yaml"}, "invalid encryptionConfig"],
    ]))
    .await
}

#[tokio::test]
async fn other_mistakes_are_refused() -> Result<()> {
    refuses(json!([
        [{"name": "Prod"}, "set name to at most 36"],
        [{"name": "a".repeat(37)}, "set name to at most 36"],
        [{"schedule": "6h"}, "the five fields of a CronJob"],
        [{"changeLog": {"keep": "7d"}}, "invalid changeLog.keep"],
        [{"changeLog": {"maxLoss": "10m1s"}}, "set it to 10m or less"],
        [{"retention": {"keepDaily": 0}}, "retention keeps no backups"],
        [{"retention": {"daily": 7}}, "daily"],
        [{"drill": {"etcdVersion": "latest"}}, "a full etcd version"],
        [{"extraEnvVars": [{"name": "ETCD_BACKUP_STORE", "value": "s3://a"}]}, "remove it from extraEnvVars"],
    ]))
    .await
}
