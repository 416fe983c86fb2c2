//! The data that a restore asks for.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use api::decisions::restored_spec::{first_store, second_store};
use api::names::objects::CLUSTER_NAME_MAX;
use api::resources::spec::RestoreLocation;
use api::resources::{Backup, Cluster};
use kube::ResourceExt;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::moment::Moment;
use crate::args::RestoreArgs;
use crate::kubernetes::Kubernetes;
use crate::sidecar::{self, Sidecar};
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
    /// The newest data there.
    Newest(Box<RestoreLocation>),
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
        if let Some(file) = &args.from_file {
            return Self::file(kubernetes, cluster, file, args).await;
        }
        let (mut scope, mut id) = (sidecar::scope(cluster), args.backup.clone());
        if let (Some(uid), [.., flag]) = (&args.uid, &mut scope) {
            *flag = format!("--uid={uid}");
        }
        if let (Some(uid), None, None) = (&args.uid, &args.at, &args.backup) {
            return Self::newest(cluster, uid, &scope, args.from_copy);
        }
        if let Some(name) = args.backup.as_ref().filter(|name| !is_backup_id(name)) {
            if args.uid.is_some() {
                bail!("a Backup object names its own cluster; omit --uid");
            }
            let source;
            (source, scope, id) = Self::backup(&kubernetes.get(name).await?)?;
            if args.at.is_none() {
                return Ok(source);
            }
        }
        Box::pin(Self::moment(kubernetes, cluster, &scope, id.as_deref(), args)).await
    }

    /// Runs a command of the sidecar on this data.
    pub async fn read<T: DeserializeOwned>(
        &self,
        sidecar: &Sidecar<'_>,
        command: &str,
    ) -> Result<T> {
        let mut args: Vec<String> = command.split(' ').map(str::to_owned).collect();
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
                args.extend(allow_inexact.then(|| "--allow-inexact".to_owned()));
                sidecar.json(&args, Some(sidecar::input(path).await?)).await
            }
        }
    }

    async fn moment(
        kubernetes: &Kubernetes,
        cluster: &Cluster,
        scope: &[String],
        backup: Option<&str>,
        args: &RestoreArgs,
    ) -> Result<Self> {
        let sidecar = Sidecar::of(kubernetes, cluster).await?;
        let followed = sidecar::with_ancestors(scope, cluster);
        let scope = if args.uid.is_some() { scope } else { &followed };
        let moment = Box::pin(Moment::find(&sidecar, scope, backup, args)).await?;
        let (revision, description) = (moment.revision, moment.to_string());
        let mut flags = [scope, &[format!("--at={revision}")]].concat();
        let plain = [&["show", "--around=0", "--json"].map(str::to_owned), &flags[..]].concat();
        let is_copied = args.uid.is_some()
            || moment.uid.is_some_and(|uid| Some(uid) != cluster.uid())
            || args.at.is_some() && backup.is_some()
            // Another history may have the same revision, and so may a backup with other users.
            || args.at.as_deref().is_none_or(is_backup_id)
                && !(sidecar.succeeds(&plain).await?
                    && sidecar.json::<Moment>(&plain, None).await?.backup == moment.backup);
        if !is_copied {
            let data = Data::Revision(revision);
            return Ok(Self { data, description, selector: Selector::Flags(flags) });
        }
        let id = moment.backup.context("the sidecar has named no backup")?;
        flags.push(format!("--backup={id}"));
        let description = format!("{description}, in the history of backup {id}");
        let data = match args.dry_run {
            Some(_) => not_stored(cluster, args)?,
            None => Box::pin(copy(&sidecar, cluster, &flags, args)).await?,
        };
        Ok(Self { data, description, selector: Selector::Flags(flags) })
    }

    /// The operator reads this data where it is, and so knows whose it is. That ends the condition `LaterData`.
    fn newest(cluster: &Cluster, uid: &str, scope: &[String], from_copy: bool) -> Result<Self> {
        let (name, policy) = (cluster.name_any(), cluster.spec.backup.clone().unwrap_or_default());
        let store = if from_copy {
            second_store(&name, &policy)
                .context("the cluster has no spec.backup.copy; omit --from-copy")?
        } else {
            first_store(&name, &policy)
        };
        Ok(Self {
            data: Data::Newest(Box::new(RestoreLocation { uid: Some(uid.to_owned()), ..store })),
            description: format!("the newest data of the cluster with UID {uid}"),
            selector: selecting(scope, "latest"),
        })
    }

    /// Also returns the flags that select the backups of its cluster, and its ID.
    fn backup(backup: &Backup) -> Result<(Self, [String; 3], Option<String>)> {
        let (name, status) = (backup.name_any(), backup.status.clone().unwrap_or_default());
        let (id, uid) = status.id.zip(status.cluster_uid).with_context(|| {
            let why =
                status.message.as_deref().unwrap_or("the operator has not reported on it yet");
            format!("Backup {name} is not stored: {why}")
        })?;
        let (of, revision) = (&backup.spec.cluster_name, status.revision.unwrap_or_default());
        let time = status.finish_time.map_or_default(|time| format!(", taken at {}", time.0));
        let scope = sidecar::scope_of(of, &backup.namespace().unwrap_or_default(), &uid);
        let source = Self {
            description: format!("Backup {name} of {of} (revision {revision}{time})"),
            selector: selecting(&scope, &id),
            data: Data::Backup(name),
        };
        Ok((source, scope, Some(id)))
    }

    async fn file(
        kubernetes: &Kubernetes,
        cluster: &Cluster,
        path: &Path,
        args: &RestoreArgs,
    ) -> Result<Self> {
        let (name, namespace) = (imported_name(&cluster.name_any()), &kubernetes.namespace);
        let input = sidecar::input(path).await?;
        deltas::check(path, args.allow_inexact)?;
        if args.dry_run.is_some() {
            let description = format!("the file {}", path.display());
            let selector =
                Selector::File { path: path.to_owned(), allow_inexact: args.allow_inexact };
            return Ok(Self { data: not_stored(cluster, args)?, description, selector });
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
        output::note(&format!("stored it as backup {id} of {namespace}/{name}"));
        Ok(Self {
            description: format!("revision {revision} of the file {}", path.display()),
            selector: selecting(&sidecar::scope_of(&name, namespace, &uid), &id),
            data: Data::Imported { name, uid: Some(uid) },
        })
    }
}

/// A dry run stores nothing, so its manifest would restore the data of an earlier import.
fn not_stored(cluster: &Cluster, args: &RestoreArgs) -> Result<Data> {
    if args.following.output.is_some() {
        bail!("a manifest cannot refer to this data before it is stored; omit -o or --dry-run");
    }
    Ok(Data::Imported { name: imported_name(&cluster.name_any()), uid: None })
}

/// A manifest cannot select one of two histories. So the data becomes a backup of its own, as a snapshot file does.
async fn copy(
    sidecar: &Sidecar<'_>,
    cluster: &Cluster,
    flags: &[String],
    args: &RestoreArgs,
) -> Result<Data> {
    let fetch = ["fetch", "--output=-", "--keep-revisions", "--keep-history=false"];
    let mut fetch = [&fetch.map(str::to_owned), flags].concat();
    // The operator carries out the choice, but only `fetch` can see whether one is needed.
    fetch.extend(args.skips_leased().map(|_| "--skip-leased=false".to_owned()));
    fetch.extend(args.allow_inexact.then(|| "--allow-inexact".to_owned()));
    fetch.extend(args.without_passwords.then(|| "--without-passwords".to_owned()));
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

/// An ID begins with a revision of 16 digits and a dash, unlike a time. It ends with `Z`, unlike an object's name.
fn is_backup_id(moment: &str) -> bool {
    moment.strip_suffix('Z').and_then(|it| it.split_once('-')).is_some_and(|(revision, _)| {
        revision.len() == 16 && revision.bytes().all(|digit| digit.is_ascii_hexdigit())
    })
}

fn selecting(scope: &[String], id: &str) -> Selector {
    Selector::Flags([scope, &[format!("--at={id}")]].concat())
}

/// A file is stored under another name, or it would count as the cluster's newest backup.
fn imported_name(cluster: &str) -> String {
    format!("{cluster:.0$}{IMPORTED}", CLUSTER_NAME_MAX - IMPORTED.len())
}
