//! `status` for an installation. It needs the pod's own report, and Kubernetes' objects for what keeps a pod from running.
//!
//! Whatever cannot be read needs attention, because nobody can then say that the data is safe.

use anyhow::Result;
use api::init_protocol::drill::DrillResult;
use api::names::reason::Reason;
use api::resources::status::DrillStatus;
use api::sidecar_protocol::standalone::StandaloneStatus;
use api::sidecar_protocol::{ChangeLogReport, CopyReport};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde::Serialize;
use serde_json::json;

use super::screen::{self, Verdict};
use super::text::{self, Fact};
use crate::args::Format;
use crate::installation::{self, Installation, drills, obstacle};
use crate::kubernetes::Kubernetes;
use crate::output::{self, plain, span};
use crate::sidecar::Sidecar;

const UNKNOWN: &str = "unknown";
const ETCD_UNREACHABLE: &str = "EtcdUnreachable";
const SQLITE: &str = "k3s has no etcd unless it was started with --cluster-init; it uses SQLite";

#[derive(Default, Serialize)]
struct Status {
    /// `None` if the pod does not answer.
    #[serde(flatten)]
    report: Option<StandaloneStatus>,
    drills: Vec<DrillStatus>,
    /// What to say if there is no result of a drill.
    #[serde(skip)]
    no_drill: Option<&'static str>,
    /// The names of the suspended `CronJobs`.
    #[serde(skip)]
    suspended: Vec<String>,
    #[serde(skip)]
    findings: Verdict,
}

/// Returns whether `attention` has entries.
pub(super) async fn run(
    kubernetes: &Kubernetes,
    installation: &Installation,
    format: Option<Format>,
) -> Result<bool> {
    let mut status = Status::default();
    if let Err(error) = Box::pin(status.add_pod(kubernetes, installation)).await {
        let text = format!("the state of the backups is unknown: {error:#}");
        status.add(text);
    }
    if let Err(error) = Box::pin(status.add_drills(kubernetes, installation)).await {
        let text = format!("the result of the last drill is unknown: {error:#}");
        status.add(text);
    }
    let attention = &status.findings.attention;
    let (namespace, name) = (&kubernetes.namespace, &installation.name);
    if let Some(format) = format {
        let metadata = json!({"name": name, "namespace": namespace});
        let object = json!({"metadata": metadata, "status": status, "attention": attention});
        return output::object(format, &object).map(|()| !attention.is_empty());
    }
    let etcd = status.report.as_ref().and_then(|report| report.etcd.as_ref());
    let version = etcd.map_or_default(|etcd| format!(" {}", plain(&etcd.version)));
    let title = format!("{namespace}/{name}: backups of an external etcd{version}");
    let details = text::facts(&status.facts(output::now()));
    output::line(&status.verdict().screen(title, details))?;
    Ok(!attention.is_empty())
}

fn cannot_reach_etcd(report: &StandaloneStatus) -> bool {
    report.problems.iter().any(|it| it.reason == ETCD_UNREACHABLE)
}

impl Status {
    /// Adds a cause.
    fn add(&mut self, text: String) {
        self.findings.causes.push(text.clone());
        self.findings.attention.push(text);
    }

    async fn add_pod(
        &mut self,
        kubernetes: &Kubernetes,
        installation: &Installation,
    ) -> Result<()> {
        let pods = installation.pods(kubernetes).await?;
        let Some(sidecar) = Sidecar::among(kubernetes, &pods, installation::BACKUP) else {
            let why = Box::pin(why_not_running(kubernetes, installation, &pods)).await;
            self.findings.causes.push(why.join("; "));
            self.findings.attention.extend(why);
            return Ok(());
        };
        let report = installation.report(&sidecar).await?;
        let is_unreachable = cannot_reach_etcd(&report);
        for problem in &report.problems {
            let text = format!("{}: {}", problem.reason, problem.message);
            let is_late =
                [Reason::LogBehind.name(), Reason::BackupTooOld.name()].contains(&&*problem.reason);
            if is_late && is_unreachable {
                self.findings.attention.push(text);
            } else {
                self.add(text);
            }
        }
        if report.problems.is_empty() {
            let unconfirmed = if report.ready {
                report.pending.clone()
            } else {
                vec!["the pod is not ready: the first backup has not finished".into()]
            };
            self.findings.progress.extend(unconfirmed.clone());
            self.findings.attention.extend(unconfirmed);
        }
        if is_unreachable && report.etcd.is_none() && installation.preset() == Some("k3s") {
            self.add(SQLITE.into());
        }
        self.report = Some(report);
        Ok(())
    }

    async fn add_drills(
        &mut self,
        kubernetes: &Kubernetes,
        installation: &Installation,
    ) -> Result<()> {
        let schedules = installation.drill_schedules(kubernetes).await?;
        let jobs = installation.drill_jobs(kubernetes).await?;
        for schedule in &schedules {
            if schedule.spec.as_ref().is_some_and(|spec| spec.suspend == Some(true)) {
                self.suspended.push(schedule.name_any());
            }
            let store = drills::store(schedule);
            let own = || jobs.iter().filter(|job| drills::reads_same_store(job, schedule));
            if let Some(job) = own().rfind(|job| drills::has_ended(job)) {
                let row = Box::pin(drills::result(kubernetes, job)).await?;
                if row.result != DrillResult::Proven.as_str() {
                    let text = format!(
                        "the last drill of the {store} store ended as {}: {}",
                        row.result, row.message
                    );
                    self.add(text);
                }
                self.drills.push(row);
            }
            if let Some(job) = own().rfind(|job| !drills::has_ended(job))
                && let Some(why) = Box::pin(drills::delay(kubernetes, job)).await
            {
                let text = format!("the drill of the {store} store does not run: {why}");
                self.add(text);
            }
        }
        let disabled = "none; set the chart's value drill.enabled";
        self.no_drill = Some(if schedules.is_empty() { disabled } else { "none yet" });
        Ok(())
    }

    fn verdict(&self) -> Verdict {
        let clients = if self.report.as_ref().is_some_and(cannot_reach_etcd) {
            "unknown, because the backup pod cannot reach etcd"
        } else {
            "not checked; this installation only takes backups"
        };
        let has_failed = |row: &DrillStatus| row.result != DrillResult::Proven.as_str();
        let data = match &self.report {
            None => "unknown, because the backup pod does not answer",
            Some(report) if !report.problems.is_empty() => screen::UNHEALTHY_BACKUPS,
            Some(report) if report.sidecar.recent_backup.is_none() => screen::NO_BACKUP_YET,
            Some(report) if !report.ready => "unknown until the backup pod is ready",
            Some(_) if self.drills.iter().any(has_failed) => screen::FAILED_DRILL,
            Some(report) if !report.pending.is_empty() => "not confirmed yet",
            Some(_) => "protected by backups",
        };
        Verdict { clients, data, ..self.findings.clone() }
    }

    fn facts(&self, now: Timestamp) -> Vec<Fact> {
        let listed = self.report.as_ref().filter(|it| it.uid.is_some() && !it.sidecar.unlisted);
        let mut facts = match listed {
            Some(report) => stored(report, now),
            None => vec![("Backups", UNKNOWN.into())],
        };
        facts.extend(self.drills.iter().map(|row| ("Last drill", text::drill(row, now))));
        if self.drills.is_empty() {
            facts.push(("Last drill", self.no_drill.unwrap_or(UNKNOWN).into()));
        }
        for name in &self.suspended {
            facts.push((
                "Suspended",
                format!("CronJob {name} starts no drills while its spec.suspend is true"),
            ));
        }
        facts
    }
}

async fn why_not_running(
    kubernetes: &Kubernetes,
    installation: &Installation,
    pods: &[Pod],
) -> Vec<String> {
    let wanted = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let Some(pod) = wanted.max_by_key(|pod| pod.creation_timestamp().map(|time| time.0)) else {
        return vec![why_no_pod(installation)];
    };
    let Some(why) = obstacle::of_pod(kubernetes, pod).await else {
        return vec!["the pod has not started yet".into()];
    };
    let mut all = vec![format!("the pod {why}")];
    // These are the scheduler's words.
    let lacks_node = why.contains("Pod's node affinity") && !why.contains("Insufficient");
    if why.contains("free ports") {
        all.push("another pod uses its port on the node; set the chart's value healthPort".into());
    } else if let Some(preset) = installation.preset().filter(|_| lacks_node) {
        let elsewhere = match preset {
            "k3s" => SQLITE,
            _ => "a hosted control plane, as of EKS, GKE or AKS, gives no access to its etcd",
        };
        all.push(format!("the preset {preset} needs a node that runs etcd; {elsewhere}"));
    }
    all
}

fn why_no_pod(installation: &Installation) -> String {
    let deployment = &installation.deployment;
    if deployment.spec.as_ref().is_some_and(|spec| spec.replicas == Some(0)) {
        return format!(
            "no backups are taken: Deployment {} is scaled to 0",
            deployment.name_any()
        );
    }
    let mut conditions = deployment.status.iter().flat_map(|it| it.conditions.iter().flatten());
    let refusal = conditions.find(|it| it.type_ == "ReplicaFailure" && it.status == "True");
    match refusal.and_then(|it| it.message.as_ref()) {
        Some(why) => format!("the pod cannot be created: {why}"),
        None => "the pod has not been created yet".into(),
    }
}

fn stored(report: &StandaloneStatus, now: Timestamp) -> Vec<Fact> {
    let restorable = match &report.sidecar.log {
        _ if report.problems.iter().any(|it| text::refutes_range(&it.reason)) => {
            text::NOT_PROVEN.into()
        }
        Some(log) => restorable(log, now),
        None => "only the backups; set the chart's value changeLog.enabled".into(),
    };
    let mut facts = vec![("Backups", backups(report, now)), ("Restorable", restorable)];
    let second = report.sidecar.protection.as_ref().and_then(|it| it.copy.as_ref());
    facts.extend(second.map(|it| ("Copy", copy(it, now))));
    if !report.attachments.is_empty() {
        facts.push(("Attached", report.attachments.join(", ")));
    }
    facts
}

fn backups(report: &StandaloneStatus, now: Timestamp) -> String {
    let sidecar = &report.sidecar;
    let own = sidecar.recent_backup.as_ref().map(|recent| {
        format!(
            "{} stored, {}; the newest {} at revision {}",
            sidecar.backups,
            if report.encrypted { "encrypted" } else { "not encrypted" },
            text::age(&recent.creation_time, now),
            recent.revision
        )
    });
    let mut parts = vec![own.unwrap_or_else(|| "none yet".into())];
    parts
        .extend(sidecar.next.map(|next| format!("the next in {}", span(next.duration_since(now)))));
    if sidecar.earlier_backups > 0 {
        parts.push(format!("{} of other timelines", sidecar.earlier_backups));
    }
    parts.join("; ")
}

fn restorable(log: &ChangeLogReport, now: Timestamp) -> String {
    let Some(since) = log.since else { return text::LOG_NOT_STARTED.into() };
    let until = match log.problem {
        Some(_) => format!("{:.0}", log.until.unwrap_or(since)),
        None => "now".into(),
    };
    text::range(since, &until, log.holes.iter().map(|hole| (hole.from, hole.to)), now)
}

fn copy(report: &CopyReport, now: Timestamp) -> String {
    let stored = |ids: &Vec<String>| {
        if report.is_start_unknown {
            format!("{} stored, behind for an unknown time", ids.len())
        } else {
            text::copy(ids.len(), report.behind_since, now)
        }
    };
    report.backups.as_ref().map_or_else(|| UNKNOWN.into(), stored)
}
