//! Chooses the credentials: the first source that is configured, and no other.
//!
//! If the configured credentials cannot be used, the default chain of the SDK tries the next source, at last the
//! metadata service of the machine, and would write backups with permissions that are not meant for that. Here the
//! metadata service is only asked if no other source is configured.

use aws_config::{
    ecs::EcsCredentialsProvider,
    imds::{credentials::ImdsCredentialsProvider, region::ImdsRegionProvider},
    profile::ProfileFileCredentialsProvider,
    provider_config::ProviderConfig,
    web_identity_token::{StaticConfiguration, WebIdentityTokenCredentialsProvider},
};
use aws_runtime::env_config::file::{EnvConfigFileKind, EnvConfigFiles};
use aws_sdk_s3::config::{Credentials, ProvideCredentials, SharedCredentialsProvider};
use credentials::Unusable;

use crate::stores::environment::{CREDENTIALS_FILE, Environment, PROFILE, Profile};

/// Settings of a profile that provide credentials.
const SOURCES: [&str; 5] = [
    "aws_access_key_id",
    "aws_secret_access_key",
    "role_arn",
    "credential_process",
    "web_identity_token_file",
];
/// Settings of a profile that needs a login by browser.
const BROWSER_LOGIN: [&str; 3] = ["sso_session", "sso_start_url", "login_session"];
const KEY: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const ROLE: &str = "AWS_ROLE_ARN";
/// Variables of containers in ECS and EKS.
const CONTAINER: [&str; 2] =
    ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"];

/// The keys in the environment. Fails if only one of the two is set.
pub(super) fn from_env(env: &Environment) -> Result<Option<Credentials>, Unusable> {
    let half = |there: &str, missing: &str| {
        let (there, missing) = (env.name(there), env.name(missing));
        Err(Unusable::new(format!("{there} is set but {missing} is not; set both")))
    };
    let key = env.word(KEY)?;
    // The SDK also accepts an older name for the secret.
    let older = if key.is_some() { env.line("SECRET_ACCESS_KEY")? } else { None };
    match (key, env.line(SECRET)?.or(older)) {
        (None, None) => Ok(None),
        (Some(key), Some(secret)) => {
            let token = env.word("AWS_SESSION_TOKEN")?;
            Ok(Some(Credentials::new(key, secret, token, None, "environment")))
        }
        (Some(_), None) => half(KEY, SECRET),
        (None, Some(_)) => half(SECRET, KEY),
    }
}

pub(super) struct CredentialsSource {
    pub(super) credentials: SharedCredentialsProvider,
    /// Set only if the credentials come from the machine's metadata service.
    pub(super) region: Option<ImdsRegionProvider>,
}

impl CredentialsSource {
    fn of(provider: impl ProvideCredentials + 'static) -> Self {
        Self { credentials: SharedCredentialsProvider::new(provider), region: None }
    }
}

/// The first other source that is configured. `config` is for the calls that some sources need.
pub(super) fn from_other_sources(
    profile: &Profile,
    config: &ProviderConfig,
) -> Result<CredentialsSource, Unusable> {
    let env = &profile.env;
    for source in SOURCES {
        if profile.get(source)?.is_some() {
            profile.check_keys()?;
            let provider = ProfileFileCredentialsProvider::builder().configure(config);
            let provider = provider.profile_files(files(profile)).profile_name(&profile.name);
            return Ok(CredentialsSource::of(provider.build()));
        }
    }
    for source in BROWSER_LOGIN {
        if profile.get(source)?.is_some() {
            let export = "aws configure export-credentials --format env";
            let problem =
                format!("the profile {} has {source}, which is not supported", profile.name);
            return Err(Unusable::new(format!(
                "{problem}: set the variables that `{export}` prints"
            )));
        }
    }
    profile.check_settings()?;
    check_named_sources(profile)?;
    if let Some(token) = env.line(TOKEN_FILE)? {
        let needs = || Unusable::new(format!("{TOKEN_FILE} is set but {ROLE} is not; set both"));
        let role_arn = env.word(ROLE)?.ok_or_else(needs)?;
        let session = env.word("AWS_ROLE_SESSION_NAME")?;
        let session_name =
            session.unwrap_or_else(|| format!("etcd-backup-{:016x}", fastrand::u64(..)));
        let web_identity_token_file = credentials::at_home(token);
        let role = StaticConfiguration { web_identity_token_file, role_arn, session_name };
        let provider = WebIdentityTokenCredentialsProvider::builder().configure(config);
        return Ok(CredentialsSource::of(provider.static_configuration(role).build()));
    }
    for name in CONTAINER {
        if env.word(name)?.is_some() {
            let provider = EcsCredentialsProvider::builder().configure(config).build();
            return Ok(CredentialsSource::of(provider));
        }
    }
    if env
        .word("AWS_EC2_METADATA_DISABLED")?
        .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    {
        let [key, secret, profile] = [KEY, SECRET, PROFILE].map(|name| env.name(name));
        return Err(Unusable::new(format!(
            "none are configured: set {key} and {secret}, or {profile}"
        )));
    }
    let provider = ImdsCredentialsProvider::builder().configure(config).build();
    let region = ImdsRegionProvider::builder().configure(config).build();
    Ok(CredentialsSource { region: Some(region), ..CredentialsSource::of(provider) })
}

/// Fails if a variable names a file or a profile without credentials.
fn check_named_sources(profile: &Profile) -> Result<(), Unusable> {
    let Profile { env, name, .. } = profile;
    // `/dev/null` means no file.
    if let Some(file) = env.line(CREDENTIALS_FILE)?.filter(|file| file != "/dev/null") {
        let there: Vec<_> = profile.credentials.sections().collect();
        let there = match &there[..] {
            [] => "it is missing or empty".to_owned(),
            some => format!("it has {}", some.join(", ")),
        };
        let problem = format!("has no keys for the profile {name} ({there})");
        return Err(Unusable::new(format!(
            "{file}, which {CREDENTIALS_FILE} points to, {problem}"
        )));
    }
    if env.line(PROFILE)?.is_some() && !profile.exists() {
        let problem = "which is not in any file in ~/.aws";
        return Err(Unusable::new(format!("{PROFILE} names the profile {name}, {problem}")));
    }
    Ok(())
}

/// The files for the SDK, as they were read and cleaned here. It warns of each section that it cannot use, such as
/// `[plugins]` of the AWS CLI, so it gets such a section only if that is meant to be the chosen profile.
pub(super) fn files(profile: &Profile) -> EnvConfigFiles {
    let is_name = |name: &str| {
        name == profile.name
            || name.chars().all(|c| c.is_ascii_alphanumeric() || "_-/.%@:+".contains(c))
    };
    let config = profile.config.only(|section| match section.split_once(' ') {
        Some((_, name)) => is_name(name),
        None => section == "default" || section == profile.name,
    });
    EnvConfigFiles::builder()
        .with_contents(EnvConfigFileKind::Config, config.to_text())
        .with_contents(EnvConfigFileKind::Credentials, profile.credentials.only(is_name).to_text())
        .build()
}
