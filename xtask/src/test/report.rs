//! Reads nextest's `JUnit` file: how many tests passed, which were the slowest, and which were flaky.

use std::fmt;
use std::path::Path;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde::de::IgnoredAny;

const SLOWEST: usize = 10;

/// The tests of one run of nextest, the slowest first.
pub(super) struct Report(Vec<Test>);

#[derive(Deserialize)]
struct Suites {
    #[serde(default)]
    testsuite: Vec<Suite>,
}

#[derive(Deserialize)]
struct Suite {
    #[serde(default)]
    testcase: Vec<Test>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Test {
    #[serde(rename = "@classname")]
    binary: String,
    #[serde(rename = "@name")]
    name: String,
    #[serde(rename = "@time", default)]
    seconds: f64,
    skipped: Option<IgnoredAny>,
    failure: Option<IgnoredAny>,
    error: Option<IgnoredAny>,
    /// The failed attempts of a test that passed in the end.
    #[serde(default)]
    flaky_failure: Vec<IgnoredAny>,
    #[serde(default)]
    flaky_error: Vec<IgnoredAny>,
}

impl Report {
    pub(super) fn read(file: &Path) -> Result<Self> {
        let what = || format!("reading {}", file.display());
        Self::parse(&std::fs::read_to_string(file).with_context(what)?).with_context(what)
    }

    fn parse(xml: &str) -> Result<Self> {
        let suites: Suites = quick_xml::de::from_str(xml)?;
        let tests = suites.testsuite.into_iter().flat_map(|suite| suite.testcase);
        let mut tests: Vec<Test> = tests.filter(|test| test.skipped.is_none()).collect();
        tests.sort_by(|a, b| b.seconds.total_cmp(&a.seconds));
        Ok(Self(tests))
    }

    pub(super) fn passed(&self) -> usize {
        self.0.len() - self.failed()
    }

    pub(super) fn failed(&self) -> usize {
        self.0.iter().filter(|test| test.failure.is_some() || test.error.is_some()).count()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "Slowest tests:")?;
        for test in self.0.iter().take(SLOWEST) {
            writeln!(out, "{:8.1} s  {} {}", test.seconds, test.binary, test.name)?;
        }
        let is_flaky = |test: &&Test| test.flaky_failure.len() + test.flaky_error.len() > 0;
        let flaky: Vec<&Test> = self.0.iter().filter(is_flaky).collect();
        write!(out, "Flaky tests, which passed only on a retry: {}", flaky.len())?;
        flaky.iter().try_for_each(|test| write!(out, "\n    {} {}", test.binary, test.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(cases: &str) -> Report {
        let suite = format!(r#"<testsuite name="kv">{cases}</testsuite>"#);
        Report::parse(&format!(r#"<?xml version="1.0"?><testsuites>{suite}</testsuites>"#)).unwrap()
    }

    #[test]
    fn a_test_that_fails_twice_is_failed_and_one_that_fails_once_is_flaky() {
        let report = report(
            r#"<testcase name="quick" classname="kv" time="0.04"/>
            <testcase name="retried" classname="kv" time="2.5">
                <flakyFailure type="test failure">a &lt; b<system-out>text</system-out></flakyFailure>
            </testcase>
            <testcase name="broken" classname="kv" time="61">
                <failure type="test failure">why</failure><rerunFailure/><system-err/>
            </testcase>
            <testcase name="ignored" classname="kv"><skipped/></testcase>"#,
        );
        assert_eq!((report.passed(), report.failed()), (2, 1));
        let expected = [
            "Slowest tests:",
            "    61.0 s  kv broken",
            "     2.5 s  kv retried",
            "     0.0 s  kv quick",
            "Flaky tests, which passed only on a retry: 1",
            "    kv retried",
        ];
        assert_eq!(report.to_string(), expected.join("\n"));
    }

    #[test]
    fn only_the_ten_slowest_are_shown_but_every_flaky_one() {
        let case = |n| {
            format!(r#"<testcase name="t{n}" classname="kv" time="{n}"><flakyError/></testcase>"#)
        };
        let text = report(&(1..=12).map(case).collect::<String>()).to_string();
        let (slowest, flaky) = text.split_once("Flaky").unwrap();
        assert!(slowest.ends_with("s  kv t3\n") && !slowest.contains("t2"), "{text}");
        assert_eq!(flaky.matches("kv t").count(), 12, "{text}");
    }
}
