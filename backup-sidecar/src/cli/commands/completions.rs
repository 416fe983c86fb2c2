//! `completions`: prints a completion script for a shell.

use std::io::Write;

#[derive(Debug, clap::Args)]
pub(crate) struct CompletionsArgs {
    /// Load the script with `source <(etcd-backup-sidecar completions bash)`
    pub shell: clap_complete::Shell,
}

pub(super) fn run(args: &CompletionsArgs, mut command: clap::Command) -> anyhow::Result<()> {
    // The generator panics if it cannot write.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, env!("CARGO_BIN_NAME"), &mut script);
    Ok(std::io::stdout().write_all(&script)?)
}
