//! The data that a restore asks for.

use std::path::Path;

use anyhow::{Context, Result, bail};
use api::objects::CLUSTER_NAME_MAX;
use api::v1beta1::{Backup, Cluster};
use jiff::Timestamp;
use kube::ResourceExt;
use serde::Deserialize;

use crate::args::RestoreArgs;
use crate::kubernetes::Kubernetes;
use crate::output;
use crate::sidecar::{self, Sidecar};

const IMPORTED: &str = "-imported";

pub(super) struct Source {
    pub data: Data,
    /// For the user.
    pub description: String,
    /// The sidecar's flags that select the same data. None for a file that is not uploaded.
    pub flags: Option<Vec<String>>,
}

pub(super) enum Data {
    /// Of the cluster's own history.
    Revision(i64),
    /// The name of a `Backup`.
    Backup(String),
    /// A snapshot file in the cluster's store, under this cluster name and UID.
    Imported { name: String, uid: Option<String> },
}

/// What `show --around 0` prints.
#[derive(Deserialize)]
struct Moment {
    revision: i64,
    time: Option<Timestamp>,
    inexact: Option<String>,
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
            (Some(at), ..) => Self::moment(kubernetes, cluster, at, args.allow_inexact).await,
            (_, Some(name), _) => Self::backup(&kubernetes.get(name).await?),
            (.., Some(file)) => Self::file(kubernetes, cluster, file, args.dry_run.is_some()).await,
            _ => bail!("pass --at, --backup or --from-file"),
        }
    }

    /// A time becomes a revision here, so that exactly the previewed data is restored.
    async fn moment(
        kubernetes: &Kubernetes,
        cluster: &Cluster,
        at: &str,
        allow_inexact: bool,
    ) -> Result<Self> {
        let scope = sidecar::scope(cluster);
        let show = ["show", &format!("--at={at}"), "--around=0", "--allow-inexact", "--json"]
            .map(str::to_owned);
        let sidecar = Sidecar::of(kubernetes, cluster).await?;
        let Moment { revision, time, inexact } =
            sidecar.json(&[&show[..], &scope].concat(), None).await?;
        let time = time.map(|time| format!(", as of {time:.0}")).unwrap_or_default();
        let description = format!("revision {revision}{time}");
        match inexact {
            Some(why) if allow_inexact => output::warn(&why),
            Some(why) => bail!("{why}. To restore {description}, pass --allow-inexact"),
            None => {}
        }
        let flags = Some(scope.into_iter().chain([format!("--at={revision}")]).collect());
        Ok(Self { data: Data::Revision(revision), description, flags })
    }

    fn backup(backup: &Backup) -> Result<Self> {
        let (name, status) = (backup.name_any(), backup.status.clone().unwrap_or_default());
        let (id, uid) = status.id.zip(status.cluster_uid).with_context(|| {
            format!("Backup {name} is not stored: {}", status.message.unwrap_or_default())
        })?;
        let (of, revision) = (&backup.spec.cluster_name, status.revision.unwrap_or_default());
        let time =
            status.finish_time.map(|time| format!(", taken at {}", time.0)).unwrap_or_default();
        Ok(Self {
            description: format!("Backup {name} of {of} (revision {revision}{time})"),
            flags: Some(selecting(of, &backup.namespace().unwrap_or_default(), &uid, &id)),
            data: Data::Backup(name),
        })
    }

    async fn file(
        kubernetes: &Kubernetes,
        cluster: &Cluster,
        path: &Path,
        is_dry_run: bool,
    ) -> Result<Self> {
        let (name, namespace) = (imported_name(&cluster.name_any()), &kubernetes.namespace);
        let input = sidecar::input(path).await?;
        if is_dry_run {
            output::warn(
                "the file is not uploaded in a dry run, so the manifest does not refer to it yet",
            );
            let description = format!("the file {}", path.display());
            return Ok(Self { data: Data::Imported { name, uid: None }, description, flags: None });
        }
        let mut import = ["import", "-", "--json"].map(str::to_owned).to_vec();
        import.extend([format!("--cluster={name}"), format!("--namespace={namespace}")]);
        let encryption = cluster.spec.backup.as_ref().and_then(|policy| policy.encryption.as_ref());
        import.extend(
            encryption.iter().flat_map(|it| &it.escrow).map(|key| format!("--escrow={key}")),
        );
        output::note(&format!("uploading {}", path.display()));
        let sidecar = Sidecar::of(kubernetes, cluster).await?;
        let Manifest { id, revision, cluster: Owner { uid } } =
            sidecar.json(&import, Some(input)).await?;
        output::note(&format!("stored it as backup {id} of {namespace}/{name}"));
        Ok(Self {
            description: format!("revision {revision} of the file {}", path.display()),
            flags: Some(selecting(&name, namespace, &uid, &id)),
            data: Data::Imported { name, uid: Some(uid) },
        })
    }
}

fn selecting(cluster: &str, namespace: &str, uid: &str, id: &str) -> Vec<String> {
    let flags = [("cluster", cluster), ("namespace", namespace), ("uid", uid), ("at", id)];
    flags.iter().map(|(flag, value)| format!("--{flag}={value}")).collect()
}

/// A file is stored under another name, or it would count as the cluster's newest backup.
fn imported_name(cluster: &str) -> String {
    format!("{cluster:.0$}{IMPORTED}", CLUSTER_NAME_MAX - IMPORTED.len())
}
