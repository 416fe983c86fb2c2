//! Finds the data to restore.

use std::{path::Path, sync::Arc};

use archive::store::Keyed;
use archive::timeline::Moment;
use archive_reader::{
    FileSource, Reader, RestorePlan, Scope, SidecarSource, StoreSource, Target, input,
};
use encryption::Keys;
use sidecar_client::{SidecarClient, SidecarError};
use url::Url;

use super::config::{Config, From};
use super::variables;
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
        if !(config.accepts_last_backup && plan.lacks_only_log) {
            return Err(RestoreError::Inexact { why, instead: plan.to_string() });
        }
        eprintln!("warning: the archive has no change log, so this restores {plan}");
    }
    variables::warn_of_uid(&config.from, &plan.manifest.cluster.uid);
    print_namesakes(&plan);
    Ok((reader, plan))
}

/// A remark if a backup was named without a moment and the store has later data. The operator, which reads from a
/// sidecar, says that in the status.
pub(super) async fn left_out(
    config: &Config,
    reader: &Reader,
    plan: &RestorePlan,
) -> Option<String> {
    let is_alone = config.target.backup.is_some() && config.target.moment.is_none();
    if !is_alone || !matches!(config.from, From::Store { .. }) {
        return None;
    }
    let mut latest = Target::new(config.target.backup, Some(Moment::Latest));
    latest.or_earlier = true;
    // The backup alone can be restored whatever is wrong with the log.
    let latest = match reader.plan(latest).await {
        Ok(latest) => latest,
        Err(error) => {
            return Some(format!("any change log is left out, and cannot be checked: {error}"));
        }
    };
    let end = latest.revision;
    let log = (end > plan.revision).then(|| {
        format!("the change log up to revision {end} is left out; add --at {end} to restore it too")
    });
    let later = latest.later.iter().map(ToString::to_string);
    log.into_iter().chain(later).reduce(|all, next| format!("{all}; {next}"))
}

pub(crate) async fn open(config: &Config) -> Result<Reader, RestoreError> {
    variables::warn_of_source(&config.from);
    let (uid, keys) = (config.uid.as_deref(), keys(config)?);
    match &config.from {
        From::Store { location, namespace, cluster } => {
            let store = Keyed::new(location.open(input::store_timeouts()?).await?, keys);
            let scope = Scope::new(Some(namespace), Some(cluster), uid);
            Ok(Reader::new(StoreSource::new(Arc::new(store), &location.to_string(), scope)))
        }
        From::File(path) => Ok(Reader::new(FileSource::open(path).await?)),
        From::Sidecar { url, tls_dir, only } => {
            let mut client = sidecar(url, tls_dir)?;
            if let Some(store) = only {
                client = client.in_store(store);
            }
            let client = if config.pins { client } else { client.without_pins() };
            Ok(Reader::new(SidecarSource::new(client, uid).with_keys(keys)))
        }
    }
}

/// A reader of the sidecar's second store, if it has one and the flags allow both stores.
pub(super) async fn copy(config: &Config) -> Result<Option<Reader>, RestoreError> {
    let From::Sidecar { url, tls_dir, only: None } = &config.from else { return Ok(None) };
    let client = sidecar(url, tls_dir)?;
    let status = match client.status(None).await {
        // Without an answer the backup must not be given up, because the copy may be good.
        Err(error @ (SidecarError::Timeout(_) | SidecarError::Unreachable(_))) => {
            return Err(archive::Error::Unavailable(format!("{url}: {error}")).into());
        }
        status => status.unwrap_or_default(),
    };
    let source = SidecarSource::new(client.in_store(api::drill::COPY), config.uid.as_deref());
    let has_copy = status.protection.is_some_and(|report| report.copy.is_some());
    Ok(has_copy.then_some(Reader::new(source.with_keys(keys(config)?))))
}

pub(crate) fn sidecar(url: &Url, tls_dir: &Path) -> Result<SidecarClient, RestoreError> {
    let [ca, chain, key] = ["ca.crt", "tls.crt", "tls.key"].map(|it| tls_dir.join(it));
    let client = certificates::config(&ca, &chain, &key).and_then(|tls| {
        SidecarClient::new(&url.origin().ascii_serialization(), tls).map_err(|it| it.to_string())
    });
    client.map_err(|error| {
        RestoreError::Usage(format!("cannot load the certificates for the sidecar: {error}"))
    })
}

fn keys(config: &Config) -> Result<Keys, RestoreError> {
    let keys = config.key_file.as_deref().map(Keys::read).transpose();
    Ok(keys.map_err(|error| RestoreError::Usage(error.to_string()))?.unwrap_or_default())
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
