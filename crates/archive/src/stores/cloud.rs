//! Google Cloud Storage and Azure Blob Storage, by `object_store`.
//!
//! **Not tested against the real services yet.** Azure is tested with the emulator Azurite, and GCS only with prepared
//! answers. Small objects are written with a condition; a larger upload checks just before its end that the key is
//! free. This crate cannot list unfinished uploads there: Azure removes them after a week, for GCS set a lifecycle rule
//! `AbortIncompleteMultipartUpload`.

mod transport;

use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use credentials::{TextFile, at_home};
use object_store::{
    BackoffConfig, Certificate, ClientOptions, ObjectStore, RetryConfig,
    azure::MicrosoftAzureBuilder,
    client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService},
    gcp::{GoogleCloudStorageBuilder, GoogleConfigKey},
};

use super::{
    environment::{Environment, Profile},
    interface::{PART, Timeouts, http_date},
    limits::throttled_pauses,
    objects::{Commit, LastDate, Objects, error::translate},
    retried::note_status,
};
use crate::{
    base::key::Key,
    error::{Error, Result},
};

/// The most deletions that Azure accepts in one batch.
const AZURE_BATCH: usize = 256;
const GCS_KEY: &str = "GOOGLE_SERVICE_ACCOUNT_KEY";

/// A bucket of Google Cloud Storage. Without a key file the credentials come from `GOOGLE_…` variables or from the
/// identity of the pod.
pub fn gcs(
    bucket: &str,
    prefix: Option<Key>,
    key_file: Option<&Path>,
    timeouts: Timeouts,
) -> Result<Objects> {
    gcs_in(&Environment::default(), bucket, prefix, key_file, timeouts)
}

pub(crate) fn gcs_in(
    env: &Environment,
    bucket: &str,
    prefix: Option<Key>,
    key_file: Option<&Path>,
    timeouts: Timeouts,
) -> Result<Objects> {
    let name = format!("gs://{bucket}");
    let connector = Connector::new(timeouts);
    let mut builder = GoogleCloudStorageBuilder::new().with_client_options(client(env, timeouts)?);
    let mut named_file = variable(env, "SERVICE_ACCOUNT")?;
    for (option, value) in options(env, "GOOGLE_")? {
        match option {
            GoogleConfigKey::ServiceAccount => named_file = Some(value),
            _ => builder = builder.with_config(option, value),
        }
    }
    builder = builder
        .with_bucket_name(bucket)
        .with_retry(retries(timeouts))
        .with_http_connector(connector.clone());
    let variable = env.name(GCS_KEY);
    let named_file = named_file.map(at_home);
    let file = key_file.filter(is_named).or(named_file.as_deref());
    if let Some(file) = file {
        if builder.get_config_value(&GoogleConfigKey::ServiceAccountKey).is_some() {
            return Err(unusable(file, format!("{variable} also has a key; set only one of them")));
        }
        let key = read_key(file)?;
        builder = match credentials_type(&key).as_deref() {
            Some("authorized_user") => builder.with_application_credentials(file.to_string_lossy()),
            _ => builder.with_service_account_key(key),
        };
    }
    let key = builder.get_config_value(&GoogleConfigKey::ServiceAccountKey);
    let built = builder.build().map_err(|error| {
        let source = file.map_or(variable, |file| file.display().to_string());
        match key.and_then(|key| json_problem(&source, &key)) {
            Some(detail) => Error::Other { what: format!("opening {name}"), detail },
            None => translate(&name, "opening", error),
        }
    })?;
    Ok(objects(name, prefix, Arc::new(built), connector.date, timeouts))
}

/// A container of Azure Blob Storage. Without a key file the credentials come from `AZURE_…` variables or from the
/// identity of the pod.
pub fn azure(
    container: &str,
    account: Option<&str>,
    prefix: Option<Key>,
    key_file: Option<&Path>,
    timeouts: Timeouts,
) -> Result<Objects> {
    azure_in(&Environment::default(), container, account, prefix, key_file, timeouts)
}

pub(crate) fn azure_in(
    env: &Environment,
    container: &str,
    account: Option<&str>,
    prefix: Option<Key>,
    key_file: Option<&Path>,
    timeouts: Timeouts,
) -> Result<Objects> {
    let name = match account {
        Some(account) => format!("az://{account}/{container}"),
        None => format!("the container {container}"),
    };
    let connector = Connector::new(timeouts);
    let mut builder = MicrosoftAzureBuilder::new().with_client_options(client(env, timeouts)?);
    for (option, value) in options(env, "AZURE_")? {
        builder = builder.with_config(option, value);
    }
    builder = builder
        .with_container_name(container)
        .with_retry(retries(timeouts))
        .with_http_connector(connector.clone());
    if let Some(endpoint) = variable(env, "IDENTITY_ENDPOINT")? {
        builder = builder.with_msi_endpoint(endpoint);
    }
    if let Some(account) = account {
        builder = builder.with_account(account);
    }
    if let Some(file) = key_file.filter(is_named) {
        let key = credentials::line("the key", &read_key(file)?);
        builder = builder.with_access_key(key.map_err(|error| unusable(file, error))?);
    }
    let built = builder.build().map_err(|error| translate(&name, "opening", error))?;
    let objects = objects(name, prefix, Arc::new(built), connector.date, timeouts);
    Ok(Objects { batch: Some(AZURE_BATCH), ..objects })
}

fn read_key(file: &Path) -> Result<String> {
    TextFile::read(file).and_then(TextFile::into_text_lossy).map_err(|error| unusable(file, error))
}

fn credentials_type(key: &str) -> Option<String> {
    Some(serde_json::from_str::<serde_json::Value>(key).ok()?.get("type")?.as_str()?.to_owned())
}

/// Why this is not the JSON of a service account's key, without quoting it. `source` is its file or variable.
fn json_problem(source: &str, key: &str) -> Option<String> {
    if let Some(kind) = credentials_type(key).filter(|kind| kind != "service_account") {
        return Some(format!(
            "{source} has credentials of the type {kind:?}, which is not supported there; set \
             GOOGLE_APPLICATION_CREDENTIALS to a service account's key or a user's login, not to a federation"
        ));
    }
    let error = serde_json::from_str::<serde::de::IgnoredAny>(key).err()?;
    let line = key.lines().nth(error.line().saturating_sub(1));
    let rest =
        line.and_then(|line| line.get(error.column().saturating_sub(1)..)).unwrap_or_default();
    Some(if ["#", "//", "/*"].iter().any(|start| rest.starts_with(start)) {
        format!(
            "{source} has a comment in line {}, which JSON does not allow; remove it",
            error.line()
        )
    } else {
        format!("{source} is invalid JSON ({error}); use the service account's key unchanged")
    })
}

fn unusable(key_file: &Path, problem: impl std::fmt::Display) -> Error {
    Error::NoCredentials(format!("{}: {problem}", key_file.display()))
}

/// The options in the variables with this prefix. Unlike `from_env` of `object_store`, it skips empty values
/// and trims the others: a line end in a token causes a panic in the client.
fn options<K: FromStr>(env: &Environment, prefix: &str) -> Result<Vec<(K, String)>> {
    let mut options = Vec::new();
    for name in env.names() {
        let value = std::env::var_os(env.name(&name)).unwrap_or_default();
        let value = value.to_string_lossy();
        let key = name.starts_with(prefix).then_some(name.to_ascii_lowercase());
        let Some(key) = key.and_then(|key| key.parse().ok()) else { continue };
        // A JSON key or a PEM certificate spans several lines.
        if value.trim_start().starts_with('{') || value.trim_start().starts_with("-----BEGIN") {
            options.push((key, value.into_owned()));
            continue;
        }
        let line = variable(env, &name).map_err(|error| {
            let problem = json_problem(&env.name(&name), &value).filter(|_| name == GCS_KEY);
            problem.map_or(error, Error::NoCredentials)
        })?;
        // Only a path can begin with `~/`.
        options.extend(line.map(|line| (key, at_home(line).display().to_string())));
    }
    Ok(options)
}

fn variable(env: &Environment, name: &str) -> Result<Option<String>> {
    env.line(name).map_err(|error| Error::NoCredentials(error.to_string()))
}

/// The path of a key file comes from a variable, which may be empty.
fn is_named(file: &&Path) -> bool {
    !file.to_string_lossy().trim().is_empty()
}

fn objects(
    name: String,
    prefix: Option<Key>,
    inner: Arc<dyn ObjectStore>,
    date: Arc<LastDate>,
    timeouts: Timeouts,
) -> Objects {
    // Within a call the client waits while the store is throttling, see `RetryThrottled`.
    let [call, idle] = [timeouts.call, timeouts.idle].map(|limit| limit + timeouts.throttled());
    let timeouts = Timeouts { call, idle, ..timeouts };
    Objects {
        inner,
        name,
        prefix,
        commit: Commit::Check,
        part: PART,
        piece: None,
        timeouts,
        batch: None,
        date: Some(date),
    }
}

fn retries(timeouts: Timeouts) -> RetryConfig {
    let backoff = BackoffConfig { max_backoff: Duration::from_secs(5), ..BackoffConfig::default() };
    RetryConfig { backoff, max_retries: 2, retry_timeout: timeouts.call }
}

fn client(env: &Environment, timeouts: Timeouts) -> Result<ClientOptions> {
    let connect = Duration::from_secs(5).min(timeouts.call);
    let options = ClientOptions::new().with_connect_timeout(connect).with_timeout(timeouts.idle);
    // Only the CA bundle is used from the files of `~/.aws`, so errors in them are ignored.
    let profile = Profile::read(env, true)
        .unwrap_or_else(|_| Profile { env: env.clone(), ..Profile::default() });
    let Some(ca_bundle) = profile.ca_bundle()? else { return Ok(options) };
    let mut options = options.with_no_system_certificates(ca_bundle.replaces_system);
    for one in ca_bundle.iter() {
        let certificate = Certificate::from_pem(one.as_bytes());
        let bad = |error| translate("the store", "reading the CA bundle", error);
        options = options.with_root_certificate(certificate.map_err(bad)?);
    }
    Ok(options)
}

/// Makes the default client, which then waits while the store is throttling, for `limit` at most.
#[derive(Clone, Debug)]
struct Connector {
    limit: Duration,
    date: Arc<LastDate>,
}

impl Connector {
    fn new(timeouts: Timeouts) -> Self {
        Self { limit: timeouts.throttled(), date: Arc::default() }
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = transport::client(options)?;
        Ok(HttpClient::new(RetryThrottled { client, limit: self.limit, date: self.date.clone() }))
    }
}

#[derive(Debug)]
struct RetryThrottled {
    client: HttpClient,
    limit: Duration,
    date: Arc<LastDate>,
}

#[async_trait]
impl HttpService for RetryThrottled {
    async fn call(&self, request: HttpRequest) -> std::result::Result<HttpResponse, HttpError> {
        let mut pauses = throttled_pauses(self.limit);
        loop {
            let answer = self.client.execute(request.clone()).await?;
            // Requests for tokens use this client too, but go to other servers. None of them is a HEAD.
            if request.method() == "HEAD" {
                let date = answer.headers().get("date").and_then(|date| date.to_str().ok());
                self.date.set(date.and_then(http_date));
            }
            note_status(answer.status().as_u16());
            let is_busy = matches!(answer.status().as_u16(), 429 | 503);
            match pauses.next() {
                Some(pause) if is_busy => tokio::time::sleep(pause).await,
                _ => return super::paging::check_response(&request, answer).await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_key_is_refused_with_the_cause_and_not_shown() {
        for (key, cause) in [
            ("# ours\n{\"private_key\": \"plum\"}", "has a comment in line 1"),
            ("{\n\"private_key\": \"plum\", // ours\n}", "has a comment in line 2"),
            ("{\"private_key\": \"plum\"}\n\n/* ours */", "has a comment in line 3"),
            ("{\"private_key\": \"https://plum\"", "is invalid JSON"),
            (
                r#"{"type": "external_account", "audience": "plum"}"#,
                "\"external_account\", which is not supported",
            ),
            (r#"{"type": "impersonated_service_account"}"#, "which is not supported"),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, key).unwrap();
            let error = gcs("b", None, Some(file.path()), Timeouts::default()).unwrap_err();
            assert_eq!(error.reason(), "Other");
            let text = error.to_string();
            assert!(text.contains(cause) && !text.contains("plum"), "{text}");
        }
    }
}
