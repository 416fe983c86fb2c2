//! Reports the result of a reconcile: status, Events and metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::decisions::render::{lack_of_backups, render};
use api::names::labels::CLUSTER_UID;
use api::resources::status::{ClusterStatus, Problem};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use planner::Step;

use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::Decision;
use crate::controllers::deletion::namespace;
use crate::error::Error;
use crate::k8s::cluster_status;
use crate::k8s::events::ClusterEvent;
use crate::k8s::watches::GuardedCluster;
use crate::observe::backups::later_data::LaterData;
use crate::observe::clients::client_service;
use crate::observe::history::History;
use crate::observe::state::ClusterState;
use crate::sidecar::state::BackupState;
use crate::spec::rebuild;
use crate::status::drills::{self, DrillState};
use crate::status::outcome::{StepAttempt, StepOutcome};
use crate::status::situation::Situation;
use crate::status::{
    self, backups, consequences, events, later_data, loss, progress, rebuildable, recovery,
};

/// What a reconcile has done after its decision.
#[derive(Clone, Copy)]
pub struct Done<'a> {
    /// The result of the step.
    pub attempt: &'a StepAttempt,
    /// The problems that the changes have met.
    pub problems: &'a [Problem],
    /// The state of the backups.
    pub backups: &'a BackupState,
    /// The state of the drills.
    pub drills: &'a DrillState,
    /// The data of other clusters with this name.
    pub later: &'a LaterData,
    /// The complete rotations, if there is a new one.
    pub rotations: Option<&'a BTreeMap<String, String>>,
}

/// Writes status and Events, if anything changed.
pub async fn report(
    decided: &Decision,
    done: Done<'_>,
    ctx: &Context,
    history: &mut History,
) -> Result<(), Error> {
    let Decision { current, plan, .. } = decided;
    let before = current.cluster.status.clone().unwrap_or_default();
    let after = Box::pin(next_status(decided, done, &before, ctx, history)).await;
    measure(current, &after, done.backups, ctx);
    let ended: Vec<_> = drills::new_rows(&before, &after).cloned().collect();
    let outcome = done.attempt.as_ref().ok().and_then(Option::as_ref);
    let mut new_events =
        events::events(&current.name, &current.observed.record, &before, &after, plan, outcome);
    let error = done.attempt.as_ref().err();
    new_events
        .extend(error.and_then(|it| events::name_clash_event(history.name_clash.as_ref(), it)));
    new_events.extend(backups::event(&before, &after));
    new_events.extend(backups::protection::key_event(&before, &after));
    let has_new_key_drop = backups::key_drop::is_unreported(&before, &after);
    if has_new_key_drop {
        new_events.extend(key_drop_event(current, done.backups, ctx));
    }
    new_events.extend(ended.iter().map(drills::event));
    if let (Some(Step::FinishRestore { number, .. }), Some(StepOutcome::Done)) =
        (&plan.step, outcome)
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
    ctx.progress.reported();
    for row in &ended {
        ctx.metrics.drills.count(row);
    }
    ctx.event_recorder.publish(cluster.as_ref(), &new_events).await;
    history.name_clash = error.and_then(events::clashing_object);
    Ok(())
}

/// Collects the problems, and renders them. Each part may depend on those before it.
async fn next_status(
    decided: &Decision,
    done: Done<'_>,
    before: &ClusterStatus,
    ctx: &Context,
    history: &mut History,
) -> ClusterStatus {
    let Decision { current, cluster, plan, answers, open_choice } = decided;
    let (object, Done { attempt, backups, later, .. }) = (&current.cluster, done);
    let missing_service =
        Box::pin(client_service::missing(&ctx.client, &ctx.caches.services, current)).await;
    let situation = &Situation {
        cluster,
        current,
        answers,
        open_choice: open_choice.as_ref(),
        plan,
        attempt,
        met: done.problems,
        backups,
        missing_service: missing_service.as_deref(),
        is_namespace_ending: Box::pin(namespace::is_ending(plan, current, &ctx.client)).await,
        copying_pods: &copying_pods(decided, ctx),
    };
    let mut draft = status::of_members(situation, now());
    let records = draft.status.records_mut();
    (records.release, records.lease) =
        (Some(api::names::release::CURRENT.into()), Some(ctx.lease.clone()));
    if let Some(rotations) = done.rotations {
        records.rotations.clone_from(rotations);
    }
    let seen = current.etcd.statuses().map(|member| (member.cluster_id, member.revision));
    records.seen_revision = history.highest_seen.update(before, seen, now());
    backups::find(&mut draft, before, backups, now());
    drills::find(&mut draft, before, done.drills, now());
    later_data::find(
        &mut draft,
        object,
        current.observed.has_served(),
        current.members().and(revision(current)),
        later,
    );
    let sites =
        Box::pin(history.bucket_sites.find(&ctx.client, object, &draft.status, now())).await;
    rebuildable::find(&mut draft, current, backups, sites, later);
    loss::ask_to_acknowledge(&mut draft.status, object, now());
    draft.add(lack_of_backups(object));
    consequences::mark(&mut draft.status, situation);
    let (problems, generation) = (&mut draft.status.problems, object.metadata.generation);
    progress::escalate(problems, Some(situation), before, generation, &mut history.progress, now());
    let mut after = render(draft, object.spec.size, now());
    cluster_status::remove_closed_questions(&mut after, object);
    after
}

/// Reports a failure that keeps the operator from reading the cluster, such as a Secret that cannot be written.
pub async fn report_undecided(
    key: &ObjectRef<GuardedCluster>,
    error: &Error,
    ctx: &Context,
    history: &mut History,
) -> Result<(), Error> {
    let Some(problem) = history.refused_writes.note(Some(error), false, now()) else {
        return Ok(());
    };
    let Some(guarded) = ctx.caches.clusters.get(key) else { return Ok(()) };
    let Ok(cluster) = &guarded.0 else { return Ok(()) };
    let before = cluster.status.clone().unwrap_or_default();
    let mut after = status::unread::with_failure(
        &before,
        problem,
        cluster.metadata.generation,
        &mut history.progress,
        now(),
    );
    after.records_mut().lease = Some(ctx.lease.clone());
    cluster_status::remove_closed_questions(&mut after, cluster);
    let (namespace, name) = (key.namespace.as_deref().unwrap_or_default(), &key.name);
    ctx.metrics.rebuild_expected(namespace, name, rebuild::is_expected(&cluster.spec));
    ctx.metrics.status(namespace, name, &after);
    if after != before {
        cluster_status::write(&ctx.client, cluster, after).await?;
    }
    ctx.progress.reported();
    Ok(())
}

fn measure(current: &ClusterState, after: &ClusterStatus, backups: &BackupState, ctx: &Context) {
    let (namespace, name, metrics) = (&current.name.namespace, &current.name.name, &ctx.metrics);
    metrics.rebuild_expected(namespace, name, rebuild::is_expected(&current.cluster.spec));
    let members = current.members().map(|it| &it.members);
    let healthy = members.into_iter().flatten().filter(|member| member.healthy && !member.learner);
    metrics.members(
        namespace,
        name,
        members.map_or(current.observed.record.members.len(), Vec::len),
        healthy.count(),
    );
    metrics.drills.set(namespace, name, &after.drills);
    let service = after.backup_service_status.as_ref();
    metrics.backups(namespace, name, service, backups::deadline(backups, service));
    let restored = after.last_restore.as_ref().map(|last| last.time.0);
    metrics.data(
        namespace,
        name,
        revision(current),
        restored,
        after.records().last_recovery.map(|time| time.0),
    );
    metrics.status(namespace, name, after);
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

/// The highest revision that a member answered with.
fn revision(current: &ClusterState) -> Option<i64> {
    let answers = current.etcd.answers.values().filter_map(|answer| answer.status.as_ref().ok());
    answers.map(|status| status.revision).max()
}
