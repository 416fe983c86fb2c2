//! Reads nextest's `JUnit` file: which tests failed and why, and where the time went.

use std::collections::BTreeMap;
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
pub(super) struct Test {
    #[serde(rename = "@classname")]
    pub(super) binary: String,
    #[serde(rename = "@name")]
    pub(super) name: String,
    #[serde(rename = "@time", default)]
    seconds: f64,
    skipped: Option<IgnoredAny>,
    failure: Option<Failure>,
    error: Option<Failure>,
    #[serde(rename = "system-err", default)]
    pub(super) stderr: String,
}

#[derive(Deserialize)]
struct Failure {
    #[serde(rename = "$text", default)]
    reason: String,
}

impl Test {
    /// The panic or error with which the test ended, without its other output. `None` if it passed.
    pub(super) fn reason(&self) -> Option<&str> {
        self.failure.as_ref().or(self.error.as_ref()).map(|failure| failure.reason.as_str())
    }

    /// The binary and the outermost module.
    fn module(&self) -> String {
        match self.name.split_once("::") {
            Some((module, _)) => format!("{} {module}", self.binary),
            None => self.binary.clone(),
        }
    }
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

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn failures(&self) -> impl Iterator<Item = &Test> {
        self.0.iter().filter(|test| test.reason().is_some())
    }

    /// The summed time of each module, the slowest first.
    fn modules(&self) -> Vec<(String, f64)> {
        let mut sums = BTreeMap::<String, f64>::new();
        for test in &self.0 {
            *sums.entry(test.module()).or_default() += test.seconds;
        }
        let mut modules = Vec::from_iter(sums);
        modules.sort_by(|(_, a), (_, b)| b.total_cmp(a));
        modules
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Slowest tests:")?;
        for test in self.0.iter().take(SLOWEST) {
            write!(out, "\n{:8.1} s  {} {}", test.seconds, test.binary, test.name)?;
        }
        write!(out, "\nSlowest modules, with the sum of their tests:")?;
        for (module, seconds) in self.modules().iter().take(SLOWEST) {
            write!(out, "\n{seconds:8.1} s  {module}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::test) fn report(cases: &str) -> Report {
        let suite = format!(r#"<testsuite name="kv">{cases}</testsuite>"#);
        Report::parse(&format!(r#"<?xml version="1.0"?><testsuites>{suite}</testsuites>"#)).unwrap()
    }

    #[test]
    fn failures_have_their_reason_and_modules_their_sum() {
        let report = report(
            r#"<testcase name="a::quick" classname="kv" time="0.5"/>
            <testcase name="a::b::broken" classname="kv" time="2">
                <failure type="test failure">a &lt; b</failure><system-err>text</system-err>
            </testcase>
            <testcase name="hung" classname="kv" time="61"><failure type="test timeout"/></testcase>
            <testcase name="ignored" classname="kv"><skipped/></testcase>"#,
        );
        assert_eq!(report.count(), 3);
        let reasons: Vec<&str> = report.failures().filter_map(Test::reason).collect();
        assert_eq!(reasons, ["", "a < b"]);
        let expected = [
            "Slowest tests:",
            "    61.0 s  kv hung",
            "     2.0 s  kv a::b::broken",
            "     0.5 s  kv a::quick",
            "Slowest modules, with the sum of their tests:",
            "    61.0 s  kv",
            "     2.5 s  kv a",
        ];
        assert_eq!(report.to_string(), expected.join("\n"));
    }

    #[test]
    fn only_the_ten_slowest_are_shown() {
        let case = |n| format!(r#"<testcase name="t{n}" classname="kv" time="{n}"/>"#);
        let text = report(&(1..=12).map(case).collect::<String>()).to_string();
        assert!(text.contains("s  kv t3\n") && !text.contains("t2"), "{text}");
    }
}
