//! What people type works: spellings of moments, paths, empty variables, examples and keys of any bytes.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use testbed::{cluster::Cluster, programs::Version};

use crate::harness::{Archive, Run};

#[tokio::test]
async fn every_command_takes_the_same_moments() {
    let archive = Archive::golden();
    let file = archive.scratch("kv.db");
    let fetch = ["fetch", "--force", "--allow-inexact", "-o", file.to_str().unwrap()];
    for command in
        [&["keys"][..], &["get", "/config"], &["diff"], &["show"], &["history", "/config"], &fetch]
    {
        let at = async |at| archive.run(&[command, &["--at", at]].concat()).await;
        for (text, revision) in [("2026-12-26 18:21:35 UTC", 6), ("now", 10), ("6", 6)] {
            let run = at(text).await;
            let used = format!(" revision {revision} as of 2026-12-26T18:21:");
            assert!(
                run.code == Some(0) && run.stderr.contains(&used),
                "{command:?} {text}: {run:?}"
            );
        }
        let relative = at("-5200w").await;
        assert!(
            relative.fails(1).contains("there is no backup from 19"),
            "{command:?}: {relative:?}"
        );
        let local = at("2026-12-26 18:21:35").await;
        assert!(
            local.code == Some(2) && local.stderr.contains("2026-12-26T18:21:35Z for UTC"),
            "{local:?}"
        );
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_path_is_a_store_and_empty_variables_are_unset() {
    let archive = Archive::golden();
    for store in [archive.scratch("").to_str().unwrap(), "."] {
        let mut list = archive.command(&["list", "--store", store]);
        for name in ["UID", "CLUSTER", "NAMESPACE", "PATIENCE", "LOG", "LOG_FORMAT"] {
            list.env(format!("ETCD_BACKUP_{name}"), "");
        }
        let run = Run::of(list.current_dir(archive.scratch(".")).spawn().unwrap()).await;
        assert!(run.stdout.contains("4 to 10"), "{run:?}");
    }
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let empty =
        ["CACERT", "CERT", "KEY", "USER", "PASSWORD"].map(|name| (format!("ETCDCTL_{name}"), ""));
    let mut once = archive.once(&cluster, &[]);
    let run = Run::of(once.envs(empty).env("ETCD_BACKUP_RATE", "").spawn().unwrap()).await;
    assert_eq!(run.code, Some(0), "{run:?}");
}

#[tokio::test]
#[ignore = "needs bash"]
async fn the_examples_in_the_help_can_be_pasted_at_any_width() {
    let archive = Archive::in_a_folder();
    let help =
        Run::of(archive.command(&["--help"]).env("COLUMNS", "40").spawn().unwrap()).await.stdout;
    let examples = help.split_once("Examples:").unwrap().1.split_once("Exit codes").unwrap().0;
    // The shell runs the examples with a function that only has clap check the arguments.
    let check = r#"etcd-backup-sidecar() { "$0" "$@" --help >/dev/null && echo parsed; }
        etcdutl() { :; }; gunzip() { :; }; cd "$1""#;
    let folder = tempfile::tempdir().unwrap();
    let program = env!("CARGO_BIN_EXE_etcd-backup-sidecar");
    let script = format!("{check}\n{examples}");
    let parsed =
        crate::harness::output("bash", &["-ec", &script, program, folder.path().to_str().unwrap()]);
    assert_eq!(
        parsed,
        "parsed\n".repeat(examples.matches("etcd-backup-sidecar").count()).as_bytes()
    );
    let script = archive.run(&["completions", "bash"]).await.stdout;
    assert!(script.contains("put-back") && script.contains("--allow-inexact"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn keys_and_values_of_any_bytes_can_be_listed_and_read() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let (archive, client) = (Archive::in_a_folder(), cluster.client(0).await);
    let keys: [&[u8]; 5] = [b"/a\0", b"/a\nb", br"/a\nb", b"/b\x1b[2J", b"/odd/\xff\xfe"];
    let long = [&b"/z"[..], &vec![b'z'; 200_000]].concat();
    for key in keys.into_iter().chain([&*long]) {
        client.put(key, &[b"k8s\0\xff", &key[..3]].concat()).await.unwrap();
    }
    archive.take(&cluster, &[]).await;
    let value = async |words: &[&OsStr]| {
        archive.command(&["get"]).args(words).output().await.unwrap().stdout
    };

    let listed = archive
        .run(&["keys", "--prefix", "/a", "--prefix", "/b", "--prefix", r"/odd/\xff"])
        .await
        .stdout;
    assert_eq!(
        listed.lines().collect::<Vec<_>>(),
        [r"/a\x00", r"/a\nb", r"/a\\nb", r"/b\x1b[2J", r"/odd/\xff\xfe"]
    );
    for (shown, key) in listed.lines().zip(keys) {
        assert_eq!(value(&[shown.as_ref()]).await[5..], key[..3], "{shown}");
    }
    assert_eq!(value(&[OsStr::from_bytes(keys[4])]).await, b"k8s\0\xff/od");
    let file = archive.scratch("key");
    std::fs::write(&file, &long).unwrap();
    assert_eq!(value(&["--key-from".as_ref(), file.as_ref()]).await, b"k8s\0\xff/zz");
    let json = archive.json(&["get", r"/odd/\xff\xfe"]).await;
    assert_eq!(
        (json["keyBase64"].as_str(), json["valueBase64"].as_str()),
        (Some("L29kZC///g=="), Some("azhzAP8vb2Q="))
    );

    let shown = archive.on_a_terminal(r"get '/b\x1b[2J'", "").await;
    assert!(shown.contains(r"k8s\x00\xff/b\x1b") && !shown.contains('\0'), "{shown:?}");
}

/// `etcdutl snapshot restore --bump-revision` writes a row without a key.
#[tokio::test]
#[ignore = "needs etcd"]
async fn rows_that_are_not_keys_never_appear() {
    let mut cluster = Cluster::start(Version::V3_6, 1).await;
    let (before, archive) = (Archive::in_a_folder(), Archive::in_a_folder());
    cluster.client(0).await.put(b"/fig", b"leaf").await.unwrap();
    before.take(&cluster, &[]).await;
    let file = before.scratch("kv.db");
    before.json(&["fetch", "latest", "-o", file.to_str().unwrap()]).await;
    let member = &mut cluster.members[0];
    member.kill();
    let (data, place) = (member.data_dir(), &member.place);
    std::fs::remove_dir_all(&data).unwrap();
    let flags = [
        format!("--data-dir={}", data.display()),
        format!("--name={}", place.name),
        format!("--initial-cluster={}={}", place.name, place.peer_url),
        format!("--initial-advertise-peer-urls={}", place.peer_url),
    ];
    let restore =
        ["snapshot", "restore", file.to_str().unwrap(), "--bump-revision=1000", "--mark-compacted"];
    let words: Vec<_> = restore.into_iter().chain(flags.iter().map(String::as_str)).collect();
    crate::harness::output(Version::V3_6.program("etcdutl"), &words);
    member.restart();
    cluster.leader().await;
    archive.take(&cluster, &[]).await;

    assert_eq!(archive.run(&["keys"]).await.stdout, "/fig\n");
    assert_eq!(archive.json(&["history", "--prefix", ""]).await.as_array().unwrap().len(), 1);
    let url = &cluster.members[0].place.client_url;
    let preview = archive.json(&["put-back", "--endpoints", url, "--at=latest", "--prefix="]).await;
    assert_eq!(preview["changes"], serde_json::json!([]));
}

/// `once` stops at the missing password, after it has parsed its flags and before it connects.
async fn stderr_of_once(variable: &str, value: &str, flags: &[&str]) -> String {
    let archive = Archive::in_a_folder();
    let mut once = archive.command(&["once", "--cluster=kv", "--user=root"]);
    Run::of(once.args(flags).env(variable, value).spawn().unwrap()).await.stderr
}

#[tokio::test]
async fn the_variable_of_a_switch_takes_the_usual_words_for_on_and_off() {
    for (values, words) in [
        (&["0", "false", "No", "off"][..], "--user has no password"),
        (&["1", "true", "YES", "on"], "cannot be used with"),
        (&["maybe"], "invalid value"),
    ] {
        for value in values {
            let said =
                stderr_of_once("ETCD_BACKUP_NO_ENCRYPTION", value, &["--key-file=key.txt"]).await;
            assert!(said.contains(words), "{value}: {said}");
        }
    }
}

#[tokio::test]
async fn discovery_by_dns_is_refused_unless_endpoints_are_set() {
    for (domain, flags, is_refused) in [
        ("kv.invalid", &[][..], true),
        ("kv.invalid", &["--endpoints=a.kv.invalid:2379"], false),
        ("", &[], false),
    ] {
        let said = stderr_of_once("ETCDCTL_DISCOVERY_SRV", domain, flags).await;
        assert_eq!(said.contains("error: ETCDCTL_DISCOVERY_SRV"), is_refused, "{said}");
    }
}

#[tokio::test]
async fn a_revision_bump_may_have_underscores() {
    let archive = Archive::golden();
    let file = archive.scratch("kv.db");
    let fetch = ["fetch", "latest", "--bump-revision=1_000_000_000", "-o", file.to_str().unwrap()];
    assert_eq!(archive.json(&fetch).await["bumpedRevision"], 1_000_000_010);
}

#[tokio::test]
async fn a_flag_that_only_etcdctl_has_is_answered_with_what_to_do() {
    for (flag, tip) in [
        ("--insecure-skip-tls-verify", "fixtures/client/cert.pem"),
        ("--insecure-skip-tls-verify=true", "pass --cacert FILE"),
        ("--discovery-srv=kv.invalid", "one member as --endpoints"),
        ("--dial-timeout=5s", "omit it"),
    ] {
        let run = Archive::in_a_folder().run(&["once", flag]).await;
        assert!(run.code == Some(2) && run.stderr.contains(tip), "{run:?}");
    }
}

#[tokio::test]
async fn a_name_may_begin_with_a_dash_but_a_flag_is_no_name() {
    let archive = Archive::golden();
    let file = archive.scratch("kv.db").display().to_string();
    archive.json(&["fetch", "latest", "-o", &file]).await;
    let other = Archive::in_a_folder();
    other.json(&["import", &file, "--cluster=-kv", "--namespace=--shop"]).await;
    let refusal = other.run(&["keys", "--cluster=kv"]).await;
    let advice = refusal.fails(1).split('`').nth(1).unwrap();
    assert_eq!(advice, "--namespace --shop --cluster -kv");
    other.json(&["keys"].into_iter().chain(advice.split(' ')).collect::<Vec<_>>()).await;
    for flag in ["--json", "--at=latest", "-A"] {
        assert_eq!(other.run(&["keys", "--cluster", flag]).await.code, Some(2), "{flag}");
    }
}
