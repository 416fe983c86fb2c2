//! Remembers how the parts of `--all` ended, for exactly the files that were tested.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::{cache, workspace};
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

const LIMIT: Duration = Duration::from_mins(2);

/// One run of a part.
#[derive(Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) part: String,
    pub(super) seconds: u64,
    /// `None` if it passed.
    pub(super) error: Option<String>,
}

/// All runs on one tree, the oldest first.
pub(super) struct Results {
    file: PathBuf,
    outcomes: Vec<Outcome>,
}

impl Results {
    /// The results for the present files of the checkout. They are in the cache, because `--free-disk` deletes `target`.
    pub(super) async fn of_checkout() -> Result<Self> {
        let tree = tree_hash(&workspace()).await?;
        Self::read(cache::folder()?.join(format!("results/{tree}.json")))
    }

    fn read(file: PathBuf) -> Result<Self> {
        let what = || format!("reading {}; delete it to start again", file.display());
        let mut outcomes = Vec::new();
        if file.exists() {
            let text = std::fs::read(&file).with_context(what)?;
            outcomes = serde_json::from_slice(&text).with_context(what)?;
        }
        Ok(Self { file, outcomes })
    }

    pub(super) fn add(&mut self, outcome: Outcome) -> Result<()> {
        self.outcomes.push(outcome);
        let what = || format!("writing {}", self.file.display());
        let draft = self.file.with_extension("unfinished");
        std::fs::create_dir_all(self.file.with_file_name("")).with_context(what)?;
        std::fs::write(&draft, serde_json::to_vec(&self.outcomes)?).with_context(what)?;
        std::fs::rename(&draft, &self.file).with_context(what)
    }

    pub(super) fn last(&self, part: &str) -> Option<&Outcome> {
        self.outcomes.iter().rfind(|outcome| outcome.part == part)
    }

    /// One line for each part. A later success does not hide a failure.
    pub(super) fn summary(&self, parts: &[String]) -> Result<String> {
        let mut text = "Results for these files:".to_owned();
        for part in parts {
            write!(text, "\n  {part:<16}")?;
            let Some(last) = self.last(part) else {
                text.push_str("not run");
                continue;
            };
            let verdict = if last.error.is_some() { "FAILED" } else { "passed" };
            write!(text, "{verdict} in {} min", last.seconds.div_ceil(60))?;
            let runs = self.outcomes.iter().filter(|outcome| outcome.part == *part);
            let failures = runs.filter(|outcome| outcome.error.is_some()).count();
            if last.error.is_none() && failures > 0 {
                write!(text, ", but {failures} earlier runs failed")?;
            }
        }
        Ok(text)
    }
}

/// Git's hash of all files that are not ignored, committed or not. An index of its own leaves the user's alone.
async fn tree_hash(root: &Path) -> Result<String> {
    let folder = tempfile::tempdir().context("making a folder for git's index")?;
    let git = async |args: &[&str]| {
        let mut git = command("git");
        git.current_dir(root).env("GIT_INDEX_FILE", folder.path().join("index"));
        run(git.args(args), LIMIT).await
    };
    git(&["add", "--all"]).await?;
    Ok(git(&["write-tree"]).await?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_run_reads_the_results_and_names_earlier_failures() {
        let folder = tempfile::tempdir().unwrap();
        let read = || Results::read(folder.path().join("results/tree.json")).unwrap();
        for (part, error) in [("a", Some("why")), ("b", Some("why")), ("a", None)] {
            let outcome =
                Outcome { part: part.into(), seconds: 61, error: error.map(String::from) };
            read().add(outcome).unwrap();
        }
        let expected = [
            "Results for these files:",
            "  a               passed in 2 min, but 1 earlier runs failed",
            "  b               FAILED in 2 min",
            "  c               not run",
        ];
        let summary = read().summary(&["a", "b", "c"].map(String::from)).unwrap();
        assert_eq!(summary, expected.join("\n"));
    }

    #[tokio::test]
    async fn an_uncommitted_file_changes_the_hash_and_an_ignored_one_does_not() {
        let folder = tempfile::tempdir().unwrap();
        run(command("git").current_dir(&folder).arg("init"), LIMIT).await.unwrap();
        let hash_after = async |file: &str| {
            std::fs::write(folder.path().join(file), "ignored").unwrap();
            tree_hash(folder.path()).await.unwrap()
        };
        let first = hash_after(".gitignore").await;
        assert_eq!(hash_after("ignored").await, first);
        assert_ne!(hash_after("new").await, first);
    }
}
