//! Steps that take over a running etcd cluster.

use std::sync::Arc;

use api::names::finalizers::ADOPTION;
use api::resources::spec::AdoptPolicy;
use api::resources::status::{AdoptionStatus, FrozenSource, OldMemberStatus};
use etcd::{ClusterId, MemberId};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use planner::RunningCluster;

use crate::apply::step::StepRunner;
use crate::clock;
use crate::error::Error;
use crate::k8s::finalizer;
use crate::record::restore;
use crate::status::outcome::StepOutcome;

impl StepRunner<'_> {
    /// Records that the running etcd cluster is this one. The finalizer comes first: members that go with a deleted
    /// Cluster, and are not removed from etcd before, would cost the old members their quorum.
    pub(crate) async fn record_adoption(
        &mut self,
        running: &RunningCluster,
    ) -> Result<StepOutcome, Error> {
        self.add_adoption_finalizer().await?;
        let row = |(&id, name): (&u64, &String)| OldMemberStatus {
            id: MemberId(id).to_string(),
            name: name.clone(),
        };
        let old_members = running.members.iter().map(row).collect();
        let indexes = self.current.etcd.statuses().map(|status| status.raft_applied_index);
        let adoption = AdoptionStatus {
            old_members,
            endpoints: self.object.spec.adoption().map_or_default(|it| it.endpoints),
            raft_index: indexes.min().and_then(|it| i64::try_from(it).ok()).unwrap_or_default(),
            asks_before_removal: true,
            ..AdoptionStatus::default()
        };
        self.update_status(|status| {
            status.adoption = Some(adoption);
            status.current_version = Some(running.version.to_string());
            status.served = true;
            status.cluster_id = Some(ClusterId(running.cluster_id).to_string());
        })
        .await
    }

    async fn add_adoption_finalizer(&mut self) -> Result<(), Error> {
        let cluster = self.object.as_ref();
        if !finalizer::is_on(cluster, ADOPTION) {
            let changed = finalizer::add(self.client, cluster, ADOPTION).await?;
            self.object = Arc::new(changed);
        }
        Ok(())
    }

    /// Makes the running etcd that is copied refuse writes, or accept them again. It is recorded for as long as it may
    /// refuse them: a deletion of the Cluster ends that.
    pub(crate) async fn set_source_frozen(
        &mut self,
        is_frozen: bool,
    ) -> Result<StepOutcome, Error> {
        let what = if is_frozen { "freezing the running etcd" } else { "ending its freeze" };
        let source = match &self.current.copied {
            Some(Ok(copied)) => copied.client.clone(),
            Some(Err(why)) => return Ok(StepOutcome::NotYet(why.clone())),
            None => {
                return Ok(StepOutcome::NotYet("the running etcd has not been contacted".into()));
            }
        };
        let call = Error::etcd(what);
        if !is_frozen {
            source.unfreeze().await.map_err(call)?;
            return self.finish_adoption().await;
        }
        // The freeze would last until its timeout if the copy could not start.
        let dry_run = self.dry_run(self.current.observed.next_number().unwrap_or_default());
        dry_run.member(&dry_run.restored()).await?;
        self.add_adoption_finalizer().await?;
        if let Some(policy) = self.object.spec.copied().map(AdoptPolicy::without_timeout) {
            let since = Time(restore::whole_seconds(clock::now()));
            let frozen = Some(FrozenSource { since, policy });
            let adoption = AdoptionStatus { frozen, ..AdoptionStatus::default() };
            self.update_status(|status| status.adoption = Some(adoption)).await?;
            source.freeze().await.map_err(call)?;
        }
        Ok(StepOutcome::Done)
    }

    /// The finalizer goes last. Without an adoption in the status it is removed at once when the Cluster is deleted.
    pub(crate) async fn finish_adoption(&mut self) -> Result<StepOutcome, Error> {
        self.update_status(|status| status.adoption = None).await?;
        self.remove_adoption_finalizer().await.map(|()| StepOutcome::Done)
    }

    /// Does nothing if the Cluster has none.
    pub(crate) async fn remove_adoption_finalizer(&mut self) -> Result<(), Error> {
        let cluster = self.object.as_ref();
        if finalizer::is_on(cluster, ADOPTION)
            && let Some(changed) = finalizer::remove(self.client, cluster, ADOPTION).await?
        {
            self.object = Arc::new(changed);
        }
        Ok(())
    }

    pub(crate) fn old_members(&self) -> Vec<etcd::Member> {
        let recorded = &self.current.observed.record.old_members;
        let listed = self.current.etcd.list.iter().flat_map(|(list, _)| &list.members);
        listed.filter(|member| recorded.contains_key(&member.id.0)).cloned().collect()
    }
}
