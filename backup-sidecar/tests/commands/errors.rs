//! Each error is one sentence with advice. The exit code is 2 for the command line and 1 for other errors.

use crate::harness::{Archive, Run};

const ID: &str = "000000000001e240-20261122T164906Z";

#[tokio::test]
async fn what_cannot_be_used_is_reported_with_code_2() {
    let archive = Archive::in_a_folder();
    for (words, advice) in [
        (&["list", "--store", "ftp://x"][..], "s3://BUCKET"),
        (&["put-back", "--deleted", "/skydns/x"], "`history KEY`"),
        (&["put-back", "--deleted", "service/pg/leader"], "`history KEY`"),
        (&["list", "--store", "Cargo.toml"], "is a file, not a store"),
        (&["show", "12"], "run `list` to see the IDs"),
        (&["once", "--cluster", "kv", "--endpoints", "https://kv:2379"], "pass --cacert FILE"),
        (&["once", "--cluster", "../kv"], "cluster"),
        (&["once", "--cluster", "kv", "--member", "ftp://kv"], "use the form http://HOST:PORT"),
        (&["once", "--cluster", "kv", "--user", "root"], "ETCDCTL_PASSWORD"),
        (&["list", "--store", "s3://key:plums@bucket"], "in the environment"),
        (&["once", "--cluster", "kv", "--namespace", "shop"], "--uid"),
        (&["list", "--log", "x=loud"], "use error, warn, info"),
        (&["list", "--log", "verbose"], "use error, warn, info"),
    ] {
        let run = archive.run(words).await;
        let sentence = run.fails(2);
        assert!(sentence.contains(advice), "{words:?}: {sentence}");
        assert!(!sentence.contains("plums"), "a secret is shown: {sentence}");
    }
    for words in [
        &["once"][..],
        &["prune"],
        &["verify"],
        &["verify", ID, "--all"],
        &["fetch", ID],
        &["once", "--cluster", "kv", "--cert", "client.crt"],
        &["burn"],
    ] {
        assert_eq!(archive.run(words).await.code, Some(2), "{words:?}");
    }
}

#[tokio::test]
async fn what_fails_is_reported_with_code_1() {
    let archive = Archive::in_a_folder();
    for (words, advice) in [
        (&["list", "--store", "file:///nowhere/at/all"][..], "create it, or correct its name"),
        (&["list", "--store", "file:///etc/passwd"], "is a file; specify the folder"),
        (&["show", ID], "holds no backup"),
        (&["fetch", ID, "-o", "/tmp/never.db"], "holds no backup"),
        // With a wrong prefix there are no backups, so none is damaged.
        (&["verify", "--all"], "nothing was verified"),
        (
            &["once", "--cluster", "kv", "--endpoints", "http://127.0.0.1:1"],
            "check that the member is running",
        ),
        (
            &[
                "once",
                "--cluster",
                "kv",
                "--endpoints",
                "https://127.0.0.1:1",
                "--cacert",
                "/nowhere.crt",
            ],
            "check the path",
        ),
    ] {
        let run = archive.run(words).await;
        let sentence = run.fails(1);
        assert!(sentence.contains(advice), "{words:?}: {sentence}");
    }
}

#[tokio::test]
async fn nothing_to_list_is_no_failure() {
    let archive = Archive::in_a_folder();
    assert_eq!(archive.json(&["list"]).await.as_array().unwrap().len(), 0);
    let run = archive.run(&["list"]).await;
    assert_eq!((run.code, run.stdout.as_str()), (Some(0), ""));
    assert!(run.stderr.starts_with("no backups in "), "{run:?}");
    assert_eq!(archive.run(&["prune", "--keep-last", "1"]).await.code, Some(0));
}

#[tokio::test]
async fn the_help_shows_how_to_restore() {
    let archive = Archive::in_a_folder();
    let help = archive.run(&["--help"]).await;
    assert!(help.stdout.contains("etcdutl snapshot restore") && help.stdout.contains("gunzip -c"));
}

#[tokio::test]
async fn an_endless_configuration_file_is_refused_with_the_limit() {
    let archive = Archive::in_a_folder();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    let endpoints =
        ["ETCDCTL_ENDPOINTS", "AWS_ENDPOINT_URL", "GOOGLE_BASE_URL", "AZURE_STORAGE_ENDPOINT"];
    for (line, variable) in [
        ("serve --standalone --cluster=kv --cacert=ca.crt --policy=/dev/zero", None),
        ("serve --config=/dev/zero", None),
        ("list", Some("ETCD_BACKUP_KEY_FILE")),
        ("get /plum", Some("ETCD_BACKUP_ENCRYPTION_CONFIG")),
        ("list --store=s3://plums", Some("AWS_SHARED_CREDENTIALS_FILE")),
        ("list --store=s3://plums", Some("AWS_CONFIG_FILE")),
        ("list --store=s3://plums", Some("AWS_CA_BUNDLE")),
        ("list --store=gs://plums", Some("GOOGLE_APPLICATION_CREDENTIALS")),
        ("list --store=gs://plums", Some("GOOGLE_SERVICE_ACCOUNT")),
        ("list --store=az://orchard/plums", Some("AZURE_STORAGE_KEY_FILE")),
    ] {
        let mut command = archive.command(&line.split(' ').collect::<Vec<_>>());
        command.envs(endpoints.map(|name| (name, &url))).env("AWS_EC2_METADATA_DISABLED", "true");
        // With these keys the credentials file would not be needed.
        if variable != Some("AWS_SHARED_CREDENTIALS_FILE") {
            command.envs([("AWS_ACCESS_KEY_ID", "plum"), ("AWS_SECRET_ACCESS_KEY", "quince")]);
        }
        command.envs(variable.map(|name| (name, "/dev/zero")));
        let run = Run::of(command.spawn().unwrap()).await;
        assert!(matches!(run.code, Some(1 | 2)), "{line} {variable:?}: {run:?}");
        assert!(run.stderr.contains("more than 16 MiB"), "{line} {variable:?}: {run:?}");
    }
}

/// `right` is the place of a store with the golden archive, and `query` the rest of its URL.
async fn check_directions(archive: &Archive, right: &str, query: &str) {
    let golden = concat!("--from=", env!("CARGO_MANIFEST_DIR"), "/tests/golden/archive");
    archive.json(&["copy", golden, "--to", &format!("{right}{query}")]).await;
    let to_store = format!("try `{right}{}", if query.is_empty() { "`" } else { "?endpoint=" });
    for (place, flag, advice) in [
        (right.rsplit_once('/').unwrap().0, "--cluster=kv", to_store.as_str()),
        (&format!("{right}/v1"), "--cluster=kv", &to_store),
        (&format!("{right}/v1/shop/kv"), "--cluster=kv", &to_store),
        (right, "--cluster=vk", "pass `--namespace shop --cluster kv`"),
        (right, "--uid=other", "pass `--namespace shop --cluster kv --uid 0e1f-77`"),
    ] {
        let store = format!("--store={place}{query}");
        for command in [["show", "latest"], ["verify", "--all"]] {
            let run = archive.run(&[command, [store.as_str(), flag]].concat()).await;
            assert!(run.fails(1).contains(advice), "{command:?} {store}: {run:?}");
        }
    }
}

#[tokio::test]
async fn a_folder_without_backups_gives_directions() {
    let archive = Archive::in_a_folder();
    let right = archive.scratch("backups");
    std::fs::create_dir(&right).unwrap();
    check_directions(&archive, right.to_str().unwrap(), "").await;
    let shown = archive.run(&["list"]).await.stderr;
    assert!(shown.contains(&format!("try `{}`", right.display())), "{shown}");
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn a_bucket_without_backups_gives_directions() {
    let server = testbed::s3::Server::start().await;
    let archive = Archive::on(&server, "directions").await;
    check_directions(
        &archive,
        "s3://directions/backups",
        &format!("?endpoint={}", server.endpoint()),
    )
    .await;
}
