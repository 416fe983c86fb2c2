//! Runs the leader election on a thread and a client of its own, so that no amount of other work delays a renewal.

use std::future::Future;
use std::sync::Arc;

use anyhow::{Context, Result};
use kube::Client;
use tokio::runtime::{Builder, Handle};
use tokio::sync::Mutex;
use tokio_util::task::AbortOnDropHandle;

use crate::controllers::progress::Progress;
use crate::k8s::requests::Urgency;
use crate::process::config::Config;
use crate::process::leader_election::LeaderElection;

/// A [`LeaderElection`] on another thread.
pub struct LeaseKeeper {
    thread: Handle,
    election: Arc<Mutex<LeaderElection>>,
    /// See [`LeaderElection::progress`].
    pub progress: Arc<Progress>,
}

impl LeaseKeeper {
    /// Starts the thread, which runs until the process ends, and creates the client there.
    pub async fn enter(
        client: impl Future<Output = Result<Client>> + Send + 'static,
        config: Config,
    ) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let thread = runtime.handle().clone();
        let drive = move || runtime.block_on(std::future::pending::<()>());
        std::thread::Builder::new().name("lease".into()).spawn(drive)?;
        let entering =
            Box::pin(async move { LeaderElection::enter(&client.await?, &config).await });
        let election = on(&thread, entering).await??;
        Ok(Self {
            thread,
            progress: Arc::clone(&election.progress),
            election: Arc::new(Mutex::new(election)),
        })
    }

    /// See [`LeaderElection::won`].
    pub async fn won(&self) -> Result<()> {
        let election = Arc::clone(&self.election);
        on(&self.thread, Box::pin(async move { election.lock().await.won().await })).await?
    }

    /// See [`LeaderElection::lost`].
    pub async fn lost(&self) -> Result<()> {
        let election = Arc::clone(&self.election);
        on(&self.thread, Box::pin(async move { election.lock().await.lost().await })).await?
    }

    /// See [`LeaderElection::leave`].
    pub async fn leave(self) -> Result<()> {
        let election = self.election;
        on(&self.thread, Box::pin(async move { election.lock().await.leave().await })).await
    }
}

/// Dropping the future ends the work.
async fn on<T: Send + 'static>(
    thread: &Handle,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T> {
    let task = AbortOnDropHandle::new(thread.spawn(Urgency::Lease.of(work)));
    task.await.context("the thread of the Lease has stopped")
}
