//! A bucket that only a proxy can reach.

use serde_json::json;
use testbed::ForwardProxy;
use testbed::canned::{self, answer};
use testbed::cluster::Cluster;
use testbed::programs::Version;
use testbed::s3::{ACCESS_KEY, SECRET_KEY, Server};
use testbed::tls::Front;

use crate::harness::Archive;

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_store_is_reached_through_the_proxy_and_etcd_and_local_credentials_are_not() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let front = Front::before(&server.endpoint()).await;
    let keys = json!({
        "AccessKeyId": ACCESS_KEY, "SecretAccessKey": SECRET_KEY, "Token": "",
        "Expiration": "2099-01-01T00:00:00Z",
    });
    let credentials = canned::Server::start(move |_| answer(200, "", &keys.to_string())).await;
    for (bucket, endpoint) in [("plain", server.endpoint()), ("secure", front.endpoint.clone())] {
        let proxy = ForwardProxy::before(&endpoint).await;
        let mut archive = Archive::on(&server, bucket).await;
        let variables = [
            ("ETCD_BACKUP_STORE", format!("s3://{bucket}/backups?endpoint={}", proxy.endpoint)),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", format!("{}/keys", credentials.endpoint)),
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
            ("AWS_CA_BUNDLE", front.authority().display().to_string()),
            ("HTTPS_PROXY", proxy.url.clone()),
            ("HTTP_PROXY", proxy.url.clone()),
        ];
        archive.environment = variables.map(|(name, value)| (name.to_owned(), value)).into();

        let backup = archive.take(&cluster, &[]).await;
        assert_eq!(archive.ids().await, [backup.id.to_string()]);
        let run = archive.run(&["verify", "--all"]).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        assert_eq!(proxy.refused(), [""; 0]);
    }
}
