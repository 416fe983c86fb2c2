//! What users ask for. Each function only makes its request, so that the next one can overlap with it.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use tests::scenario::{Poll, protected::age, until};

use super::{
    objects::{BACKUP, CLAIM, CLUSTER, EVENT, Kind, NAME, RESTORE, SECRET, set, text},
    plan::{Moment, Policy, Start, Store, Wish},
    settle::POLL,
    setup::version,
    world::{Fault, World},
};
use crate::{ledger::StateId, plan::from_end, rules::Rule};

pub const KEY_SECRET: &str = "kv-backup-key";
pub const KEY_FILE: &str = "key.txt";
/// The final backup is given up after a minute without progress.
pub const DELETION: Duration = Duration::from_mins(5);

impl World<'_> {
    pub async fn back_up(&mut self) -> Result<bool> {
        let name = self.name("backup");
        let backup = json!({"spec": {"clusterName": NAME, "keep": true}});
        self.objects.apply(BACKUP, &name, backup).await?;
        self.work.backups.push(name);
        Ok(true)
    }

    pub async fn reimport(&mut self, back: u8) -> Result<bool> {
        let Some(checkpoint) = from_end(&self.checkpoints, back) else { return Ok(false) };
        let name = checkpoint.name.clone();
        let old = self.objects.get(BACKUP, &name).await?;
        if old.is_null() {
            return Ok(false);
        }
        let mut export = json!({"metadata": {}, "spec": old["spec"]});
        for field in ["labels", "annotations"] {
            set(&mut export["metadata"], field, old["metadata"][field].clone());
        }
        self.delete_and_wait(BACKUP, &name, &old["metadata"]["uid"]).await?;
        self.objects.apply(BACKUP, &name, export).await?;
        self.work.backups.push(name);
        Ok(true)
    }

    pub async fn drill(&mut self) -> Result<bool> {
        if !self.has("/backup/drill") {
            return Ok(false);
        }
        let annotations = json!({"etcd.coreos.com/drill": self.name("drill")});
        self.objects
            .merge(CLUSTER, NAME, json!({"metadata": {"annotations": annotations}}))
            .await?;
        Ok(true)
    }

    /// Sets a field of the spec, or removes it. Returns whether that is a change.
    pub async fn specify(&mut self, field: &str, value: Value) -> Result<bool> {
        if self.spec[field] == value {
            return Ok(false);
        }
        set(&mut self.spec, field, value);
        self.apply().await.map(|()| true)
    }

    pub async fn scale(&mut self) -> Result<bool> {
        self.specify("size", json!(if self.spec["size"] == 1 { 3 } else { 1 })).await
    }

    pub async fn restart(&mut self) -> Result<bool> {
        let mut pod = self.spec["pod"].clone();
        pod["annotations"]["kubectl.kubernetes.io/restartedAt"] = json!(self.name("restart"));
        self.specify("pod", pod).await
    }

    /// Only once in a run, because a backup cannot be restored two versions later.
    pub async fn upgrade(&mut self, first_minor: u8) -> Result<bool> {
        self.specify("version", json!(version(first_minor + 1))).await
    }

    /// Sets `paused` or `hibernated`.
    pub async fn stop(&mut self, field: &str) -> Result<bool> {
        self.work.may_be_down = true;
        self.specify(field, json!(true)).await
    }

    pub async fn resume(&mut self) -> Result<bool> {
        let was_paused = self.specify("paused", Value::Null).await?;
        Ok(self.specify("hibernated", Value::Null).await? || was_paused)
    }

    pub async fn change(&mut self, change: Policy) -> Result<bool> {
        let mut policy = self.spec["backup"].clone();
        let toggle = |field| (field, policy.get(field).map_or(json!({}), |_| Value::Null));
        // Creating the bucket and its Secret would repair these, or hang.
        let can_create = self.faults.iter().all(|it| matches!(it, Fault::Quota | Fault::NoKey));
        let (field, value) = match change {
            Policy::ToggleLog => toggle("changeLog"),
            Policy::ToggleDrills => toggle("drill"),
            Policy::ToggleCopy if self.has("/backup/copy") => toggle("copy"),
            Policy::ToggleCopy | Policy::CopyToNewBucket if !can_create => return Ok(false),
            Policy::ToggleCopy => ("copy", json!({"s3": self.bucket(Store::Copy).await?})),
            Policy::CopyToNewBucket => {
                let mut bucket = self.bucket(Store::Copy).await?;
                self.far = self.name("far");
                bucket["bucket"] = json!(self.far);
                self.faults.push(Fault::NoBucket(self.far.clone()));
                ("copy", json!({"s3": bucket}))
            }
            Policy::Encrypt if self.has("/backup/encryption") => return Ok(false),
            Policy::Encrypt => ("encryption", self.encryption()?),
            Policy::KeepOne => ("maxBackups", json!(1)),
        };
        set(&mut policy, field, value);
        if change == Policy::KeepOne {
            // A backup stays if any rule selects it.
            set(&mut policy, "retention", Value::Null);
        }
        // Only what the key has signed is restored.
        self.is_exposed |= change == Policy::Encrypt;
        self.note_fault();
        self.specify("backup", policy).await
    }

    pub async fn rotate_key(&mut self) -> Result<bool> {
        let secret = self.objects.secret(KEY_SECRET).await?;
        let Some(keys) = secret.get(KEY_FILE) else { return Ok(false) };
        self.write_keys(keys, &age("age-keygen", &[]).await?).await?;
        self.note_fault();
        Ok(true)
    }

    pub async fn write_keys(&self, older: &str, newer: &str) -> Result<()> {
        let file = format!("{}\n{newer}", older.trim_end());
        let secret = json!({"stringData": {KEY_FILE: file}});
        self.objects.apply(SECRET, KEY_SECRET, secret).await.map(drop)
    }

    /// The fields of a restore that name a moment, and its state.
    fn select(&self, moment: Moment) -> Option<(Value, StateId)> {
        match moment {
            Moment::Backup(back) => match from_end(&self.checkpoints, back) {
                Some(it) => Some((json!({"backup": it.name}), it.state)),
                None => self.select(Moment::Revision(back)),
            },
            Moment::Revision(back) => {
                let states: Vec<_> = (self.born..=self.ledger.current()).collect();
                let state = *from_end(&states, back)?;
                Some((json!({"target": {"revision": self.ledger[state].revision}}), state))
            }
        }
    }

    pub async fn restore(&mut self, moment: Moment) -> Result<bool> {
        let Some((mut spec, state)) = self.select(moment) else { return Ok(false) };
        spec["clusterName"] = json!(NAME);
        spec["clusterUid"] = json!(self.uid);
        let name = self.name("restore");
        self.objects.apply(RESTORE, &name, json!({"spec": spec})).await?;
        self.work.restores.push((name, state));
        Ok(true)
    }

    /// Is skipped until the data of a rehearsal is declined, because the manual lets the last cluster win.
    pub async fn recreate(&mut self, start: Start) -> Result<bool> {
        if self.is_rehearsed() {
            return Ok(false);
        }
        self.work.wish = None;
        let current = self.ledger.current();
        let has_final_backup = self.is_at_rest() && self.faults.is_empty();
        let mut restore = json!({"backupClusterName": NAME});
        set(&mut restore, "storageType", self.spec["backup"]["storageType"].clone());
        match start {
            Start::Same => {
                restore = self.spec["restore"].clone();
                self.expect_anything();
                self.work.wish = Some((Wish::Data, self.uid.clone()));
                let has_keys = !self.ledger[current].data.is_empty();
                self.work.stored = (has_final_backup && has_keys).then_some(current);
            }
            Start::Latest => {
                let last = &self.ledger[current];
                let has_rival = !self.ledger.find(|it| it.revision > last.revision).is_empty();
                self.work.may_wait |= has_rival || last.data.is_empty();
            }
            Start::Past(moment) => {
                let Some((fields, state)) = self.select(moment) else { return Ok(false) };
                if let Some(target) = fields.get("target") {
                    restore["target"] = target.clone();
                    // The last state before it, in whichever cluster had that revision.
                    let revision = self.ledger[state].revision;
                    self.work.may_serve.extend(self.ledger.find(|it| it.revision <= revision));
                } else {
                    restore = fields;
                    self.work.may_serve.insert(state);
                }
                self.work.may_wait = true;
            }
        }
        if !has_final_backup {
            self.expect_anything();
        }
        self.replace_cluster(restore).await.map(|()| true)
    }

    /// Deletes the Cluster, and creates one with this `spec.restore`.
    pub async fn replace_cluster(&mut self, restore: Value) -> Result<()> {
        self.delete_cluster(&json!(self.uid)).await?;
        if self.has_final_backup_failed().await? {
            self.expect_anything();
        }
        set(&mut self.spec, "restore", restore);
        set(&mut self.spec, "paused", Value::Null);
        set(&mut self.spec, "hibernated", Value::Null);
        self.rivals += 1;
        self.born = self.ledger.current() + 1;
        self.is_exposed = true;
        self.work.may_be_down = true;
        self.apply().await
    }

    /// Also deletes the volumes that outlive it, about which the next Cluster would ask. `--defaults` takes them over.
    pub async fn delete_cluster(&mut self, uid: &Value) -> Result<()> {
        self.lift_protection().await?;
        self.delete_and_wait(CLUSTER, NAME, uid).await?;
        let uid = text(uid);
        let labels =
            format!("app.kubernetes.io/component=member,etcd.coreos.com/cluster-uid={uid}");
        for claim in self.objects.list(CLAIM, &labels).await? {
            let metadata = &claim["metadata"];
            self.delete_and_wait(CLAIM, text(&metadata["name"]), &metadata["uid"]).await?;
        }
        Ok(())
    }

    /// The manual lets the operator give up the final backup, if an Event says so.
    async fn has_final_backup_failed(&self) -> Result<bool> {
        tokio::time::sleep(POLL).await;
        let events = self.objects.list(EVENT, "").await?;
        let mut own = events.iter().filter(|it| it["involvedObject"]["uid"] == self.uid);
        Ok(own.any(|it| it["reason"] == "FinalBackupFailed"))
    }

    pub async fn delete_and_wait(&mut self, kind: Kind, name: &str, uid: &Value) -> Result<()> {
        self.objects.delete(kind, name).await?;
        let waiting = until("the deletion", DELETION, async || {
            let metadata = &self.objects.get(kind, name).await?["metadata"];
            Ok(Poll::ready_if(metadata["uid"] != *uid, || metadata["finalizers"].to_string()))
        });
        match waiting.await {
            Ok(()) => Ok(()),
            Err(_) => self.fail(Rule::Recovers, "deletion", &format!("{name} is not deleted")),
        }
    }
}
