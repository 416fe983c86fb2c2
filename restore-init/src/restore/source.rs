//! Finds the data to restore.

use archive_reader::{Reader, RestorePlan, Scope, SidecarSource, StoreSource, input};
use sidecar_client::SidecarClient;

use super::config::{Config, From};
use crate::{certificates, output::print, problem::RestoreError};

/// Fails if the plan is not exactly what was asked for, unless the user allows that.
pub(super) async fn select(config: &Config) -> Result<(Reader, RestorePlan), RestoreError> {
    let reader = open(config).await?;
    let plan = reader.plan(config.target).await?;
    if config.manifest_digest.is_some_and(|wanted| wanted != plan.digest) {
        let [backup, found] = [plan.manifest.id.to_string(), plan.digest.to_string()];
        return Err(RestoreError::OtherManifest { backup, found });
    }
    if let Some(why) = plan.inexact.clone().filter(|_| !config.target.or_earlier) {
        return Err(RestoreError::Inexact { why, instead: plan.to_string() });
    }
    print_namesakes(&plan);
    Ok((reader, plan))
}

async fn open(config: &Config) -> Result<Reader, RestoreError> {
    let uid = config.uid.as_deref();
    match &config.from {
        From::Store { location, namespace, cluster } => {
            let store = location.open(input::store_timeouts()?).await?;
            let scope = Scope::new(Some(namespace), Some(cluster), uid);
            Ok(Reader::new(StoreSource::new(store, &location.to_string(), scope)))
        }
        From::Sidecar { url, tls_dir } => {
            let [authorities, chain, key] =
                ["ca.crt", "tls.crt", "tls.key"].map(|it| tls_dir.join(it));
            let client = certificates::config(&authorities, &chain, &key).and_then(|tls| {
                SidecarClient::new(&url.origin().ascii_serialization(), tls)
                    .map_err(|it| it.to_string())
            });
            let unusable = |error| {
                RestoreError::Usage(format!(
                    "cannot load the certificates for the sidecar: {error}"
                ))
            };
            Ok(Reader::new(SidecarSource::new(client.map_err(unusable)?, uid)))
        }
    }
}

/// Prints other clusters with the same name and the sizes of their newest backups, so that users notice if they restore
/// the wrong one.
fn print_namesakes(plan: &RestorePlan) {
    if plan.namesakes.is_empty() {
        return;
    }
    let describe = |(id, size): &(archive::layout::BackupId, u64)| {
        format!(
            "revision {}, {} MB compressed, from {}",
            id.revision(),
            size.div_ceil(1_000_000),
            id.start()
        )
    };
    print(format_args!(
        "other clusters of this name also have backups, which you can select with --uid; this one is {}:",
        describe(&(plan.manifest.id, plan.manifest.stored.size))
    ));
    for (uid, newest) in &plan.namesakes {
        print(format_args!("  {uid}: {}", describe(newest)));
    }
}
