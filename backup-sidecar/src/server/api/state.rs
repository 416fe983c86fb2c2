//! What the handlers share.

use std::sync::Arc;
use std::time::Duration;

use api::init_protocol::drill::{COPY, FIRST};
use axum::http::StatusCode;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use super::{failure::Failure, parameters::Parameters};
use crate::backup::{EtcdBackup, pipeline::Rate};
use crate::cluster_archive::{ClusterArchive, both::Stores};
use crate::members::{EtcdConnection, cluster_info::ClusterInfoSource};
use crate::metrics::Metrics;
use crate::scheduler::{Command, PublishedStatus, Refusal, SharedState};
use crate::server::listener::Limits;

#[derive(Clone)]
pub(crate) struct Api {
    pub(super) shared: SharedState,
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) streams: Arc<Semaphore>,
    pub(super) limits: Limits,
    pub(super) metrics: Metrics,
    pub(super) is_read_only: bool,
    pub(super) live: Option<LiveEtcd>,
}

/// The running etcd, with which drills compare their result.
#[derive(Clone, Debug)]
pub(crate) struct LiveEtcd {
    pub(super) members: EtcdConnection,
    pub(super) cluster_info: ClusterInfoSource,
    pub(super) rate: Option<Rate>,
}

impl From<&EtcdBackup> for LiveEtcd {
    fn from(backup: &EtcdBackup) -> Self {
        Self {
            members: backup.members.clone(),
            cluster_info: backup.cluster_info.clone(),
            rate: backup.rate,
        }
    }
}

impl Api {
    pub(crate) fn new(
        shared: SharedState,
        commands: mpsc::Sender<Command>,
        limits: Limits,
        metrics: Metrics,
        is_read_only: bool,
    ) -> Self {
        let streams = Arc::new(Semaphore::new(limits.streams));
        Self { shared, commands, streams, limits, metrics, is_read_only, live: None }
    }

    pub(crate) fn with_live(self, live: Option<LiveEtcd>) -> Self {
        Self { live, ..self }
    }

    /// The store that the parameter `store` selects, or both as one.
    pub(super) fn stores(&self, parameters: &Parameters) -> Result<Stores<'_>, Failure> {
        match (parameters.text("store"), self.shared.copy.as_deref()) {
            (None, copy) => Ok(Stores { first: self.archive()?, copy }),
            (Some(FIRST), _) => Ok(Stores { first: self.archive()?, copy: None }),
            (Some(COPY), Some(copy)) => Ok(Stores { first: copy.open()?, copy: None }),
            (Some(COPY), None) => {
                Err(Failure::not_found("there is no copy; add copy to the backup policy"))
            }
            (Some(other), _) => Err(Failure::bad(format!("store={other}: use first or copy"))),
        }
    }

    pub(super) fn status(&self) -> &PublishedStatus {
        &self.shared.status
    }

    /// Fails with the reason while the store could not be opened yet.
    pub(super) fn archive(&self) -> Result<&Arc<ClusterArchive>, Failure> {
        self.shared.archive.get().ok_or_else(|| {
            let failing = self.status().current().failing;
            let why = failing.map_or_else(String::new, |failing| format!(": {}", failing.message));
            Failure::later("StoreNotOpen", format!("the store could not be opened yet{why}"))
        })
    }

    pub(super) fn check_may_write(&self) -> Result<(), Failure> {
        if self.is_read_only { Err(Refusal::ReadOnly.into()) } else { Ok(()) }
    }

    /// Sends a command to the scheduler and waits for the reply.
    pub(super) async fn send<T>(
        &self,
        limit: Duration,
        command: impl FnOnce(oneshot::Sender<Result<T, Refusal>>) -> Command,
    ) -> Result<T, Failure> {
        let (reply, answer) = oneshot::channel();
        let sending = async {
            self.commands.send(command(reply)).await.map_err(|_| Refusal::Stopping)?;
            answer.await.unwrap_or(Err(Refusal::Stopping))
        };
        match timeout(limit, sending).await {
            Ok(answer) => Ok(answer?),
            Err(_) => Err(Failure::new(
                StatusCode::REQUEST_TIMEOUT,
                "Timeout",
                format!(
                    "this did not finish within {limit:?} and is still running; see /v1/status"
                ),
            )),
        }
    }
}
