//! Runs commands with only the CPU time that the local Kubernetes and its scenarios leave.
//!
//! `nice` is not enough: the kernel first divides the CPUs among control groups and sessions, and the nodes and daemons
//! have their own.

use std::path::PathBuf;

use tokio::process::Command;

use super::cgroup;
use super::error::Error;
use crate::command::command;

const GROUP: &str = "spare-cpu-of-tests";

/// A control group with the lowest share of the CPUs. It is removed when this is dropped.
pub struct SpareCpu(Option<PathBuf>);

impl SpareCpu {
    /// Makes the group. The local Kubernetes must be up.
    pub fn reserve() -> Result<Self, Error> {
        cgroup::make_with_lowest_share(GROUP).map(Self)
    }

    /// The same command, in this group. On a machine without a CPU controller, it only gets the lowest priority.
    pub fn limit(&self, original: &Command) -> Command {
        let original = original.as_std();
        let mut limited = command("nice");
        limited.arg("--adjustment=19");
        if let Some(group) = &self.0 {
            limited.args(["sh", "-c", r#"echo $$ >"$0" && exec "$@""#]);
            limited.arg(group.join("cgroup.procs"));
        }
        limited.arg(original.get_program()).args(original.get_args());
        for (name, value) in original.get_envs() {
            match value {
                Some(value) => limited.env(name, value),
                None => limited.env_remove(name),
            };
        }
        if let Some(folder) = original.get_current_dir() {
            limited.current_dir(folder);
        }
        limited
    }
}

impl Drop for SpareCpu {
    fn drop(&mut self) {
        if let Some(group) = &self.0 {
            // A group that stays is empty, and the next run uses it again.
            std::fs::remove_dir(group).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::command::run;

    #[tokio::test]
    #[ignore = "needs nice"]
    async fn a_command_joins_the_group_and_keeps_its_folder_and_variables() {
        let folder = tempfile::tempdir().unwrap();
        let mut original = command("sh");
        original.args(["-c", r#"[ "$(cat cgroup.procs)" = $$ ] && echo "$SET,$HOME,$(nice)""#]);
        original.current_dir(&folder).env("SET", "a b").env_remove("HOME");
        let spare = SpareCpu(Some(folder.path().to_owned()));
        let mut limited = spare.limit(&original);
        assert_eq!(run(&mut limited, Duration::from_mins(1)).await.unwrap(), "a b,,19\n");
    }
}
