//! Baselines without Kubernetes: the seconds that the usual tools need for the same work.

use std::path::Path;
use std::time::Instant;

use ::tests::command::command;
use anyhow::{Context, Result};
use testbed::cluster::Cluster;
use testbed::member::{Place, Process};
use testbed::programs::Version;
use testbed::s3::{ACCESS_KEY, SECRET_KEY};

use super::cost;

const VERSION: Version = Version::V3_6;

/// Runs `etcdctl snapshot save`.
pub(super) async fn save(etcd: &Cluster, file: &Path) -> Result<f64> {
    let mut save = command(VERSION.program("etcdctl"));
    save.args(["--endpoints", url(etcd)?, "snapshot", "save"]).arg(file);
    Ok(cost::measure(&mut save).await?.seconds)
}

/// Runs `etcdutl snapshot restore`, with the flags that make watchers notice it.
pub(super) async fn restore(snapshot: &Path, data: &Path) -> Result<f64> {
    let mut restore = command(VERSION.program("etcdutl"));
    restore.args(["snapshot", "restore", "--bump-revision=1000000000", "--mark-compacted"]);
    restore.arg(snapshot).arg("--data-dir").arg(data);
    Ok(cost::measure(&mut restore).await?.seconds)
}

/// Restores a snapshot, starts an etcd on it, and lists its keys.
pub(super) async fn list_keys(snapshot: &Path, folder: &Path) -> Result<f64> {
    let (place, start) = (Place::new("default"), Instant::now());
    restore(snapshot, &folder.join(&place.name)).await?;
    let _restored = Process::start(VERSION, &place, folder, &[]);
    let mut get = command(VERSION.program("etcdctl"));
    // It waits until etcd serves.
    get.args(["--endpoints", &place.client_url, "--dial-timeout=5m", "--command-timeout=5m"]);
    cost::measure(get.args(["get", "--prefix", "--keys-only", "/"])).await?;
    Ok(start.elapsed().as_secs_f64())
}

/// Decompresses these files of a folder once, as any search in them must.
pub(super) async fn gunzip(folder: &Path, names: &[&str]) -> Result<f64> {
    let packed =
        names.iter().filter(|name| Path::new(name).extension().is_some_and(|it| it == "gz"));
    Ok(cost::measure(command("gzip").arg("--test").args(packed).current_dir(folder)).await?.seconds)
}

/// Reads the objects at these URLs, four at once. `config` is a file for the list.
pub(super) async fn download(urls: impl Iterator<Item = String>, config: &Path) -> Result<f64> {
    std::fs::write(
        config,
        urls.flat_map(|url| ["url = ".to_owned(), url, "\n".to_owned()]).collect::<String>(),
    )?;
    let mut curl = command("curl");
    curl.args([
        "--silent",
        "--fail",
        "--noproxy",
        "*",
        "--parallel",
        "--parallel-immediate",
        "--parallel-max",
        "4",
    ]);
    curl.args([
        "--aws-sigv4",
        "aws:amz:us-east-1:s3",
        "--user",
        &format!("{ACCESS_KEY}:{SECRET_KEY}"),
    ]);
    curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--config"]).arg(config);
    Ok(cost::measure(&mut curl).await?.seconds)
}

pub(super) fn url(etcd: &Cluster) -> Result<&str> {
    Ok(&etcd.members.first().context("no member")?.place.client_url)
}
