//! An open store takes up a credentials file that was renewed.

use std::fs::write;

use archive::stores::{Timeouts, location::StoreUrl};
use futures::TryStreamExt;

use crate::{
    canned::{Server, answer, refusal},
    child,
    s3::open,
    suite::key,
};

const FILE: &str = "AWS_SHARED_CREDENTIALS_FILE";
const LISTING: &str = "<ListBucketResult><Contents><Key>v1/x</Key><Size>7</Size>\
    <LastModified>2026-11-24T03:00:00Z</LastModified></Contents></ListBucketResult>";

fn write_profile(key_id: &str, endpoint: &str) {
    let keys = format!("aws_access_key_id = {key_id}\naws_secret_access_key = fig");
    let profile = format!("[default]\n{keys}\nendpoint_url = {endpoint}\n");
    write(std::env::var(FILE).unwrap(), profile).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_call_is_retried_with_renewed_keys_for_the_same_store() {
    if child::inside().is_none() {
        let test = "renewal::a_refused_call_is_retried_with_renewed_keys_for_the_same_store";
        let file = tempfile::NamedTempFile::new().unwrap();
        let variables =
            [(FILE, file.path().to_str().unwrap()), ("AWS_EC2_METADATA_DISABLED", "true")];
        return child::run(test, "", &variables);
    }
    let server =
        Server::start(|head| match (head.contains("credential=new/"), head.starts_with("head ")) {
            (true, true) => answer(200, "Content-Length: 7\r\n", ""),
            (true, false) => answer(200, "", LISTING),
            (false, true) => answer(403, "", ""),
            (false, false) => refusal(403, "InvalidAccessKeyId"),
        })
        .await;
    let endpoint = &server.endpoint;
    write_profile("revoked", endpoint);
    let url = format!("s3://plums?endpoint={endpoint}");
    let (reading, listing) =
        (open(&url, Timeouts::default()).await, open(&url, Timeouts::default()).await);
    let size = async || reading.head(&key("v1/x")).await.ok().map(|entry| entry.size);
    assert_eq!(size().await, None);

    write_profile("new", &format!("{endpoint}/another-store"));
    assert_eq!(size().await, None);
    write_profile("new", endpoint);
    assert_eq!(size().await, Some(7));
    assert_eq!(listing.list(&key("v1")).try_collect::<Vec<_>>().await.unwrap().len(), 1);
    write_profile("mistyped", endpoint);
    assert_eq!(size().await, Some(7), "keys that work stay in use");
}

/// As the operator mounts the keys of a Secret, for the first store and for the copy.
#[tokio::test(flavor = "multi_thread")]
async fn an_access_key_in_single_files_is_renewed_even_if_only_uploads_are_refused() {
    const PARTS: [&str; 3] = ["ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN"];
    let Some(prefix) = child::inside() else {
        let test =
            "renewal::an_access_key_in_single_files_is_renewed_even_if_only_uploads_are_refused";
        for prefix in ["", "COPY_"] {
            let folder = tempfile::tempdir().unwrap();
            let files = PARTS.map(|part| {
                (format!("{prefix}AWS_{part}_FILE"), folder.path().join(part).display().to_string())
            });
            let mut variables: Vec<_> = files.iter().map(|(a, b)| (&**a, &**b)).collect();
            variables.push(("AWS_EC2_METADATA_DISABLED", "true"));
            child::run(test, prefix, &variables);
        }
        return;
    };
    let [id, secret, token] =
        PARTS.map(|part| std::env::var(format!("{prefix}AWS_{part}_FILE")).unwrap());
    let server = Server::start(|head| match head.split(' ').next() {
        Some("head") if head.contains("credential=revoked/") => answer(403, "", ""),
        Some("head") if head.contains("/v1/x") => answer(200, "Content-Length: 7\r\n", ""),
        Some("head") => answer(404, "", ""),
        _ if head.contains("x-amz-security-token: quince") => answer(200, "ETag: \"1\"\r\n", ""),
        _ => refusal(403, "AccessDenied"),
    })
    .await;
    let url = format!("s3://plums?endpoint={}&env={prefix}", server.endpoint);
    let url: StoreUrl = url.parse().unwrap();
    let missing = url.open_usable(Timeouts::default()).await.unwrap_err().to_string();
    assert!(missing.contains("AWS_ACCESS_KEY_ID_FILE points to, cannot be read"), "{missing}");

    write(&id, "revoked\n").unwrap();
    write(&secret, "fig\n").unwrap();
    let store = url.open_usable(Timeouts::default()).await.unwrap();
    assert!(store.head(&key("v1/x")).await.is_err());
    write(&id, "reader").unwrap();
    assert_eq!(store.head(&key("v1/x")).await.unwrap().size, 7);

    write(&id, "writer").unwrap();
    write(&token, "quince").unwrap();
    let upload = async || {
        let mut upload = store.begin_upload(&key("v1/y"), None).await?;
        upload.write("ripe".into()).await?;
        upload.finish().await
    };
    // This server stores nothing, so each upload fails at the latest when it is read back.
    for expected in ["credential=reader/", "credential=writer/"] {
        upload().await.unwrap_err();
        let put = server.heads().into_iter().rfind(|head| head.starts_with("put ")).unwrap();
        assert!(put.contains(expected), "{put}");
    }
}
