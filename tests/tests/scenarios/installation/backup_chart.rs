//! What the chart `etcd-backup` renders for which values. The scenarios in `kubeadm` run it.

mod alerts;
mod proxy;
mod refusals;
mod steps;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::scenario::{Poll, Sandbox, TIMEOUT, until};

use super::helm::{Helm, chart};
use super::values::object;

const POD: &str = "/spec/template/spec";
const DRILL_POD: &str = "/spec/jobTemplate/spec/template/spec";

/// The values that a preset needs, with `own` in place of those of the same name.
fn with(own: &Value) -> Value {
    let defaults = [("preset", "kubeadm"), ("store", "s3://backups"), ("secret", "etcd-backup")];
    let mut all = own.as_object().cloned().unwrap_or_default();
    for (name, value) in defaults {
        all.entry(name).or_insert(json!(value));
    }
    all.into()
}

/// The objects of the release `kv` in the namespace `shop`.
async fn render(own: &Value) -> Result<Vec<Value>> {
    let helm = Helm::new("shop").await?;
    helm.render(&chart("etcd-backup")?, &with(own)).await
}

/// The value at this JSON pointer, or null.
fn at<'v>(value: &'v Value, pointer: &str) -> &'v Value {
    value.pointer(pointer).unwrap_or(&Value::Null)
}

/// The item with this name in the list at `pointer`, or null.
fn named<'v>(value: &'v Value, pointer: &str, name: &str) -> &'v Value {
    let mut items = at(value, pointer).as_array().into_iter().flatten();
    items.find(|item| at(item, "/name") == name).unwrap_or(&Value::Null)
}

fn variable<'v>(pod: &'v Value, name: &str) -> &'v Value {
    at(named(pod, "/containers/0/env", name), "/value")
}

/// The pod of the backups, and that of the first drill.
fn pods(objects: &[Value]) -> Result<[&Value; 2]> {
    Ok([at(object(objects, "Deployment")?, POD), at(object(objects, "CronJob")?, DRILL_POD)])
}

fn policy(objects: &[Value]) -> Result<Value> {
    let pointer = "/spec/template/metadata/annotations/etcd.coreos.com~1policy";
    let text = at(object(objects, "Deployment")?, pointer).as_str().context("no policy")?;
    Ok(serde_json::from_str(text)?)
}

#[tokio::test]
async fn each_preset_mounts_only_its_certificates_until_keys_are_attached() -> Result<()> {
    for (preset, folder, certificate, keys, attached) in [
        (
            "kubeadm",
            "/etc/kubernetes/pki/etcd",
            "healthcheck-client",
            "/etc/kubernetes/pki",
            "sa.key",
        ),
        (
            "k3s",
            "/var/lib/rancher/k3s/server/tls/etcd",
            "client",
            "/var/lib/rancher/k3s/server",
            "token",
        ),
        (
            "rke2",
            "/var/lib/rancher/rke2/server/tls/etcd",
            "client",
            "/var/lib/rancher/rke2/server",
            "token",
        ),
    ] {
        let objects = render(&json!({"preset": preset})).await?;
        for pod in pods(&objects)? {
            assert_eq!(at(named(pod, "/volumes", "tls"), "/hostPath/path"), folder);
            assert_eq!(pod.to_string().matches("hostPath").count(), 1, "{pod}");
            assert_eq!(at(named(pod, "/containers/0/volumeMounts", "tls"), "/readOnly"), true);
            let file = format!("/etc/etcd-backup/tls/{certificate}.crt");
            assert_eq!(variable(pod, "ETCDCTL_CERT"), &file);
            assert_eq!(at(pod, "/hostNetwork"), true);
            assert_eq!(at(pod, "/automountServiceAccountToken"), false);
            assert!(variable(pod, "ETCD_BACKUP_ATTACH").is_null());
        }

        let objects = render(&json!({"preset": preset, "attachKeys": true})).await?;
        let [pod, drill] = pods(&objects)?;
        assert_eq!(at(named(pod, "/volumes", "keys"), "/hostPath/path"), keys);
        assert_eq!(at(named(pod, "/containers/0/volumeMounts", "keys"), "/readOnly"), true);
        let pair = format!("{attached}=/etc/etcd-backup/keys/{attached}");
        assert!(variable(pod, "ETCD_BACKUP_ATTACH").to_string().contains(&pair), "{pod}");
        assert!(named(drill, "/volumes", "keys").is_null());
    }
    Ok(())
}

#[tokio::test]
async fn any_value_replaces_that_of_the_preset() -> Result<()> {
    let own = json!({
        "endpoints": "https://a:2379, https://b:2379", "tls": {"cert": "", "key": ""}, "hostNetwork": false,
        "runAsUser": 60, "nodeSelector": {}, "tolerations": [],
    });
    let objects = render(&own).await?;
    for pod in pods(&objects)? {
        assert_eq!(variable(pod, "ETCDCTL_ENDPOINTS"), "https://a:2379,https://b:2379");
        assert_eq!(variable(pod, "ETCDCTL_CACERT"), "/etc/etcd-backup/tls/ca.crt");
        assert!(variable(pod, "ETCDCTL_CERT").is_null());
        assert_eq!(at(pod, "/hostNetwork"), false);
        assert_eq!(at(pod, "/securityContext/runAsUser"), 60);
        assert_eq!(at(pod, "/nodeSelector"), &json!({}));
        assert!(!at(pod, "/tolerations").to_string().contains("control-plane"), "{pod}");
    }

    let objects = render(&json!({"tlsSecret": "client"})).await?;
    for pod in pods(&objects)? {
        assert!(!pod.to_string().contains("hostPath"), "{pod}");
        assert_eq!(variable(pod, "ETCDCTL_KEY"), "/etc/etcd-backup/tls/tls.key");
    }
    Ok(())
}

#[tokio::test]
async fn the_pod_leaves_a_lost_node_soon_and_does_not_block_its_successor() -> Result<()> {
    let unreachable = "node.kubernetes.io/unreachable";
    for (own, expected) in [
        (json!({}), json!([30, null])),
        (json!({"hostNetwork": false, "tolerations": [{"operator": "Exists"}]}), json!([30, 30])),
        (json!({"tolerations": [{"key": unreachable, "tolerationSeconds": 5}]}), json!([5, null])),
    ] {
        let objects = render(&own).await?;
        let deployment = object(&objects, "Deployment")?;
        assert_eq!(at(deployment, "/spec/strategy"), &json!({"type": "Recreate"}));
        let all = at(at(deployment, POD), "/tolerations").as_array().context("no tolerations")?;
        let mut seconds = Vec::new();
        for taint in [unreachable, "node.kubernetes.io/not-ready"] {
            // Kubernetes uses the first that matches, and one without a key matches every taint.
            let first = all.iter().find(|one| one.get("key").is_none_or(|key| key == taint));
            seconds.push(at(first.context(taint)?, "/tolerationSeconds"));
        }
        assert_eq!(json!(seconds), expected, "{own}");
    }
    Ok(())
}

#[tokio::test]
async fn flags_and_the_capability_appear_only_with_their_values() -> Result<()> {
    let none = json!({"drop": ["ALL"]});
    for (own, flags, capabilities) in [
        (json!({}), json!([]), &none),
        (json!({"acceptUid": "etcd-$(A): 1"}), json!(["--accept-uid=etcd-$$(A): 1"]), &none),
        (json!({"keysKeptElsewhere": true}), json!(["--keys-kept-elsewhere"]), &none),
        (
            json!({"readAnyFile": true}),
            json!([]),
            &json!({"drop": ["ALL"], "add": ["DAC_READ_SEARCH"]}),
        ),
    ] {
        let objects = render(&own).await?;
        let [backup, drill] = pods(&objects)?;
        let args = at(backup, "/containers/0/args").as_array().context("no arguments")?;
        let optional: Vec<_> =
            args.iter().skip_while(|it| *it != "--health-port=19998").skip(1).collect();
        assert_eq!(json!(optional), flags, "{own}");
        for pod in [backup, drill] {
            assert_eq!(at(pod, "/containers/0/securityContext/capabilities"), capabilities);
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_policy_follows_the_values() -> Result<()> {
    let objects = render(&json!({})).await?;
    let expected = json!({
        "schedule": "0 */6 * * *", "timeZone": "UTC", "changeLog": {"maxLoss": "10s", "keep": "24h"},
    });
    assert_eq!(policy(&objects)?, expected);
    let image = format!("quay.io/coreos/etcd:v{}", api::names::image::DEFAULT_VERSION);
    let [_, drill] = pods(&objects)?;
    assert_eq!(at(drill, "/containers/0/image"), &image);

    let own = json!({
        "schedule": "@daily", "retention": {"keepDaily": 0, "keepLast": 2_000_000}, "changeLog": {"enabled": false},
        "copy": {"store": "gs://far", "retention": {"keepMonthly": 12}}, "drill": {"enabled": false},
        "encryption": {"enabled": false}, "secret": "", "holdBeforeKeyDrop": false,
    });
    let objects = render(&own).await?;
    let expected = json!({
        "schedule": "@daily", "timeZone": "UTC", "holdBeforeKeyDrop": false, "retention": {"keepLast": 2_000_000},
        "changeLog": {"enabled": false}, "copy": {"retention": {"keepMonthly": 12}},
    });
    assert_eq!(policy(&objects)?, expected);
    assert_eq!(objects.len(), 1);
    let pod = at(object(&objects, "Deployment")?, POD);
    assert_eq!(variable(pod, "ETCD_BACKUP_NO_ENCRYPTION"), "true");
    assert!(!pod.to_string().contains("secret"), "{pod}");
    Ok(())
}

#[tokio::test]
async fn a_drill_has_a_second_etcd_unless_the_values_choose_the_image() -> Result<()> {
    for (own, image, fallback) in [
        (json!({}), "quay.io/coreos/etcd:v3.6.16", json!("quay.io/coreos/etcd:v3.7.3")),
        (json!({"etcdVersion": "v3.6.16"}), "quay.io/coreos/etcd:v3.6.16", Value::Null),
        (json!({"repository": "mirror.test/etcd"}), "mirror.test/etcd:v3.6.16", Value::Null),
    ] {
        let objects = render(&json!({"drill": own})).await?;
        let [_, drill] = pods(&objects)?;
        assert_eq!(at(drill, "/containers/0/image"), image);
        assert_eq!(at(named(drill, "/initContainers", "fallback-etcd"), "/image"), &fallback);
        let args = at(drill, "/containers/0/args").to_string();
        assert_eq!(args.contains("--fallback-etcd=/tools/etcd"), !fallback.is_null(), "{args}");
    }
    Ok(())
}

#[tokio::test]
async fn each_store_has_a_drill_with_only_its_own_credentials() -> Result<()> {
    let objects = render(&json!({"copy": {"store": "s3://far?region=x"}})).await?;
    for (name, from, own, other) in [
        ("kv-etcd-drill", "--from=s3://backups", "", "COPY_"),
        ("kv-etcd-drill-copy", "--from=s3://far?region=x&env=COPY_", "COPY_", ""),
    ] {
        let drill = objects.iter().find(|one| at(one, "/metadata/name") == name).context(name)?;
        let container = at(at(drill, DRILL_POD), "/containers/0");
        let key = |prefix| named(container, "/env", &format!("{prefix}AWS_ACCESS_KEY_ID"));
        assert_eq!(at(container, "/args/0"), from);
        assert!(key(own).is_object() && key(other).is_null(), "{container}");
    }
    Ok(())
}

/// YAML has types, Kubernetes expands `$(NAME)`, and Helm could expand `{{ }}`.
#[tokio::test]
async fn values_stay_text() -> Result<()> {
    let odd = "a: {{ .b }} #'c\"";
    let folder = format!("/{odd}");
    let own = json!({
        "name": "1e3", "secret": "true", "userSecret": "010", "serviceAccountName": "null", "priorityClassName": "no",
        "store": "s3://b/$(HOME)$$,{a}#", "tls": {"hostFolder": folder}, "image": {"tag": "1.10"},
        "podAnnotations": {"note": odd, "etcd.coreos.com/policy": "{}"},
        "podLabels": {"tier": "1", "etcd.coreos.com/external": "other"},
        "monitoring": {"enabled": true},
    });
    let objects = render(&own).await?;
    let deployment = object(&objects, "Deployment")?;
    let [pod, drill] = pods(&objects)?;
    for (found, expected) in [
        (variable(pod, "ETCD_BACKUP_CLUSTER"), "1e3"),
        (variable(pod, "ETCD_BACKUP_STORE"), "s3://b/$$(HOME)$$$$,{a}#"),
        (at(drill, "/containers/0/args/0"), "--from=s3://b/$$(HOME)$$$$,{a}#"),
        (at(named(pod, "/volumes", "secret"), "/secret/secretName"), "true"),
        (at(named(pod, "/volumes", "tls"), "/hostPath/path"), folder.as_str()),
        (
            at(named(pod, "/containers/0/env", "ETCDCTL_USER"), "/valueFrom/secretKeyRef/name"),
            "010",
        ),
        (at(pod, "/serviceAccountName"), "null"),
        (at(pod, "/priorityClassName"), "no"),
        (at(pod, "/containers/0/image"), "registry.example.com/etcd-operator:1.10"),
        (at(deployment, "/spec/template/metadata/annotations/note"), odd),
        (at(deployment, "/spec/template/metadata/labels/tier"), "1"),
        (at(deployment, "/spec/template/metadata/labels/etcd.coreos.com~1external"), "1e3"),
        (at(object(&objects, "PrometheusRule")?, "/spec/groups/0/rules/0/labels/name"), "1e3"),
    ] {
        assert_eq!(found, expected);
    }
    assert_eq!(at(&policy(&objects)?, "/timeZone"), "UTC");
    Ok(())
}

#[tokio::test]
async fn kubernetes_accepts_each_form_and_that_without_a_preset_is_restricted() -> Result<()> {
    Sandbox::run_without_operator("backup-chart", async |sandbox| {
        let helm = Helm::new(sandbox.namespace()).await?;
        let chart = chart("etcd-backup")?;
        helm.run(&["lint", "--strict", &chart], &Value::Null).await?;
        let check = async |own: Value| {
            let made = helm.run(&["template", "kv", &chart], &with(&own)).await?;
            let apply = [
                "apply", "--dry-run=server", "--server-side", "--validate=strict", "--warnings-as-errors",
                "--filename=-",
            ];
            sandbox.kubectl(&apply, &made).await.with_context(|| own.to_string())
        };
        let warn_below = async |level: &str| {
            let label = format!("pod-security.kubernetes.io/warn={level}");
            sandbox.kubectl(&["label", "--overwrite", "namespace", sandbox.namespace(), &label], "").await
        };

        warn_below("privileged").await?;
        check(json!({
            "name": "a".repeat(36), "attachKeys": true, "encryptionConfig": "/etc/kubernetes/enc/enc.yaml",
            "copy": {"store": "file:///mnt/far"}, "drill": {"rto": "2m"}, "timeZone": "Europe/Berlin",
            "extraVolumes": [{"name": "far", "persistentVolumeClaim": {"claimName": "far"}}],
            "extraVolumeMounts": [{"name": "far", "mountPath": "/mnt/far"}],
            "extraEnvVars": [{"name": "AWS_REGION", "value": "x"}, {"name": "SSL_CERT_FILE", "value": "/ca"}],
            "imagePullSecrets": [{"name": "pull"}], "podSecurityContext": {"seLinuxOptions": {"type": "spc_t"}},
        }))
        .await?;

        warn_below("restricted").await?;
        let plain = json!({"preset": "", "endpoints": ["https://kv:2379"], "tlsSecret": "tls", "userSecret": "root"});
        // The API server learns of the label from a cache, and the refusal of a preset shows that it has.
        until("a preset is not restricted", TIMEOUT, async || {
            let outcome = format!("{:?}", check(json!({"preset": "k3s"})).await);
            Ok(Poll::ready_if(outcome.contains("restricted"), || outcome.clone()))
        })
        .await?;
        let accepted = check(plain).await?;
        ensure!(accepted.contains("cronjob"), "{accepted}");
        Ok(())
    })
    .await
}
