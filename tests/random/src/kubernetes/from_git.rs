//! The namespace is lost, and the same manifest brings the data back with `spec.restore.ifNoBackup`.
//!
//! The tester adds the field to a running cluster. It uses `StartEmpty`, the value with which a mistake costs the data.
//! After the loss it supplies the Secrets, as a secret manager would. It changes the value to `Wait` at the end.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `NeverEmpty` | No member starts while the credentials are wrong or the key is missing, and the new cluster has restored data |
//! | `Protected` | The new cluster has everything outside the window. It may ask for a source only if the tester has created another cluster of the name by hand |
//! | `Clients` | With `includeSecrets`, the old CA file, certificate and password work |

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::{Value, json};
use testbed::s3::SECRET_KEY;

use super::{
    client,
    faults::ROOT_SECRET,
    objects::{NAME, SECRET, set, text},
    plan::{Obstacle, Store},
    requests::KEY_SECRET,
    settle::{LIMIT, POLL},
    world::World,
};
use crate::rules::Rule;

const SOURCE_STOPPED: &str = "etcd.coreos.com/source-stopped";
const RESTORE_FROM: &str = "etcd.coreos.com/restore-from";
const INCLUDES_SECRETS: &str = "/backup/encryption/includeSecrets";
/// The restore server has started and asked the stores by then.
const OBSTRUCTION: Duration = Duration::from_secs(45);

impl World<'_> {
    /// Is skipped while a fault remains, and without a bucket.
    pub async fn rebuild_from_git(&mut self, obstacle: Obstacle, confirms: bool) -> Result<bool> {
        let buckets: Vec<_> =
            [Store::First, Store::Copy].into_iter().filter(|&it| self.is_bucket(it)).collect();
        let view = self.look().await?;
        let needs_key = obstacle == Obstacle::LateSecrets && !self.has("/backup/encryption");
        if buckets.is_empty()
            || needs_key
            || !self.faults.is_empty()
            || self.is_earlier_release(&view)
        {
            return Ok(false);
        }
        // A restore that is under way still needs its `spec.restore`.
        self.resume().await?;
        self.begin_work();
        self.settle().await?;
        self.set_if_no_backup("StartEmpty").await?;
        // A backup without keys would look like an empty start. The second write is left to the change log.
        self.write_and_back_up(1).await?;
        self.write(1).await?;
        let of_copy = !self.is_bucket(Store::First);
        let Some(view) = self.await_promise(of_copy).await? else { return Ok(false) };
        let credentials = self.objects.secret(client::CONNECTION).await?;
        let mut secrets = self.managed_secrets().await?;
        let lost_uid = self.uid.clone();
        self.begin_check(&view).await?;
        self.observe().await?;
        self.destroy_namespace().await?;

        let key = if obstacle == Obstacle::WrongCredentials { "wrong" } else { SECRET_KEY };
        let late = if obstacle == Obstacle::LateSecrets {
            std::mem::take(&mut secrets)
        } else {
            Vec::new()
        };
        self.supply(&secrets, &buckets, key).await?;
        self.born = self.ledger.current() + 1;
        self.is_exposed = true;
        self.apply().await?;
        if confirms {
            self.annotate(SOURCE_STOPPED, json!(self.uid)).await?;
        }
        if obstacle != Obstacle::Nothing {
            self.judge_wait(obstacle).await?;
            self.supply(&late, &buckets, SECRET_KEY).await?;
        }
        self.await_data(&lost_uid).await?;
        self.settle().await?;
        if self.look().await?.status()["lastRestore"].is_null() {
            return self.fail(Rule::NeverEmpty, "status", "the new cluster reports no restore");
        }
        if self.has(INCLUDES_SECRETS) {
            self.judge_credentials(&credentials).await?;
        }
        self.set_if_no_backup("Wait").await.map(|()| true)
    }

    async fn set_if_no_backup(&mut self, value: &str) -> Result<()> {
        let mut restore = json!({"backupClusterName": NAME, "ifNoBackup": value});
        set(&mut restore, "storageType", self.spec["backup"]["storageType"].clone());
        self.spec["restore"] = restore;
        self.apply().await?;
        self.begin_work();
        self.settle().await
    }

    /// The Secrets that the manual asks to keep, with their labels and without owners.
    async fn managed_secrets(&self) -> Result<Vec<Value>> {
        let mut names = vec![KEY_SECRET, ROOT_SECRET];
        if self.has(INCLUDES_SECRETS) {
            names.extend(["kv-client-ca", client::CONNECTION]);
        }
        let mut secrets = Vec::new();
        for name in names {
            let mut secret = self.objects.get(SECRET, name).await?;
            if !secret.is_null() {
                let metadata = json!({"name": name, "labels": secret["metadata"]["labels"]});
                secret["metadata"] = metadata;
                secrets.push(secret);
            }
        }
        Ok(secrets)
    }

    /// Fails if the operator has generated one of the Secrets meanwhile.
    async fn supply(&self, secrets: &[Value], buckets: &[Store], secret_key: &str) -> Result<()> {
        // The key comes last, because it may be all that the restore waits for.
        for secret in secrets.iter().rev() {
            self.sandbox.kubectl(&["create", "-f", "-"], &secret.to_string()).await?;
        }
        for &store in buckets {
            self.write_credentials(store, secret_key).await?;
        }
        Ok(())
    }

    async fn judge_wait(&mut self, obstacle: Obstacle) -> Result<()> {
        let start = Instant::now();
        let mut first_status = None::<Instant>;
        while first_status.is_none_or(|it| it.elapsed() < OBSTRUCTION) {
            let view = self.look().await?;
            if !view.members.is_empty() {
                let details = format!("a member has started despite {obstacle:?}");
                return self.fail(Rule::NeverEmpty, "obstacle", &details);
            }
            if !text(&view.status()["message"]).is_empty() {
                first_status.get_or_insert_with(Instant::now);
            } else if start.elapsed() > LIMIT {
                return self.fail(Rule::Explained, "obstacle", "the status has no message");
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Judges the first answer that a client gets.
    async fn await_data(&mut self, lost_uid: &str) -> Result<()> {
        let start = Instant::now();
        loop {
            let view = self.look().await?;
            if !view.members.is_empty() && self.observe().await?.is_some() {
                break;
            }
            if self.rivals > 0 && text(&view.status()["message"]).contains(RESTORE_FROM) {
                self.annotate(RESTORE_FROM, json!(format!("{}/{lost_uid}", self.uid))).await?;
            }
            if start.elapsed() > LIMIT {
                return self.fail(
                    Rule::Protected,
                    "Git",
                    "the manifest does not bring the cluster back",
                );
            }
            tokio::time::sleep(POLL).await;
        }
        if self.ledger[self.ledger.current()].data.is_empty() {
            return self.fail(Rule::NeverEmpty, "data", "the new cluster has no keys");
        }
        Ok(())
    }
}
