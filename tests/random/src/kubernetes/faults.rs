//! What goes wrong, and how a user repairs it.

use std::{
    io::ErrorKind,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use futures::future::{join_all, try_join_all};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;
use testbed::s3::SECRET_KEY;
use tests::{
    localkube::ProcessFault,
    scenario::{Poll, SIDECARS, Sandbox, TIMEOUT, backup_volume, node_of, protected::age, until},
};

use super::{
    client,
    modes::claim_of,
    objects::{CLAIM, NAME, Objects, POD, QUOTA, SECRET, SERVICE, text},
    plan::{Resource, Secret, Share, Store},
    requests::{KEY_FILE, KEY_SECRET},
    settle::POLL,
    world::{Fault, World},
};
use crate::{cli::files_by_age, plan::Part, rules::Rule};

pub const ROOT_SECRET: &str = "kv-root";
const QUOTA_NAME: &str = "limits";
/// A killed program is back by then, and has reported what it finds.
const RESTART: Duration = Duration::from_mins(1);

impl World<'_> {
    /// Starts the time in which the status may still look healthy.
    pub fn note_fault(&mut self) {
        self.last_fault = Some(Instant::now());
    }

    /// Work that is under way cannot know of a fault that comes after its checks.
    fn disturb(&mut self) {
        if !self.is_at_rest() {
            self.work.count += 1;
            self.work.may_be_down = true;
        }
    }

    fn add(&mut self, fault: Fault) {
        self.faults.push(fault);
        self.disturb();
        self.note_fault();
    }

    /// While work is under way, the store may have had the only copy of the data.
    fn note_lost_store(&mut self) {
        if !self.is_at_rest() {
            self.expect_anything();
        }
        (self.is_exposed, self.may_repeat_revisions) = (true, true);
        self.disturb();
        self.note_fault();
    }

    pub async fn lose(&mut self, share: Share, with_volumes: bool) -> Result<bool> {
        let mut members = self.objects.members(&self.uid).await?;
        let size = members.len();
        fastrand::shuffle(&mut members);
        members.truncate(match share {
            Share::One => 1,
            Share::Majority => size / 2 + 1,
            Share::All => size,
        });
        if members.is_empty() {
            return Ok(false);
        }
        let loses_data = with_volumes
            || !self.has("/storage")
            || members.iter().any(|pod| claim_of(pod).is_none());
        let is_only_a_pass =
            self.work.count == 1 && self.work.passes == 1 && self.faults.is_empty();
        // A pass adds and removes pods, so other shares of them may or may not include all voters.
        let has_known_cost = share == Share::All || share == Share::One && self.spec["size"] == 3;
        let is_predictable = self.is_at_rest() || is_only_a_pass && has_known_cost;
        if loses_data && !is_predictable {
            self.expect_anything();
        } else if loses_data && members.len() == size {
            let states = (0..=self.ledger.current()).filter(|it| !self.undone.contains(it));
            self.work.may_serve.extend(states);
            self.work.may_wait |= self.is_exposed;
            self.note_forecast().await?;
        } else if loses_data && share == Share::Majority {
            // Nobody can log in to the survivor.
            self.work.may_wait |= self.has("/auth") && !self.has("/TLS");
        }
        self.destroy(&members, with_volumes).await.map(|()| true)
    }

    pub async fn destroy(&mut self, members: &[Pod], with_volumes: bool) -> Result<()> {
        self.work.may_be_down = true;
        let names: Vec<_> = members.iter().map(ResourceExt::name_any).collect();
        self.sandbox.say(&format!("    destroying {names:?}"));
        if with_volumes {
            let claims: Vec<_> = names.iter().map(|name| format!("data-{name}")).collect();
            try_join_all(claims.iter().map(|name| self.objects.delete(CLAIM, name))).await?;
        }
        kill_members(self.sandbox, members).await
    }

    /// Kills the program in the pod with these labels, and checks the rule `Lasting`.
    pub async fn kill(&mut self, labels: &str) -> Result<bool> {
        let view = self.look().await?;
        let health = view.condition("BackupHealthy");
        let reason = text(&health["reason"]);
        let must_last = view.is_running() && health["status"] == "False" && self.has_cause(reason);
        self.note_fault();
        if self.sandbox.kill_process(labels).await?.is_none() {
            return Ok(false);
        }
        if must_last {
            self.sandbox.say(&format!("    {reason} must outlast the restart"));
            let start = Instant::now();
            while start.elapsed() < RESTART {
                if self.look().await?.condition("BackupHealthy")["status"] == "True" {
                    let details = format!("backups are healthy despite {:?}", self.faults);
                    return self.fail(Rule::Lasting, reason, &details);
                }
                tokio::time::sleep(POLL / 4).await;
            }
        }
        Ok(true)
    }

    /// Whether a remaining fault explains this reason of `BackupHealthy`.
    fn has_cause(&self, reason: &str) -> bool {
        let store = match reason {
            "Credentials" | "Denied" | "NoBucket" | "NotFound" | "Unavailable" | "Timeout"
            | "LogBehind" => Store::First,
            "CopyBehind" => Store::Copy,
            _ => return false,
        };
        let is_refused = self.faults.contains(&Fault::Credentials(store));
        self.is_bucket(store) && (is_refused || self.live_bucket(store).is_none())
    }

    pub fn is_bucket(&self, store: Store) -> bool {
        self.has(match store {
            Store::First => "/backup/s3",
            Store::Copy => "/backup/copy",
        })
    }

    /// The store's bucket, if the tester can reach it.
    fn live_bucket(&self, store: Store) -> Option<String> {
        let name = self.bucket_name(store);
        let obstacles = [Fault::Hang, Fault::NoBucket(name.clone())];
        let is_live = self.is_bucket(store) && !obstacles.iter().any(|it| self.faults.contains(it));
        is_live.then_some(name)
    }

    pub async fn empty(&mut self, store: Store) -> Result<bool> {
        if let Some(bucket) = self.live_bucket(store) {
            self.server().await.remove_bucket(&format!("{bucket}/v1")).await;
        } else if store == Store::First && !self.is_bucket(store) {
            let Some(volume) = backup_volume(self.sandbox, NAME).await? else { return Ok(false) };
            // The sidecar may add a file meanwhile.
            until("an empty volume", TIMEOUT, async || {
                match std::fs::remove_dir_all(volume.join("v1")) {
                    Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
                    _ => Ok(Poll::Ready(())),
                }
            })
            .await?;
        } else {
            return Ok(false);
        }
        self.note_lost_store();
        Ok(true)
    }

    pub async fn remove(&mut self, store: Store) -> Result<bool> {
        if let Some(bucket) = self.live_bucket(store) {
            self.server().await.remove_bucket(&bucket).await;
            self.faults.push(Fault::NoBucket(bucket));
        } else if store == Store::First && !self.is_bucket(store) {
            self.objects.delete(CLAIM, &format!("{}-pvc", self.objects.cluster)).await?;
            self.sandbox.kill_process(SIDECARS).await?;
            for pod in self.objects.list(POD, SIDECARS).await? {
                self.objects.delete(POD, text(&pod["metadata"]["name"])).await?;
            }
        } else {
            return Ok(false);
        }
        self.note_lost_store();
        Ok(true)
    }

    pub async fn delete_object(&mut self, of_log: bool) -> Result<bool> {
        if self.is_bucket(Store::First) {
            return Ok(false);
        }
        let Some(volume) = backup_volume(self.sandbox, NAME).await? else { return Ok(false) };
        let part = if of_log { Part::Piece } else { Part::Data };
        let Some(path) = files_by_age(&volume, part).pop() else { return Ok(false) };
        self.sandbox.say(&format!("    deleting {}", path.display()));
        match std::fs::remove_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            other => other?,
        }
        self.note_lost_store();
        Ok(true)
    }

    pub async fn change_password(&mut self) -> Result<bool> {
        if !self.has("/auth") || !self.is_at_rest() {
            return Ok(false);
        }
        let mut login = self.objects.secret(client::CONNECTION).await?;
        login.extend(self.objects.secret(ROOT_SECRET).await?);
        login.insert("username".to_owned(), "root".to_owned());
        let password = self.name("password");
        let mut root = client::connect_with(&self.objects, &self.uid, &login).await?;
        root.user_change_password("root", &password).await?;
        let change = json!({"stringData": {"password": password}});
        self.objects.merge(SECRET, ROOT_SECRET, change).await?;
        self.note_fault();
        Ok(true)
    }

    pub fn hang(&mut self) -> bool {
        let server = self.s3.as_ref().filter(|_| !self.faults.contains(&Fault::Hang));
        let Some(server) = server else { return false };
        server.signal("STOP");
        self.add(Fault::Hang);
        true
    }

    pub async fn break_credentials(&mut self, store: Store, delete: bool) -> Result<bool> {
        if !self.is_bucket(store) {
            return Ok(false);
        }
        if delete {
            self.objects.delete(SECRET, self.credentials(store)).await?;
        } else {
            self.write_credentials(store, "wrong").await?;
            // A running sidecar keeps a key that works.
            for pod in self.objects.list(POD, SIDECARS).await? {
                self.objects.delete(POD, text(&pod["metadata"]["name"])).await?;
            }
        }
        self.add(Fault::Credentials(store));
        Ok(true)
    }

    pub async fn delete_secret(&mut self, secret: Secret) -> Result<bool> {
        let name = match secret {
            Secret::BackupKey => KEY_SECRET,
            Secret::ServerCertificate => "kv-server-tls",
            Secret::OperatorCertificate => "kv-operator-tls",
        };
        let keys = self.objects.secret(name).await?.remove(KEY_FILE);
        if !self.objects.delete(SECRET, name).await? {
            return Ok(false);
        }
        if let Some(keys) = keys {
            self.lost_keys.extend([keys.trim_end(), "\n"]);
            self.faults.push(Fault::NoKey);
        }
        self.disturb();
        self.note_fault();
        Ok(true)
    }

    pub async fn overwrite_key(&mut self) -> Result<bool> {
        let Some(keys) = self.objects.secret(KEY_SECRET).await?.remove(KEY_FILE) else {
            return Ok(false);
        };
        self.write_keys("", &age("age-keygen", &[]).await?).await?;
        self.lost_keys.extend([keys.trim_end(), "\n"]);
        self.faults.push(Fault::NoKey);
        self.disturb();
        self.note_fault();
        Ok(true)
    }

    pub async fn quota(&mut self, resource: Resource, zero: bool) -> Result<bool> {
        let (field, kind) = match resource {
            Resource::Pods => ("pods", POD),
            Resource::Claims => ("persistentvolumeclaims", CLAIM),
            Resource::Services => ("services", SERVICE),
        };
        let limit = if zero { 0 } else { self.objects.list(kind, "").await?.len() };
        let hard = json!({field: limit.to_string()});
        self.objects.apply(QUOTA, QUOTA_NAME, json!({"spec": {"hard": hard}})).await?;
        until("the quota to be in force", TIMEOUT, async || {
            let status = &self.objects.get(QUOTA, QUOTA_NAME).await?["status"];
            Ok(Poll::ready_if(status["hard"] == hard, || status.to_string()))
        })
        .await?;
        self.faults.push(Fault::Quota);
        self.disturb();
        Ok(true)
    }

    pub async fn lift_quota(&mut self) -> Result<bool> {
        self.faults.retain(|it| *it != Fault::Quota);
        self.objects.delete(QUOTA, QUOTA_NAME).await
    }

    pub async fn repair(&mut self) -> Result<bool> {
        let had_quota = self.lift_quota().await?;
        let had_faults = !self.faults.is_empty();
        // A healthy status may have yet to notice what the faults have done.
        if had_faults && self.look().await?.is_healthy() {
            self.note_fault();
        }
        // Newest first: a bucket can be removed before the server hangs, but not after it.
        while let Some(fault) = self.faults.pop() {
            match fault {
                Fault::NoBucket(name) => self.server().await.create_bucket(&name).await,
                Fault::Hang => self.s3.as_ref().context("no S3 server")?.signal("CONT"),
                Fault::Credentials(store) => self.write_credentials(store, SECRET_KEY).await?,
                Fault::NoKey if !self.lost_keys.is_empty() => {
                    let keys = std::mem::take(&mut self.lost_keys);
                    let present = self.objects.secret(KEY_SECRET).await?.remove(KEY_FILE);
                    self.write_keys(&keys, &present.unwrap_or_default()).await?;
                }
                Fault::NoKey | Fault::Quota => {}
            }
        }
        Ok(self.resume().await? || had_quota || had_faults)
    }
}

/// Kills etcd first, because a deleted pod runs for another moment.
pub async fn kill_members(sandbox: &Sandbox, members: &[Pod]) -> Result<()> {
    let kill = async |pod: &Pod| {
        let (kube, uid) = (&sandbox.kube, pod.uid().unwrap_or_default());
        anyhow::Ok(kube.container_process(node_of(pod)?, &uid, "etcd", ProcessFault::Kill).await?)
    };
    // This fails for a member that has not started yet.
    join_all(members.iter().map(kill)).await;
    let objects = Objects::of(sandbox);
    let names: Vec<_> = members.iter().map(ResourceExt::name_any).collect();
    try_join_all(names.iter().map(|name| objects.delete(POD, name))).await.map(drop)
}
