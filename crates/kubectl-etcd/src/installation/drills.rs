//! The Jobs that run an installation's drills. The result of a drill is the termination message of its pod.

use anyhow::Result;
use api::init_protocol::drill::{DrillReport, DrillResult, FIRST};
use api::resources::status::DrillStatus;
use api::sidecar_protocol::store_identity;
use k8s_openapi::api::batch::v1::{CronJob, Job, JobCondition, JobSpec};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;

use super::obstacle;
use crate::kubernetes::Kubernetes;

const STORE: &str = "etcd.coreos.com/store";
const COMPLETE: &str = "Complete";

/// The store that a drill or its schedule reads: `first` or `copy`.
pub(crate) fn store(object: &impl ResourceExt) -> &str {
    object.labels().get(STORE).map_or(FIRST, String::as_str)
}

/// A Job outlives a change of the store, and proves nothing about the new one.
pub(crate) fn reads_same_store(job: &Job, schedule: &CronJob) -> bool {
    let template = schedule.spec.as_ref().and_then(|spec| spec.job_template.spec.as_ref());
    store(job) == store(schedule)
        && job.spec.as_ref().and_then(address) == template.and_then(address)
}

fn address(job: &JobSpec) -> Option<String> {
    let mut args =
        job.template.spec.as_ref()?.containers.iter().flat_map(|it| it.args.iter().flatten());
    args.find_map(|arg| arg.strip_prefix("--from=")).map(store_identity)
}

pub(crate) fn has_ended(job: &Job) -> bool {
    end(job).is_some()
}

/// Why a drill that has not ended does not run.
pub(crate) async fn delay(kubernetes: &Kubernetes, job: &Job) -> Option<String> {
    match pod(kubernetes, job).await.ok()? {
        // Its Job is about to end.
        Some(pod) if report(&pod).is_some() => None,
        Some(pod) => obstacle::of_pod(kubernetes, &pod).await.map(|why| format!("its pod {why}")),
        None => obstacle::last_warning(kubernetes, &job.uid()?).await,
    }
}

pub(crate) async fn result(kubernetes: &Kubernetes, job: &Job) -> Result<DrillStatus> {
    let pod = pod(kubernetes, job).await?;
    let report = match pod.as_ref().and_then(report) {
        Some(report) => report,
        None => unreported(kubernetes, job, pod.as_ref()).await,
    };
    let signed = |count: Option<u64>| count.and_then(|it| i64::try_from(it).ok());
    let mut row = DrillStatus::default();
    store(job).clone_into(&mut row.store);
    report.result.as_str().clone_into(&mut row.result);
    row.message = report.message;
    row.time = job.creation_timestamp();
    row.backup = report.backup;
    row.revision = signed(report.revision);
    row.keys = signed(report.keys);
    row.compared = signed(report.compared);
    row.restore_seconds = report.seconds;
    Ok(row)
}

/// A Job outlives its pod, and completes only if the drill was proven.
async fn unreported(kubernetes: &Kubernetes, job: &Job, pod: Option<&Pod>) -> DrillReport {
    let mut report = DrillReport::default();
    if end(job).is_some_and(|it| it.type_ == COMPLETE) {
        report.result = DrillResult::Proven;
        report.message = format!("Job {} has succeeded, and its report is gone", job.name_any());
        return report;
    }
    let of_pod = match pod {
        Some(pod) => obstacle::of_pod(kubernetes, pod).await,
        None => None,
    };
    let of_job = end(job).and_then(|it| it.message.as_deref()).unwrap_or_default();
    report.message = match of_pod {
        Some(why) => format!("its pod {why}"),
        None => format!("Job {} has failed without a report: {of_job}", job.name_any()),
    };
    report
}

fn end(job: &Job) -> Option<&JobCondition> {
    let mut conditions = job.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|it| [COMPLETE, "Failed"].contains(&it.type_.as_str()) && it.status == "True")
}

async fn pod(kubernetes: &Kubernetes, job: &Job) -> Result<Option<Pod>> {
    let own = ListParams::default().labels(&format!("job-name={}", job.name_any()));
    let pods: Vec<Pod> = kubernetes.list(&own).await?;
    Ok(pods.into_iter().max_by_key(|pod| pod.creation_timestamp().map(|time| time.0)))
}

/// Without a report, the termination message is the end of the log.
fn report(pod: &Pod) -> Option<DrillReport> {
    let containers = pod.status.as_ref()?.container_statuses.iter().flatten();
    let messages =
        containers.filter_map(|it| it.state.as_ref()?.terminated.as_ref()?.message.as_ref());
    messages
        .filter_map(|message| serde_json::from_str::<DrillReport>(message).ok())
        .find(|report| !report.message.is_empty())
}
