//! `serve`: runs the sidecar of a cluster.

use std::path::PathBuf;
use std::sync::Arc;

use api::sidecar::SidecarConfig;
use archive::layout::ArchivePath;
use etcd::User;
use tokio_util::sync::CancellationToken;

use crate::{
    backup::EtcdBackup,
    cluster_info::ClusterInfoSource,
    config::{Members, Owner, Usage},
    pipeline::Rate,
    serve::{self, BackupRunner, ServeArgs, ServeError},
};

pub(crate) async fn run(args: ServeArgs) -> anyhow::Result<()> {
    let (file, user) = (args.config.clone(), Option::<User>::try_from(args.user.clone())?);
    let rate = Rate::from_megabytes(args.rate);
    match serve::run(args, |config| runner(config, file, user, rate)).await {
        Ok(()) => Ok(()),
        Err(ServeError::Usage(sentences)) => Err(Usage(sentences.join("\n")).into()),
        Err(ServeError::Failed(error)) => Err(error),
    }
}

fn runner(
    config: &SidecarConfig,
    config_file: PathBuf,
    user: Option<User>,
    rate: Option<Rate>,
) -> anyhow::Result<Arc<dyn BackupRunner>> {
    let cluster = &config.cluster;
    let archive = ArchivePath::new(&cluster.namespace, &cluster.name, &cluster.uid)?;
    let location = crate::config::location(&config.store)?;
    Ok(Arc::new(EtcdBackup {
        members: Members::of_sidecar(config, user),
        owner: Owner::Known(archive),
        cluster_info: ClusterInfoSource::ConfigFile { path: config_file, initial: config.into() },
        lock: location.lock(),
        rate,
        // Never cancelled: the scheduler drops the future of a backup that it aborts.
        stop: CancellationToken::new(),
    }))
}
