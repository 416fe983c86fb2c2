//! Breaks one member, shows that the fault has taken effect, and removes its cause.
//!
//! Only a dead node could affect another run, and `nodes.rs` keeps the other runs off that node.

use std::{fs, path::PathBuf, slice};

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;
use tests::{
    localkube::{
        Node, ProcessFault,
        node::{ZONE, zone_of},
    },
    scenario::{Poll, TIMEOUT, is_node_ready, node_of, restarts, until, wait_for_node},
};

use super::{
    modes::claim_of,
    objects::{EVENT, POD, items, text},
    plan::Breakage,
    world::World,
};
use crate::cli::remove;

const ETCD: &str = "etcd";
const PEER_PORT: u16 = 2380;
const FINALIZER: &str = "tests.etcd.coreos.com/hold";
/// Upper case is invalid in a repository's name, so the kubelet tries no pull.
const INVALID_IMAGE: &str = "localhost/INVALID:1";
/// The exit code after SIGKILL.
const KILLED: i64 = 137;

/// A member as it was before the fault.
pub struct Victim {
    pub name: String,
    pub uid: String,
    pod: Pod,
    node: Node,
    /// The folder of its volume or its `emptyDir`.
    folder: PathBuf,
}

impl Victim {
    /// The provisioner gives a volume and its folder the same name.
    fn volume(&self) -> Result<&str> {
        self.folder.file_name().and_then(|it| it.to_str()).context("the volume has no name")
    }

    fn hidden_folder(&self) -> PathBuf {
        self.folder.with_extension("lost")
    }

    /// etcd refuses a gap between its WAL files.
    fn stray_files(&self) -> [PathBuf; 2] {
        [0xf0, 0xff]
            .map(|it| self.folder.join(format!("data/member/wal/{it:016x}-00000000ffffffff.wal")))
    }

    fn image(&self) -> Result<&str> {
        let etcd = self.pod.spec.as_ref().and_then(|spec| spec.containers.first());
        etcd.and_then(|it| it.image.as_deref()).context("the member has no image")
    }
}

impl World<'_> {
    pub async fn victim(&self, pod: Pod) -> Result<Victim> {
        let (name, node) = (pod.name_any(), node_of(&pod)?);
        let uid = pod.uid().context("the pod has no UID")?;
        let folder = if claim_of(&pod).is_some() {
            self.volume(&name).await?
        } else {
            let folders = self.sandbox.kube.empty_dirs(node, &uid)?;
            let data = folders.into_iter().find(|it| it.ends_with("etcd-data"));
            data.with_context(|| format!("{name} has no data folder on {node}"))?
        };
        Ok(Victim { name, uid, pod, node, folder })
    }

    /// Returns once Kubernetes reports the fault.
    pub async fn inject(&mut self, how: Breakage, victim: &Victim) -> Result<()> {
        self.sandbox.say(&format!("    breaking {} on {}", victim.name, victim.node));
        self.cause(how, victim).await?;
        until(&format!("the effect of {how:?}"), TIMEOUT, async || self.effect(how, victim).await)
            .await?;
        self.sandbox.say(&format!("    {how:?} has taken effect"));
        Ok(())
    }

    async fn cause(&mut self, how: Breakage, victim: &Victim) -> Result<()> {
        let sandbox = self.sandbox;
        let pods = slice::from_ref(&victim.pod);
        match how {
            Breakage::LostDisk => {
                // The running pod keeps its mount, so only the next one misses the folder.
                fs::rename(&victim.folder, victim.hidden_folder())?;
                self.destroy(pods, false).await
            }
            Breakage::FullNode => {
                // A volume's node affinity is immutable, but the scheduler also obeys this label.
                let zone = format!("{ZONE}={}", zone_of(&victim.node.to_string()));
                sandbox.kubectl(&["label", "pv", victim.volume()?, &zone], "").await?;
                self.close_node(victim.node).await?;
                self.destroy(pods, false).await
            }
            Breakage::DamagedData => {
                let database = victim.folder.join("data/member/snap/db");
                ensure!(database.is_file(), "there is no {}", database.display());
                // A running etcd could write a valid header over the damage.
                self.signal(victim, ProcessFault::Stop).await?;
                fs::write(database, vec![0xa5_u8; 64 << 10])?;
                self.signal(victim, ProcessFault::Kill).await
            }
            Breakage::StrayFile => {
                self.close_all_nodes().await?;
                victim.stray_files().iter().try_for_each(|file| fs::write(file, ""))?;
                self.signal(victim, ProcessFault::Kill).await
            }
            Breakage::BadImage => self.set_image(victim, INVALID_IMAGE).await,
            Breakage::Finalizer => {
                let held = json!({"metadata": {"finalizers": [FINALIZER]}});
                self.objects.merge(POD, &victim.name, held).await?;
                self.destroy(pods, false).await
            }
            Breakage::Frozen => self.signal(victim, ProcessFault::Stop).await,
            Breakage::CutOff => {
                Ok(sandbox.kube.black_hole(victim.node, &victim.uid, ETCD, &[PEER_PORT]).await?)
            }
            Breakage::DeadNode => {
                self.close_node(victim.node).await?;
                sandbox.kube.kill_node(victim.node).await?;
                // The sidecar or a drill may have landed there while the node was open.
                let there = format!("--field-selector=spec.nodeName={}", victim.node);
                let others = ["delete", "pods", "--selector=!etcd_node", &there, "--force"];
                sandbox.kubectl(&others, "").await.map(drop)
            }
        }
    }

    async fn effect(&self, how: Breakage, victim: &Victim) -> Result<Poll<()>> {
        let pod = self.objects.get(POD, &victim.name).await?;
        let etcd = &pod["status"]["containerStatuses"][0];
        let is_running = etcd["state"]["running"].is_object();
        let has_condition = |name: &str, field: &str, value: &str| {
            let conditions = items(&pod["status"]["conditions"]);
            conditions.iter().any(|it| it["type"] == name && it[field] == value)
        };
        let has_taken_effect = match how {
            Breakage::LostDisk => {
                let (volume, events) = (victim.volume()?, self.objects.list(EVENT, "").await?);
                let mut failures = events.iter().filter(|it| it["reason"] == "FailedMount");
                failures.any(|it| text(&it["message"]).contains(volume))
            }
            Breakage::FullNode => has_condition("PodScheduled", "reason", "Unschedulable"),
            Breakage::DamagedData | Breakage::StrayFile => {
                let before = i64::from(restarts(&victim.pod));
                let codes =
                    ["state", "lastState"].map(|it| etcd[it]["terminated"]["exitCode"].as_i64());
                etcd["restartCount"].as_i64().is_some_and(|count| count > before)
                    && codes.into_iter().flatten().any(|code| code != 0 && code != KILLED)
            }
            Breakage::BadImage => etcd["state"]["waiting"]["reason"] == "InvalidImageName",
            Breakage::Finalizer => pod["metadata"]["deletionTimestamp"].is_string() && !is_running,
            Breakage::Frozen | Breakage::CutOff => {
                is_running && has_condition("Ready", "status", "False")
            }
            Breakage::DeadNode => !is_node_ready(&self.sandbox.client, victim.node).await?,
        };
        Ok(Poll::ready_if(has_taken_effect, || pod["status"].to_string()))
    }

    /// Also runs after a failure, so that no node stays dead and no namespace stays stuck. Lost data stays lost.
    pub async fn remove_cause(&self, how: Breakage, victim: &Victim) -> Result<()> {
        let sandbox = self.sandbox;
        sandbox.say(&format!("    ending {how:?}"));
        match how {
            Breakage::LostDisk => remove(&victim.hidden_folder())?,
            Breakage::FullNode => self.open_node(victim.node).await?,
            Breakage::DamagedData => {}
            // The nodes stay closed until the member is back, because its deadline has passed.
            Breakage::StrayFile => victim.stray_files().iter().try_for_each(fs::remove_file)?,
            // This fails if the member was replaced.
            Breakage::BadImage => drop(self.set_image(victim, victim.image()?).await),
            Breakage::Finalizer => {
                let released = json!({"metadata": {"finalizers": null}});
                self.objects.merge(POD, &victim.name, released).await?;
            }
            // This fails while the kubelet restarts the container, which it does after three minutes.
            Breakage::Frozen => drop(self.signal(victim, ProcessFault::Continue).await),
            Breakage::CutOff => {
                sandbox.kube.black_hole(victim.node, &victim.uid, ETCD, &[]).await?;
            }
            Breakage::DeadNode => {
                sandbox.kube.start_node(victim.node).await?;
                wait_for_node(&sandbox.client, victim.node).await?;
            }
        }
        Ok(())
    }

    async fn signal(&self, victim: &Victim, fault: ProcessFault) -> Result<()> {
        Ok(self.sandbox.kube.container_process(victim.node, &victim.uid, ETCD, fault).await?)
    }

    async fn set_image(&self, victim: &Victim, image: &str) -> Result<()> {
        let (pod, change) = (format!("pod/{}", victim.name), format!("{ETCD}={image}"));
        self.sandbox.kubectl(&["set", "image", &pod, &change], "").await.map(drop)
    }
}
