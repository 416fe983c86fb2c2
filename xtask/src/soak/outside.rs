//! Runs all rounds, several at a time. Each is a process of its own with a log of its own.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use ::tests::localkube::{self, LocalKube, layout::MOST_NODES, programs::Etcd, workspace};
use ::tests::progress::{Progress, seconds};
use anyhow::{Context, Result};
use futures::StreamExt;
use futures::stream;
use tokio::process::Command;
use tokio::sync::watch;

use super::inside::LIMIT;
use super::round::Round;
use super::summary::{RoundResult, Summary, Verdict};
use crate::images::{self, Profile};

/// How long a round may take to end after its time limit or a cancellation.
const GRACE: Duration = Duration::from_secs(30);

struct Run<'a> {
    kube: &'a LocalKube,
    progress: &'a Progress,
    /// Part of the names of the namespaces.
    prefix: String,
    logs: PathBuf,
    until: Option<Instant>,
    side_by_side: usize,
    /// Becomes true when the run is cancelled.
    stop: watch::Receiver<bool>,
    /// How many rounds remain, and how long they should take one after the other.
    remaining: Mutex<(usize, Duration)>,
}

/// Runs the rounds, and leaves only their logs.
pub(super) async fn run(
    kube: &LocalKube,
    rounds: &[Round],
    side_by_side: usize,
    time: Option<Duration>,
    progress: &Progress,
) -> Result<Summary> {
    let logs = workspace().join("target/soak");
    std::fs::create_dir_all(&logs).context("making target/soak")?;
    let began = Instant::now();
    let (cancel, stop) = watch::channel(false);
    let expected = rounds.iter().map(|round| round.case.expected).sum();
    let run = Run {
        kube,
        progress,
        prefix: format!("soak-{}", std::process::id()),
        logs,
        until: time.map(|time| began + time),
        side_by_side,
        stop,
        remaining: Mutex::new((rounds.len(), expected)),
    };
    let running = run.all(rounds);
    tokio::pin!(running);
    let played = tokio::select! {
        played = &mut running => played,
        _ = tokio::signal::ctrl_c() => {
            progress.say("cancelled: ending the running rounds");
            cancel.send_replace(true);
            running.await
        }
    };
    run.tidy().await?;
    let left_out = rounds.len() - played.len();
    Ok(Summary { seconds: began.elapsed().as_secs(), left_out, rounds: played })
}

/// Starts the local Kubernetes, with the current definitions and images with fault points.
pub(super) async fn prepare(
    rounds: &[Round],
    keep_images: bool,
    progress: &Progress,
) -> Result<LocalKube> {
    if !keep_images {
        images::make(Profile::Dev).await?;
    }
    if rounds.iter().any(|round| round.kill.needs_previous_release()) {
        Box::pin(crate::previous_release::pack(progress)).await?;
    }
    let nodes = LocalKube::attach().map_or(usize::from(MOST_NODES), |kube| kube.nodes().len());
    localkube::up(u8::try_from(nodes).unwrap_or(MOST_NODES), Etcd::All, progress).await?;
    let kube = LocalKube::attach()?;
    let definitions = workspace().join("deploy/crds").display().to_string();
    let apply = ["apply", "--server-side", "--force-conflicts", "-k", &definitions];
    kube.kubectl().run(&apply).await.context("applying deploy/crds")?;
    Ok(kube)
}

impl Run<'_> {
    /// Rounds that disturb others come last, one after the other.
    async fn all(&self, rounds: &[Round]) -> Vec<RoundResult> {
        let (alone, together): (Vec<_>, Vec<_>) =
            rounds.iter().partition(|round| round.runs_alone());
        let side_by_side = stream::iter(together).map(|round| self.round(round));
        let mut played: Vec<Option<RoundResult>> =
            side_by_side.buffer_unordered(self.side_by_side).collect().await;
        for round in alone {
            played.push(self.round(round).await);
        }
        played.into_iter().flatten().collect()
    }

    /// Runs one round, unless the time is over.
    async fn round(&self, round: &Round) -> Option<RoundResult> {
        if *self.stop.borrow() || self.until.is_some_and(|until| Instant::now() > until) {
            return None;
        }
        let (name, began) = (round.to_string(), Instant::now());
        let log = self.logs.join(format!("{}.log", name.replace(['/', ':'], "_")));
        let running = async {
            match Box::pin(self.run_round(&name, &log)).await {
                Ok(Verdict::Failed(why)) => Err(why),
                Ok(verdict) => Ok(verdict),
                Err(error) => Err(format!("{error:#}")),
            }
        };
        let outcome = self.progress.step(&name, round.case.expected, running).await;
        let verdict = outcome.unwrap_or_else(Verdict::Failed);
        self.report(round, &verdict);
        let log = log.display().to_string();
        Some(RoundResult { round: name, verdict, seconds: began.elapsed().as_secs(), log })
    }

    /// Prints an unusual verdict and the remaining time.
    fn report(&self, round: &Round, verdict: &Verdict) {
        match verdict {
            Verdict::Passed => {}
            Verdict::NotReached => self.progress.say("        no program reached that point"),
            Verdict::Failed(why) => self.progress.say(&format!("        {why}")),
        }
        let mut remaining = self.remaining.lock().unwrap_or_else(PoisonError::into_inner);
        remaining.0 = remaining.0.saturating_sub(1);
        remaining.1 = remaining.1.saturating_sub(round.case.expected);
        let side_by_side = u32::try_from(self.side_by_side).unwrap_or(1);
        let left = seconds(remaining.1 / side_by_side);
        self.progress.say(&format!("        {} rounds to go, about {left}", remaining.0));
    }

    /// Runs this program again in the control namespace for one round. The inner process ends when its stdin is closed.
    async fn run_round(&self, name: &str, log: &std::path::Path) -> Result<Verdict> {
        let program = std::env::current_exe().context("finding this program")?;
        let args = ["soak", "--inside", &self.prefix, "--only", name];
        let mut inside = Command::from(self.kube.inside(program, args));
        let log = std::fs::File::create(log).context("making the round's log")?;
        inside.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).kill_on_drop(true);
        // Ctrl-C shall reach only this process, which then cancels the rounds.
        inside.process_group(0);
        let mut child = inside.spawn().context("`ip` could not be started")?;
        let input = child.stdin.take();
        let mut stop = self.stop.clone();
        let cancelled = async move {
            let _cancelled = stop.wait_for(|stop| *stop).await.is_ok();
            drop(input);
            tokio::time::sleep(GRACE).await;
        };
        let ended = async {
            let output = tokio::time::timeout(LIMIT + GRACE, child.wait_with_output()).await;
            output.context("the round did not end")?.context("waiting for the round")
        };
        let output = tokio::select! {
            output = ended => output?,
            () = cancelled => anyhow::bail!("cancelled, and the round did not end"),
        };
        serde_json::from_slice(&output.stdout)
            .context("the round ended without a verdict; see its log")
    }

    /// Deletes the namespaces of rounds that were killed.
    async fn tidy(&self) -> Result<()> {
        let kubectl = self.kube.kubectl();
        let all = kubectl.run(&["get", "namespaces", "-o", "name"]).await?;
        let ours = format!("namespace/t-{}-", self.prefix);
        for namespace in all.lines().filter(|name| name.starts_with(&ours)) {
            kubectl.run(&["delete", "--wait=false", "--ignore-not-found", namespace]).await?;
        }
        Ok(())
    }
}
