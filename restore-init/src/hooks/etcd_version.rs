//! Finds the version of etcd in an image, before a member gets that image.
//!
//! `etcd --version` prints `etcd Version: 3.6.16` in its first line. The operator does not read the logs, so the
//! version becomes the termination message.

use std::{fs, path::PathBuf, process::Command, process::ExitCode};

use anyhow::{Context, ensure};

const LABEL: &str = "etcd Version:";

#[derive(Debug, clap::Args)]
pub(crate) struct EtcdVersionArgs {
    /// The path of etcd
    #[arg(long, value_name = "FILE", default_value = "/usr/local/bin/etcd")]
    pub program: PathBuf,

    /// The file for the container's termination message
    #[arg(long, value_name = "FILE", default_value = "/dev/termination-log")]
    pub termination_log: PathBuf,
}

/// Writes the version or the error into the termination message.
pub(crate) fn run(args: &EtcdVersionArgs) -> ExitCode {
    let (message, code) = match read_version(args) {
        Ok(version) => (version, ExitCode::SUCCESS),
        Err(error) => (format!("{error:#}"), ExitCode::FAILURE),
    };
    eprintln!("{message}");
    match fs::write(&args.termination_log, message) {
        Ok(()) => code,
        Err(error) => {
            eprintln!("the termination message could not be written: {error}");
            ExitCode::FAILURE
        }
    }
}

fn read_version(args: &EtcdVersionArgs) -> anyhow::Result<String> {
    let program = args.program.display();
    let answer = Command::new(&args.program).arg("--version").output();
    let answer = answer.with_context(|| format!("starting {program}"))?;
    ensure!(answer.status.success(), "{program} --version exited with {}", answer.status);
    let text = String::from_utf8_lossy(&answer.stdout);
    version(&text).with_context(|| format!("{program} --version printed no version: {text}"))
}

fn version(text: &str) -> Option<String> {
    let line = text.lines().find_map(|line| line.trim().strip_prefix(LABEL))?;
    Some(line.trim().to_owned()).filter(|version| !version.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_what_stands_behind_its_label() {
        let all = "etcd Version: 3.6.16\nGit SHA: abc\nGo Version: go1.26\n";
        assert_eq!(version(all).as_deref(), Some("3.6.16"));
        assert_eq!(version("etcd Version:\n"), None);
        assert_eq!(version("Go Version: go1.26\n"), None);
    }

    #[test]
    fn an_error_becomes_the_termination_message() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let message_of = |program: &str| {
            let args = EtcdVersionArgs { program: program.into(), termination_log: log.clone() };
            let ended = run(&args);
            (ended, fs::read_to_string(&log).unwrap())
        };
        let (ended, message) = message_of("/bin/false");
        assert!(ended != ExitCode::SUCCESS && message.contains("exited with"), "{message}");
        assert!(message_of("/there/is/none").1.contains("starting /there/is/none"));
    }
}
