//! Clients need the Service, however healthy the members are.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Reachable` | The client Service of a `Ready` cluster exists. If it is deleted and a quota refuses a new one, `Ready` ends within two minutes, and returns when the quota is lifted |

use anyhow::{Result, ensure};

use super::{
    objects::SERVICE,
    plan::Resource,
    settle::{LIMIT, NOTICE},
    view::View,
    world::{Fault, World},
};
use crate::rules::Rule;

const CLIENT_SERVICE: &str = "kv-client";

impl World<'_> {
    /// Is skipped unless the cluster is ready, and no fault remains.
    pub async fn lose_service(&mut self) -> Result<bool> {
        if !self.come_to_rest().await? || !self.look().await?.is_ready() {
            return Ok(false);
        }
        self.quota(Resource::Services, true).await?;
        self.note_fault();
        self.objects.delete(SERVICE, CLIENT_SERVICE).await?;
        let reported = self.await_view(NOTICE, |view| !view.is_ready()).await?;
        ensure!(!self.has_service().await?, "the quota has not kept {CLIENT_SERVICE} away");
        if reported.is_none() {
            return self.fail(Rule::Reachable, "refused", "the cluster stays ready");
        }
        self.lift_quota().await?;
        if self.await_view(LIMIT, View::is_ready).await?.is_none() {
            return self.fail(Rule::Reachable, "return", "the cluster does not become ready again");
        }
        Ok(true)
    }

    pub async fn judge_service(&mut self, view: &View) -> Result<()> {
        let is_deleted = view.cluster["metadata"]["deletionTimestamp"].is_string();
        // `lose_service` gives the status the time to notice.
        let is_excused = is_deleted || self.faults.contains(&Fault::Quota);
        if view.is_ready() && !is_excused && !self.has_service().await? {
            let details = format!("the cluster is ready without {CLIENT_SERVICE}");
            return self.fail(Rule::Reachable, "missing", &details);
        }
        Ok(())
    }

    async fn has_service(&self) -> Result<bool> {
        Ok(!self.objects.get(SERVICE, CLIENT_SERVICE).await?.is_null())
    }
}
