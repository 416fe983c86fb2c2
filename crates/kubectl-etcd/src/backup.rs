//! `backup`: creates a `Backup`, and follows it.

mod external;

use anyhow::{Result, bail};
use api::resources::{Backup, BackupPhase, BackupSpec};
use kube::ResourceExt;

use crate::args::BackupArgs;
use crate::kubernetes::{Kubernetes, Progress};
use crate::output;
use crate::target::Target;

pub(crate) async fn run(kubernetes: &Kubernetes, args: &BackupArgs) -> Result<()> {
    let cluster = match Box::pin(Target::backed_up(kubernetes, &args.cluster)).await? {
        Target::Cluster(cluster) => cluster,
        Target::External(installation) => {
            return Box::pin(external::run(kubernetes, &installation, args)).await;
        }
    };
    let cluster_name = cluster.name_any();
    let spec =
        BackupSpec { cluster_name, keep: args.keep.then_some(true), ..BackupSpec::default() };
    let mut backup = Backup::new("", spec);
    backup.metadata.name.clone_from(&args.name);
    backup.metadata.generate_name = args.name.is_none().then(|| format!("{}-", args.cluster));
    let created = kubernetes.create(&backup).await?;
    let backup = kubernetes.follow(&created, args.following.timeout, progress).await?;
    if let Some(format) = args.following.output {
        output::object(format, &backup)?;
    }
    let (name, status) = (backup.name_any(), backup.status.unwrap_or_default());
    if status.phase == Some(BackupPhase::Failed) {
        bail!(
            "Backup {name} failed: {}; see `{} status {}`",
            status.message.unwrap_or_default(),
            kubernetes.command(),
            args.cluster
        );
    }
    if args.following.output.is_some() {
        return Ok(());
    }
    let (revision, size) = (status.revision.unwrap_or_default(), status.size.unwrap_or_default());
    output::line(&format!("Backup {name} is stored: revision {revision}, {size}"))
}

fn progress(backup: &Backup) -> Progress {
    let status = backup.status.clone().unwrap_or_default();
    match status.phase {
        None => Progress::Working("waiting for the operator".into()),
        Some(BackupPhase::Pending | BackupPhase::Uploading | BackupPhase::Unknown) => {
            Progress::Working(status.message.unwrap_or_default())
        }
        Some(BackupPhase::Failed) => Progress::Ended,
        Some(_) if backup.spec.keep == Some(true) && !status.kept => {
            Progress::Working("protecting it from retention".into())
        }
        Some(_) => Progress::Ended,
    }
}
