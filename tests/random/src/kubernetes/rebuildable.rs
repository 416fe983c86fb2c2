//! The manifest goes into Git, and the condition `Rebuildable` says whether it would bring the cluster back.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Forecast` | The condition is false and names the cause if there is no bucket, or root's password would be lost. After a rehearsal it is not true, and the status reports that data: in `LaterData` with `ifNoBackup`, and otherwise in the condition itself. Otherwise it becomes true, unless the status reports the data of a Cluster that the tester has replaced by hand since the last rebuild |
//!
//! `from_git.rs` and `promise.rs` hold the operator to that answer.

use anyhow::Result;
use serde_json::{Value, json};

use super::{
    faults::ROOT_SECRET,
    objects::{NAME, set, text},
    plan::{Feature, Policy},
    requests::KEY_SECRET,
    settle::LIMIT,
    view::View,
    world::World,
};
use crate::rules::Rule;

pub const INCLUDES_SECRETS: &str = "/backup/encryption/includeSecrets";
pub const IF_NO_BACKUP: &str = "/restore/ifNoBackup";
pub const REBUILDABLE: &str = "Rebuildable";

/// What the cluster says about a rebuild.
#[derive(PartialEq)]
pub enum Prospect {
    /// With the message, which names the Secrets to bring back.
    Promised(String),
    /// Root's password is in no backup.
    LockedOut,
    Doubtful,
}

impl World<'_> {
    /// Adds `ifNoBackup` and the drawn options. Without a bucket, it then follows the advice to add one.
    pub async fn commit(&mut self) -> Result<bool> {
        if !self.enable_rebuild().await? {
            return Ok(false);
        }
        if self.features.contains(&Feature::NoVersion) {
            set(&mut self.spec, "version", Value::Null);
        }
        if self.features.contains(&Feature::NamedPassword) && self.has("/auth") {
            self.spec["auth"]["rootSecret"] = json!(ROOT_SECRET);
        }
        if self.features.contains(&Feature::NamedKey) && self.has("/backup/encryption") {
            self.spec["backup"]["encryption"]["keySecret"] = json!(KEY_SECRET);
        }
        self.apply().await?;
        if self.buckets().is_empty() {
            self.await_prospect().await?;
            self.change(Policy::ToggleCopy).await?;
        }
        Ok(true)
    }

    /// Uses `StartEmpty`, the value with which a mistake costs the data. Returns false while a fault remains.
    pub async fn enable_rebuild(&mut self) -> Result<bool> {
        if !self.faults.is_empty() {
            return Ok(false);
        }
        // A restore that is under way still needs its `spec.restore`.
        if self.resume().await? || !self.is_at_rest() {
            self.begin_work();
            self.settle().await?;
        }
        // Admission refuses `StartEmpty` without a bucket.
        let value = if self.buckets().is_empty() { "Wait" } else { "StartEmpty" };
        self.set_if_no_backup(value).await.map(|()| true)
    }

    pub async fn set_if_no_backup(&mut self, value: &str) -> Result<()> {
        self.spec["restore"] = self.restore_from_git(value);
        self.apply().await?;
        self.begin_work();
        self.settle().await
    }

    /// `spec.restore` with this value of `ifNoBackup`.
    pub fn restore_from_git(&self, value: &str) -> Value {
        let mut restore = json!({"backupClusterName": NAME, "ifNoBackup": value});
        set(&mut restore, "storageType", self.spec["backup"]["storageType"].clone());
        restore
    }

    /// Whether the spec alone keeps the condition false.
    pub fn has_risks(&self) -> bool {
        !risks(&self.spec).is_empty()
    }

    /// Waits until the condition says what the manual makes of the spec.
    pub async fn await_prospect(&mut self) -> Result<Prospect> {
        let risks = risks(&self.spec);
        let (is_rehearsed, has_rivals) = (self.is_rehearsed(), self.rivals > 0);
        let is_from_git = self.has(IF_NO_BACKUP);
        let is_expected = |view: &View| {
            let condition = view.condition(REBUILDABLE);
            let (status, message) = (text(&condition["status"]), text(&condition["message"]));
            let names_data =
                view.names_later_data() || !is_from_git && view.data_to_decline().is_some();
            let fits = if !risks.is_empty() {
                status == "False" && risks.iter().all(|words| message.contains(words))
            } else if is_rehearsed {
                status != "True" && names_data
            } else {
                status == "True" || has_rivals && names_data
            };
            fits && condition["observedGeneration"] == view.cluster["metadata"]["generation"]
        };
        let Some(view) = self.await_view(LIMIT, is_expected).await? else {
            let view = self.look().await?;
            let details = format!("the risks are {risks:?}: {}", view.condition(REBUILDABLE));
            let subject = if is_rehearsed { "rehearsal" } else { "rebuild" };
            return self.fail(Rule::Forecast, subject, &details);
        };
        let [status, message] =
            ["status", "message"].map(|field| text(&view.condition(REBUILDABLE)[field]));
        self.sandbox.say(&format!("    {REBUILDABLE} is {status}: {message}"));
        Ok(match status {
            "True" => Prospect::Promised(message.to_owned()),
            _ if risks.contains(&ROOT_SECRET) => Prospect::LockedOut,
            _ => Prospect::Doubtful,
        })
    }
}

/// For each problem of the spec, words that the condition must have.
fn risks(spec: &Value) -> Vec<&'static str> {
    let has_any = |fields: &[&str]| fields.iter().any(|it| spec.pointer(it).is_some());
    let lacks_bucket = !has_any(&["/backup/s3", "/backup/copy"]);
    let loses_password =
        has_any(&["/auth"]) && !has_any(&["/TLS", "/auth/rootSecret", INCLUDES_SECRETS]);
    let all = [lacks_bucket.then_some("add a bucket"), loses_password.then_some(ROOT_SECRET)];
    all.into_iter().flatten().collect()
}
