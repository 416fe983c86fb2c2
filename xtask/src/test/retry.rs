//! Decides which failed tests get a second try: only those that missed a deadline, which a busy machine can cause.
//! Wrong data or a failed write is a fault even if it does not happen again.

use std::io::Write;
use std::path::Path;

use ::tests::scenario::FAILED_WRITE;
use anyhow::{Context, Result};
use testbed::DEADLINE;

use super::report::{Report, Test};

/// These scenarios show that a cluster makes progress after a fault, so a missed deadline is a fault too.
const NEVER: [&str; 7] = [
    "healing::a_cluster_is_healed",
    "hibernation::ten_hibernations",
    "nodes::",
    "operator::killed_at_ten",
    "operator::killed_while_a_cluster_hibernates",
    "partition::",
    "resize::seven_to_one",
];

/// The filter of the failed tests. `None` if there is none, or if any of them must not be retried.
pub(super) fn filter(report: &Report) -> Option<String> {
    let failed: Vec<&Test> = report.failures().collect();
    if failed.is_empty() || !failed.iter().all(|test| may_be_retried(test)) {
        return None;
    }
    let one = |test: &&Test| format!("(binary_id(={}) and test(={}))", test.binary, test.name);
    Some(failed.iter().map(one).collect::<Vec<_>>().join(" or "))
}

fn may_be_retried(test: &Test) -> bool {
    let is_never_retried = NEVER.iter().any(|start| test.name.starts_with(start));
    // The scenario may have run out of time before it asked its writer for the result.
    let has_failed_write = test.stderr.contains(FAILED_WRITE);
    let is_late = test.reason().is_some_and(|reason| reason.contains(DEADLINE));
    is_late && !is_never_retried && !has_failed_write
}

/// Adds the test to the file of all retries on this machine, and returns how often it is in there.
pub(super) fn count(file: &Path, test: &Test) -> Result<usize> {
    let what = || format!("counting retries in {}", file.display());
    let line = format!("{} {}", test.binary, test.name);
    let opened = std::fs::File::options().create(true).append(true).open(file);
    opened.and_then(|mut file| writeln!(file, "{line}")).with_context(what)?;
    let all = std::fs::read_to_string(file).with_context(what)?;
    Ok(all.lines().filter(|earlier| *earlier == line).count())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::report::tests::report;

    fn failed(name: &str, reason: &str, output: &str) -> String {
        format!(
            r#"<testcase name="{name}" classname="kv"><failure type="test failure">{reason}</failure>
            <system-err>{output}</system-err></testcase>"#
        )
    }

    #[test]
    fn only_the_tests_that_missed_a_deadline_are_retried() {
        let cases = failed("late", DEADLINE, "") + r#"<testcase name="fine" classname="kv"/>"#;
        assert_eq!(filter(&report(&cases)).unwrap(), "(binary_id(=kv) and test(=late))");
    }

    #[test]
    fn a_lost_key_is_not_retried_even_if_the_output_mentions_a_deadline() {
        let lost = failed("lost", "a key is missing", DEADLINE);
        assert_eq!(filter(&report(&lost)), None);
        assert_eq!(filter(&report(&(lost + &failed("late", DEADLINE, "")))), None);
    }

    #[test]
    fn a_deadline_after_a_failed_write_is_not_retried() {
        assert_eq!(filter(&report(&failed("late", DEADLINE, FAILED_WRITE))), None);
    }

    #[test]
    fn a_scenario_about_progress_is_not_retried() {
        assert_eq!(filter(&report(&failed("nodes::reboot", DEADLINE, ""))), None);
    }

    #[test]
    fn retries_are_counted_across_runs() {
        let folder = tempfile::tempdir().unwrap();
        let report = report(&(failed("one", DEADLINE, "") + &failed("two", DEADLINE, "")));
        let run = || -> Vec<usize> {
            report.failures().map(|test| count(&folder.path().join("it"), test).unwrap()).collect()
        };
        assert_eq!(run(), [1, 1]);
        assert_eq!(run(), [2, 2]);
    }
}
