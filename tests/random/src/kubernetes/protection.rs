//! Deletion protection. The policy stays installed, because it concerns only Clusters that ask for it.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Admitted` | The API server refuses to delete a protected Cluster, and says how to lift the protection |
//!
//! The tester tries that before it deletes a Cluster or its namespace. It lifts the protection only for the former.

use anyhow::Result;
use serde_json::Value;

use super::{
    objects::{CLUSTER, NAME, PROTECTION},
    plan::Feature,
    world::World,
};
use crate::rules::Rule;

impl World<'_> {
    pub async fn judge_protection(&mut self) -> Result<()> {
        if !self.features.contains(&Feature::DeletionProtection) {
            return Ok(());
        }
        let Err(error) = self.objects.delete(CLUSTER, NAME).await else {
            return self.fail(Rule::Admitted, "deletion", "a protected Cluster was deleted");
        };
        let refusal = format!("{error:#}");
        if !refusal.contains(&format!("annotate clusters.etcd/{NAME} {PROTECTION}-")) {
            return self.fail(Rule::Admitted, "advice", &refusal);
        }
        self.sandbox.say("    the deletion is refused");
        Ok(())
    }

    pub async fn lift_protection(&mut self) -> Result<()> {
        self.judge_protection().await?;
        self.annotate(PROTECTION, Value::Null).await
    }
}
