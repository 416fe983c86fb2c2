//! Steps on pods.

use std::sync::Arc;

use api::init_protocol::pre_stop::OPERATOR_GRACE;
use api::names::{annotations, ports};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::{Image, MemberPod, PodRefusal};
use serde_json::json;

use crate::apply::create_pod::create;
use crate::apply::dry_run::{CREATING_A_CLAIM, DryRun};
use crate::apply::end_members;
use crate::apply::quota::is_exceeded;
use crate::apply::step::StepRunner;
use crate::apply::step::rollout::image_annotations;
use crate::clock;
use crate::error::Error;
use crate::k8s::objects::{DeleteOptions, Objects};
use crate::k8s::owner::is_owned;
use crate::k8s::{is_another, is_namespace_ending, is_unacceptable, message};
use crate::observe::answers::Repairs;
use crate::observe::etcd::host_port;
use crate::observe::placement::crowds::node_name;
use crate::observe::pods::pod_image::desired_image;
use crate::observe::pods::volumes::is_unscheduled;
use crate::observe::state::ClusterState;
use crate::record::failed_joins;
use crate::resources::compute::MEMBER;
use crate::resources::member_start::MemberStart;
use crate::resources::placement::{NodeLimits, past_dropped_rules};
use crate::resources::pod::member_pod;
use crate::status::outcome::StepOutcome;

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
        let ask = self.peer_addresses(number);
        let off = self.node_limits(leaving);
        let old = self.old_members();
        let start = MemberStart::Joiner { initial, ask, old, leaving, off };
        let begun = self.create_new_member(number, &start).await;
        let moving = leaving.filter(|_| self.answers.repairs.healing.moves_by_replacement);
        if let Some(old) = moving.and_then(|old| self.current.pods.get(&old))
            && begun.as_ref().is_err_and(is_unacceptable)
        {
            self.annotate_node(old).await?;
        }
        match begun {
            Err(error) if leaving.is_some() && is_unacceptable(&error) => {
                let down =
                    leaving.filter(|old| self.answers.repairs.healing.outages.contains_key(old));
                let fits_without = match down.filter(|_| is_exceeded(&error)) {
                    Some(old) => self.try_in_place_of(old, number).await.is_ok().then_some(old),
                    None => None,
                };
                Ok(StepOutcome::Refused(PodRefusal { fits_without, ..refusal(&error) }))
            }
            begun => self.unless_last_good_template(begun),
        }
    }

    /// A member that moves must get a better node. For one that is down, any node is better than none.
    fn node_limits(&self, leaving: Option<u32>) -> NodeLimits {
        let ClusterState { cluster, .. } = self.current;
        let Repairs { healing, move_limits, .. } = &self.answers.repairs;
        let is_down = leaving.is_some_and(|old| healing.outages.contains_key(&old));
        let is_moving =
            leaving.is_some() && leaving == self.answers.repairs.sharing.moves && !is_down;
        let mut limits = if is_moving { move_limits.clone() } else { NodeLimits::default() };
        limits.is_leaving_down = is_down;
        let failed = failed_joins::read(cluster).iter();
        limits.avoided_nodes = failed.filter_map(|it| it.node.clone()).collect();
        limits
    }

    /// Records that this new member is given up, before it is removed or its pod is deleted.
    pub(crate) async fn record_failed_join(&mut self, number: u32) -> Result<(), Error> {
        let member = self.current.name.member(number);
        let node = self.current.pods.get(&number).and_then(|pod| node_name(pod)).map(str::to_owned);
        self.update_status(|status| failed_joins::add(status, member, node)).await.map(drop)
    }

    /// Whether this pod has had its time to become a member.
    fn has_not_started_in_time(&self, number: u32) -> bool {
        let pod = self.current.observed.pods.get(&number);
        let has_failed = |pod: &MemberPod| !pod.marked && !pod.is_ready_to_join();
        let waited = self.answers.repairs.healing.outages.get(&number);
        let waited = waited.map(|outage| clock::now().duration_since(outage.since));
        pod.is_some_and(has_failed)
            && waited.is_some_and(|it| it >= self.cluster.desired.replace_after)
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
            Err(error) if is_exceeded(&error) => Err(error),
            // The template has no part in the PVC.
            Err(error @ Error::Kubernetes { what: CREATING_A_CLAIM, .. }) => Err(error),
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
        self.dry_run(number).member(start).await?;
        let unused = self.object.status.as_ref().map_or(0, |status| status.next_member);
        self.reserve(number).await?;
        let created = self.create(number, start).await;
        // The dry run may have said nothing. No pod has had the number, and a PVC keeps it from being used again.
        if created.as_ref().is_err_and(is_unacceptable) {
            self.update_status(|status| status.next_member = unused).await?;
        }
        created
    }

    pub(crate) fn dry_run(&self, number: u32) -> DryRun<'_> {
        DryRun { client: self.client, cluster: self.cluster, init_image: self.init_image, number }
    }

    /// Fails if a rollout removes this healthy member first, and Kubernetes would not take a new one in its place.
    pub(crate) async fn try_successor(&self, number: u32) -> Result<(), Error> {
        let observed = &self.current.observed;
        let rollout = observed.record.rollout.as_ref();
        let mut members = self.current.members().into_iter().flat_map(|it| &it.members);
        let is_healthy = members.any(|member| member.number == Some(number) && member.healthy);
        let makes_room = self.answers.kept_out_since.is_some();
        if !is_healthy || rollout.is_none_or(|it| !makes_room && !it.replaced.contains(&number)) {
            return Ok(());
        }
        self.try_in_place_of(number, observed.next_number().unwrap_or(number)).await
    }

    /// The refusal of this member's pod, if only its successor's share of a quota keeps it out.
    pub(crate) async fn refusal_by_successor(
        &self,
        number: u32,
        error: &Error,
    ) -> Option<PodRefusal> {
        let name = self.current.name.member(number);
        let mut new =
            self.current.pods.iter().filter(|(_, pod)| is_unscheduled(pod) && is_exceeded(error));
        let (successor, pod) =
            new.find(|(_, pod)| pod.annotations().get(annotations::INSTEAD_OF) == Some(&name))?;
        let dry_run = self.dry_run(number);
        dry_run.pod(&dry_run.joining(), &[pod.as_ref()], 1).await.ok()?;
        Some(PodRefusal { fits_without: Some(*successor), ..refusal(error) })
    }

    /// Tries a new member, as if the pod and the PVC of the old one were gone.
    async fn try_in_place_of(&self, old: u32, new: u32) -> Result<(), Error> {
        let dry_run = self.dry_run(new);
        let pod = self.current.pods.get(&old).map(Arc::as_ref);
        dry_run.pod(&dry_run.joining(), pod.as_slice(), 1).await?;
        let claim = self.current.claims.get(&old).map(Arc::as_ref);
        dry_run.claim(claim.as_slice(), 1).await.map(drop)
    }

    /// Where the guard of this member asks first: by IP, so that no name is looked up before it is published. It asks
    /// members with another scheme by name, since their certificates may not cover its own.
    pub fn peer_addresses(&self, asking: u32) -> Vec<String> {
        let own = self.cluster.peer_scheme(asking);
        let scheme = if own.encrypted { "https" } else { "http" };
        let members = &self.current.etcd.answers;
        let pods = self.current.pods.iter().filter(|(number, _)| {
            let answers = members.get(number).is_some_and(|answer| answer.status.is_ok());
            answers && self.cluster.peer_scheme(**number) == own
        });
        pods.filter_map(|(_, pod)| pod.status.as_ref()?.pod_ip.as_deref())
            .map(|ip| format!("{scheme}://{}", host_port(ip, ports::PEER)))
            .collect()
    }

    pub async fn create(&self, number: u32, start: &MemberStart) -> Result<StepOutcome, Error> {
        self.create_volume(number).await?;
        self.create_pod(&member_pod(self.cluster, number, start, self.init_image)).await
    }

    pub(crate) async fn create_pod(&self, pod: &Pod) -> Result<StepOutcome, Error> {
        let pod = &past_dropped_rules(pod.clone(), self.current.pods.values().map(Arc::as_ref));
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
        if there.metadata.deletion_timestamp.is_some() {
            return Ok(StepOutcome::NotYet(format!("an earlier pod {name} is still terminating")));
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

    pub async fn delete_pod(&mut self, number: u32) -> Result<StepOutcome, Error> {
        if self.has_not_started_in_time(number) {
            self.record_failed_join(number).await?;
        }
        self.annotate_failed_move(number).await?;
        self.remove_pod(number).await?;
        self.delete_volume(number).await
    }

    /// If a new member is given up, annotates the pod that it was to replace, so that the next try waits. During a
    /// rollout, or while a member is down or leaving, that says nothing about the other nodes.
    async fn annotate_failed_move(&self, number: u32) -> Result<(), Error> {
        let ClusterState { pods, name, observed, .. } = self.current;
        let stays = |number: u32| {
            observed.pods.get(&number).is_some_and(|pod| !pod.terminating && !pod.shutting_down)
        };
        let mut members = self.current.members().into_iter().flat_map(|it| &it.members);
        let is_undisturbed =
            members.all(|member| member.healthy && member.number.is_some_and(stays));
        let new = pods.get(&number).filter(|_| is_undisturbed && observed.record.rollout.is_none());
        let old = new.and_then(|pod| name.number(pod.annotations().get(annotations::INSTEAD_OF)?));
        match old.and_then(|old| pods.get(&old)) {
            Some(old) => self.annotate_node(old).await,
            None => Ok(()),
        }
    }

    async fn annotate_node(&self, pod: &Pod) -> Result<(), Error> {
        let node = node_name(pod);
        let failed = json!({annotations::MOVED_FROM: node, annotations::MOVE_FAILED: clock::now()});
        let change = json!({"metadata": {"annotations": failed}});
        self.pods().patch_if_there(pod, change, "marking a pod").await
    }

    /// Deletes the pod of a member that returns on its volume, unless the dry run of the next pod fails. The PVC gets
    /// the new image as an annotation. If that write is lost, the member returns with the old image, which is then
    /// patched.
    pub async fn recreate_pod(
        &self,
        number: u32,
        image: Option<&Image>,
    ) -> Result<StepOutcome, Error> {
        let is_leaving =
            self.current.observed.pods.get(&number).is_some_and(|pod| pod.shutting_down);
        match self.try_next_pod(number, image).await {
            Ok(()) => {}
            // A pod that a user or a drain has deleted goes anyway.
            Err(error) if is_leaving && !is_namespace_ending(&error) => {}
            Err(error) if is_unacceptable(&error) => return Ok(refused(&error)),
            Err(error) => return Err(error),
        }
        if self.answers.repairs.sharing.moves == Some(number) {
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

    /// Tries the pod with which the member returns. The quota of the present pod counts as free.
    async fn try_next_pod(&self, number: u32, image: Option<&Image>) -> Result<(), Error> {
        let Some(pod) = self.current.pods.get(&number) else { return Ok(()) };
        let upgraded = image.map(|image| {
            Box::new(
                self.cluster.clone().with_image(image.reference.clone(), image.version.to_string()),
            )
        });
        let cluster = upgraded.as_deref().unwrap_or(self.cluster);
        let dry_run = DryRun { cluster, ..self.dry_run(number) };
        dry_run.pod(&dry_run.joining(), &[pod.as_ref()], 1).await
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
    StepOutcome::Refused(refusal(error))
}

fn refusal(error: &Error) -> PodRefusal {
    let is_claim = matches!(error, Error::Kubernetes { what: CREATING_A_CLAIM, .. });
    PodRefusal { is_claim, ..PodRefusal::of_pod(message(error)) }
}
