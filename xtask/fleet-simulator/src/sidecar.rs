//! Answers as a sidecar with five stored backups, whose change log moves on if the policy has one.

use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context, Result};
use api::names::objects;
use api::sidecar_protocol::{SidecarConfig, store_identity};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use crate::config::Config;
use crate::listener::Connection;
use crate::world::{REVISION, World, call, clock, id};

const BACKUPS: i32 = 5;
static START: LazyLock<Timestamp> = LazyLock::new(clock);

fn taken(age: i32) -> Timestamp {
    *START - SignedDuration::from_mins(30) * age
}

/// The newest has the age 0.
pub(crate) fn backup_id(age: i32) -> String {
    format!("{:016x}-{}", REVISION - i64::from(age), taken(age).strftime("%Y%m%dT%H%M%SZ"))
}

pub(crate) async fn serve(connection: Connection) -> Result<()> {
    let (world, uid) = (connection.world.clone(), connection.uid.clone());
    let config = &config(&world, &uid).await?;
    let stream = connection.accept(objects::backup_server_tls, b"http/1.1").await?;
    let service = service_fn(|request: Request<Incoming>| async move {
        let wait = request
            .uri()
            .query()
            .and_then(|it| it.split_once("wait=")?.1.strip_suffix('s')?.parse().ok());
        tokio::time::sleep(Duration::from_secs(wait.unwrap_or(0))).await;
        let answer = match request.uri().path() {
            "/v1/status" => status(config),
            "/v1/backups" => list(config),
            // Such as the verdict of a drill.
            _ => json!({}),
        };
        anyhow::Ok(Response::new(Full::new(Bytes::from(answer.to_string()))))
    });
    Ok(http1::Builder::new().serve_connection(stream, service).await?)
}

async fn config(world: &World, uid: &str) -> Result<Config> {
    let known = world.state().clusters.get(uid).map(|it| {
        (
            it.sidecar.clone(),
            it.namespace.clone(),
            objects::backup_sidecar(&it.name),
            it.version.clone(),
        )
    });
    let (known, namespace, name, version) = known.context("no such cluster")?;
    if let Some(known) = known {
        return Ok(known);
    }
    let maps = world.api::<ConfigMap>(&namespace);
    let text = call(|| maps.get(&name)).await?.and_then(|map| map.data?.remove("config.json"));
    let file: SidecarConfig = serde_json::from_str(&text.context("no configuration")?)?;
    let has_log = file.policy.change_log().is_some();
    let config =
        Config { uid: uid.to_owned(), store: store_identity(&file.store), version, has_log };
    world.state().clusters.entry(uid.to_owned()).and_modify(|it| it.sidecar = Some(config.clone()));
    Ok(config)
}

fn status(config: &Config) -> Value {
    let log = config.has_log.then(|| json!({"since": taken(BACKUPS - 1), "until": clock()}));
    let plan = json!({"backup": backup_id(0), "started": taken(0), "revision": REVISION,
        "etcdClusterId": format!("{:x}", id(&config.uid))});
    let check = json!({"plan": plan, "reportedRevision": REVISION, "since": taken(0)});
    json!({"sequence": 1, "backups": BACKUPS, "backupSize": 125.0, "lastSuccess": taken(0), "next": taken(-48),
        "recentBackup": {"id": backup_id(0), "creationTime": taken(0), "size": 25.0, "version": config.version,
            "timeTookInSecond": 1, "revision": REVISION},
        "release": api::names::release::CURRENT, "log": log, "protection": {"evidence": {"store": check}}})
}

fn list(config: &Config) -> Value {
    let backups = (0..BACKUPS).map(|age| {
        json!({"id": backup_id(age), "clusterUid": config.uid, "reason": "scheduled", "etcdVersion": config.version,
            "etcdClusterId": format!("{:x}", id(&config.uid)), "revision": REVISION - i64::from(age),
            "raftAppliedIndex": 2000, "compactRevision": 1, "rawSize": 100_000_000, "storedSize": 25_000_000,
            "manifestDigest": format!("{:064x}", id(&backup_id(age))), "startTime": taken(age), "finishTime": taken(age),
            "location": format!("{}/{}/{}", config.store, config.uid, backup_id(age))})
    });
    json!({"store": config.store, "backups": backups.collect::<Vec<_>>()})
}
