//! Recognizes a change of the files with a store's credentials.

use credentials::TextFile;
use tokio::{task::spawn_blocking, time::timeout};

use super::{
    address::Location,
    connect::{AZURE_KEY_FILE, GCS_KEY_FILE},
};
use crate::{
    base::digest::Digest,
    stores::{
        environment::{ACCESS_KEY, Environment, Profile},
        interface::Timeouts,
    },
};

/// The settings of an AWS profile that select the store.
const ADDRESS: [&str; 3] = ["endpoint_url", "services", "region"];

/// The files at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyFiles {
    contents: Digest,
    address: [Option<String>; 3],
}

impl KeyFiles {
    /// `None` if no readable file has credentials. Opening the store then could fall back to the machine's identity.
    pub(super) async fn read(
        location: &Location,
        env: &Environment,
        timeouts: Timeouts,
    ) -> Option<Self> {
        let env = env.clone();
        let reading = match location {
            Location::Files(_) => return None,
            Location::S3 { .. } => spawn_blocking(move || Self::of_profile(&env)),
            Location::Gcs { .. } => spawn_blocking(move || Self::named_by(&env, GCS_KEY_FILE)),
            Location::Azure { .. } => spawn_blocking(move || Self::named_by(&env, AZURE_KEY_FILE)),
        };
        timeout(timeouts.call, reading).await.ok()?.ok()?
    }

    /// Whether these are other credentials for the same store. A running process never moves to another store.
    pub(super) fn renews(&self, earlier: &Self) -> bool {
        self.contents != earlier.contents && self.address == earlier.address
    }

    fn of_profile(env: &Environment) -> Option<Self> {
        if Profile::is_piped(env) {
            return None;
        }
        let access_key = Self::access_key(env);
        let profile = Profile::read(env, access_key.is_some()).ok()?;
        let setting = |name| profile.get(name).ok().flatten();
        let text = access_key.or_else(|| {
            setting("aws_access_key_id").or_else(|| setting("source_profile"))?;
            Some([profile.credentials.to_text(), profile.config.to_text()].concat())
        })?;
        Some(Self { contents: Digest::of(text.as_bytes()), address: ADDRESS.map(setting) })
    }

    /// The parts of an access key that is in single files, none of which is a pipe.
    fn access_key(env: &Environment) -> Option<String> {
        let files: Vec<_> = ACCESS_KEY.iter().filter_map(|name| env.file_of(name)).collect();
        if files.is_empty() || files.iter().any(|file| file.exists() && !file.is_file()) {
            return None;
        }
        let [id, secret, token] = ACCESS_KEY.map(|name| env.line(name).ok().flatten());
        Some([id?, secret?, token.unwrap_or_default()].join("\n"))
    }

    fn named_by(env: &Environment, variable: &str) -> Option<Self> {
        // A pipe can be read only once.
        let file = env.path(variable).filter(|file| file.is_file())?;
        let bytes = TextFile::read(file)
            .map(TextFile::into_bytes)
            .ok()
            .filter(|bytes| !bytes.is_empty())?;
        Some(Self { contents: Digest::of(&bytes), address: Default::default() })
    }
}
