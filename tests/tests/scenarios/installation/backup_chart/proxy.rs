//! The value `storeProxy`, which this chart shares with the operator's.

use anyhow::{Context, Result, ensure};
use k8s_openapi::ByteString;
use serde_json::{Value, json};
use tests::restore_steps::commands;

use super::super::helm::{Helm, chart};
use super::super::values::object;
use super::{POD, at, named, pods, render, variable};

const URL: &str = "http://me:plum@gate:3128";
const CA: &str = "# me@example.com\n-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
const STEPS: &str = "/metadata/annotations/etcd.coreos.com~1restore-steps";

fn values(url: &str, exceptions: &[&str]) -> Value {
    json!({"storeProxy": {"url": url, "exceptions": exceptions}})
}

async fn render_operator(values: &Value) -> Result<Vec<Value>> {
    Helm::new("shop").await?.render(&chart("etcd-operator")?, values).await
}

/// Fails unless this variable comes from the Secret with [`URL`], and no other object shows the password.
fn is_from_secret(objects: &[Value], pod: &Value, name: &str) -> Result<()> {
    let secret = object(objects, "Secret")?;
    assert_eq!(at(secret, "/data/url"), &json!(ByteString(URL.into())));
    let source = at(named(pod, "/containers/0/env", name), "/valueFrom/secretKeyRef");
    assert_eq!(source, &json!({"name": at(secret, "/metadata/name"), "key": "url"}));
    ensure!(!json!(objects).to_string().contains(":plum"), "the password is shown");
    Ok(())
}

#[tokio::test]
async fn the_proxy_reaches_the_pods_and_the_restore_steps_which_lack_its_password() -> Result<()> {
    let own = values(URL, &[".svc", "10.0.0.0/8", "fd00::/8"]);
    let exceptions = ".svc,10.0.0.0/8,fd00::/8";
    let objects = render_operator(&own).await?;
    let operator = at(object(&objects, "Deployment")?, POD);
    is_from_secret(&objects, operator, "STORE_PROXY")?;
    assert_eq!(variable(operator, "STORE_PROXY_EXCEPTIONS"), exceptions);
    assert!(variable(operator, "HTTPS_PROXY").is_null());

    let objects = render(&own).await?;
    for pod in pods(&objects)? {
        is_from_secret(&objects, pod, "HTTPS_PROXY")?;
        is_from_secret(&objects, pod, "HTTP_PROXY")?;
        assert_eq!(variable(pod, "NO_PROXY"), exceptions);
    }
    let steps = at(object(&objects, "Deployment")?, STEPS).as_str().context("no steps")?;
    ensure!(!steps.contains("plum") && steps.contains("s3://backups"), "{steps}");
    for (_, command) in commands(steps) {
        let has_proxy = command.starts_with(r#"HTTPS_PROXY="http://${PROXY_LOGIN:?}@gate:3128" "#);
        assert_eq!(has_proxy, command.contains("s3://backups"), "{command}");
    }

    let renewed =
        render(&values("http://me:fig@gate:3128", &exceptions.split(',').collect::<Vec<_>>()))
            .await?;
    ensure!(pods(&renewed)? != pods(&objects)?, "a new password must restart the pods");

    let off = values("", &[".svc"]);
    for objects in [render(&off).await?, render_operator(&off).await?] {
        ensure!(!object(&objects, "Deployment")?.to_string().contains("_PROXY"));
    }
    Ok(())
}

#[tokio::test]
async fn the_proxys_ca_reaches_the_pods_and_the_restore_steps() -> Result<()> {
    for url in ["http://gate:3128", ""] {
        let own = json!({"storeProxy": {"url": url, "ca": CA}});
        let objects = render_operator(&own).await?;
        assert_eq!(variable(at(object(&objects, "Deployment")?, POD), "STORE_PROXY_CA"), CA);
        let objects = render(&own).await?;
        for pod in pods(&objects)? {
            assert_eq!(variable(pod, "ETCD_BACKUP_PROXY_CA"), CA);
        }
        let steps = at(object(&objects, "Deployment")?, STEPS).as_str().context("no steps")?;
        ensure!(steps.contains("as proxy-ca.crt.") && !steps.contains("PROXY_LOGIN"), "{steps}");
        for (_, command) in commands(steps) {
            let has_ca = command.contains(r#"ETCD_BACKUP_PROXY_CA="$(cat proxy-ca.crt)" etcd-"#);
            assert_eq!(has_ca, command.contains("s3://backups"), "{command}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn both_charts_refuse_a_bad_proxy_without_showing_its_password() -> Result<()> {
    for (own, sentence) in [
        (values("me:plum@gate:3128", &[]), "invalid storeProxy.url"),
        (values("http://me:plum/x@gate", &[]), "invalid storeProxy.url"),
        (values("http://me:plum@gate:70000", &[]), "invalid storeProxy.url"),
        (values(URL, &[".svc", "minio:9000"]), "invalid entry 2 in storeProxy.exceptions"),
        (json!({"storeProxy": {"ca": "ca.crt"}}), "invalid storeProxy.ca"),
        (json!({"storeProxy": {"ca": format!("{CA}PRIVATE KEY plum")}}), "invalid storeProxy.ca"),
    ] {
        for outcome in [render(&own).await, render_operator(&own).await] {
            let error = format!("{:#}", outcome.err().with_context(|| own.to_string())?);
            ensure!(error.contains(sentence) && !error.contains("plum"), "{error}");
        }
    }
    Ok(())
}
