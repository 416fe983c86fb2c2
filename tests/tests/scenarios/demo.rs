//! `cargo xtask demo --tls` as users run it. The demo kills the operator in `etcd-operator`, so this
//! scenario runs alone (`.config/nextest.toml`).

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use tests::command::{command, run};
use tests::scenario::{Sandbox, XTASK};

/// Less than nextest's limit, so that a demo that hangs fails with this test's own error.
const LIMIT: Duration = Duration::from_mins(9);

const STEPS: [&str; 25] = [
    "install the operator",
    "start an S3 server",
    "create a cluster of three",
    "begin to write keys",
    "see that it is backed up",
    "kill the leader",
    "grow to five, kill the operator meanwhile",
    "shrink to three",
    "read every key back and compare",
    "delete a prefix by mistake",
    "find the moment in the change log",
    "put back only those keys",
    "or roll the whole cluster back, in place",
    "kill all three members with their data",
    "the operator brings the data back by itself",
    "compare it with what was there",
    "kill two of three with their data",
    "the survivor is saved, the cluster comes back",
    "compare it with what was acknowledged",
    "a cluster with TLS: encrypt, copy to a second bucket, and drill",
    "write down one command, and test the escrow key",
    "delete the whole namespace",
    "that command brings the cluster back",
    "a client's old certificate still works",
    "delete it all",
];

#[derive(Debug, Deserialize)]
struct Row {
    step: String,
    result: String,
}

/// The sandbox deploys the operator first. The demo would remove an operator that it has deployed itself.
#[tokio::test]
#[ignore = "runs with --all"]
async fn the_demo_does_every_step_and_ends_with_its_table() -> Result<()> {
    Sandbox::run("demo", async |sandbox| {
        let program = std::env::var_os(XTASK).with_context(|| {
            format!("{XTASK} is not set: run this by `cargo xtask test` or `cargo xtask kube exec`")
        })?;
        let mut demo = command(program);
        let output = run(demo.args(["demo", "--inside", "--tls"]), LIMIT).await?;
        let rows: Vec<Row> = serde_json::from_str(&output).with_context(|| output.clone())?;
        for row in &rows {
            sandbox.say(&format!("{}: {}", row.step, row.result));
        }
        let steps: Vec<&str> = rows.iter().map(|row| row.step.as_str()).collect();
        ensure!(steps == STEPS, "the steps were {steps:?}");
        let has_result = |step: &str, words: &str| {
            rows.iter().any(|row| row.step == step && row.result.contains(words))
        };
        ensure!(has_result("read every key back and compare", "none is changed"), "{rows:?}");
        ensure!(has_result("delete it all", "was there before and stays"), "{rows:?}");
        Ok(())
    })
    .await
}
