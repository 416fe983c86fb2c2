//! Backups in a real S3 server.

use std::{fs, process::Command};

use api::init_protocol::restore_report::Fault;
use archive::stores::{Timeouts, location::Location};
use testbed::{canned, programs::Version, s3::Server, tls::Front};

use crate::{
    backup,
    original::{Original, Target, contents},
    program::Program,
};

const V: Version = Version::V3_7;

/// Set in the child that stores the backup, with the store and the snapshot's file: the SDK reads credentials only from
/// the environment, which a process cannot change safely.
const INSIDE: &str = "RESTORE_TEST_INSIDE";

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_comes_back_from_s3_with_the_right_credentials_alone() {
    if let Ok(value) = std::env::var(INSIDE) {
        let (url, file) = value.split_once(' ').unwrap();
        return store(url, &fs::read(file).unwrap()).await;
    }
    let original = Original::start(V).await;
    let server = Server::start().await;
    server.create_bucket("plums").await;
    let url = format!("s3://plums/backups?endpoint={}", server.endpoint());
    let test = "s3::a_backup_comes_back_from_s3_with_the_right_credentials_alone";
    store_as_child(test, &url, &original.snapshot(), &server);
    let (target, right) = (Target::new(), server.environment());
    let program = |url: &str| {
        Program::from(url, &target, V)
            .envs(&right)
            .args(["--namespace=orchard", "--cluster=quince"])
    };

    let wrong = program(&url).env("AWS_SECRET_ACCESS_KEY", "guessed").run().await;
    assert_eq!(wrong.failed(1, "Credentials").fault, Some(Fault::Store));
    let absent = program(&url.replace("plums", "figs")).run().await;
    assert_eq!(absent.failed(1, "NoBucket").fault, Some(Fault::Store));
    assert_eq!(target.files(), Vec::<std::path::PathBuf>::new());

    program(&url).run().await.restored();
    target.check(V, &contents(V, original.place(), &[])).await;
}

/// With a private CA, and variables that end in a line break, as in a Secret created with `echo`.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_comes_back_from_a_store_as_people_have_it() {
    if let Ok(value) = std::env::var(INSIDE) {
        let (url, file) = value.split_once(' ').unwrap();
        return store(url, &fs::read(file).unwrap()).await;
    }
    let original = Original::start(V).await;
    let server = Server::start().await;
    server.create_bucket("plums").await;
    let url = |endpoint: &str| format!("s3://plums/backups?endpoint={endpoint}");
    let test = "s3::a_backup_comes_back_from_a_store_as_people_have_it";
    store_as_child(test, &url(&server.endpoint()), &original.snapshot(), &server);
    let front = Front::before(&server.endpoint()).await;
    let (target, authority) = (Target::new(), front.authority());
    let variables = server.environment().map(|(name, value)| (name, format!("{value}\n")));
    let variables = variables.each_ref().map(|(name, value)| (*name, value.as_str()));
    let program = |url: &str| {
        let program = Program::from(url, &target, V).envs(&variables);
        program.args(["--namespace=orchard", "--cluster=quince\n"])
    };

    let untrusted = program(&url(&front.endpoint)).run().await;
    assert_eq!(untrusted.failed(1, "Untrusted").fault, Some(Fault::Store));
    let elsewhere =
        canned::Server::start(|_| canned::answer(301, "x-amz-bucket-region: eu-west-1\r\n", ""));
    let elsewhere = program(&url(&elsewhere.await.endpoint)).run().await;
    let report = elsewhere.failed(1, "WrongAddress");
    assert!(report.message.contains("is in the region eu-west-1"), "{}", report.message);

    let trusting = program(&url(&front.endpoint)).env("AWS_CA_BUNDLE", authority.to_str().unwrap());
    trusting.run().await.restored();
    target.check(V, &contents(V, original.place(), &[])).await;
}

async fn store(url: &str, raw: &[u8]) {
    let store = url.parse::<Location>().unwrap().open(Timeouts::default()).await.unwrap();
    backup::keep(store, raw, raw, "3.7.3", |_| {}).await;
}

fn store_as_child(test: &str, url: &str, raw: &[u8], server: &Server) {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), raw).unwrap();
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", test, "--include-ignored"])
        .env(INSIDE, format!("{url} {}", file.path().display()))
        .envs(server.environment())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
