//! The data that a restore asks for.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use api::names::objects::CLUSTER_NAME_MAX;
use api::resources::{Backup, Cluster};
use kube::ResourceExt;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::earlier;
use super::moment::Moment;
use crate::args::RestoreArgs;
use crate::kubernetes::Kubernetes;
use crate::sidecar::{self, Exited, Sidecar};
use crate::streams::Input;
use crate::{deltas, output};

const IMPORTED: &str = "-imported";
const PIPE_SIZE: usize = 256 << 10;

pub(super) struct Source {
    pub data: Data,
    /// For the user.
    pub description: String,
    pub selector: Selector,
}

/// How the sidecar's commands get at the same data.
pub(super) enum Selector {
    Flags(Vec<String>),
    /// A local file that is not uploaded.
    File {
        path: PathBuf,
        allow_inexact: bool,
    },
}

pub(super) enum Data {
    /// Of the cluster's own history.
    Revision(i64),
    /// The name of a `Backup`.
    Backup(String),
    /// A snapshot file in the cluster's store, under this cluster name and UID.
    Imported { name: String, uid: Option<String> },
}

/// What `import` prints.
#[derive(Deserialize)]
struct Manifest {
    id: String,
    revision: i64,
    cluster: Owner,
}

#[derive(Deserialize)]
struct Owner {
    uid: String,
}

impl Source {
    pub async fn find(
        kubernetes: &Kubernetes,
        cluster: &Cluster,
        args: &RestoreArgs,
    ) -> Result<Self> {
        match (&args.at, &args.backup, &args.from_file) {
            (Some(at), ..) => Box::pin(Self::moment(kubernetes, cluster, at, args)).await,
            (_, Some(name), _) => Self::backup(&kubernetes.get(name).await?),
            (.., Some(file)) => Self::file(kubernetes, cluster, file, args).await,
            _ => bail!("pass --at, --backup or --from-file"),
        }
    }

    /// Runs a command of the sidecar on this data.
    pub async fn read<T: DeserializeOwned>(
        &self,
        sidecar: &Sidecar<'_>,
        command: &[&str],
    ) -> Result<T> {
        let mut args: Vec<String> = command.iter().map(ToString::to_string).collect();
        match &self.selector {
            Selector::Flags(flags) => {
                args.extend_from_slice(flags);
                sidecar.json(&args, None).await
            }
            Selector::File { path, allow_inexact } => {
                if !path.is_file() {
                    bail!("a dry run reads the snapshot twice, so it needs a file and not a pipe");
                }
                args.push("--file=-".to_owned());
                if *allow_inexact && command.first() == Some(&"put-back") {
                    args.push("--allow-inexact".to_owned());
                }
                sidecar.json(&args, Some(sidecar::input(path).await?)).await
            }
        }
    }

    async fn moment(
        kubernetes: &Kubernetes,
        cluster: &Cluster,
        at: &str,
        args: &RestoreArgs,
    ) -> Result<Self> {
        let scope = sidecar::scope(cluster);
        let sidecar = Sidecar::of(kubernetes, cluster).await?;
        let moment = Box::pin(Moment::find(&sidecar, &scope, at, args)).await;
        let moment = moment.inspect_err(|error| {
            if let Some(advice) = earlier::advice(cluster).filter(|_| error.is::<Exited>()) {
                output::note(&advice);
            }
        })?;
        let revision = moment.revision;
        let description = moment.to_string();
        let mut flags: Vec<_> = scope.into_iter().chain([format!("--at={revision}")]).collect();
        let plain = [&["show".to_owned(), "--around=0".to_owned()], &flags[..]].concat();
        let backup = match &args.backup {
            Some(id) => Some(id.as_str()),
            // Another history may have the same revision.
            None if is_backup_id(at) && !sidecar.succeeds(&plain).await? => Some(at),
            None => None,
        };
        let Some(id) = backup else {
            let data = Data::Revision(revision);
            return Ok(Self { data, description, selector: Selector::Flags(flags) });
        };
        flags.push(format!("--backup={id}"));
        let description = format!("{description}, in the history of backup {id}");
        let data = if args.dry_run.is_some() {
            output::warn(
                "the data is not copied in a dry run, so the manifest does not refer to it yet",
            );
            Data::Imported { name: imported_name(&cluster.name_any()), uid: None }
        } else {
            Box::pin(copy(&sidecar, cluster, &flags)).await?
        };
        Ok(Self { data, description, selector: Selector::Flags(flags) })
    }

    fn backup(backup: &Backup) -> Result<Self> {
        let (name, status) = (backup.name_any(), backup.status.clone().unwrap_or_default());
        let (id, uid) = status.id.zip(status.cluster_uid).with_context(|| {
            let why =
                status.message.as_deref().unwrap_or("the operator has not reported on it yet");
            format!("Backup {name} is not stored: {why}")
        })?;
        let (of, revision) = (&backup.spec.cluster_name, status.revision.unwrap_or_default());
        let time = status.finish_time.map_or_default(|time| format!(", taken at {}", time.0));
        Ok(Self {
            description: format!("Backup {name} of {of} (revision {revision}{time})"),
            selector: selecting(of, &backup.namespace().unwrap_or_default(), &uid, &id),
            data: Data::Backup(name),
        })
    }

    async fn file(
        kubernetes: &Kubernetes,
        cluster: &Cluster,
        path: &Path,
        args: &RestoreArgs,
    ) -> Result<Self> {
        let (name, namespace) = (imported_name(&cluster.name_any()), &kubernetes.namespace);
        let input = sidecar::input(path).await?;
        if args.dry_run.is_some() {
            deltas::warn(path, 0);
            output::warn(
                "the file is not uploaded in a dry run, so the manifest does not refer to it yet",
            );
            let description = format!("the file {}", path.display());
            let selector =
                Selector::File { path: path.to_owned(), allow_inexact: args.allow_inexact };
            return Ok(Self { data: Data::Imported { name, uid: None }, description, selector });
        }
        let import = import_command(cluster);
        let inexact = args.allow_inexact.then(|| "--allow-inexact".to_owned());
        output::note(&format!("uploading {}", path.display()));
        let sidecar = Sidecar::of(kubernetes, cluster).await?;
        let file_name = path.file_name().filter(|_| path.is_file());
        let flag = file_name.map(|name| format!("--file-name={}", name.to_string_lossy()));
        let import: Vec<String> = import.into_iter().chain(flag).chain(inexact).collect();
        let Manifest { id, revision, cluster: Owner { uid } } =
            sidecar.json(&import, Some(input)).await?;
        deltas::warn(path, revision);
        output::note(&format!("stored it as backup {id} of {namespace}/{name}"));
        Ok(Self {
            description: format!("revision {revision} of the file {}", path.display()),
            selector: selecting(&name, namespace, &uid, &id),
            data: Data::Imported { name, uid: Some(uid) },
        })
    }
}

/// A manifest cannot select one of two histories. So the data becomes a backup of its own, as a snapshot file does.
async fn copy(sidecar: &Sidecar<'_>, cluster: &Cluster, flags: &[String]) -> Result<Data> {
    let fetch = [&["fetch".to_owned(), "--output=-".to_owned()], flags].concat();
    let (mut writer, reader) = tokio::io::duplex(PIPE_SIZE);
    // Dropping the writer ends the input of `import`.
    let fetching = async move { sidecar.run(&fetch, Input::None, &mut writer).await };
    let import = import_command(cluster);
    let importing = sidecar.json::<Manifest>(&import, Some(Box::pin(reader)));
    let ((), Manifest { id, cluster: Owner { uid }, .. }) = tokio::try_join!(fetching, importing)?;
    let name = imported_name(&cluster.name_any());
    output::note(&format!("stored the data as backup {id} of {name}"));
    Ok(Data::Imported { name, uid: Some(uid) })
}

fn import_command(cluster: &Cluster) -> Vec<String> {
    let mut import = ["import", "-", "--json"].map(str::to_owned).to_vec();
    import.push(format!("--cluster={}", imported_name(&cluster.name_any())));
    import.push(format!("--namespace={}", cluster.namespace().unwrap_or_default()));
    let encryption = cluster.spec.backup.as_ref().and_then(|policy| policy.encryption.as_ref());
    import.extend(encryption.iter().flat_map(|it| &it.escrow).map(|key| format!("--escrow={key}")));
    import
}

/// An ID begins with a revision of 16 digits and a dash. No time does.
fn is_backup_id(moment: &str) -> bool {
    moment.split_once('-').is_some_and(|(revision, _)| {
        revision.len() == 16 && revision.bytes().all(|digit| digit.is_ascii_hexdigit())
    })
}

fn selecting(cluster: &str, namespace: &str, uid: &str, id: &str) -> Selector {
    let flags = [("cluster", cluster), ("namespace", namespace), ("uid", uid), ("at", id)];
    Selector::Flags(flags.iter().map(|(flag, value)| format!("--{flag}={value}")).collect())
}

/// A file is stored under another name, or it would count as the cluster's newest backup.
fn imported_name(cluster: &str) -> String {
    format!("{cluster:.0$}{IMPORTED}", CLUSTER_NAME_MAX - IMPORTED.len())
}
