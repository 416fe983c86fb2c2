//! Drives the Go program in `tests/programs/robustness`, whose `main.go` describes the commands.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use api::names::labels;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde::Deserialize;
use serde_json::json;
use tempfile::TempDir;
use tests::command::command;
use tests::localkube::programs;
use tests::progress::Progress;
use tests::scenario::{Sandbox, TestCluster, ip_of, is_ready, node_of, within};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};

/// The program's own limits for a command add up to less.
const ANSWER_LIMIT: Duration = Duration::from_mins(7);
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Checker {
    process: Child,
    commands: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
}

/// The revisions that a step has written.
#[derive(Deserialize)]
pub(super) struct Written {
    pub(super) name: String,
    pub(super) first: i64,
    pub(super) last: i64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    error: Option<String>,
    #[serde(default)]
    steps: Vec<Written>,
}

impl Checker {
    /// The program logs to the scenario's standard error.
    pub(super) async fn start(members: &MemberFile) -> Result<Self> {
        let program = Box::pin(programs::robustness(&Progress::Silent)).await;
        let mut program =
            command(program.context("build it with `cargo xtask test --stage programs`")?);
        program.arg(members.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = program.spawn().context("starting the robustness test")?;
        let commands = process.stdin.take().context("it has no standard input")?;
        let answers = process.stdout.take().context("it has no standard output")?;
        Ok(Self { process, commands, answers: BufReader::new(answers).lines() })
    }

    /// Begins a step, which must get enough traffic of its own. It returns during a burst of requests.
    pub(super) async fn step(&mut self, sandbox: &Sandbox, name: &str) -> Result<()> {
        self.ask(&format!("step {name}")).await?;
        sandbox.say(&format!("== {name}"));
        Ok(())
    }

    /// Stops the traffic. The history must pass, and must fail with serializable reads.
    pub(super) async fn check(&mut self) -> Result<Vec<Written>> {
        let steps = self.ask("check").await?;
        ensure!(!steps.is_empty(), "the robustness test has checked no step");
        Ok(steps)
    }

    /// Compares all keys of the etcd at this address with the model's state at this revision.
    pub(super) async fn compare(&mut self, revision: i64, address: &str) -> Result<()> {
        self.ask(&format!("compare {revision} {address}")).await.map(drop)
    }

    async fn ask(&mut self, request: &str) -> Result<Vec<Written>> {
        let what = format!("the robustness test's command `{request}`");
        let exchange = async {
            self.commands.write_all(format!("{request}\n").as_bytes()).await?;
            let Some(line) = self.answers.next_line().await? else {
                bail!("the program has exited with {}", self.process.wait().await?);
            };
            anyhow::Ok(serde_json::from_str::<Answer>(&line)?)
        };
        let answer = within(&what, ANSWER_LIMIT, exchange).await?.with_context(|| what.clone())?;
        match answer.error {
            Some(error) => bail!("{what}: {error}"),
            None => Ok(answer.steps),
        }
    }
}

/// The file from which the program learns the members.
pub(super) struct MemberFile {
    folder: TempDir,
    /// The UIDs of pods that have been Ready, which a learner is not. They keep their clients during a fault.
    voters: BTreeSet<Option<String>>,
}

impl MemberFile {
    pub(super) fn new() -> Result<Self> {
        Ok(Self { folder: tempfile::tempdir()?, voters: BTreeSet::new() })
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("members.json")
    }

    pub(super) async fn update(&mut self, cluster: &TestCluster) -> Result<()> {
        let mut members = Vec::new();
        for pod in cluster.pods().await? {
            let component = pod.labels().get(labels::COMPONENT).map(String::as_str);
            if component == Some(labels::COMPONENT_MEMBER) && is_ready(&pod) {
                self.voters.insert(pod.uid());
            }
            // A pod that has terminated may have lost its address.
            if self.voters.contains(&pod.uid())
                && let Ok(address) = address(&pod)
            {
                members.push(json!({"address": address, "netns": node_of(&pod)?.netns()}));
            }
        }
        let draft = self.folder.path().join("draft");
        std::fs::write(&draft, serde_json::to_vec(&members)?)?;
        Ok(std::fs::rename(draft, self.path())?)
    }

    /// If updates keep failing, the clients stay with members that have left, and a step gets too little traffic.
    pub(super) async fn keep_updated(&mut self, sandbox: &Sandbox, cluster: &TestCluster) -> ! {
        loop {
            tokio::time::sleep(UPDATE_INTERVAL).await;
            if let Err(error) = Box::pin(self.update(cluster)).await {
                sandbox.say(&format!("the clients keep their members: {error:#}"));
            }
        }
    }
}

/// The IP address and the client port of a member.
pub(super) fn address(pod: &Pod) -> Result<String> {
    Ok(format!("{}:{}", ip_of(pod)?, api::names::ports::CLIENT))
}
