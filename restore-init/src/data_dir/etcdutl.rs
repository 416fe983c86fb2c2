//! Lets etcdutl create the data directory. For etcd 3.4, its etcdctl takes that place.

mod watch;

use std::path::{Path, PathBuf};

use super::child_process;
use super::member::Member;
use super::program::{self, with_pipes};
use super::workspace::Workspace;
use crate::problem::RestoreError;
use crate::stop_signals::StopSignals;

/// The remark for an etcdutl without `--bump-revision`.
const NO_BUMP: &str = "this etcdutl or etcdctl cannot bump revisions, so a client that saw revisions later than the backup's \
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
    /// Reads the version and the flags of the program.
    pub(crate) async fn at(program: PathBuf) -> Result<Self, RestoreError> {
        let (version, help) = tokio::try_join!(
            program::output(&program, &["version"]),
            program::output(&program, &["snapshot", "restore", "--help"])
        )
        .map_err(|what| no_etcdutl(&program, &what))?;
        let of_etcdctl = program::version(&version, "etcdctl version: ");
        if of_etcdctl.as_deref().is_some_and(|version| !is_3_4(version)) {
            return Err(no_etcdutl(&program, "etcdctl is only used for etcd 3.4"));
        }
        let version = program::version(&version, "etcdutl version: ").or(of_etcdctl);
        let version =
            version.ok_or_else(|| no_etcdutl(&program, "it does not report its version"))?;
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
        watch::run(child, &workspace.database(), size, signals).await
    }
}

pub(crate) fn is_3_4(version: &str) -> bool {
    version.starts_with("3.4.")
}

fn no_etcdutl(program: &Path, what: &str) -> RestoreError {
    let shown = program.display();
    RestoreError::NoEtcdutl(format!(
        "{shown} cannot be used ({what}): run this in the image of the etcd version that you want, or pass its \
         etcdutl with --etcdutl"
    ))
}
