//! Runs Helm, and finds the charts.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;
use tempfile::TempDir;
use tests::command::{command, run, run_with_input};
use tests::localkube::{programs, workspace};
use tests::progress::Progress;

/// Helm's own limit is five minutes.
pub(crate) const LIMIT: Duration = Duration::from_mins(6);

/// Helm in one namespace.
pub(crate) struct Helm {
    program: PathBuf,
    home: TempDir,
    namespace: String,
}

impl Helm {
    pub(crate) async fn new(namespace: &str) -> Result<Self> {
        let program = programs::helm(&Progress::Silent).await?;
        Ok(Self { program, home: tempfile::tempdir()?, namespace: namespace.to_owned() })
    }

    /// Runs Helm with these values for the chart.
    pub(crate) async fn run(&self, args: &[&str], values: &Value) -> Result<String> {
        let mut helm = command(&self.program);
        for folder in ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"] {
            helm.env(folder, self.home.path());
        }
        helm.args(["--namespace", &self.namespace]).args(args);
        let input = if values.is_null() { String::new() } else { values.to_string() };
        if !input.is_empty() {
            helm.args(["--values", "-"]);
        }
        Ok(run_with_input(&mut helm, &input, LIMIT).await?)
    }

    /// The objects of the release `kv`, sorted by kind. Needs no Kubernetes.
    pub(crate) async fn render(&self, chart: &str, values: &Value) -> Result<Vec<Value>> {
        let yaml = self.run(&["template", "kv", chart, "--kube-version=1.32.0"], values).await?;
        let mut objects: Vec<Value> = serde_saphyr::from_multiple(&yaml)?;
        objects.sort_by_key(|object| object["kind"].to_string());
        Ok(objects)
    }

    /// A copy of a chart in `tests/charts`, with the packaged chart `etcd` as its subchart.
    pub(crate) async fn parent(&self, name: &str) -> Result<String> {
        self.parent_of(name, &chart("etcd")?).await
    }

    /// As [`Helm::parent`], with `tests/charts/old-etcd` as its subchart.
    pub(crate) async fn parent_of_old_etcd(&self, name: &str) -> Result<String> {
        self.parent_of(name, &text(&workspace().join("tests/charts/old-etcd"))?).await
    }

    async fn parent_of(&self, name: &str, subchart: &str) -> Result<String> {
        let folder = tempfile::tempdir_in(self.home.path())?.keep();
        let original = workspace().join("tests/charts").join(name);
        run(command("cp").arg("-R").arg(original).arg(&folder), LIMIT).await?;
        let copy = text(&folder.join(name))?;
        let package = ["package", subchart, "--destination", &format!("{copy}/charts")];
        self.run(&package, &Value::Null).await?;
        Ok(copy)
    }
}

/// The path of a chart in `deploy/charts`.
pub(crate) fn chart(name: &str) -> Result<String> {
    text(&workspace().join("deploy/charts").join(name))
}

pub(crate) fn text(path: &Path) -> Result<String> {
    path.to_str().map(str::to_owned).context("a path is not text")
}

/// Succeeds if `outcome` is an error that contains `sentence`.
pub(crate) fn refused<T>(outcome: Result<T>, sentence: &str) -> Result<()> {
    let error = outcome.err().with_context(|| format!("no error that says: {sentence}"))?;
    anyhow::ensure!(format!("{error:#}").contains(sentence), "{error:#}\ndoes not say: {sentence}");
    Ok(())
}
