//! Reports the result of a reconcile: status, Events and metrics.

use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::Decision;
use crate::controllers::deletion::namespace;
use crate::controllers::questions;
use crate::error::Error;
use crate::k8s::events::ClusterEvent;
use crate::k8s::watches::GuardedCluster;
use crate::k8s::{cluster_status, is_ruled_out, is_unacceptable};
use crate::observe::backups::later_data::LaterData;
use crate::observe::clients::client_service;
use crate::observe::history::History;
use crate::observe::state::ClusterState;
use crate::sidecar::state::BackupState;
use crate::spec::rebuild;
use crate::status;
use crate::status::backups::with_backups;
use crate::status::causes::{Cause, Situation};
use crate::status::drills::{self, DrillState, with_drills};
use crate::status::ending_quorum::with_ending_quorum;
use crate::status::later_data::{self, with_later_data};
use crate::status::outcome::StepOutcome;
use crate::status::plain_clients::with_plain_clients;
use crate::status::pod_readiness::until_pods_are_ready;
use crate::status::progress::findings;
use crate::status::ready::{with_only_cause, with_ready};
use crate::status::rebuildable::with_rebuildable;
use crate::status::sidecar_wait::with_sidecar_cause;
use crate::status::{backups, events, recovery};
use api::names::labels::CLUSTER_UID;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use planner::{Phase, Plan, Requeue, Step};
use std::sync::Arc;

/// The result of this reconcile's step; none if there was no step.
pub type StepAttempt = Result<Option<StepOutcome>, Error>;

/// Writes status and Events, if anything changed.
pub async fn report(
    decided: &Decision,
    attempt: &StepAttempt,
    backups: &BackupState,
    drills: &DrillState,
    later: &LaterData,
    ctx: &Context,
    history: &mut History,
) -> Result<(), Error> {
    let Decision { current, cluster, plan, .. } = decided;
    let plan = until_pods_are_ready(plan.clone(), current);
    let plan = with_failure(with_ending_quorum(plan, current), attempt);
    let plan = with_plain_clients(plan, cluster);
    let plan = with_sidecar_cause(plan, &current.observed, backups);
    let reported = Box::pin(namespace::as_reported(plan.clone(), current, &ctx.client)).await;
    let (asked, plan) = (decided.questions.list(reported == plan), &reported);
    let missing_service =
        Box::pin(client_service::missing(&ctx.client, &ctx.caches.services, current)).await;
    let creates = plan.step.as_ref().is_some_and(Step::creates_member);
    let is_refused = creates && attempt.as_ref().is_err_and(is_unacceptable);
    count(current, ctx);
    let before = current.cluster.status.clone().unwrap_or_default();
    let mut after = status::status(cluster, current, &decided.answers, plan, is_refused, now());
    after.records_mut().questions = asked;
    after.records_mut().release = Some(api::names::release::CURRENT.to_owned());
    let answers = current.etcd.statuses().map(|member| (member.cluster_id, member.revision));
    after.records_mut().seen_revision = history.highest_seen.update(&before, answers, now());
    let after = with_backups(after, &before, backups, now());
    let situation = Situation {
        cluster,
        current,
        plan,
        must_choose_history: decided.must_choose_history,
        answers: &decided.answers,
        is_ruled_out: attempt.as_ref().is_err_and(is_ruled_out),
        missing_service: missing_service.as_deref(),
        sidecar: backups.seen.status.as_deref(),
        copying_pods: &copying_pods(decided, ctx),
    };
    let found = findings(&situation, &after.conditions, now());
    let size = current.cluster.spec.size;
    let after = with_ready(after, &before, size, found, &mut history.progress, now());
    let after = with_drills(after, &before, drills, now());
    let has_served = current.observed.has_served();
    let agreed = current.members().and(revision(current));
    let after = with_later_data(after, &current.cluster, has_served, agreed, later, now());
    let sites =
        Box::pin(history.bucket_sites.find(&ctx.client, &current.cluster, &after, now())).await;
    let mut after = with_rebuildable(after, current, backups, sites, later, now());
    status::loss::ask_to_acknowledge(&mut after, &current.cluster, now());
    cluster_status::remove_closed_questions(&mut after, &current.cluster);
    let (namespace, name) = (&current.name.namespace, &current.name.name);
    ctx.metrics.drills.set(namespace, name, &after.drills);
    let ended: Vec<_> = drills::new_rows(&before, &after).cloned().collect();
    let service = after.backup_service_status.as_ref();
    ctx.metrics.backups(namespace, name, service, backups::deadline(backups, service));
    let restored = after.last_restore.as_ref().map(|last| last.time.0);
    let recovered = after.records().last_recovery.map(|time| time.0);
    ctx.metrics.data(namespace, name, revision(current), restored, recovered);
    ctx.metrics.conditions(namespace, name, &after.conditions);
    let done = attempt.as_ref().ok().and_then(Option::as_ref);
    let mut new_events =
        events::events(&current.name, &current.observed.record, &before, &after, plan, done);
    let error = attempt.as_ref().err();
    new_events
        .extend(error.and_then(|it| events::name_clash_event(history.name_clash.as_ref(), it)));
    new_events.extend(backups::event(&before, &after));
    new_events.extend(backups::protection::key_event(&before, &after));
    let has_new_key_drop = backups::key_drop::is_unreported(&before, &after);
    if has_new_key_drop {
        new_events.extend(key_drop_event(current, backups, ctx));
    }
    new_events.extend(later_data::event(&before, &after));
    new_events.extend(ended.iter().map(drills::event));
    if let (Some(Step::FinishRestore { number, .. }), Some(StepOutcome::Done)) = (&plan.step, done)
    {
        new_events.extend(current.pods.get(number).and_then(|pod| recovery::log_refused(pod)));
    }
    let cluster = if cluster_status::has_changed(&before, &after) || has_new_key_drop {
        fault::point("before-report");
        let written = Box::pin(cluster_status::write(&ctx.client, &current.cluster, after)).await?;
        fault::point("after-report");
        written
    } else {
        Arc::clone(&current.cluster)
    };
    for row in &ended {
        ctx.metrics.drills.count(row);
    }
    ctx.event_recorder.publish(cluster.as_ref(), &new_events).await;
    history.name_clash = error.and_then(events::clashing_object);
    Ok(())
}

fn key_drop_event(
    current: &ClusterState,
    state: &BackupState,
    ctx: &Context,
) -> Option<ClusterEvent> {
    let report = state.seen.status.as_ref()?.key_drop.as_ref()?;
    let records = ctx.caches.backups.of_cluster(&current.name);
    let records: Vec<_> = records.iter().filter_map(|record| record.0.clone().ok()).collect();
    Some(backups::key_drop::event(report, &current.name, &records))
}

/// Reports a failure that keeps the operator from reading the cluster, such as a Secret that cannot be written. The rest
/// of the status stays as it is.
pub async fn report_undecided(
    key: &ObjectRef<GuardedCluster>,
    error: &Error,
    ctx: &Context,
    history: &mut History,
) -> Result<(), Error> {
    let Some(problem) = history.refused_writes.note(Some(error), now()) else { return Ok(()) };
    let Some(guarded) = ctx.caches.clusters.get(key) else { return Ok(()) };
    let Ok(cluster) = &guarded.0 else { return Ok(()) };
    let before = cluster.status.clone().unwrap_or_default();
    let generation = cluster.metadata.generation;
    let cause = Cause::of_undecided(&problem, is_ruled_out(error));
    let after = status::conditions::with_problem(before.clone(), problem, generation, now());
    let mut after = with_only_cause(after, &cause, generation, &mut history.progress, now());
    questions::forget_those_of_plan(&mut after);
    cluster_status::remove_closed_questions(&mut after, cluster);
    let (namespace, name) = (key.namespace.as_deref().unwrap_or_default(), &key.name);
    ctx.metrics.rebuild_expected(namespace, name, rebuild::is_expected(&cluster.spec));
    ctx.metrics.conditions(namespace, name, &after.conditions);
    if after != before {
        cluster_status::write(&ctx.client, cluster, after).await?;
    }
    Ok(())
}

/// This plan, whose message also says why its step did not succeed.
fn with_failure(plan: Plan, attempt: &StepAttempt) -> Plan {
    let why = match attempt {
        Ok(Some(StepOutcome::NotYet(why))) => why.clone(),
        Ok(Some(StepOutcome::Refused(refusal))) => refusal.describe(),
        Ok(_) => return plan,
        Err(error) if plan.phase == Phase::Running && plan.requeue == Requeue::AtRest => {
            return Plan { message: error.message(), ..plan };
        }
        Err(error) => error.message(),
    };
    let is_said = plan.message.contains(&why);
    let message = if is_said { plan.message } else { format!("{}; {why}", plan.message) };
    Plan { message, ..plan }
}

/// All pods of a new cluster that copies a running etcd. That of the restore server is among them.
fn copying_pods(decided: &Decision, ctx: &Context) -> Vec<Arc<Pod>> {
    let Decision { current, cluster, .. } = decided;
    if current.copied.is_none() {
        return Vec::new();
    }
    let mut pods = ctx.caches.pods.of_cluster(&current.name);
    pods.retain(|pod| pod.labels().get(CLUSTER_UID) == Some(&cluster.uid));
    pods
}

fn count(current: &ClusterState, ctx: &Context) {
    let (namespace, name) = (&current.name.namespace, &current.name.name);
    ctx.metrics.rebuild_expected(namespace, name, rebuild::is_expected(&current.cluster.spec));
    if let Some(members) = current.members() {
        let healthy = members.members.iter().filter(|member| member.healthy && !member.learner);
        ctx.metrics.members(namespace, name, members.members.len(), healthy.count());
    } else {
        ctx.metrics.members(namespace, name, current.observed.record.members.len(), 0);
    }
}

/// The highest revision that a member answered with.
fn revision(current: &ClusterState) -> Option<i64> {
    let answers = current.etcd.answers.values().filter_map(|answer| answer.status.as_ref().ok());
    answers.map(|status| status.revision).max()
}
