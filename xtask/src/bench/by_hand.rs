//! Baselines without Kubernetes: the seconds that the usual tools need for the same work.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use ::tests::command::{command, run};
use anyhow::{Context, Result};
use testbed::cluster::Cluster;
use testbed::member::{Place, Process};
use testbed::programs::Version;

use super::backup::cost;
use super::log::load::Load;

const VERSION: Version = Version::V3_6;
const LIMIT: Duration = Duration::from_mins(20);

/// Runs `etcdctl snapshot save`.
pub(super) async fn save(etcd: &Cluster, file: &Path) -> Result<f64> {
    let mut save = command(VERSION.program("etcdctl"));
    save.args(["--endpoints", url(etcd)?, "snapshot", "save"]).arg(file);
    Ok(cost::measure(save.stderr(Stdio::null())).await?.seconds)
}

/// Restores a snapshot of this etcd, starts another etcd on it, and lists its keys. Saving the snapshot does not count.
pub(super) async fn list_keys(etcd: &Cluster, parent: &Path) -> Result<f64> {
    let folder = tempfile::tempdir_in(parent)?;
    let snapshot = folder.path().join("snapshot.db");
    save(etcd, &snapshot).await?;
    let (place, start) = (Place::new("default"), Instant::now());
    let mut restore = command(VERSION.program("etcdutl"));
    restore.args(["snapshot", "restore"]).arg(snapshot);
    run(restore.arg("--data-dir").arg(folder.path().join(&place.name)), LIMIT).await?;
    let _restored = Process::start(VERSION, &place, folder.path(), &[]);
    let mut get = command(VERSION.program("etcdctl"));
    // It waits until etcd serves.
    get.args(["--endpoints", &place.client_url, "--dial-timeout=5m", "--command-timeout=5m"]);
    cost::measure(get.args(["get", "--prefix", "--keys-only", "/"])).await?;
    Ok(start.elapsed().as_secs_f64())
}

/// Puts values of 1 kB as fast as etcd takes them, in any order.
pub(super) async fn puts(etcd: &Cluster, count: u32) -> Result<f64> {
    let mut load = Load::connect(url(etcd)?).await?;
    let start = Instant::now();
    load.run(u32::MAX, |sent| sent < count).await?;
    Ok(start.elapsed().as_secs_f64())
}

/// Decompresses every file of a store once, as any search in it must.
pub(super) async fn gunzip(store: &Path) -> Result<f64> {
    let mut find = command("find");
    find.arg(store).args(["-name", "*.gz", "-exec", "gzip", "--test", "{}", "+"]);
    Ok(cost::measure(&mut find).await?.seconds)
}

pub(super) fn url(etcd: &Cluster) -> Result<&str> {
    Ok(&etcd.members.first().context("no member")?.place.client_url)
}
