//! What a run has left out because the machine does not allow it.

use std::fmt;

use xtask_start::machine::{Machine, Need};

/// The last lines of a run.
#[derive(Default)]
pub(super) struct LeftOut {
    lines: Vec<String>,
    pub(super) tests: usize,
}

impl LeftOut {
    /// Whether the machine allows this check. If not, the check is recorded as left out.
    pub(super) fn allows_check(&mut self, machine: &Machine, need: Need, name: &str) -> bool {
        let Some(why) = machine.obstacles.get(&need) else { return true };
        self.lines.push(format!("the check of {name}: {why}"));
        false
    }

    pub(super) fn add_tests(&mut self, count: usize, need: Need, why: &str) {
        let tests = match count {
            0 => return,
            1 => "1 test that needs".to_owned(),
            _ => format!("{count} tests that need"),
        };
        self.tests += count;
        self.lines.push(format!("{tests} {}: {why}", need.name()));
    }
}

impl fmt::Display for LeftOut {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.lines.is_empty() {
            writeln!(out, "Not run on this machine:")?;
        }
        self.lines.iter().try_for_each(|line| writeln!(out, "  {line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_says_what_did_not_run_and_why() {
        let machine = Machine { obstacles: [(Need::Node, "npm is not on PATH".into())].into() };
        let mut left_out = LeftOut::default();
        assert!(left_out.allows_check(&machine, Need::Go, "workflows"));
        left_out.add_tests(0, Need::Mounts, "this user is not root");
        assert_eq!(left_out.to_string(), "");

        assert!(!left_out.allows_check(&machine, Need::Node, "scripts"));
        left_out.add_tests(1, Need::Gcc, "gcc is not on PATH");
        left_out.add_tests(144, Need::Kubernetes, "this user is not root");
        let expected = [
            "Not run on this machine:",
            "  the check of scripts: npm is not on PATH",
            "  1 test that needs GCC: gcc is not on PATH",
            "  144 tests that need the local Kubernetes: this user is not root\n",
        ];
        assert_eq!((left_out.to_string(), left_out.tests), (expected.join("\n"), 145));
    }
}
