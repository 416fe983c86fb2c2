//! The endpoint and the region of a bucket.

use aws_config::SdkConfig;
use aws_sdk_s3::config::http::HttpResponse;
use aws_types::service_config::ServiceConfigKey;
use credentials::Unusable;
use url::Url;

use super::settings::Settings;
use crate::{
    error::{Error, Result},
    stores::environment::Profile,
};

/// The region for stores without regions.
pub(super) const DEFAULT_REGION: &str = "us-east-1";
/// Amazon sends this header in errors, too.
const REGION_HEADER: &str = "x-amz-bucket-region";

/// Used in error messages.
#[derive(Debug, Default)]
pub(super) struct Endpoint {
    pub(super) url: String,
    /// Such as `s3://backups`. It includes an endpoint that was set, because that may lead to the wrong store.
    pub(super) bucket: String,
    /// The region for which requests are signed.
    pub(super) region: String,
    /// Whether the URL wrongly contains the name of the bucket, which the SDK adds.
    pub(super) names_the_bucket: bool,
}

impl Endpoint {
    pub(super) fn new(bucket: &str, endpoint: Option<String>, region: &str) -> Self {
        let url = endpoint.as_deref().and_then(|text| Url::parse(text).ok());
        let names_the_bucket = url.is_some_and(|url| {
            let last = url.path().trim_end_matches('/').rsplit('/').next();
            let first = url.host_str().and_then(|host| host.split('.').next());
            last == Some(bucket) || (first == Some(bucket) && url.host_str() != Some(bucket))
        });
        let bucket = match &endpoint {
            Some(url) => format!("s3://{bucket} at {url}"),
            None => format!("s3://{bucket}"),
        };
        let url = endpoint.unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
        Self { url, bucket, region: region.to_owned(), names_the_bucket }
    }
}

/// The configured region. The metadata service of the machine is not asked.
pub(super) fn region(settings: &Settings, profile: &Profile) -> Result<Option<String>> {
    let find = || {
        for name in ["AWS_REGION", "AWS_DEFAULT_REGION"] {
            if let Some(region) = profile.env.word(name)? {
                return Ok(Some(region));
            }
        }
        profile.get("region")
    };
    match &settings.region {
        Some(region) => Ok(Some(region.clone())),
        None => find().map_err(|error: Unusable| Error::BadInput(error.to_string())),
    }
}

pub(super) fn region_in(answer: &HttpResponse) -> Option<&str> {
    let body = || std::str::from_utf8(answer.body().bytes()?).ok();
    let in_body = || Some(body()?.split_once("<Region>")?.1.split_once("</Region>")?.0);
    answer.headers().get(REGION_HEADER).or_else(in_body)
}

/// The endpoint from `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL` or a profile.
pub(super) fn configured_endpoint(shared: &SdkConfig, profile: &Profile) -> Result<Option<String>> {
    let (env, bad) = (&profile.env, |error: Unusable| Error::BadInput(error.to_string()));
    let load = |variable: &'static str| {
        let key = ServiceConfigKey::builder().service_id("S3").env(variable);
        shared.service_config()?.load_config(key.profile("endpoint_url").build().ok()?)
    };
    let is_set = |url: &String| !url.trim().is_empty();
    let url = match load("AWS_ENDPOINT_URL").or_else(|| shared.endpoint_url().map(str::to_owned)) {
        // The SDK knows only the usual variables.
        _ if !env.prefix.is_empty() => {
            let own = env.word("AWS_ENDPOINT_URL_S3").map_err(bad)?;
            own.or(env.word("AWS_ENDPOINT_URL").map_err(bad)?).or_else(|| load("="))
        }
        // The SDK stops at an empty variable. Without the later sources, requests would go to Amazon.
        Some(empty) if !is_set(&empty) => {
            // No variable has `=` in its name, so `load` reads only the profile.
            env.word("AWS_ENDPOINT_URL").map_err(bad)?.or_else(|| load("="))
        }
        url => url,
    };
    url.filter(is_set).map(|url| check_url(&env.name("AWS_ENDPOINT_URL"), &url)).transpose()
}

/// Checks the URL of an endpoint; `name` is the option or variable that contains it.
pub(crate) fn check_url(name: &str, text: &str) -> Result<String> {
    let text = credentials::word(name, text).map_err(|error| Error::BadInput(error.to_string()))?;
    let url = Url::parse(&text).ok();
    let good = url.is_some_and(|url| {
        let has_credentials = !url.username().is_empty() || url.password().is_some();
        matches!(url.scheme(), "http" | "https") && url.has_host() && !has_credentials
    });
    let hint = "use a URL such as https://HOST:PORT, without credentials";
    if good {
        Ok(text)
    } else if text.contains('@') {
        // It may contain a password.
        Err(Error::BadInput(format!("{name} cannot be used; {hint}")))
    } else {
        Err(Error::BadInput(format!("{name}={text} is invalid; {hint}")))
    }
}
