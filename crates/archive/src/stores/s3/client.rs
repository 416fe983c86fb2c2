//! Makes the client of the SDK, with our timeouts.

mod transport;

use std::time::Duration;

use aws_config::{
    BehaviorVersion, Region, SdkConfig, provider_config::ProviderConfig, retry::RetryConfig,
    stalled_stream_protection::StalledStreamProtectionConfig, timeout::TimeoutConfig,
};
use aws_sdk_s3::{
    Client, Config,
    config::{
        RequestChecksumCalculation, ResponseChecksumValidation, SharedCredentialsProvider,
        SharedHttpClient,
    },
};
use credentials::Unusable;
use tokio::task::spawn_blocking;

use self::transport::Transport;
use super::{
    call::Call,
    credentials_provider,
    endpoint::{self, DEFAULT_REGION, Endpoint, region_in},
    error::translate,
    settings::Settings,
};
use crate::{
    error::{Error, Result},
    stores::{
        ca_bundle::CaBundle,
        environment::{Environment, Profile},
        interface::Timeouts,
        retried::NoteFailures,
    },
};

const CONNECT: Duration = Duration::from_secs(5);
/// The attempts of a small call, about a second apart.
const ATTEMPTS: u32 = 3;
/// Calls with a body get more attempts, because a failure loses an upload of perhaps many GB.
const ATTEMPTS_WITH_A_BODY: u32 = 8;
/// The factor by which the timeout is longer for the completion of an upload: "processing could take several
/// minutes" (AWS, `CompleteMultipartUpload`).
const COMPLETION_FACTOR: u32 = 10;

pub(super) async fn connect(
    settings: &Settings,
    env: &Environment,
    timeouts: Timeouts,
) -> Result<(Client, Endpoint)> {
    check_sdk_variables()?;
    let keys = credentials_provider::from_env(env).map_err(unusable)?;
    let (profile, ca_bundle) = read_profile(env.clone(), keys.is_some()).await?;
    let region = endpoint::region(settings, &profile)?;
    let shared = aws_config::defaults(BehaviorVersion::latest())
        .region(Region::new(region.clone().unwrap_or_else(|| DEFAULT_REGION.to_owned())))
        .profile_files(credentials_provider::files(&profile))
        .profile_name(&profile.name)
        .no_credentials()
        .retry_config(RetryConfig::standard().with_max_attempts(ATTEMPTS))
        .timeout_config(limits(timeouts))
        // `body.rs` and `reading.rs` have their own timeouts.
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
        .load()
        .await;
    let endpoint = match &settings.endpoint {
        Some(endpoint) => Some(endpoint.clone()),
        None => endpoint::configured_endpoint(&shared, &profile)?,
    };
    let ca_bundle = match ca_bundle {
        Ok(ca_bundle) => ca_bundle,
        // Not needed without TLS.
        Err(_) if endpoint.as_ref().is_some_and(|url| url.starts_with("http://")) => None,
        Err(error) => return Err(error),
    };
    let http = Transport::new(ca_bundle.as_ref());
    let (provider, machine) = if let Some(keys) = keys {
        (SharedCredentialsProvider::new(keys), None)
    } else {
        let config = provider_config(&shared, http.credentials.as_ref(), timeouts);
        let found =
            credentials_provider::from_other_sources(&profile, &config).map_err(unusable)?;
        (found.credentials, found.region)
    };
    let mut config = aws_sdk_s3::config::Builder::from(&shared)
        .credentials_provider(provider)
        .interceptor(NoteFailures)
        // Several compatible stores refuse the SDK's checksums; the requests have our own.
        .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
        .response_checksum_validation(ResponseChecksumValidation::WhenRequired)
        .force_path_style(settings.path_style.unwrap_or(endpoint.is_some()));
    config.set_endpoint_url(endpoint.clone()).set_http_client(http.store);
    let region = match region {
        Some(region) => region,
        // Only Amazon checks the region.
        None if endpoint.is_some() => DEFAULT_REGION.to_owned(),
        None => {
            // Ask in the machine's region, which knows the bucket even in partitions such as China. The default region
            // does not know buckets in other partitions.
            let near = match machine {
                Some(machine) => machine.region().await,
                None => None,
            };
            let near = config.clone().region(near.or_else(|| shared.region().cloned()));
            region_of(&Client::from_conf(near.build()), &settings.bucket).await?
        }
    };
    let endpoint = Endpoint::new(&settings.bucket, endpoint, &region);
    Ok((Client::from_conf(config.region(Region::new(region)).build()), endpoint))
}

/// The region of a bucket at Amazon. Every region answers this, even without permission to read the bucket.
async fn region_of(client: &Client, bucket: &str) -> Result<String> {
    let region = match client.head_bucket().bucket(bucket).send().await {
        Ok(answer) => answer.bucket_region().map(str::to_owned),
        Err(error) => {
            let Some(answer) = error.raw_response() else {
                // Without an answer the region stays unknown, as when a node starts before its network.
                let endpoint = Endpoint::new(bucket, None, DEFAULT_REGION);
                let name = format!("the bucket {bucket}");
                return Err(translate(&name, &endpoint, Call::HEAD, bucket, &error).error);
            };
            region_in(answer).map(str::to_owned)
        }
    };
    Ok(region.unwrap_or_else(|| DEFAULT_REGION.to_owned()))
}

#[expect(clippy::needless_pass_by_value, reason = "as map_err gives it")]
fn unusable(error: Unusable) -> Error {
    Error::NoCredentials(error.to_string())
}

/// Reads the profile and the CA bundle that the profile or a variable names. If the variables contain keys, the
/// file `credentials` may be unusable.
async fn read_profile(
    env: Environment,
    has_keys: bool,
) -> Result<(Profile, Result<Option<CaBundle>>)> {
    let read = spawn_blocking(move || {
        let profile = Profile::read(&env, has_keys)?;
        let ca_bundle = profile.ca_bundle();
        Ok((profile, ca_bundle))
    });
    let what = "reading the files of ~/.aws".to_owned();
    let read = read.await.map_err(|error| Error::Other { what, detail: error.to_string() })?;
    read.map_err(unusable)
}

/// Checks the variables whose values the SDK copies into requests.
fn check_sdk_variables() -> Result<()> {
    for name in ["AWS_EXECUTION_ENV", "AWS_CONTAINER_AUTHORIZATION_TOKEN"] {
        let value = std::env::var(name).unwrap_or_default();
        if value.contains(|c: char| c.is_control()) {
            let hint = "set it without the trailing newline";
            return Err(Error::BadInput(format!("{name} cannot be sent in a request; {hint}")));
        }
    }
    Ok(())
}

fn provider_config(
    shared: &SdkConfig,
    http: Option<&SharedHttpClient>,
    timeouts: Timeouts,
) -> ProviderConfig {
    let config = ProviderConfig::without_region()
        .with_region(shared.region().cloned())
        .with_retry_config(RetryConfig::standard().with_max_attempts(ATTEMPTS))
        .with_timeout_config(limits(timeouts));
    match http {
        Some(http) => config.with_http_client(http.clone()),
        None => config,
    }
}

fn limits(timeouts: Timeouts) -> TimeoutConfig {
    TimeoutConfig::builder()
        .connect_timeout(CONNECT.min(timeouts.attempt))
        .operation_attempt_timeout(timeouts.attempt)
        .operation_timeout(timeouts.call)
        .build()
}

/// The configuration for calls with a body. [`Sent`](super::body::Sent) enforces their timeout.
pub(super) fn without_timeouts(timeouts: Timeouts, is_trial: bool) -> aws_sdk_s3::config::Builder {
    let limits = TimeoutConfig::builder().connect_timeout(CONNECT);
    let limits = limits.disable_operation_attempt_timeout().disable_operation_timeout();
    let retries = RetryConfig::standard()
        .with_max_attempts(if is_trial { 1 } else { ATTEMPTS_WITH_A_BODY })
        .with_max_backoff(timeouts.idle / 6);
    Config::builder().timeout_config(limits.build()).retry_config(retries)
}

/// For the completion of a multipart upload.
pub(super) fn for_completion(timeouts: Timeouts) -> aws_sdk_s3::config::Builder {
    let limit = timeouts.call * COMPLETION_FACTOR;
    let limits = TimeoutConfig::builder().connect_timeout(CONNECT);
    let limits = limits.operation_attempt_timeout(limit).operation_timeout(limit);
    Config::builder().timeout_config(limits.build())
}
