//! Steps on pods.

use std::collections::BTreeMap;

use api::leaving::OPERATOR_GRACE;
use api::quantity::thousandths;
use api::{annotations, ports};
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::ResourceExt;
use planner::Image;
use serde_json::json;

use crate::apply::create_pod::create;
use crate::apply::end_members;
use crate::apply::step::StepRunner;
use crate::apply::step::rollout::image_annotations;
use crate::clock;
use crate::error::Error;
use crate::k8s::objects::{DeleteOptions, Objects};
use crate::k8s::owner::is_owned;
use crate::k8s::{is_another, is_namespace_ending, is_not_found, is_unacceptable, message};
use crate::observe::etcd::host_port;
use crate::observe::pod_image::desired_image;
use crate::observe::shared_nodes;
use crate::observe::volumes::is_unscheduled;
use crate::resources::compute::MEMBER;
use crate::resources::member_start::MemberStart;
use crate::resources::pod::member_pod;
use crate::status::outcome::StepOutcome;

/// What the API server says of a quota without room.
const EXCEEDED: &str = "exceeded quota";

impl StepRunner<'_> {
    /// Creates the first member of an empty cluster, unless an earlier cluster of this name has left volumes.
    pub async fn create_seed(&mut self, number: u32) -> Result<StepOutcome, Error> {
        self.refuse_kept_volumes().await?;
        self.create_new_member(number, &MemberStart::Seed).await
    }

    pub(crate) async fn create_joiner(
        &mut self,
        number: u32,
        initial: Vec<u32>,
        leaving: Option<u32>,
    ) -> Result<StepOutcome, Error> {
        let ask = self.peer_addresses();
        // A member that leaves a shared node must not move to another shared node.
        let moving = leaving.filter(|_| leaving == self.current.observed.sharing.moves);
        let off = moving.map_or_else(Vec::new, |old| shared_nodes::crowded(self.current, old));
        let old = self.old_members();
        let start = MemberStart::Joiner { initial, ask, old, leaving, off };
        let begun = self.create_new_member(number, &start).await;
        match begun {
            Err(error) if leaving.is_some() && is_unacceptable(&error) => Ok(refused(&error)),
            begun => self.unless_last_good_template(begun),
        }
    }

    /// A refused pod is no error while there is a last good template. The next reconcile decides on that.
    pub fn unless_last_good_template(
        &self,
        made: Result<StepOutcome, Error>,
    ) -> Result<StepOutcome, Error> {
        let (wanted, record) = (&self.cluster.desired.template, &self.current.observed.record);
        let has_last_good =
            record.last_good_template.as_ref().is_some_and(|last_good| last_good != wanted);
        let has_failed = record.failed_template.as_ref().is_some_and(|it| it.template == *wanted);
        match made {
            // A quota is counted a moment late.
            Err(error) if message(&error).contains(EXCEEDED) => Err(error),
            Err(error) if has_last_good && !has_failed && is_unacceptable(&error) => {
                Ok(refused(&error))
            }
            made => made,
        }
    }

    /// Reserves a number and creates a new member. A dry run comes first: under a full quota each try would use up a
    /// number.
    pub async fn create_new_member(
        &mut self,
        number: u32,
        start: &MemberStart,
    ) -> Result<StepOutcome, Error> {
        self.try_pod(&member_pod(self.cluster, number, start, self.init_image)).await?;
        self.reserve(number).await?;
        self.create(number, start).await
    }

    /// Fails if a dry run refuses the pod. A webhook without dry runs and a name in use are left to the real call.
    async fn try_pod(&self, pod: &Pod) -> Result<(), Error> {
        match create(&self.pods(), pod, MEMBER, true).await {
            Err(error) if is_unacceptable(&error) || is_namespace_ending(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Where the guard asks first: by IP, so that no name is looked up before it is published.
    pub fn peer_addresses(&self) -> Vec<String> {
        let scheme = if self.cluster.tls.peers.encrypted { "https" } else { "http" };
        let members = &self.current.etcd.answers;
        let pods =
            self.current.pods.iter().filter(|(number, _)| {
                members.get(number).is_some_and(|answer| answer.status.is_ok())
            });
        pods.filter_map(|(_, pod)| pod.status.as_ref()?.pod_ip.as_deref())
            .map(|ip| format!("{scheme}://{}", host_port(ip, ports::PEER)))
            .collect()
    }

    /// Creates the PVC of a new member, and then its pod.
    pub async fn create(&self, number: u32, start: &MemberStart) -> Result<StepOutcome, Error> {
        self.create_volume(number).await?;
        self.create_pod(&member_pod(self.cluster, number, start, self.init_image)).await
    }

    pub(crate) async fn create_pod(&self, pod: &Pod) -> Result<StepOutcome, Error> {
        match create(&self.pods(), pod, MEMBER, false).await {
            Ok(()) => Ok(StepOutcome::Done),
            Err(Error::Conflict { .. }) => self.taken(&pod.name_any()).await,
            Err(error) => Err(error),
        }
    }

    /// A pod of this name exists. If the cluster owns it, an earlier attempt has created it.
    pub async fn taken(&self, name: &str) -> Result<StepOutcome, Error> {
        let there = self.pods().get(name, "reading a pod").await?;
        let there = there.ok_or(Error::Conflict { what: "creating a pod" })?;
        if is_owned(&there.metadata, &self.cluster.uid) {
            return Ok(StepOutcome::Done);
        }
        Err(Error::Clash { kind: "Pod", name: name.to_owned() })
    }

    /// Marks the pod before the volume: nothing is recorded and no client is let in before the guard knows.
    pub async fn mark_has_data(&self, number: u32) -> Result<StepOutcome, Error> {
        let pod = self.current.pods.get(&number);
        let Some(pod) = pod.filter(|pod| pod.metadata.deletion_timestamp.is_none()) else {
            return self.mark_volume(number).await.map(|()| StepOutcome::Done);
        };
        // The UID protects another pod of this name. A resource version would conflict with each status update of a
        // starting pod.
        let change = json!({"metadata": {"annotations": {annotations::SERVED: "true"}}});
        let what = "marking a pod";
        match self.pods().patch(pod.as_ref(), change, what).await {
            Err(error) if is_another(&error) => return Err(Error::Conflict { what }),
            marked => marked?,
        };
        self.mark_volume(number).await.map(|()| StepOutcome::Done)
    }

    /// Deletes a pod, and then its PVC if it has one.
    pub async fn delete_pod(&self, number: u32) -> Result<StepOutcome, Error> {
        self.annotate_failed_move(number).await?;
        self.remove_pod(number).await?;
        self.delete_volume(number).await
    }

    /// If a new member found no node, annotates the pod that it was to replace, so that the next try waits.
    async fn annotate_failed_move(&self, number: u32) -> Result<(), Error> {
        let new = self.current.pods.get(&number).filter(|pod| is_unscheduled(pod));
        let old = new.and_then(|pod| pod.annotations().get(annotations::INSTEAD_OF));
        let old = old.and_then(|old| self.current.pods.get(&self.current.name.number(old)?));
        match old {
            Some(old) => self.annotate_node(old).await,
            None => Ok(()),
        }
    }

    async fn annotate_node(&self, pod: &Pod) -> Result<(), Error> {
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref());
        let failed = json!({annotations::MOVED_FROM: node, annotations::MOVE_FAILED: clock::now()});
        let change = json!({"metadata": {"annotations": failed}});
        match self.pods().patch(pod, change, "marking a pod").await {
            Err(error) if !is_not_found(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Deletes the pod of a member that returns on its volume, unless the API server refuses the next pod. The PVC gets
    /// the new image as an annotation. If that write is lost, the member returns with the old image, which is then
    /// patched.
    pub async fn recreate_pod(
        &self,
        number: u32,
        image: Option<&Image>,
    ) -> Result<StepOutcome, Error> {
        let is_leaving =
            self.current.observed.pods.get(&number).is_some_and(|pod| pod.shutting_down);
        match self.refusal(number).await? {
            // A pod that a user or a drain has deleted goes anyway.
            Some(refusal) if !is_leaving => return Ok(refused(&refusal)),
            _ => {}
        }
        if self.current.observed.sharing.moves == Some(number) {
            let node =
                self.current.pods.get(&number).and_then(|pod| pod.spec.as_ref()?.node_name.clone());
            self.annotate_volume(number, &json!({annotations::MOVED_FROM: node})).await?;
        }
        self.remove_pod(number).await?;
        fault::point("pod-gone");
        let pod = self.current.pods.get(&number);
        if let Some((pod, image)) = pod.zip(image)
            && let Some(before) = desired_image(pod)
        {
            self.annotate_volume(number, &image_annotations(pod, before, image, false)).await?;
        }
        Ok(StepOutcome::Done)
    }

    /// Why the API server would refuse the member's next pod. The quota of the present pod counts as free.
    async fn refusal(&self, number: u32) -> Result<Option<Error>, Error> {
        let Some(pod) = self.current.pods.get(&number) else { return Ok(None) };
        let start = MemberStart::Joiner {
            initial: vec![number],
            ask: Vec::new(),
            old: Vec::new(),
            leaving: None,
            off: Vec::new(),
        };
        let next = member_pod(self.cluster, number, &start, self.init_image);
        match self.try_pod(&next).await {
            Err(error) if has_room_without(pod, &MEMBER.add_to(&next), &error) => Ok(None),
            Err(error) if is_unacceptable(&error) => Ok(Some(error)),
            tried => tried.map(|()| None),
        }
    }

    /// Deletes a pod and nothing else. Its etcd does not wait for anything then.
    async fn remove_pod(&self, number: u32) -> Result<StepOutcome, Error> {
        let Some(pod) = self.current.pods.get(&number) else { return Ok(StepOutcome::Done) };
        // The resource version protects a pod that was marked since it was read. A deleted pod needs no protection.
        let is_leaving =
            self.current.observed.pods.get(&number).is_some_and(|pod| pod.shutting_down);
        let options =
            DeleteOptions { if_unchanged: !is_leaving, grace: Some(OPERATOR_GRACE.into()) };
        self.pods().delete_with(pod.as_ref(), options, "deleting a pod").await?;
        end_members::end(self.current, number).await;
        Ok(StepOutcome::Done)
    }

    pub(crate) fn pods(&self) -> Objects<Pod> {
        Objects::new(self.client, &self.cluster.name.namespace)
    }
}

fn refused(error: &Error) -> StepOutcome {
    StepOutcome::Refused(message(error))
}

/// Whether the quota that refuses another pod takes it in the place of this one. (The words are of
/// `plugin/pkg/admission/resourcequota/controller.go` of Kubernetes: `exceeded quota: all, requested: pods=1, used:
/// pods=3, limited: pods=3`.)
fn has_room_without(now: &Pod, next: &Pod, error: &Error) -> bool {
    let text = message(error);
    let numbers = text.split_once(EXCEEDED).and_then(|it| it.1.split_once("used: "));
    let Some((used, limited)) = numbers.and_then(|it| it.1.split_once(", limited: ")) else {
        return false;
    };
    let amounts = |list: &str| -> BTreeMap<String, Option<u128>> {
        let each = list.split(',').filter_map(|one| one.trim().split_once('='));
        each.map(|(name, amount)| (name.to_owned(), thousandths(amount))).collect()
    };
    let limited = amounts(limited);
    let class = |pod: &Pod| pod.spec.as_ref().and_then(|spec| spec.priority_class_name.clone());
    // A quota may be for one class alone.
    let is_counted = class(next).is_none() || class(next) == class(now);
    amounts(used).iter().all(|(name, used)| {
        let freed = if is_counted { counted(now, name) } else { 0 };
        let after = used.map(|used| used.saturating_sub(freed).saturating_add(counted(next, name)));
        after.is_some_and(|after| {
            limited.get(name).is_some_and(|limit| limit.is_some_and(|limit| after <= limit))
        })
    })
}

/// In thousandths, what a quota counts of a pod under this name: of init containers the greatest, and of the others
/// the sum.
fn counted(pod: &Pod, name: &str) -> u128 {
    if matches!(name, "pods" | "count/pods") {
        return 1000;
    }
    let amount = |container: &Container| {
        let resources = container.resources.clone().unwrap_or_default();
        let (of, name) = match name.split_once('.') {
            Some(("limits", name)) => (resources.limits, name),
            Some(("requests", name)) => (resources.requests, name),
            _ => (resources.requests, name),
        };
        of.and_then(|of| thousandths(&of.get(name)?.0)).unwrap_or_default()
    };
    let Some(spec) = &pod.spec else { return 0 };
    let sum = spec.containers.iter().map(amount).sum::<u128>();
    spec.init_containers.iter().flatten().map(amount).max().unwrap_or_default().max(sum)
}
