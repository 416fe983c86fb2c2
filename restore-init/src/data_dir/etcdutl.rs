//! Runs the etcdutl of the image, which creates the data directory.

mod watch;

use std::{
    env,
    ffi::OsStr,
    path::{Path, PathBuf},
    process::{Output, Stdio},
    time::Duration,
};

use tokio::{process::Command, time::timeout};

use super::child_process;
use super::member::Member;
use super::workspace::Workspace;
use crate::problem::RestoreError;
use crate::stop_signals::StopSignals;

/// The path in the images of etcd.
const DEFAULT_PATH: &str = "/usr/local/bin/etcdutl";
/// Timeout for `version` and `--help`.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The remark for an etcdutl without `--bump-revision`.
const NO_BUMP: &str = "this etcdutl cannot bump revisions, so a client that saw revisions later than the backup's \
                       will miss changes; restart all clients that watch this etcd";

/// The number that is added to the revisions, and a remark for users.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Bump {
    pub by: Option<u64>,
    pub remark: Option<&'static str>,
}

#[derive(Debug)]
pub(crate) struct Etcdutl {
    program: PathBuf,
    pub version: String,
    can_bump_revision: bool,
}

impl Etcdutl {
    /// Finds the program, unless its path is given, and reads its version and its flags.
    pub(crate) async fn find(named: Option<&Path>) -> Result<Self, RestoreError> {
        let program = locate(named);
        let (version, help) = tokio::try_join!(
            run_for_output(&program, &["version"]),
            run_for_output(&program, &["snapshot", "restore", "--help"])
        )?;
        let version = version.lines().find_map(|line| line.strip_prefix("etcdutl version: "));
        let unknown = || no_etcdutl(&program, "it does not report its version");
        let version = version.ok_or_else(unknown)?.trim().to_owned();
        let can_bump_revision =
            help.contains("--bump-revision") && help.contains("--mark-compacted");
        Ok(Self { program, version, can_bump_revision })
    }

    /// Whether and how far this etcdutl can raise the revisions.
    pub(crate) fn bump(&self, wanted: Option<u64>) -> Bump {
        match wanted {
            Some(_) if !self.can_bump_revision => Bump { by: None, remark: Some(NO_BUMP) },
            by => Bump { by, remark: None },
        }
    }

    /// Restores the snapshot in the workspace into a data directory there.
    pub(super) async fn restore(
        &self,
        member: &Member,
        workspace: &Workspace,
        bump: Option<u64>,
        size: u64,
        signals: &mut StopSignals,
    ) -> Result<(), RestoreError> {
        let starting = || RestoreError::disk(format!("starting {}", self.program.display()));
        let mut command = child_process::command(&self.program).map_err(starting())?;
        command.args(["snapshot", "restore"]).arg(workspace.snapshot());
        command.arg("--data-dir").arg(workspace.data());
        for (flag, value) in [
            ("--name", &member.name),
            ("--initial-cluster", &member.cluster),
            ("--initial-cluster-token", &member.token),
            ("--initial-advertise-peer-urls", &member.peer_urls),
        ] {
            command.arg(format!("{flag}={value}"));
        }
        if let Some(bump) = bump {
            command.arg(format!("--bump-revision={bump}")).arg("--mark-compacted");
        }
        let child = with_pipes(&mut command).spawn().map_err(starting())?;
        let database = workspace.data().join("member").join("snap").join("db");
        watch::run(child, &database, size, signals).await
    }
}

/// The path of etcdutl, unless it is given.
pub(crate) fn locate(named: Option<&Path>) -> PathBuf {
    let found = || on_path(env::var_os("PATH").as_deref()).unwrap_or(DEFAULT_PATH.into());
    named.map_or_else(found, Path::to_owned)
}

async fn run_for_output(program: &Path, args: &[&str]) -> Result<String, RestoreError> {
    let mut command = Command::new(program);
    let answer = timeout(TIMEOUT, with_pipes(command.args(args)).output()).await;
    let answer = answer.map_err(|_| no_etcdutl(program, "it does not respond"))?;
    match answer {
        Ok(Output { status, stdout, .. }) if status.success() => {
            Ok(String::from_utf8_lossy(&stdout).into_owned())
        }
        Ok(Output { status, .. }) => {
            Err(no_etcdutl(program, format!("{args:?} exited with {status}")))
        }
        Err(error) => Err(no_etcdutl(program, error)),
    }
}

fn with_pipes(command: &mut Command) -> &mut Command {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true)
}

fn no_etcdutl(program: &Path, what: impl std::fmt::Display) -> RestoreError {
    let shown = program.display();
    RestoreError::NoEtcdutl(format!(
        "{shown} cannot be used ({what}): run this in the image of the etcd version that you want, or pass its \
         etcdutl with --etcdutl"
    ))
}

fn on_path(path: Option<&OsStr>) -> Option<PathBuf> {
    env::split_paths(path?).map(|folder| folder.join("etcdutl")).find(|program| program.is_file())
}
