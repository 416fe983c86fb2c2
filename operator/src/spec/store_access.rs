//! Finds the credentials for a backup store: which keys of which objects a pod gets as variables and files. Pure.
//!
//! Tools use different names for the same keys, and users keep the Secrets of those tools. If no key fits, the
//! message lists the existing keys.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;

use credentials::{AwsFile, line, word};
use k8s_openapi::ByteString;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

/// The keys with credentials and certificates. By default there are none, and the pod uses its own identity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreAccess {
    /// A hash of the contents. A new value replaces a restore server.
    pub version: Option<String>,
    /// The same without the access keys. A new value replaces the sidecar, which loses its queue of changes.
    pub settings_version: Option<String>,
    pub credentials: Option<CredentialKeys>,
    /// The object and its key with the certificates of the store's CA.
    pub ca: Option<(CaSource, String)>,
    /// The same for the copy.
    pub copy: Option<Box<StoreAccess>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CredentialKeys {
    pub secret: String,
    /// Names of files, and the keys with their content.
    pub files: Vec<(&'static str, String)>,
    pub region: Option<String>,
}

impl CredentialKeys {
    /// The values that a pod gets.
    pub fn values(&self, data: &Data) -> Vec<Vec<u8>> {
        let keys = self.files.iter().map(|(_, key)| key).chain(&self.region);
        keys.map(|key| bytes(data, key).to_vec()).collect()
    }

    /// The part of them that a running sidecar does not read again, because it may select another store.
    pub fn settings(&self, data: &Data) -> Vec<String> {
        let profiles = self.files.iter().filter(|(name, _)| [CREDENTIALS, CONFIG].contains(name));
        let profiles = profiles.filter_map(|(_, key)| aws_file(data, key).ok());
        let text: String = profiles.map(|file| file.to_text()).collect();
        let is_key = |line: &str| {
            [ID, SECRET, TOKEN].iter().any(|name| line.starts_with(&name.to_ascii_lowercase()))
        };
        let region = self.region.iter().map(|key| String::from_utf8_lossy(bytes(data, key)).into());
        text.lines().filter(|line| !is_key(line)).map(str::to_owned).chain(region).collect()
    }
}

/// Values by key.
pub type Data = BTreeMap<String, ByteString>;

/// The files in `~/.aws`, with the names of the AWS SDK. Velero calls the first one `cloud`.
pub const CREDENTIALS: &str = "credentials";
const CONFIG: &str = "config";
const VELERO: &str = "cloud";
/// A service account's key.
pub const GOOGLE: &str = "credentials.json";
/// An account's key.
pub const AZURE: &str = "AZURE_STORAGE_KEY";
/// The key that cert-manager and Kubernetes itself give a CA's certificate.
const CA: &str = "ca.crt";

const ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const TOKEN: &str = "AWS_SESSION_TOKEN";
pub const REGION: &str = "AWS_REGION";

/// Single values, and possible keys for them, without punctuation and in lower case.
const WORDS: [(&str, &[&str]); 5] = [
    (ID, &["accesskeyid", "accesskey"]),
    (SECRET, &["secretaccesskey", "secretkey", "accesssecretkey"]),
    (TOKEN, &["sessiontoken"]),
    (REGION, &["region", "defaultregion"]),
    (AZURE, &["accountkey", "storageaccountkey", "storagekey"]),
];

/// Finds the credentials for this kind of store in a Secret. The error says what is missing.
pub fn credentials(
    secret: &str,
    data: &Data,
    form: CredentialsFormat,
) -> Result<CredentialKeys, String> {
    let keys = find(secret, data, form)?;
    let single = keys.files.iter().filter(|(name, _)| WORDS.iter().any(|(word, _)| word == name));
    let region = keys.region.clone().map(|key| (REGION, key));
    single.chain(&region).try_for_each(|variable| check(data, variable))?;
    Ok(keys)
}

fn find(secret: &str, data: &Data, form: CredentialsFormat) -> Result<CredentialKeys, String> {
    let is_there = |key: &&str| data.get(*key).is_some_and(|value| !value.0.is_empty());
    let file = |names: &[&str]| names.iter().copied().find(is_there).map(str::to_owned);
    let variable = |name| Some((name, found(data, name)?));
    let region = found(data, REGION).filter(|_| form == CredentialsFormat::Aws);
    let keys = |files| CredentialKeys { secret: secret.to_owned(), files, region };
    match form {
        CredentialsFormat::Aws => {
            let config = file(&[CONFIG]).map(|key| (CONFIG, key));
            if config.is_some() {
                aws_file(data, CONFIG).map_err(|why| why.to_string())?;
            }
            if let Some(key) = file(&[CREDENTIALS, VELERO]) {
                let file = aws_file(data, &key);
                file.and_then(|file| file.check_key_pair("default"))
                    .map_err(|why| why.to_string())?;
                let files = std::iter::once((CREDENTIALS, key)).chain(config).collect();
                return Ok(keys(files));
            }
            // Also if it is absent, so that a key with a token can replace one without in the same pod.
            let token = variable(TOKEN).unwrap_or((TOKEN, TOKEN.to_owned()));
            let needed =
                format!("{ID} and {SECRET}, or the file ~/.aws/credentials as {CREDENTIALS}");
            let pair = variable(ID).zip(variable(SECRET)).ok_or_else(|| lacks(&needed, data))?;
            Ok(keys([pair.0, pair.1, token].into_iter().chain(config).collect()))
        }
        CredentialsFormat::Google => {
            let key = file(&[GOOGLE]).or_else(|| only(data));
            let found = key.map(|key| keys(vec![(GOOGLE, key)]));
            found.ok_or_else(|| lacks(&format!("a service account's key as {GOOGLE}"), data))
        }
        CredentialsFormat::Azure => {
            let found = variable(AZURE).map(|variable| keys(vec![variable]));
            found.ok_or_else(|| lacks("the storage account's key as accountKey", data))
        }
    }
}

fn aws_file(data: &Data, key: &str) -> Result<AwsFile, credentials::Unusable> {
    AwsFile::read(&format!("the key {key}"), bytes(data, key))
}

fn bytes<'a>(data: &'a Data, key: &str) -> &'a [u8] {
    data.get(key).map_or_default(|value| value.0.as_slice())
}

/// Checks whether the sidecar can read the value of this variable.
fn check(data: &Data, (name, key): &(&'static str, String)) -> Result<(), String> {
    let what = format!("the key {key}");
    let text = str::from_utf8(bytes(data, key)).ok().filter(|text| !text.contains('\0'));
    let value = text.ok_or_else(|| {
        format!("{what} is not UTF-8 (PowerShell writes UTF-16): create it with --from-literal")
    })?;
    let is_secret = [SECRET, AZURE].contains(name);
    let checked = if is_secret { line(&what, value) } else { word(&what, value) };
    checked.map(drop).map_err(|why| why.to_string())
}

/// The key for this variable. If several keys fit, the order in [`WORDS`] decides.
fn found(data: &Data, variable: &str) -> Option<String> {
    let (_, words) = WORDS.iter().find(|(name, _)| *name == variable)?;
    let is = |key: &str, word: &str| {
        let plain: String = key.chars().filter(char::is_ascii_alphanumeric).collect();
        let plain = plain.to_ascii_lowercase();
        ["aws", "azure", ""].iter().any(|prefix| plain.strip_prefix(prefix) == Some(word))
    };
    let filled = || data.iter().filter(|(_, value)| !value.0.is_empty()).map(|(key, _)| key);
    words.iter().find_map(|word| filled().find(|key| is(key, word))).cloned()
}

/// Finds the key with the certificates of a CA. The error says why there is none.
pub fn ca(data: &Data) -> Result<String, String> {
    let named = data.contains_key(CA).then(|| CA.to_owned());
    let key = named
        .or_else(|| only(data))
        .ok_or_else(|| lacks(&format!("the CA certificates as {CA}"), data))?;
    let pem = bytes(data, &key);
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let trusted = certificates
        .map_err(|error| error.to_string())
        .and_then(|all| trust::Bundle::new(all).map_err(|error| error.to_string()));
    match trusted {
        Ok(_) => Ok(key),
        Err(why) => Err(format!("{key} contains no PEM certificate ({why})")),
    }
}

fn only(data: &Data) -> Option<String> {
    let mut keys = data.keys();
    keys.next().filter(|_| keys.next().is_none()).cloned()
}

fn lacks(needed: &str, data: &Data) -> String {
    let keys: Vec<&str> = data.keys().map(String::as_str).collect();
    let there =
        if keys.is_empty() { "it is empty".into() } else { format!("it has {}", keys.join(", ")) };
    format!("it needs {needed}; {there}")
}

/// An object in the cluster's namespace with the certificates of a CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CaSource {
    Secret(String),
    ConfigMap(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialsFormat {
    /// An access key and its secret, or files of the AWS SDK.
    Aws,
    /// A service account's key, `credentials.json`.
    Google,
    /// An account's key, `accountKey`.
    Azure,
}
