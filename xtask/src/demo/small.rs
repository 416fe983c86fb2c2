//! The demo without Kubernetes: a real etcd and our binaries on loopback, with a temporary folder as the store.

mod programs;
mod servers;
mod shell;
mod story;

use anyhow::{Result, bail};
use tokio::signal::unix::{SignalKind, signal};

use shell::Shell;

/// Runs the demo. However it ends, only finished builds are left of it.
pub(super) async fn show(keep: bool) -> Result<()> {
    let mut interrupted = Box::pin(interruption()?);
    let path = unless(&mut interrupted, Box::pin(programs::prepare())).await?;
    let mut shell = Shell::new(path)?;
    let outcome = unless(&mut interrupted, Box::pin(story::tell(&mut shell, keep))).await;
    if keep && outcome.is_ok() {
        interrupted.await;
    }
    outcome.and(shell.close().await)
}

async fn unless<T>(
    interrupted: impl Future<Output = ()>,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    tokio::select! {
        // Ctrl-C also ends the running command, whose failure would hide the cause.
        biased;
        () = interrupted => bail!("the demo was interrupted"),
        done = work => done,
    }
}

/// Ends at Ctrl-C, at `kill`, or when the terminal is closed.
fn interruption() -> Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    })
}
