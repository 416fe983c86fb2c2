//! Ends a command on SIGTERM or SIGINT, so that its temporary files are removed.

/// Waits for SIGTERM or SIGINT.
pub(crate) async fn interrupted() {
    match telemetry::StopSignals::new() {
        Ok(mut signals) => drop(signals.next().await),
        Err(_) => std::future::pending().await,
    }
}

/// Drops `work` on a signal. `state` says what that leaves behind.
pub(crate) async fn until_interrupted(
    work: impl Future<Output = anyhow::Result<()>>,
    state: &str,
) -> anyhow::Result<()> {
    tokio::select! {
        biased;
        () = interrupted() => anyhow::bail!("interrupted; {state}"),
        done = Box::pin(work) => done,
    }
}
