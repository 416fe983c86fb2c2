//! Runs one round inside the local Kubernetes. The only line on stdout is the verdict; the log goes to stderr.

use std::time::Duration;

use ::tests::scenario::fault_points::FaultPoints;
use ::tests::scenario::{BackupStore, OPERATORS, Sandbox, namespaced_operator};
use anyhow::{Context, Result, bail};
use futures::FutureExt;
use tokio::io::AsyncReadExt;
use tokio::sync::{SetOnce, oneshot};

use super::environment::{Environment, TIMEOUT};
use super::kill::Kill;
use super::round::{Round, Storage};
use super::summary::Verdict;

/// Time limit of one round. Each step has its own limit, with a better error.
pub(super) const LIMIT: Duration = Duration::from_mins(12);
/// How long to wait for a kill that has not happened when the cluster is ready.
const LATE: Duration = Duration::from_secs(20);

/// Runs the round in a namespace whose name contains `namespace`, and returns the exit code.
pub(super) async fn run(round: &Round, namespace: &str) -> i32 {
    let running = tokio::time::timeout(LIMIT, Box::pin(run_round(round, namespace)));
    let outcome = tokio::select! {
        outcome = running => outcome.with_context(|| format!("the round took longer than {LIMIT:?}")).flatten(),
        () = is_cancelled() => Err(anyhow::anyhow!("cancelled")),
    };
    let (verdict, code) = match outcome {
        Ok(verdict) => (verdict, 0),
        Err(error) => (Verdict::Failed(format!("{error:#}")), 1),
    };
    println!("{}", serde_json::to_string(&verdict).unwrap_or_default());
    code
}

/// Waits for the end of the input, which the starting process closes, or for Ctrl-C.
async fn is_cancelled() {
    let mut rest = Vec::new();
    let mut input = tokio::io::stdin();
    tokio::select! {
        _ = input.read_to_end(&mut rest) => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

async fn run_round(round: &Round, namespace: &str) -> Result<Verdict> {
    let points = FaultPoints::listen().await?;
    let mut verdict = Verdict::NotReached;
    let in_sandbox = async |sandbox: &Sandbox| {
        sandbox.say(&format!("{round} in {}", sandbox.namespace()));
        let store = match round.storage {
            Storage::Volume => BackupStore::Volume,
            Storage::Bucket => BackupStore::bucket(sandbox).await?,
        };
        let env = Environment {
            sandbox,
            store: &store,
            points: &points,
            kill: &round.kill,
            killed: SetOnce::new(),
        };
        env.deploy_operator(round.kill.needs_previous_release()).await?;
        verdict = Box::pin(run_case(round, &env)).await?;
        Ok(())
    };
    Box::pin(Sandbox::run_without_operator(namespace, in_sandbox)).await?;
    Ok(verdict)
}

/// Runs the case. If a program was killed, it has to be back and the cluster has to be ready.
async fn run_case(round: &Round, env: &Environment<'_>) -> Result<Verdict> {
    if round.kill == Kill::None {
        return (round.case.run)(env).await.map(|_| Verdict::Passed);
    }
    let (running, ended) = oneshot::channel::<()>();
    let case = async {
        let outcome = (round.case.run)(env).await;
        drop(running);
        outcome
    };
    let kill = async {
        tokio::select! {
            Some(hit) = env.points.hit() => Box::pin(env.complete_kill(&hit)).await,
            () = ended.then(|_| tokio::time::sleep(LATE)) => Ok(()),
        }
    };
    let ((cluster, size), ()) = tokio::try_join!(case, kill)?;
    if !env.killed.initialized() {
        env.sandbox
            .say(&format!("no program reached that point; reached were {}", env.points.passed()));
        return Ok(Verdict::NotReached);
    }
    if env.kills_the_operator() {
        namespaced_operator::wait_ready(env.sandbox)
            .await
            .context("the operator is not ready again")?;
        was_restarted(env).await?;
    }
    cluster.ready_within(size, TIMEOUT).await?;
    Ok(Verdict::Passed)
}

/// Checks that the operator was restarted, so that no round passes without its kill.
async fn was_restarted(env: &Environment<'_>) -> Result<()> {
    let args = ["get", "pods", "-l", OPERATORS, "-o", RESTARTS];
    let restarts = env.sandbox.kubectl(&args, "").await?;
    if restarts.trim() == "0" {
        bail!("the operator was to be killed and has not restarted");
    }
    Ok(())
}

const RESTARTS: &str = "jsonpath={.items[0].status.containerStatuses[0].restartCount}";
