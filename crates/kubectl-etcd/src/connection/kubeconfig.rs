//! Selects a server, a user and a namespace by the rules of client-go's `tools/clientcmd`.
//!
//! kube's `Config` could select another cluster than kubectl. It falls back to the pod's own cluster after any error in
//! a kubeconfig, also if one file in `KUBECONFIG` is missing. Its `Kubeconfig` merges all YAML documents of a file,
//! accepts a name twice, and takes an empty field for a value. It also sends credentials without TLS.

use std::collections::BTreeSet;
use std::env;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use credentials::TextFile;
use kube::config::{Cluster, Config};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::environment::variable;
use crate::args;

/// kubectl tries this server if none is configured. The plugin only uses a server that was named.
const DEFAULT_SERVER: &str = "http://localhost:8080";
const PATHS: [&str; 4] = ["certificate-authority", "client-certificate", "client-key", "tokenFile"];

/// The fields of a cluster, a user or a context, without the empty ones.
pub(super) type Entry = Map<String, Value>;

pub(super) struct Selected {
    pub context: Option<String>,
    pub namespace: String,
    pub cluster: Cluster,
    pub user: Entry,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct File {
    #[serde(skip)]
    folder: PathBuf,
    #[serde(rename = "apiVersion")]
    api_version: Option<String>,
    kind: Option<String>,
    current_context: Option<String>,
    clusters: Option<Vec<Named>>,
    contexts: Option<Vec<Named>>,
    users: Option<Vec<Named>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Named {
    name: String,
    #[serde(alias = "cluster", alias = "context", alias = "user")]
    entry: Option<Entry>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ContextEntry {
    cluster: String,
    user: String,
    namespace: Option<String>,
}

pub(super) fn select(flags: &args::Connection) -> Result<Selected> {
    let files = read_all(flags)?;
    let current = files.iter().map(|file| &file.current_context);
    let name = std::iter::once(&flags.context).chain(current).flatten().find(|it| !it.is_empty());
    let context = match name {
        Some(name) => {
            let entry = find(&files, |file| file.contexts.as_deref(), name).with_context(|| {
                format!("there is no context {name}; see `kubectl config get-contexts`")
            })?;
            serde_json::from_value(entry.into()).context("invalid context")?
        }
        None => ContextEntry::default(),
    };
    let mut cluster =
        find(&files, |file| file.clusters.as_deref(), &context.cluster).unwrap_or_default();
    let mut user = find(&files, |file| file.users.as_deref(), &context.user).unwrap_or_default();

    let pod = pod();
    let namespace = flags.namespace.clone().filter(|it| !it.is_empty()).or(context.namespace);
    // The pod's namespace also applies to a context without one.
    let namespace = namespace.or_else(|| pod.as_ref().and_then(pod_namespace));
    let namespace = namespace.unwrap_or_else(|| "default".to_owned());

    let master = variable("KUBERNETES_MASTER");
    let default_server = master.as_deref().unwrap_or(DEFAULT_SERVER);
    let named_server = match cluster.remove("server") {
        Some(server) => Some(serde_json::from_value::<String>(server).context("invalid server")?),
        None => master.clone(),
    };
    let server = named_server.as_deref().unwrap_or(default_server);
    if !server.to_ascii_lowercase().starts_with("https://") {
        // Credentials are never sent without TLS.
        cluster.retain(|field, _| field == "proxy-url" || field == "disable-compression");
        user.retain(|field, _| field == "as" || field.starts_with("as-"));
    }
    let is_unconfigured = server == default_server && cluster.is_empty() && user.is_empty();
    if let Some(pod) = pod.filter(|_| is_unconfigured) {
        return Ok(service_account(pod, namespace));
    }
    let server = named_server.with_context(|| match name {
        Some(name) => format!("the context {name} has no server; see `kubectl config view`"),
        None => "set KUBECONFIG, or pass --kubeconfig or --context".to_owned(),
    })?;
    let mut cluster: Cluster = serde_json::from_value(cluster.into()).context("invalid cluster")?;
    cluster.server = Some(if server.contains("://") { server } else { format!("http://{server}") });
    Ok(Selected { context: name.cloned(), namespace, cluster, user })
}

/// Only the file of `--kubeconfig` has to exist.
fn read_all(flags: &args::Connection) -> Result<Vec<File>> {
    let explicit = flags.kubeconfig.as_ref().filter(|path| !path.as_os_str().is_empty());
    let paths = match (explicit, env::var_os("KUBECONFIG").filter(|list| !list.is_empty())) {
        (Some(path), _) => vec![path.clone()],
        (None, Some(list)) => env::split_paths(&list).map(credentials::at_home).collect(),
        (None, None) => vec![home_file()],
    };
    let mut files = Vec::new();
    for path in paths.iter().filter(|path| !path.as_os_str().is_empty()) {
        let file = match TextFile::read(path).and_then(TextFile::into_text) {
            Ok(text) => parse(path, &text),
            Err(error) if error.kind() == ErrorKind::NotFound && explicit.is_none() => continue,
            Err(error) => Err(error.into()),
        };
        files.push(file.with_context(|| format!("cannot read {}", path.display()))?);
    }
    Ok(files)
}

fn home_file() -> PathBuf {
    let file = |home: std::ffi::OsString| PathBuf::from(home).join(".kube").join("config");
    let home = env::var_os("HOME");
    if !cfg!(windows) {
        return file(home.unwrap_or_default());
    }
    let on_drive = variable("HOMEDRIVE").zip(variable("HOMEPATH"));
    let on_drive = on_drive.map(|(drive, path)| format!("{drive}{path}").into());
    let homes = [home, on_drive, env::var_os("USERPROFILE")].into_iter().flatten();
    homes.filter(|home| !home.is_empty()).map(file).find(|file| file.exists()).unwrap_or_default()
}

/// Only the first YAML document counts.
fn parse(path: &Path, text: &str) -> Result<File> {
    // The lines around an error may hold credentials.
    let documents: Vec<File> = serde_saphyr::from_multiple(text)
        .map_err(|error| anyhow!("{}", error.without_snippet()))?;
    let mut file = documents.into_iter().next().unwrap_or_default();
    for (found, expected) in [(&file.kind, "Config"), (&file.api_version, "v1")] {
        let found = found.as_deref().unwrap_or_default();
        ensure!(found.is_empty() || found == expected, "expected {expected}, but found {found}");
    }
    for list in [&file.clusters, &file.contexts, &file.users] {
        let mut names = BTreeSet::new();
        if let Some(second) = list.iter().flatten().find(|named| !names.insert(&named.name)) {
            bail!("two entries have the name {}", second.name);
        }
    }
    file.folder = std::path::absolute(path)?;
    file.folder.pop();
    Ok(file)
}

/// The whole entry comes from the first file that has the name. Its paths are relative to that file.
fn find(files: &[File], list: fn(&File) -> Option<&[Named]>, name: &str) -> Option<Entry> {
    let (file, named) = files
        .iter()
        .find_map(|file| Some((file, list(file)?.iter().find(|named| named.name == name)?)))?;
    let mut entry = named.entry.clone().unwrap_or_default();
    entry.retain(|_, value| {
        !value.is_null() && value.as_str() != Some("") && value.as_bool() != Some(false)
    });
    for (field, value) in &mut entry {
        let path = match field.as_str() {
            "exec" => value.get_mut("command").filter(|command| {
                command.as_str().is_some_and(|it| it.contains(std::path::MAIN_SEPARATOR))
            }),
            field => PATHS.contains(&field).then_some(value),
        };
        if let Some(Value::String(path)) = path {
            *path = file.folder.join(&*path).to_string_lossy().into_owned();
        }
    }
    Some(entry)
}

/// The configuration of a pod that has a service account.
fn pod() -> Option<Config> {
    let has_token =
        |pod: &Config| pod.auth_info.token_file.iter().any(|it| Path::new(it).is_file());
    Config::incluster().ok().filter(has_token)
}

fn pod_namespace(pod: &Config) -> Option<String> {
    let own = Some(pod.default_namespace.trim().to_owned());
    variable("POD_NAMESPACE").or(own).filter(|name| !name.is_empty())
}

fn service_account(pod: Config, namespace: String) -> Selected {
    let cluster = Cluster {
        server: Some(pod.cluster_url.to_string()),
        certificate_authority: pod.root_cert_file.map(|file| file.to_string_lossy().into_owned()),
        ..Cluster::default()
    };
    let user = Entry::from_iter([("tokenFile".into(), pod.auth_info.token_file.into())]);
    Selected { context: None, namespace, cluster, user }
}
