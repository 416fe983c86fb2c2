//! The first member is killed while it creates its data directory.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use rustix::process::Signal;
use serde_json::json;
use tests::localkube::LocalKube;
use tests::localkube::process::Process;
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, node_of, until};

/// About two of three kills come at the right moment.
const TRIES: u8 = 12;
/// Time limit for etcd to start in a new pod.
const START: Duration = Duration::from_mins(1);

#[tokio::test]
async fn a_first_member_killed_in_its_first_start_is_recreated() -> Result<()> {
    Sandbox::run_unaided("wedge", async |sandbox| {
        for attempt in 1..=TRIES {
            let cluster = sandbox.cluster(&format!("wedge-{attempt}"), json!({"size": 1})).await?;
            let killed = kill_in_first_start(sandbox, &cluster).await?;
            let names = cluster.ready(1).await?.names();
            sandbox.say(&format!("attempt {attempt}: {names:?} serves"));
            if !names.contains(&killed) {
                return Ok(());
            }
            cluster.delete().await?;
        }
        bail!("none of {TRIES} kills left a data directory with which etcd cannot start")
    })
    .await
}

/// Returns the name of the member.
async fn kill_in_first_start(sandbox: &Sandbox, cluster: &TestCluster) -> Result<String> {
    let pod = until("the first member's pod on a node", TIMEOUT, async || {
        let scheduled = cluster.pods().await?.into_iter().find(|pod| node_of(pod).is_ok());
        Ok(scheduled.map_or_else(|| Poll::Pending("none".into()), Poll::Ready))
    })
    .await?;
    kill_at_first_wal(&sandbox.kube, &pod).await?;
    Ok(pod.name_any())
}

/// Kills the etcd of a new pod as soon as it has a WAL directory, and mostly before its first save. In most cases
/// etcd then never starts again with this data directory.
async fn kill_at_first_wal(kube: &LocalKube, pod: &Pod) -> Result<()> {
    let (node, uid) = (node_of(pod)?, pod.uid().context("the pod has no UID")?);
    let (kube, name) = (kube.clone(), pod.name_any());
    let killing = tokio::task::spawn_blocking(move || {
        let deadline = Instant::now() + START;
        while Instant::now() < deadline {
            let Some(process) = etcd_process(&name, &uid) else { continue };
            let wal_dirs: Vec<PathBuf> = kube
                .empty_dirs(node, &uid)
                .unwrap_or_default()
                .into_iter()
                .map(|folder| folder.join("data/member/wal"))
                .collect();
            while Instant::now() < deadline {
                if wal_dirs.iter().any(|wal| wal.is_dir()) {
                    process.signal(Signal::KILL);
                    return true;
                }
            }
        }
        false
    });
    let is_killed = killing.await.context("the thread that kills etcd has panicked")?;
    ensure!(is_killed, "etcd of {} made no WAL within {START:?}", pod.name_any());
    Ok(())
}

/// The etcd process of this member. Members of other namespaces may have the same name, so the cgroup has to name the
/// pod.
fn etcd_process(name: &str, pod_uid: &str) -> Option<Process> {
    let ids = std::fs::read_dir("/proc").ok()?;
    let ids = ids.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
    let argument = format!("--name={name}");
    let is_member = |pid: &i32| {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let mut words = line.split(|byte| *byte == 0);
        let is_etcd = words.next().is_some_and(|program| program.ends_with(b"/etcd"));
        let cgroup = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        is_etcd && words.any(|word| word == argument.as_bytes()) && cgroup.contains(pod_uid)
    };
    ids.into_iter().find(is_member).and_then(Process::now)
}
