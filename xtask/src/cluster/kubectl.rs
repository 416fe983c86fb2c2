//! Runs kubectl, with a context or with that of the environment.

use std::time::Duration;

use ::tests::command::{command, run_with_input};
use anyhow::Result;

/// Time limit of one command. Applying a kustomization takes the longest.
const LIMIT: Duration = Duration::from_mins(2);

/// kubectl for one Kubernetes.
#[derive(Clone, Debug)]
pub(crate) struct Kubectl {
    context: Option<String>,
}

impl Kubectl {
    pub(crate) fn new(context: Option<&str>) -> Self {
        Self { context: context.map(str::to_owned) }
    }

    /// Runs `kubectl etcd` and returns its stdout.
    pub(crate) async fn plugin(&self, namespace: &str, args: &[&str]) -> Result<String> {
        let context = self.context.iter().flat_map(|context| ["--context", context]);
        ::tests::plugin::run(namespace, &context.chain(args.iter().copied()).collect::<Vec<_>>())
            .await
    }

    /// Runs kubectl and returns its stdout.
    pub(crate) async fn run(&self, args: &[&str]) -> Result<String> {
        self.run_with_input(args, "").await
    }

    /// As [`Kubectl::run`], with `input` on stdin.
    pub(crate) async fn run_with_input(&self, args: &[&str], input: &str) -> Result<String> {
        let mut kubectl = command("kubectl");
        if let Some(context) = &self.context {
            kubectl.args(["--context", context]);
        }
        Ok(run_with_input(kubectl.args(args), input, LIMIT).await?)
    }
}
