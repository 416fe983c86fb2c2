//! Finds the data to restore.

use std::{path::Path, sync::Arc};

use archive::formats::keyed::Keyed;
use archive_reader::{
    FileOptions, FileSource, Reader, RestorePlan, Scope, SidecarSource, StoreSource, Warning,
    input, with_directions,
};
use encryption::Keys;
use sidecar_client::{SidecarClient, SidecarError};
use url::Url;

use super::config::{Config, From};
use super::{namesakes, variables};
use crate::output;
use crate::{certificates, problem::RestoreError};

/// Fails if the plan is doubtful, or not exactly what was asked for, unless the user allows that.
pub(super) async fn select(config: &Config) -> Result<(Reader, RestorePlan), RestoreError> {
    let reader = open(config).await?;
    let plan = reader.plan_for_command(config.target).await?;
    if config.manifest_digest.is_some_and(|wanted| wanted != plan.digest) {
        let [backup, found] = [plan.manifest.id.to_string(), plan.digest.to_string()];
        return Err(RestoreError::OtherManifest { backup, found });
    }
    if let Some(objection) = reader.objection(&plan).filter(|_| config.is_strict) {
        return Err(RestoreError::Doubtful(objection));
    }
    if let Some(why) = plan.inexact.clone().filter(|_| !config.target.or_earlier) {
        return Err(RestoreError::Inexact { why, instead: plan.to_string() });
    }
    variables::check(config, &plan.archive)?;
    namesakes::announce(&plan);
    Ok((reader, plan))
}

/// Warnings about later data than `--backup`. The operator, which reads from a sidecar, says that in the status.
pub(super) async fn left_out(config: &Config, reader: &Reader) -> Vec<Warning> {
    match (config.lone_backup, &config.from) {
        (Some(id), From::Store { .. }) => Box::pin(reader.warnings_if_alone(id)).await,
        _ => Vec::new(),
    }
}

pub(crate) async fn open(config: &Config) -> Result<Reader, RestoreError> {
    variables::warn_of_source(&config.from);
    let (uid, keys) = (config.uid.as_deref(), keys(config)?);
    match &config.from {
        From::Store { location, namespace, cluster } => {
            let store = Keyed::new(location.open(input::store_timeouts()?).await?, keys);
            let store = store.skipping_unreadable(|warning| output::warn(warning));
            let scope = Scope::new(Some(namespace), Some(cluster), uid);
            let source = StoreSource::new(Arc::new(store), &location.to_string(), scope);
            Ok(Reader::new(with_directions(source)))
        }
        From::File(path) => {
            let mut options = FileOptions::new(None, config.target.or_earlier);
            options.keys = Ok(keys);
            Ok(Reader::new(FileSource::open(path, options).await?))
        }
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

/// A reader of the sidecar's copy, if it has one and the flags allow both stores.
pub(super) async fn copy(config: &Config) -> Result<Option<Reader>, RestoreError> {
    let From::Sidecar { url, tls_dir, only: None } = &config.from else { return Ok(None) };
    let client = sidecar(url, tls_dir)?;
    let status = match client.status(None).await {
        // Without an answer the backup must not be given up, because the copy may be good.
        Err(SidecarError::Unreachable(why)) => {
            return Err(archive::Error::ServerUnreachable { url: url.to_string(), why }.into());
        }
        Err(error @ SidecarError::Timeout(_)) => {
            return Err(archive::Error::Unavailable(format!("{url}: {error}")).into());
        }
        status => status.unwrap_or_default(),
    };
    let source =
        SidecarSource::new(client.in_store(api::init_protocol::drill::COPY), config.uid.as_deref());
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
