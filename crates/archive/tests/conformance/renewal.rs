//! An open store takes up a credentials file that was renewed.

use archive::stores::Timeouts;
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
    std::fs::write(std::env::var(FILE).unwrap(), profile).unwrap();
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
