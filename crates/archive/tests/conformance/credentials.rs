//! The sources of a bucket's credentials: the files of a Secret, and a web identity.

use std::time::Duration;

use archive::stores::{Put, Timeouts};
use bytes::Bytes;
use testbed::s3::{ACCESS_KEY, SECRET_KEY, Server};

use crate::{
    canned::{self, answer},
    child,
    s3::open,
    suite::key,
};

const SHORT: Timeouts = Timeouts {
    call: Duration::from_secs(20),
    idle: Duration::from_secs(10),
    attempt: Duration::from_secs(10),
};

/// The operator mounts a Secret's keys as files; not every Secret has a `config`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SeaweedFS"]
async fn the_keys_of_a_mounted_secret_open_a_bucket() {
    if let Some(url) = child::inside() {
        let store = open(&url, SHORT).await;
        let put = store.put_if_absent(&key("x"), Bytes::from_static(b"x"), None).await;
        return assert_eq!(put, Ok(Put::Created));
    }
    let server = Server::start().await;
    server.create_bucket("plums").await;
    let folder = tempfile::tempdir().unwrap();
    let keys = format!(
        "[default]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}\n"
    );
    std::fs::write(folder.path().join("credentials"), keys).unwrap();
    let [credentials, config] =
        ["credentials", "config"].map(|name| folder.path().join(name).display().to_string());
    let variables = [
        ("AWS_SHARED_CREDENTIALS_FILE", credentials.as_str()),
        ("AWS_CONFIG_FILE", config.as_str()),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let test = "credentials::the_keys_of_a_mounted_secret_open_a_bucket";
    let url = |path: &str| format!("s3://plums/{path}?endpoint={}", server.endpoint());
    child::run(test, &url("bare"), &variables);
    std::fs::write(&config, "[default]\nregion = eu-central-1\n").unwrap();
    child::run(test, &url("with-config"), &variables);
}

const STS: &str = "<AssumeRoleWithWebIdentityResponse \
    xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\"><AssumeRoleWithWebIdentityResult>\
    <AssumedRoleUser><Arn>arn:aws:sts::1:assumed-role/backups/x</Arn>\
    <AssumedRoleId>A:x</AssumedRoleId></AssumedRoleUser><Credentials>\
    <AccessKeyId>ASIAQUINCE</AccessKeyId><SecretAccessKey>quince</SecretAccessKey>\
    <SessionToken>quince-session</SessionToken><Expiration>2099-01-01T00:00:00Z</Expiration>\
    </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>";

/// A pod whose service account has a role gets a token in a file. Amazon's security token service (STS) returns
/// keys for the token. This test has a server in its place.
#[tokio::test(flavor = "multi_thread")]
async fn a_web_identity_is_changed_for_keys_that_sign_the_requests() {
    let test = "credentials::a_web_identity_is_changed_for_keys_that_sign_the_requests";
    if let Some(url) = child::inside() {
        let store = open(&url, SHORT).await;
        return assert_eq!(store.head(&key("x")).await.unwrap().size, 7);
    }
    let server = canned::Server::start(|head| match head.split(' ').next() {
        Some("post") => answer(200, "Content-Type: text/xml\r\n", STS),
        _ => answer(200, "Content-Length: 7\r\n", ""),
    })
    .await;
    let folder = tempfile::tempdir().unwrap();
    let token = folder.path().join("token");
    std::fs::write(&token, "token-of-the-pod").unwrap();
    let token = token.display().to_string();
    let variables = [
        ("AWS_ROLE_ARN", "arn:aws:iam::1:role/backups"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token.as_str()),
        ("AWS_ENDPOINT_URL_STS", server.endpoint.as_str()),
        ("AWS_REGION", "eu-central-1"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let url = format!("s3://plums/p?endpoint={}", server.endpoint);
    // Waiting for the child blocks this thread. The server runs on other threads.
    child::run(test, &url, &variables);

    let asked = server.bodies().into_iter().find(|body| body.contains("AssumeRole")).unwrap();
    for part in ["Action=AssumeRoleWithWebIdentity", "role%2Fbackups", "token-of-the-pod"] {
        assert!(asked.contains(part), "{part} is missing in {asked}");
    }
    let heads = server.heads();
    let head = heads.iter().find(|head| head.starts_with("head ")).unwrap();
    assert!(head.contains("credential=asiaquince/"), "{head}");
    assert!(head.contains("x-amz-security-token: quince-session"), "{head}");
}

const NO_METADATA: (&str, &str) = ("AWS_EC2_METADATA_DISABLED", "true");

/// In the child: one call. `value` has the URL, and a part of the error if one is expected.
async fn look(value: &str) {
    let (url, expected) = value.split_once(' ').unwrap();
    match (open(url, SHORT).await.head(&key("x")).await, expected) {
        (head, "") => assert_eq!(head.unwrap().size, 7),
        (head, expected) => {
            let error = head.unwrap_err();
            assert_eq!(error.reason(), "Credentials", "{error}");
            assert!(error.to_string().contains(expected), "{error}");
            assert!(!error.to_string().contains("plum"), "a secret is shown: {error}");
        }
    }
}

async fn seven_bytes() -> canned::Server {
    canned::Server::start(|_| answer(200, "Content-Length: 7\r\n", "")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn what_stands_around_the_values_of_variables_does_not_reach_the_store() {
    let test = "credentials::what_stands_around_the_values_of_variables_does_not_reach_the_store";
    if let Some(value) = child::inside() {
        return look(&value).await;
    }
    for end in ["\n", "\r\n", " ", "\"\n"] {
        let server = seven_bytes().await;
        let around = |value: &str| format!("{}{value}{end}", if end == "\"\n" { "\"" } else { "" });
        let [id, secret, token, region] = ["quince", "fig", "leaf", "eu-west-1"].map(around);
        let variables = [
            ("AWS_ACCESS_KEY_ID", &*id),
            ("AWS_SECRET_ACCESS_KEY", &secret),
            ("AWS_SESSION_TOKEN", &token),
            ("AWS_REGION", &region),
            NO_METADATA,
        ];
        child::run(test, &format!("s3://plums?endpoint={} ", server.endpoint), &variables);
        let heads = server.heads();
        assert!(heads[0].contains("credential=quince/"), "{end:?}: {}", heads[0]);
        assert!(heads[0].contains("/eu-west-1/s3/"), "{end:?}: {}", heads[0]);
        assert!(heads[0].lines().any(|line| line == "x-amz-security-token: leaf"), "{end:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_files_are_read_as_windows_and_people_save_them() {
    let test = "credentials::the_files_are_read_as_windows_and_people_save_them";
    if let Some(value) = child::inside() {
        return look(&value).await;
    }
    let saved = "[default]\r\naws_access_key_id = \"quince\"\r\n  aws_secret_access_key = fig\r\n";
    let wide: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("credentials").display().to_string();
    for bytes in
        [saved.into(), ["\u{FEFF}", saved].concat().into(), [&[0xFF, 0xFE], &wide[..]].concat()]
    {
        std::fs::write(&file, bytes).unwrap();
        let server = seven_bytes().await;
        let variables = [("AWS_SHARED_CREDENTIALS_FILE", &*file), NO_METADATA];
        child::run(test, &format!("s3://plums?endpoint={} ", server.endpoint), &variables);
        assert!(server.heads()[0].contains("credential=quince/"), "{}", server.heads()[0]);
    }
}

/// The container credentials would be the next source in the SDK's default chain.
#[tokio::test(flavor = "multi_thread")]
async fn where_credentials_are_named_nothing_else_is_tried() {
    let test = "credentials::where_credentials_are_named_nothing_else_is_tried";
    if let Some(value) = child::inside() {
        return look(&value).await;
    }
    let container = canned::Server::start(|_| {
        let keys = "{\"AccessKeyId\": \"nodes\", \"SecretAccessKey\": \"x\", \"Token\": \"x\", \
                    \"Expiration\": \"2099-01-01T00:00:00Z\"}";
        answer(200, "Content-Type: application/json\r\n", keys)
    })
    .await;
    let uri = format!("{}/keys", container.endpoint);
    let server = seven_bytes().await;
    let url = format!("s3://plums?endpoint={}", server.endpoint);
    let folder = tempfile::tempdir().unwrap();
    let name = folder.path().join("credentials").display().to_string();
    let run = |expected: &str, more: &[(&str, &str)]| {
        let always = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*uri), NO_METADATA];
        child::run(test, &format!("{url} {expected}"), &[&always, more].concat());
    };
    let file = ("AWS_SHARED_CREDENTIALS_FILE", &*name);
    run("has no keys for the profile default (it is missing or empty)", &[file]);
    for (text, expected) in [
        ("[other]\naws_access_key_id = plum\n", "no keys for the profile default (it has other)"),
        ("aws_access_key_id = plum\n", "credentials, line 1 is outside any profile"),
        (
            "[default]\naws_access_key_id = plum\n",
            "credentials, line 2: aws_access_key_id is set but",
        ),
    ] {
        std::fs::write(&name, text).unwrap();
        run(expected, &[file]);
    }
    std::fs::write(&name, "[default]\nnothing of use\n").unwrap();
    let keys = [("AWS_ACCESS_KEY_ID", "plum"), ("AWS_SECRET_ACCESS_KEY", "plum")];
    run("line 2 is not a setting", &[keys[0], keys[1], ("AWS_CONFIG_FILE", file.1)]);
    run("AWS_SECRET_ACCESS_KEY is not", &[("AWS_ACCESS_KEY_ID", "plum")]);
    run("AWS_ACCESS_KEY_ID contains a line break", &[("AWS_ACCESS_KEY_ID", "plum\nfig")]);
    run("AWS_PROFILE names the profile backups", &[("AWS_PROFILE", "backups")]);
    run("AWS_ROLE_ARN is not", &[("AWS_WEB_IDENTITY_TOKEN_FILE", "/nowhere")]);
    assert_eq!((container.heads().len(), server.heads().len()), (0, 0));

    run("", &[]);
    assert_eq!(container.heads().len(), 1, "where nothing is named the container's is right");
    assert!(server.heads()[0].contains("credential=nodes/"), "{}", server.heads()[0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_credentials_at_all_are_reported_in_a_sentence() {
    let test = "credentials::no_credentials_at_all_are_reported_in_a_sentence";
    if let Some(value) = child::inside() {
        return look(&value).await;
    }
    let url =
        "s3://plums?endpoint=http://127.0.0.1:1 none are configured: set AWS_ACCESS_KEY_ID and";
    child::run(test, url, &[NO_METADATA]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_sdk_sends_as_it_is_is_refused_by_name() {
    let test = "credentials::what_the_sdk_sends_as_it_is_is_refused_by_name";
    if let Some(name) = child::inside() {
        let store = open("s3://plums?endpoint=http://127.0.0.1:1", SHORT).await;
        let error = store.head(&key("x")).await.unwrap_err();
        assert_eq!(error.reason(), "BadInput", "{error}");
        return assert!(error.to_string().starts_with(&name), "{error}");
    }
    for name in ["AWS_EXECUTION_ENV", "AWS_CONTAINER_AUTHORIZATION_TOKEN"] {
        let keys = [("AWS_ACCESS_KEY_ID", "quince"), ("AWS_SECRET_ACCESS_KEY", "fig"), NO_METADATA];
        child::run(test, name, &[&keys[..], &[(name, "plums\n")]].concat());
    }
}
