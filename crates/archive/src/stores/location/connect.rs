//! Creates the client for each kind of store.

use std::sync::Arc;

use super::address::Location;
use crate::{
    error::Result,
    stores::{
        cloud,
        environment::Environment,
        files::Files,
        interface::{Store, Timeouts},
        s3::S3,
    },
};

/// Variables with the paths of key files.
pub(super) const GCS_KEY_FILE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
pub(super) const AZURE_KEY_FILE: &str = "AZURE_STORAGE_KEY_FILE";

impl Location {
    pub(super) async fn connect(
        &self,
        env: &Environment,
        timeouts: Timeouts,
    ) -> Result<Arc<dyn Store>> {
        Ok(match self {
            Self::S3 { settings, .. } => Arc::new(S3::open(settings, env, timeouts).await),
            Self::Files(folder) => Arc::new(Files::open(folder, timeouts).await?),
            Self::Gcs { bucket, prefix } => {
                let file = env.path(GCS_KEY_FILE);
                Arc::new(cloud::gcs_in(env, bucket, prefix.clone(), file.as_deref(), timeouts)?)
            }
            Self::Azure { account, container, prefix } => {
                let file = env.path(AZURE_KEY_FILE);
                let account = Some(account.as_str());
                let prefix = prefix.clone();
                Arc::new(cloud::azure_in(
                    env,
                    container,
                    account,
                    prefix,
                    file.as_deref(),
                    timeouts,
                )?)
            }
        })
    }

    pub(super) async fn connect_usable(
        &self,
        env: &Environment,
        timeouts: Timeouts,
    ) -> Result<Arc<dyn Store>> {
        match self {
            Self::S3 { settings, .. } => {
                Ok(Arc::new(S3::open(settings, env, timeouts).await.check_open()?))
            }
            other => other.connect(env, timeouts).await,
        }
    }
}
