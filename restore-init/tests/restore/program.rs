//! The program under test, as an init container runs it.

use std::{
    ffi::OsStr,
    path::Path,
    process::{Output, Stdio},
};

use api::init_protocol::restore_report::RestoreReport;
use tempfile::NamedTempFile;
use testbed::{programs::Version, within};
use tokio::process::{Child, Command};

use crate::{backup::Stored, original::Target};

/// `PATH`, with the programs of this version first.
pub(crate) fn path_with(version: Version) -> String {
    let etcd = version.program("etcd");
    format!("{}:{}", etcd.parent().unwrap().display(), std::env::var("PATH").unwrap())
}

/// The arguments of a run.
pub(crate) struct Program {
    command: Command,
    termination_log: NamedTempFile,
}

/// The result of a run.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    /// The report in the termination message, which is the same as on standard output.
    pub(crate) report: Option<RestoreReport>,
    /// The seconds for which it waited, by cause.
    pub(crate) waited: serde_json::Value,
    pub(crate) stderr: String,
}

impl Program {
    /// Restores the newest backup of this store, with the programs of this version on `PATH`.
    pub(crate) fn new(backup: &Stored, target: &Target, version: Version) -> Self {
        Self::from(&backup.url(), target, version).args(["--namespace=orchard", "--cluster=quince"])
    }

    /// Like [`Self::new`], with any URL and without `--namespace` and `--cluster`.
    pub(crate) fn from(url: &str, target: &Target, version: Version) -> Self {
        let name = format!("--name={}", target.place.name);
        let url_of_peers = format!("--initial-advertise-peer-urls={}", target.place.peer_url);
        Self::for_anybody(url, target, version).args([name, url_of_peers])
    }

    /// Like [`Self::from`], through any etcdutl.
    pub(crate) fn with_etcdutl(url: &str, target: &Target, etcdutl: &Path) -> Self {
        Self::from(url, target, Version::V3_6).through(Some(etcdutl))
    }

    /// Runs the program without root's right to ignore permissions.
    pub(crate) fn unprivileged(self) -> Self {
        let inner = self.command.as_std();
        let mut command = Command::new("/usr/bin/setpriv");
        command.arg("--bounding-set=-dac_override,-dac_read_search");
        command.arg(inner.get_program()).args(inner.get_args());
        command.envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.kill_on_drop(true);
        Self { command, ..self }
    }

    /// Passes `--etcdutl`.
    pub(crate) fn through(self, etcdutl: Option<&Path>) -> Self {
        self.args(etcdutl.map(|path| format!("--etcdutl={}", path.display())))
    }

    /// Makes this the only folder on `PATH`.
    pub(crate) fn only_with(self, folder: &Path) -> Self {
        self.env("PATH", folder.to_str().unwrap())
    }

    /// Like [`Self::from`], without the flags for the member's name and peer URL.
    pub(crate) fn for_anybody(url: &str, target: &Target, version: Version) -> Self {
        // The termination log is outside the target's folder, because tests check that the folder is empty after a
        // failure.
        let termination_log = NamedTempFile::new().unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-restore-init"));
        command.args(["run", "--from", url, "--json"]);
        command.arg("--data-dir").arg(target.data_dir());
        command.env("PATH", path_with(version));
        command.arg("--termination-log").arg(termination_log.path());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.kill_on_drop(true);
        Self { command, termination_log }
    }

    /// Runs the program without `--json` and returns standard output and standard error.
    pub(crate) async fn output_texts(mut self) -> [String; 2] {
        let words: Vec<_> = self.command.as_std().get_args().map(OsStr::to_owned).collect();
        let mut command = Command::new(self.command.as_std().get_program());
        command.envs(
            self.command.as_std().get_envs().filter_map(|(name, value)| Some((name, value?))),
        );
        command.args(words.iter().filter(|word| *word != "--json")).stdin(Stdio::null());
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        self.command = command;
        let child = self.start();
        let output = within("the program exits", child.wait_with_output()).await.unwrap();
        let [output_text, wrong] =
            [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
        assert!(output.status.success(), "{output_text}{wrong}");
        [output_text, wrong]
    }

    pub(crate) fn args<S: AsRef<OsStr>>(mut self, args: impl IntoIterator<Item = S>) -> Self {
        self.command.args(args);
        self
    }

    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        self.command.env(name, value);
        self
    }

    pub(crate) fn envs(mut self, variables: &[(&str, &str)]) -> Self {
        self.command.envs(variables.iter().copied());
        self
    }

    /// The program aborts at the fault point with this name.
    pub(crate) fn dying_at(self, stage: &str) -> Self {
        self.env("ETCD_FAULT_POINT", stage)
    }

    pub(crate) fn start(&mut self) -> Child {
        self.command.spawn().unwrap()
    }

    pub(crate) async fn end(&self, child: Child) -> Ended {
        let output = within("the program exits", child.wait_with_output()).await.unwrap();
        let message = std::fs::read_to_string(self.termination_log.path()).unwrap();
        let Output { status, stdout, stderr } = output;
        assert_eq!(String::from_utf8(stdout).unwrap(), message);
        assert!(message.len() < 4096 && message.matches('\n').count() <= 1, "{message}");
        let report = (!message.is_empty()).then(|| serde_json::from_str(&message).unwrap());
        let waited =
            serde_json::from_str(&message).map(|mut it: serde_json::Value| it["waited"].take());
        Ended {
            code: status.code(),
            report,
            waited: waited.unwrap_or_default(),
            stderr: String::from_utf8(stderr).unwrap(),
        }
    }

    pub(crate) async fn run(mut self) -> Ended {
        let child = self.start();
        self.end(child).await
    }
}

impl Ended {
    /// The report of a successful restore.
    pub(crate) fn restored(self) -> RestoreReport {
        assert_eq!(self.code, Some(0), "{}", self.stderr);
        let report = self.report.unwrap();
        assert_eq!(report.reason, "Restored");
        report
    }

    /// The report of a failed restore, which must have this exit code and reason.
    pub(crate) fn failed(self, code: i32, reason: &str) -> RestoreReport {
        let report = self.report.unwrap_or_else(|| panic!("no report: {}", self.stderr));
        assert_eq!((self.code, report.reason.as_str()), (Some(code), reason), "{}", self.stderr);
        assert_eq!(report.retryable, code == 1, "{report:?}");
        report
    }
}
