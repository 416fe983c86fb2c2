//! The copy becomes the first store, in the one edit that the manual describes.

use anyhow::Result;
use serde_json::{Value, json};

use super::{objects::set, world::World};

impl World<'_> {
    /// Is skipped without a copy, and while a fault remains.
    pub async fn promote_copy(&mut self) -> Result<bool> {
        let can_promote = |world: &Self| world.has("/backup/copy") && world.faults.is_empty();
        // A copy that is still being filled would excuse any loss. The wait may revert `spec.backup`.
        if !can_promote(self) || self.await_promise(true).await?.is_none() || !can_promote(self) {
            return Ok(false);
        }
        // The copy is unlikely to have these at the time of the edit.
        self.write(2).await?;
        promote(&mut self.spec);
        self.far = self.name("far");
        // The former first store may be gone for good, so the tester never reverts this edit.
        self.settled_policy = self.spec["backup"].clone();
        self.note_fault();
        self.apply().await.map(|()| true)
    }
}

fn promote(spec: &mut Value) {
    let policy = &mut spec["backup"];
    let copy = policy["copy"].clone();
    policy["storageType"] = json!("S3");
    policy["s3"] = copy["s3"].clone();
    if let Some(retention) = copy.get("retention") {
        policy["retention"] = retention.clone();
        set(policy, "maxBackups", Value::Null);
    }
    set(policy, "pv", Value::Null);
    set(policy, "copy", Value::Null);
    if spec.pointer("/restore/backupClusterName").is_some() {
        spec["restore"]["storageType"] = json!("S3");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_and_its_retention_move_and_the_restore_follows() {
        let (bucket, retention) = (json!({"bucket": "far"}), json!({"keepDaily": 30}));
        let mut spec = json!({
            "backup": {"pv": {}, "maxBackups": 10, "changeLog": {}, "copy": {"s3": bucket, "retention": retention}},
            "restore": {"backupClusterName": "kv"},
        });
        promote(&mut spec);
        let expected = json!({
            "backup": {"storageType": "S3", "s3": bucket, "retention": retention, "changeLog": {}},
            "restore": {"backupClusterName": "kv", "storageType": "S3"},
        });
        assert_eq!(spec, expected);
    }
}
