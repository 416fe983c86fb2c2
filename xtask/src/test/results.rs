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
        Self::of_tree(&folder()?, &tree)
    }

    /// Whether the checkout still has the files that these results belong to.
    pub(super) async fn are_current(&self) -> Result<bool> {
        Ok(Self::of_checkout().await?.file == self.file)
    }

    fn of_tree(folder: &Path, tree: &str) -> Result<Self> {
        Self::read(folder.join(format!("{tree}.json")))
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

    fn has_passed(&self, part: &str) -> bool {
        self.last(part).is_some_and(|last| last.error.is_none())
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

fn folder() -> Result<PathBuf> {
    Ok(cache::folder()?.join("results"))
}

/// One line for each part, with the newest commit of this branch on which the part has passed on this machine.
pub(super) async fn last_commits(parts: &[String]) -> Result<String> {
    last_commits_in(&workspace(), &folder()?, parts).await
}

/// Results belong to files, so those of uncommitted files count as soon as a commit has exactly these files.
async fn last_commits_in(root: &Path, folder: &Path, parts: &[String]) -> Result<String> {
    let mut log = command("git");
    log.current_dir(root).args(["log", "--abbrev=8", "--format=%T %h of %cs"]);
    let log = run(&mut log, LIMIT).await?;
    let mut history = Vec::new();
    for (tree, commit) in log.lines().filter_map(|line| line.split_once(' ')) {
        history.push((commit, Results::of_tree(folder, tree)?));
    }
    let mut text = "The last commit on which each part has passed on this machine:".to_owned();
    for part in parts {
        let newest = history.iter().find(|(_, results)| results.has_passed(part));
        write!(text, "\n  {part:<16}{}", newest.map_or("none", |(commit, _)| commit))?;
    }
    Ok(text)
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
    async fn each_part_names_the_newest_commit_on_whose_files_it_has_passed() {
        let (root, results) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let git = async |line: &str| {
            let mut git = command("git");
            git.current_dir(&root).env("GIT_CONFIG_GLOBAL", "/dev/null");
            git.args(["-c", "user.name=t", "-c", "user.email=t@example.com"]);
            run(git.args(line.split(' ')), LIMIT).await.unwrap()
        };
        git("init").await;
        let mut commits = Vec::new();
        let steps = [["a", "b", ""], ["a", "", "b"], ["c", "", ""]];
        for (step, [first, second, failed]) in steps.into_iter().enumerate() {
            std::fs::write(root.path().join("file"), step.to_string()).unwrap();
            let tree = tree_hash(root.path()).await.unwrap();
            for (part, error) in [(first, None), (second, None), (failed, Some("why".into()))] {
                let outcome = Outcome { part: part.into(), seconds: 1, error };
                Results::of_tree(results.path(), &tree).unwrap().add(outcome).unwrap();
            }
            // The files of the last step are never committed.
            if first != "c" {
                git("add file").await;
                git("commit --message=step").await;
                commits.push(git("rev-parse --short=8 HEAD").await.trim().to_owned());
            }
        }
        let parts = ["a", "b", "c"].map(String::from);
        let text = last_commits_in(root.path(), results.path(), &parts).await.unwrap();
        let named: Vec<_> = text.lines().skip(1).map(|it| it.split_whitespace().nth(1)).collect();
        assert_eq!(named, [Some(&*commits[1]), Some(&*commits[0]), Some("none")], "{text}");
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
