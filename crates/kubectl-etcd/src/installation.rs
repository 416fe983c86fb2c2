//! An installation of the chart `etcd-backup`, which backs up an etcd that the operator does not manage.
//!
//! The labels, annotations and names here are those of `deploy/charts/etcd-backup`.

pub(crate) mod drills;
pub(crate) mod obstacle;
mod report;

use anyhow::{Context, Result};
use api::names::labels;
use api::sidecar_protocol::standalone::StandaloneStatus;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;

use crate::kubernetes::Kubernetes;
use crate::output;
use crate::sidecar::Sidecar;

/// Before a name, it selects the installation even if a Cluster has that name.
pub(crate) const PREFIX: &str = "external/";
/// Every object of an installation has its name in this label.
pub(crate) const LABEL: &str = "etcd.coreos.com/external";
/// The name of the container, and the component of its pod.
pub(crate) const BACKUP: &str = "backup";
const PRESET: &str = "etcd.coreos.com/preset";
const RESTORE_STEPS: &str = "etcd.coreos.com/restore-steps";
const HEALTH_PORT: &str = "health";
/// The reason of a problem: another etcd writes to the store under the same name.
const SHARED_NAME: &str = "SharedName";

pub(crate) struct Installation {
    pub name: String,
    pub deployment: Box<Deployment>,
}

impl Installation {
    pub async fn all(kubernetes: &Kubernetes) -> Result<Vec<Self>> {
        let all = kubernetes.list::<Deployment>(&ListParams::default().labels(LABEL)).await?;
        let named = |deployment: Deployment| {
            let name = deployment.labels().get(LABEL)?.clone();
            Some(Self { name, deployment: Box::new(deployment) })
        };
        Ok(all.into_iter().filter_map(named).collect())
    }

    pub async fn find(kubernetes: &Kubernetes, name: &str) -> Result<Option<Self>> {
        Ok(Self::all(kubernetes).await?.into_iter().find(|it| it.name == name))
    }

    /// The name for commands that the user is told to run.
    pub fn full_name(&self) -> String {
        format!("{PREFIX}{}", self.name)
    }

    /// `None` without a preset.
    pub fn preset(&self) -> Option<&str> {
        self.annotation(PRESET).filter(|preset| *preset != "none")
    }

    pub fn restore_steps(&self) -> Option<&str> {
        self.annotation(RESTORE_STEPS)
    }

    pub async fn pods(&self, kubernetes: &Kubernetes) -> Result<Vec<Pod>> {
        kubernetes.list(&self.of_component(BACKUP)).await
    }

    /// One for each store, the first store first.
    pub async fn drill_schedules(&self, kubernetes: &Kubernetes) -> Result<Vec<CronJob>> {
        let mut all: Vec<CronJob> =
            kubernetes.list(&self.of_component(labels::COMPONENT_DRILL)).await?;
        all.sort_by_key(|schedule| drills::store(schedule) != api::init_protocol::drill::FIRST);
        Ok(all)
    }

    /// The oldest first.
    pub async fn drill_jobs(&self, kubernetes: &Kubernetes) -> Result<Vec<Job>> {
        let mut all: Vec<Job> =
            kubernetes.list(&self.of_component(labels::COMPONENT_DRILL)).await?;
        all.sort_by_key(|job| job.creation_timestamp().map(|time| time.0));
        Ok(all)
    }

    pub async fn sidecar<'a>(&self, kubernetes: &'a Kubernetes) -> Result<Sidecar<'a>> {
        Sidecar::selected(kubernetes, &self.of_component(BACKUP), BACKUP, &self.full_name()).await
    }

    /// What the running pod says about itself, also while it is not ready.
    pub async fn report(&self, sidecar: &Sidecar<'_>) -> Result<StandaloneStatus> {
        let port = self.health_port().context("the Deployment has no port named health")?;
        Box::pin(report::read(sidecar, port)).await
    }

    /// The pod's variables select every history of the name, so that one that a restore has undone stays readable. But
    /// the data of another running etcd must not be put back into this one.
    pub async fn scope(&self, sidecar: &Sidecar<'_>) -> Vec<String> {
        let report = self.report(sidecar).await.unwrap_or_else(|error| {
            output::warn(&format!("cannot check whether another etcd shares the name: {error:#}"));
            StandaloneStatus::default()
        });
        let is_shared = report.problems.iter().any(|problem| problem.reason == SHARED_NAME);
        report.uid.iter().filter(|_| is_shared).map(|uid| format!("--uid={uid}")).collect()
    }

    fn of_component(&self, component: &str) -> ListParams {
        let selector = format!("{LABEL}={},{}={component}", self.name, labels::COMPONENT);
        ListParams::default().labels(&selector)
    }

    fn annotation(&self, name: &str) -> Option<&str> {
        self.deployment.annotations().get(name).map(String::as_str)
    }

    fn health_port(&self) -> Option<u16> {
        let pod = self.deployment.spec.as_ref()?.template.spec.as_ref()?;
        let container = pod.containers.iter().find(|it| it.name == BACKUP)?;
        let mut ports = container.ports.iter().flatten();
        ports.find(|it| it.name.as_deref() == Some(HEALTH_PORT))?.container_port.try_into().ok()
    }
}
