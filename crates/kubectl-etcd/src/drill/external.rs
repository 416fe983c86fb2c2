//! `drill` for an installation: starts a Job from the schedule of each store, and follows them.

use anyhow::{Context, Result, bail};
use api::resources::status::DrillStatus;
use jiff::SignedDuration;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use kube::{Resource, ResourceExt};

use crate::installation::{Installation, drills};
use crate::kubernetes::{Kubernetes, Progress};
use crate::output;

pub(super) async fn run(
    kubernetes: &Kubernetes,
    installation: &Installation,
    limit: SignedDuration,
) -> Result<Vec<DrillStatus>> {
    let schedules = installation.drill_schedules(kubernetes).await?;
    if schedules.is_empty() {
        bail!("{} has no drills; set the chart's value drill.enabled", installation.full_name());
    }
    let mut jobs = Vec::new();
    for schedule in &schedules {
        let job = kubernetes.create(&job(schedule)?).await?;
        output::note(&format!("created Job {}", job.name_any()));
        jobs.push(job);
    }
    let mut rows = Vec::new();
    for job in &jobs {
        let following =
            kubernetes.follow_async(job, limit, async |job| progress(kubernetes, job).await);
        let job = Box::pin(following).await?;
        rows.push(Box::pin(drills::result(kubernetes, &job)).await?);
    }
    Ok(rows)
}

/// As by `kubectl create job --from`: its owner deletes old Jobs, and records the success that the alert reads.
fn job(schedule: &CronJob) -> Result<Job> {
    let template = schedule.spec.clone().context("the CronJob has no spec")?.job_template;
    let mut metadata = template.metadata.unwrap_or_default();
    metadata.generate_name = Some(format!("{}-", schedule.name_any()));
    metadata.owner_references = schedule.controller_owner_ref(&()).map(|owner| vec![owner]);
    Ok(Job { metadata, spec: template.spec, status: None })
}

async fn progress(kubernetes: &Kubernetes, job: &Job) -> Progress {
    if drills::has_ended(job) {
        return Progress::Ended;
    }
    let store = drills::store(job);
    Progress::Working(match Box::pin(drills::delay(kubernetes, job)).await {
        Some(why) => format!("the drill of the {store} store does not run: {why}"),
        None => format!("restoring the newest backup of the {store} store"),
    })
}
