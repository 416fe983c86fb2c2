//! A joiner with certificates while TLS is being turned on or off.

use std::fs;

use rcgen::{CertificateParams, KeyPair};
use testbed::{
    cluster::{Cluster, answered},
    member::Place,
    programs::Version,
    tls::Front,
};

use crate::harness::{Pod, stderr};

#[tokio::test]
#[ignore = "needs etcd"]
async fn each_member_is_asked_with_its_own_scheme() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let client = cluster.client(0).await;
    let plain = cluster.members[0].place.peer_url.as_str();
    let secure = Front::before(plain).await;
    let folder = tempfile::tempdir().unwrap();
    let [certificate, key] = ["tls.crt", "tls.key"].map(|name| folder.path().join(name));
    let pair = KeyPair::generate().unwrap();
    fs::write(&certificate, CertificateParams::default().self_signed(&pair).unwrap().pem())
        .unwrap();
    fs::write(&key, pair.serialize_pem()).unwrap();

    for (own_scheme, flag, asked) in [
        ("http", "--ask", plain),
        ("http", "--ask-service", plain.trim_start_matches("http://")),
        ("http", "--ask-member", secure.endpoint.as_str()),
        ("https", "--ask-member", plain),
    ] {
        let own_url = Place::new("quince-7").peer_url.replace("http", own_scheme);
        answered(async || client.add_learner(&own_url).await).await.unwrap();
        let pod = Pod::joiner::<&str>(&[])
            .flag(flag, asked)
            .flag("--peer-url", &own_url)
            .flag("--cacert", secure.authority().to_str().unwrap())
            .flag("--cert", certificate.to_str().unwrap())
            .flag("--key", key.to_str().unwrap());
        let output = pod.run().await;
        let said = stderr(&output);
        assert!(output.status.success() && !said.contains("warning"), "{flag} {asked}: {said}");

        let members = client.member_list().await.unwrap().members;
        let learner = members.iter().find(|member| member.is_learner).unwrap();
        answered(async || client.remove(learner.id).await).await.unwrap();
    }
}
