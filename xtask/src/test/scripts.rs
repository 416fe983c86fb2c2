//! Tests the promise to scripts: the previous release's own tests of its commands run, unchanged, against today's
//! binaries. They cover what `tests/released-names.txt` does not, such as exit codes and output.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ::tests::localkube::{npm, programs, workspace};
use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use super::nextest::Nextest;
use super::run::Run;
use super::{filters, stage};
use crate::images::{self, Profile};
use crate::previous_release;

const EXPECTED: &str = "tests/expected-failures.yaml";
const REPLACED: [&str; 2] = ["etcd-backup-sidecar", "etcd-restore-init"];

/// The tests that may fail, as `BINARY NAME`, each with its explanation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Expected {
    new_wording: BTreeMap<String, String>,
    corrected_result: BTreeMap<String, String>,
}

impl Expected {
    fn read() -> Result<Self> {
        let what = || format!("reading {EXPECTED}");
        let text = std::fs::read_to_string(workspace().join(EXPECTED)).with_context(what)?;
        serde_saphyr::from_str(&text).with_context(what)
    }

    /// What is wrong if exactly these tests have failed.
    fn objections(&self, failed: &BTreeSet<String>) -> Vec<String> {
        let listed: BTreeSet<String> =
            self.new_wording.keys().chain(self.corrected_result.keys()).cloned().collect();
        let breaks = failed.difference(&listed).map(|test| format!("a break: {test}"));
        let stale =
            listed.difference(failed).map(|test| format!("listed, but did not fail: {test}"));
        breaks.chain(stale).collect()
    }
}

pub(super) async fn run(run: &mut Run) -> Result<()> {
    let expected = Expected::read()?;
    previous_release::build(&run.progress).await?;
    run.build(false).await?;
    let source = previous_release::source()?;
    npm::link("history-page", &source.join("backup-sidecar/ui"), &run.progress).await?;
    replace_programs(&source.join("programs"))?;
    programs::seaweedfs_for_previous_release(&run.progress).await?;
    // Its tests in a module `released` need binaries that are older still, and the others here take minutes.
    let filter = format!("not (test(/(^|::)released::/) or {})", filters::only_with_all());
    let tests = Nextest::new(&source, &filter).await?.with_etcd().await?;
    let tests = tests.args(["--binaries-metadata=binaries.json", "--cargo-metadata=cargo.json"]);
    // Every test that needs etcd or a store is marked as ignored.
    let tests = tests.args(["--run-ignored=all", "--retries=0"]);
    let report = stage::run("scripts", &tests, &tests.filter).await?;
    let failed = report.failures().map(|test| format!("{} {}", test.binary, test.name)).collect();
    let objections = expected.objections(&failed);
    run.stages.count(report.count(), objections.len().min(report.count()));
    ensure!(
        objections.is_empty(),
        "today's binaries differ from the previous release's. Fix each break, unless it is only new wording or a \
         corrected wrong result; list those in {EXPECTED}.\n{}",
        objections.join("\n")
    );
    eprintln!("All {} failures are listed in {EXPECTED}.", failed.len());
    Ok(())
}

fn replace_programs(folder: &Path) -> Result<()> {
    let today = images::programs_folder(Profile::Dev)?;
    for name in REPLACED {
        let copied = std::fs::copy(today.join(name), folder.join(name));
        copied.with_context(|| format!("replacing {name} in {}", folder.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unlisted_failure_is_a_break_and_a_listed_test_must_fail() {
        let text = "{new-wording: {kv a: why}, corrected-result: {kv b: why}}";
        let expected: Expected = serde_saphyr::from_str(text).unwrap();
        let objections = |failed: [&str; 2]| expected.objections(&failed.map(String::from).into());
        assert!(objections(["kv a", "kv b"]).is_empty());
        assert_eq!(
            objections(["kv a", "kv c"]),
            ["a break: kv c", "listed, but did not fail: kv b"]
        );
    }

    #[test]
    fn every_expected_failure_is_explained() {
        let expected = Expected::read().unwrap();
        let mut reasons = expected.new_wording.values().chain(expected.corrected_result.values());
        assert!(reasons.all(|reason| !reason.is_empty()));
    }
}
