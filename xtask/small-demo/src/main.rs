//! The demo without Kubernetes: a real etcd and our binaries on loopback, with a temporary folder as the store.
//!
//! `xtask/start` builds what it needs, and runs it as `small-demo FOLDERS [--keep]`. FOLDERS is its search path,
//! in which an empty entry stands for the user's `PATH`.

mod servers;
mod shell;
mod story;

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use tokio::signal::unix::{SignalKind, signal};

use shell::Shell;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Err(error) = Box::pin(show()).await else { return ExitCode::SUCCESS };
    eprintln!("error: {error:#}");
    ExitCode::FAILURE
}

/// Runs the demo. However it ends, nothing is left of it.
async fn show() -> Result<()> {
    let mut arguments = std::env::args_os().skip(1);
    let folders = arguments.next().context("run `cargo xtask demo --no-kubernetes` instead")?;
    let keep = arguments.any(|flag| flag == "--keep");
    let mut interrupted = Box::pin(interruption()?);
    let mut shell = Shell::new(&folders)?;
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
