//! Decides whether etcd may start on this data directory.
//!
//! ```text
//! somebody else's data? ── yes ─────────────────────────────────────────> ForeignData
//!        │ no
//! data dir has a WAL? ──── yes ─────────────────────────────────────────> start
//!        │ no
//! has this pod served? ─── yes ─────────────────────────────────────────> DataLost
//!        │ no
//! seed ─────────────────────────────────────────────────────────────────> start
//! joiner: ask the existing members until they list this peer URL
//!        │ listed, and never started ── a member answers by name ───────> start
//!        └ listed as a member that has started before ──────────────────> DataLost
//! ```
//!
//! The write-ahead log (WAL) is checked early, so that after a reboot of all nodes etcd starts without other members
//! and without the annotation. A directory without a WAL counts as empty, because etcd creates the WAL last. In a new
//! pod etcd completes such a directory. In a pod that has served, such a directory means lost data.

mod annotations;
pub(crate) mod args;
pub(crate) mod config;
pub(crate) mod ownership;
mod peers;
pub(crate) mod startup_probe;
mod tls;
mod wait_for_member_list;

use std::path::Path;

use tokio::signal::unix::{Signal, SignalKind, signal};

use config::Config;

#[derive(Debug)]
pub(crate) enum GuardDecision {
    /// etcd may start; with the reason.
    Start(String),
    /// etcd must not start; with the message for users.
    DataLost(String),
    /// etcd must not start, and the volume must be kept; with the message for users.
    ForeignData(String),
    /// This signal came before the decision.
    Ended(u8),
}

/// Returns at once after a signal. The handlers are needed because the kernel ignores signals without a handler for
/// process 1 of a container.
pub(crate) async fn run(config: Config) -> anyhow::Result<GuardDecision> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        biased;
        () = received(&mut terminate) => Ok(GuardDecision::Ended(15)),
        () = received(&mut interrupt) => Ok(GuardDecision::Ended(2)),
        verdict = decide(&config) => verdict,
    }
}

async fn received(signal: &mut Signal) {
    signal.recv().await;
}

async fn decide(config: &Config) -> anyhow::Result<GuardDecision> {
    if crate::data_dir::wal::has_wal(&config.data_dir)? {
        return Ok(GuardDecision::Start(format!(
            "{} has a write-ahead log",
            config.data_dir.display()
        )));
    }
    if annotations::has_served(&config.annotations)? {
        return Ok(GuardDecision::DataLost(lost_since_served(&config.name, &config.data_dir)));
    }
    let Some(joining) = &config.joining else {
        return Ok(GuardDecision::Start(
            "the first member has not served yet, so there is no data to lose".into(),
        ));
    };
    let listed = wait_for_member_list::wait(joining).await;
    if listed.own.has_started() {
        return Ok(GuardDecision::DataLost(lost_since_started(&config.name, &config.data_dir)));
    }
    wait_for_member_list::wait_by_name(joining, &listed.others).await;
    // Another member may have started in the same folder during the wait.
    if let Some(message) = ownership::check(config)? {
        return Ok(GuardDecision::ForeignData(message));
    }
    Ok(GuardDecision::Start(format!("the members list {}", joining.peer_url)))
}

fn lost_since_served(name: &str, data_dir: &Path) -> String {
    format!(
        "the data is gone, so etcd is not started: this pod has served as member {name}, but {} has no write-ahead \
         log; the operator replaces this member once the others have a quorum",
        data_dir.display()
    )
}

fn lost_since_started(name: &str, data_dir: &Path) -> String {
    format!(
        "the data is gone, so etcd is not started: member {name} has started before, but {} has no write-ahead log; \
         the operator replaces this member",
        data_dir.display()
    )
}
