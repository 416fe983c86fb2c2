//! Reads the variables and the files of `~/.aws` as all tools of AWS do.
//!
//! The SDK copies some values unchecked into HTTP headers, where a line end causes a panic. So the values are read and
//! cleaned here first.

use std::io::ErrorKind;
use std::os::unix::fs::FileTypeExt;
use std::path::PathBuf;

use credentials::{AwsFile, TextFile, Unusable, at_home};

use super::ca_bundle::{self, CaBundle};
use crate::error::{Error, Result};

/// Variables for other files than those in `~/.aws`.
pub(super) const CREDENTIALS_FILE: &str = "AWS_SHARED_CREDENTIALS_FILE";
const CONFIG_FILE: &str = "AWS_CONFIG_FILE";
/// The variable for another profile than [`DEFAULT`].
pub(super) const PROFILE: &str = "AWS_PROFILE";
const DEFAULT: &str = "default";

/// The variables of an access key. If one is unset, `NAME_FILE` may name a file with its value, which can be renewed.
pub(super) const ACCESS_KEY: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", TOKEN];
const TOKEN: &str = "AWS_SESSION_TOKEN";

/// The variables by which a platform gives a pod or a machine its identity, which serves every store.
const IDENTITY: [&str; 11] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_EC2_METADATA_DISABLED",
    "AZURE_CLIENT_ID",
    "AZURE_TENANT_ID",
    "AZURE_FEDERATED_TOKEN_FILE",
    "AZURE_AUTHORITY_HOST",
    "IDENTITY_ENDPOINT",
];

/// The variables of one store. With a prefix, the usual variables and `~/.aws` are ignored, so that the keys, the
/// endpoint and the CA of one store are never used for another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Environment {
    pub(crate) prefix: String,
}

impl Environment {
    /// The variable that is read for the usual one of this name.
    pub(crate) fn name(&self, usual: &str) -> String {
        let own = format!("{}{usual}", self.prefix);
        if IDENTITY.contains(&usual) && std::env::var_os(&own).is_none() {
            usual.into()
        } else {
            own
        }
    }

    /// The usual names of the variables that are set.
    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        std::env::vars_os().filter_map(|(name, _)| {
            let name = name.to_str()?;
            let usual = name.strip_prefix(&self.prefix).unwrap_or(name);
            (self.name(usual) == name).then(|| usual.to_owned())
        })
    }

    pub(crate) fn path(&self, name: &str) -> Option<PathBuf> {
        std::env::var_os(self.name(name)).map(at_home)
    }

    /// Reads a variable and trims it; `None` if it is empty.
    pub(super) fn word(&self, name: &str) -> Result<Option<String>, Unusable> {
        self.read(name, credentials::word)
    }

    /// Like [`Self::word`], for values that may contain spaces, such as a secret or a path.
    pub(super) fn line(&self, name: &str) -> Result<Option<String>, Unusable> {
        self.read(name, credentials::line)
    }

    fn read(
        &self,
        name: &str,
        clean: fn(&str, &str) -> Result<String, Unusable>,
    ) -> Result<Option<String>, Unusable> {
        let own = self.name(name);
        let value = match (std::env::var_os(&own), self.file_of(name)) {
            (Some(value), _) => clean(&own, &value.to_string_lossy())?,
            (None, Some(file)) => {
                let what = format!("{}, which {own}_FILE points to,", file.display());
                match TextFile::read(&file).and_then(TextFile::into_text) {
                    Ok(text) => clean(&what, &text)?,
                    // Only a temporary key has a token.
                    Err(error) if name == TOKEN && error.kind() == ErrorKind::NotFound => {
                        String::new()
                    }
                    Err(error) => {
                        return Err(Unusable::new(format!("{what} cannot be read ({error})")));
                    }
                }
            }
            (None, None) => String::new(),
        };
        Ok(Some(value).filter(|value| !value.is_empty()))
    }

    /// The file with this part of an access key, if a variable names one.
    pub(super) fn file_of(&self, name: &str) -> Option<PathBuf> {
        let file = ACCESS_KEY.contains(&name).then(|| self.path(&format!("{name}_FILE")))??;
        Some(file).filter(|file| !file.as_os_str().is_empty())
    }
}

/// One profile of `~/.aws`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Profile {
    pub(super) env: Environment,
    pub(super) name: String,
    pub(crate) credentials: AwsFile,
    pub(crate) config: AwsFile,
}

impl Profile {
    /// Reads both files. A missing file counts as empty, and so does an unusable `credentials` if its keys are not needed.
    /// `config` may name the store, so without it requests would go to Amazon.
    pub(crate) fn read(env: &Environment, has_keys: bool) -> Result<Self, Unusable> {
        let name = env.line(PROFILE)?.unwrap_or_else(|| DEFAULT.to_owned());
        let credentials = match open(env, CREDENTIALS_FILE, "credentials") {
            Err(_) if has_keys => AwsFile::default(),
            file => file?,
        };
        let config = open(env, CONFIG_FILE, "config")?;
        Ok(Self { env: env.clone(), name, credentials, config })
    }

    /// Whether a variable names a pipe, which can be read only once.
    pub(crate) fn is_piped(env: &Environment) -> bool {
        let named = [CREDENTIALS_FILE, CONFIG_FILE].map(|variable| env.path(variable));
        named.iter().flatten().any(|file| file.metadata().is_ok_and(|it| it.file_type().is_fifo()))
    }

    /// The sections of the profile. The file `credentials` comes first.
    fn sections(&self) -> [(&AwsFile, String); 3] {
        let plain = if self.name == DEFAULT { DEFAULT } else { "" };
        [
            (&self.credentials, self.name.clone()),
            (&self.config, format!("profile {}", self.name)),
            (&self.config, plain.to_owned()),
        ]
    }

    pub(super) fn exists(&self) -> bool {
        self.sections().iter().any(|(file, section)| file.sections().any(|one| one == section))
    }

    /// A setting of the profile.
    pub(crate) fn get(&self, name: &str) -> Result<Option<String>, Unusable> {
        for (file, section) in self.sections() {
            if let Some(value) = file.get(&section, name)? {
                return Ok(Some(value.to_owned()));
            }
        }
        Ok(None)
    }

    /// Fails if a section has only one half of a key.
    pub(super) fn check_keys(&self) -> Result<(), Unusable> {
        self.sections().iter().try_for_each(|(file, section)| file.check_key_pair(section))
    }

    /// Looks for the mistake in a profile without keys: a misspelt setting, or a heading as in the file `config`.
    pub(super) fn check_settings(&self) -> Result<(), Unusable> {
        self.credentials.check_keys_of(&self.name)
    }

    /// The CA bundle that a variable or the profile names, with the proxy's CA.
    pub(super) fn ca_bundle(&self) -> Result<Option<CaBundle>> {
        let unusable = |error: Unusable| Error::BadInput(error.to_string());
        let (name, file) = match self.env.line(ca_bundle::VARIABLE).map_err(unusable)? {
            Some(file) => (self.env.name(ca_bundle::VARIABLE), file),
            None => match self.get("ca_bundle").map_err(unusable)? {
                Some(file) => ("ca_bundle of the AWS profile".to_owned(), file),
                None => return CaBundle::with_proxy(None),
            },
        };
        CaBundle::with_proxy(Some(CaBundle::read(&name, &at_home(&file))?))
    }
}

/// Reads the file that a variable names, or the file with this name in `~/.aws`. That folder may be unreadable, as
/// root's folder is for a container's user.
fn open(env: &Environment, variable: &str, name: &str) -> Result<AwsFile, Unusable> {
    let (named, variable) = (env.line(variable)?, env.name(variable));
    if named.is_none() && !env.prefix.is_empty() {
        return Ok(AwsFile::default());
    }
    let file = at_home(named.as_deref().unwrap_or(&format!("~/.aws/{name}")));
    let name = file.display().to_string();
    match TextFile::read(&file).map(TextFile::into_bytes) {
        Ok(bytes) => AwsFile::read(&name, &bytes),
        Err(error) if named.is_some() && error.kind() != ErrorKind::NotFound => Err(Unusable::new(
            format!("{name}, which {variable} points to, cannot be read ({error})"),
        )),
        Err(error) if file.exists() => {
            Err(Unusable::new(format!("{name} cannot be read ({error})")))
        }
        Err(_) => Ok(AwsFile::default()),
    }
}
