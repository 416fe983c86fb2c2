//! Runs `etcdctl`.

use std::process::{Command, Stdio};

use crate::programs::Version;

impl Version {
    /// Runs this version's `etcdctl`, which must succeed, and returns its output.
    #[track_caller]
    pub fn etcdctl(self, endpoints: &str, words: &[&str]) -> String {
        let output = self.etcdctl_command(endpoints, words).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "etcdctl {words:?}: {errors}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// The command of [`Self::etcdctl`], for calls that may fail, need input or keep running.
    pub fn etcdctl_command(self, endpoints: &str, words: &[&str]) -> Command {
        let mut command = Command::new(self.program("etcdctl"));
        command.args(["--endpoints", endpoints]).args(words).stdin(Stdio::null());
        command
    }
}
