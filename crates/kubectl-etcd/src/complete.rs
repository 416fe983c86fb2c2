//! Shell completion. kubectl completes the arguments of a plugin by running `kubectl_complete-etcd` with the words so
//! far; see <https://github.com/kubernetes/sample-cli-plugin#shell-completion>.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use api::resources::Cluster;
use clap::CommandFactory;
use kube::ResourceExt;
use kube::api::ListParams;

use crate::args::{Args, Connection};
use crate::installation::{self, Installation};
use crate::kubernetes::Kubernetes;
use crate::{output, resolve};

/// Cobra's directive that no file names are offered.
const NO_FILES: &str = ":4";
/// The flags that take a file.
const FILES: [&str; 3] = ["encryption_config", "from_file", "kubeconfig"];

/// The words to complete, if this binary was called for that.
pub(crate) fn requested() -> Option<Vec<String>> {
    let mut words = std::env::args_os();
    let is_called = Path::new(&words.next()?).file_stem()? == "kubectl_complete-etcd";
    is_called.then(|| words.map(|word| word.to_string_lossy().into_owned()).collect())
}

pub(crate) fn script(shell: clap_complete::Shell) -> Result<()> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Args::command(), "kubectl-etcd", &mut script);
    output::line(String::from_utf8_lossy(&script).trim_end())
}

pub(crate) async fn run(mut words: Vec<String>) -> Result<()> {
    let last = words.pop().unwrap_or_default();
    // What follows belongs to another program, which may take files.
    if words.iter().any(|word| word == "--") {
        return output::line(":0");
    }
    let mut root = Args::command();
    root.build();
    let verb = words.iter().find_map(|word| root.find_subcommand(word));
    let command = verb.unwrap_or(&root);
    let takes_value = |word: &String| {
        let is_it = |arg: &&clap::Arg| {
            arg.get_long().is_some_and(|long| *word == format!("--{long}"))
                || arg.get_short().is_some_and(|short| *word == format!("-{short}"))
        };
        command
            .get_arguments()
            .find(is_it)
            .filter(|arg| arg.get_action().takes_values() && !arg.is_require_equals_set())
    };
    let is_value =
        |index: usize| index.checked_sub(1).and_then(|it| words.get(it)).and_then(takes_value);
    let positional: Vec<_> = words
        .iter()
        .enumerate()
        .filter(|(index, word)| !word.starts_with('-') && is_value(*index).is_none())
        .map(|(_, word)| word.as_str())
        .collect();
    let candidates: Vec<String> = match (is_value(words.len()), positional.as_slice()) {
        (Some(flag), _) if FILES.contains(&flag.get_id().as_str()) => {
            return output::line(":0");
        }
        (Some(flag), _) => {
            flag.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect()
        }
        _ if last.starts_with('-') => command
            .get_arguments()
            .filter_map(clap::Arg::get_long)
            .map(|long| format!("--{long}"))
            .collect(),
        (None, []) => root.get_subcommands().map(|it| it.get_name().to_owned()).collect(),
        (None, [_]) => promptly(Box::pin(targets(&words, &last))).await,
        (None, ["resolve", cluster]) => promptly(Box::pin(choices(&words, cluster))).await,
        (None, _) => Vec::new(),
    };
    candidates.iter().filter(|it| it.starts_with(&last)).try_for_each(|it| output::line(it))?;
    output::line(NO_FILES)
}

/// Offers nothing if Kubernetes fails or is slow.
async fn promptly(listing: impl Future<Output = Result<Vec<String>>>) -> Vec<String> {
    let listed = tokio::time::timeout(Duration::from_secs(3), listing).await;
    listed.ok().and_then(Result::ok).unwrap_or_default()
}

async fn connect(words: &[String]) -> Result<Kubernetes> {
    let value = |flags: &[&str]| {
        let mut split = words.iter().flat_map(|word| word.splitn(2, '='));
        split.find(|word| flags.contains(word)).and_then(|_| split.next()).map(str::to_owned)
    };
    let (namespace, context) = (value(&["-n", "--namespace"]), value(&["--context"]));
    let connection =
        Connection { namespace, context, kubeconfig: value(&["--kubeconfig"]).map(Into::into) };
    Kubernetes::connect(&connection).await
}

async fn choices(words: &[String], cluster: &str) -> Result<Vec<String>> {
    resolve::choices(&connect(words).await?, cluster).await
}

/// The user may have the right to list only one of the two kinds.
async fn targets(words: &[String], typed: &str) -> Result<Vec<String>> {
    let kubernetes = connect(words).await?;
    let (clusters, installations) =
        tokio::join!(Box::pin(clusters(&kubernetes)), Box::pin(Installation::all(&kubernetes)));
    let mut names = clusters.unwrap_or_default();
    for found in installations.unwrap_or_default() {
        let needs_prefix = names.contains(&found.name) || typed.starts_with(installation::PREFIX);
        names.push(if needs_prefix { found.full_name() } else { found.name });
    }
    Ok(names)
}

async fn clusters(kubernetes: &Kubernetes) -> Result<Vec<String>> {
    let (clusters, all) = (kubernetes.api::<Cluster>().await?, ListParams::default());
    let listed =
        kubernetes.call("list clusters.etcd.coreos.com", clusters.list_metadata(&all)).await?;
    Ok(listed.iter().map(ResourceExt::name_any).collect())
}
