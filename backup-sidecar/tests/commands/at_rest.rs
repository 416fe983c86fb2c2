//! `--encryption-config`: Kubernetes objects that the API server has encrypted at rest.

use std::path::Path;
use std::process::Stdio;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::harness::{Archive, Run};
use crate::objects::{SECRET, Scene};

const KEY: &str = "/registry/secrets/shop/db";
const SEEDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz/seeds");
/// The Secret's password in Base64, and also the start of the configurations' secrets.
const HIDDEN: &str = "cXVpbmNl";
/// The start of the UID of the Secret, which is the same text in protobuf and in YAML.
const UID: &str = "39eba4cd-213a";
const VARIABLE: &str = "ETCD_BACKUP_ENCRYPTION_CONFIG";

fn value(name: &str) -> Vec<u8> {
    std::fs::read(format!("{SEEDS}/at-rest/{name}")).unwrap()
}

/// Copies a configuration to a path without spaces, and returns its flag.
fn flag(archive: &Archive, name: &str) -> String {
    let file = archive.scratch(name);
    std::fs::copy(format!("{SEEDS}/at-rest-config/{name}"), &file).unwrap();
    format!("--encryption-config={}", file.display())
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn get_decrypts_with_every_configuration_and_names_the_key_that_fails() {
    let values = ["aescbc-32", "aesgcm-16", "secretbox", "aescbc-rotated", "kms"].map(value);
    let mut keys = vec![(KEY, SECRET)];
    keys.extend(values.iter().map(|value| (KEY, &value[..])));
    // The etcd key is authenticated.
    keys.push(("/registry/secrets/shop/moved", &values[1]));
    let scene = Scene::with(&keys).await;
    let [first, second] = ["every-provider", "rotated-json"].map(|it| flag(&scene.archive, it));

    let get = "get secret/db -n shop --for-apply --at";
    let expected = scene.ok(&format!("{get} 2")).await.stdout;
    assert!(expected.contains(HIDDEN), "{expected}");
    for revision in 2..=6 {
        let run = scene.ok(&format!("{get} {revision} {first} {second}")).await;
        assert_eq!(run.stdout, expected, "{revision}");
    }
    for (line, words) in [
        (format!("{get} 3"), r#"aescbc key "key32"; pass --encryption-config"#),
        (
            format!("{get} 6 {first}"),
            r#"03:04:05+01:00", which the encryption configuration does not"#,
        ),
        (format!("{get} 7 {first}"), r#"kms key "vault", and KMS providers are not supported"#),
        (format!("get secret/moved -n shop {first}"), r#"aesgcm key "key16" of the encryption"#),
    ] {
        let run = scene.run(&line).await;
        assert!(run.fails(1).contains(words) && run.stdout.is_empty(), "{line}: {run:?}");
    }

    let mut by_variable = scene.archive.command(&["get", "secrets", "-A", "--at=5", "--for-apply"]);
    by_variable.env(VARIABLE, scene.archive.scratch("every-provider"));
    assert_eq!(Run::of(by_variable.spawn().unwrap()).await.stdout, format!("---\n{expected}"));

    let mut piped =
        scene.archive.command(&["get", KEY, "--at=5", "-oyaml", "--encryption-config=-"]);
    let mut piped = piped.stdin(Stdio::piped()).spawn().unwrap();
    let configuration = std::fs::read(scene.archive.scratch("every-provider")).unwrap();
    piped.stdin.take().unwrap().write_all(&configuration).await.unwrap();
    assert!(Run::of(piped).await.stdout.contains(HIDDEN));

    let stored = scene.archive.command(&["get", KEY, "--at=5", &first]).output().await.unwrap();
    assert_eq!(stored.stdout, values[2]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_patch_compares_the_decrypted_objects() {
    let values = ["aescbc-16", "secretbox", "aescbc-json", "aescbc-rotated"].map(value);
    let scene = Scene::with(&values.each_ref().map(|value| (KEY, &value[..]))).await;
    let flag = flag(&scene.archive, "every-provider");
    for (from, words) in [
        (2, "# only the encryption differs"),
        (3, "-  password: cXVpbmNl"),
        (4, "which the encryption configuration does not have"),
    ] {
        let run = scene.ok(&format!("diff --patch --from {from} --to {} {flag}", from + 1)).await;
        assert!(run.stdout.contains(words), "{run:?}");
    }
}

/// Temporary files have no names, so they are read through the descriptors of a process that waits for its reader.
#[cfg(target_os = "linux")]
#[tokio::test]
#[ignore = "needs etcd"]
async fn no_temporary_file_has_a_decrypted_value() {
    let (value, filler) = (value("secretbox"), "x".repeat(1 << 20));
    let filler = format!(r#"{{"apiVersion":"example.com/v1","kind":"Widget","text":"{filler}"}}"#);
    let widget = "/registry/example.com/widgets/shop/a";
    let scene = Scene::with(&[("/fig", b"ripe"), (KEY, &value), (widget, filler.as_bytes())]).await;
    let flag = flag(&scene.archive, "every-provider");
    for words in [["diff", "--from=2", "--patch", &flag], ["get", "-nshop", "--for-apply", &flag]] {
        let mut child = scene.archive.command(&words).spawn().unwrap();
        let mut printed = vec![0; 4096];
        child.stdout.as_mut().unwrap().read_exact(&mut printed).await.unwrap();
        assert!(String::from_utf8_lossy(&printed).contains(HIDDEN));
        let open = std::fs::read_dir(format!("/proc/{}/fd", child.id().unwrap())).unwrap();
        let files = open.flatten().map(|it| it.path()).filter(|it| Path::is_file(it));
        let files: Vec<_> = files.filter_map(|file| std::fs::read(file).ok()).collect();
        assert!(!files.is_empty(), "{words:?}");
        for text in files.iter().map(|file| String::from_utf8_lossy(file)) {
            assert!(!text.contains(HIDDEN) && !text.contains(UID), "{words:?}");
        }
        child.kill().await.unwrap();
    }
}

#[tokio::test]
async fn a_configuration_that_cannot_be_used_is_refused_without_its_secrets() {
    let archive = Archive::in_a_folder();
    let invalid = format!("{SEEDS}/at-rest-config/secret-in-place-of-keys");
    let contents = std::fs::read_to_string(&invalid).unwrap();
    for (argument, words) in [
        (&*invalid, "is not a valid EncryptionConfiguration (see line 4)"),
        ("missing.yaml", "cannot read the encryption configuration missing.yaml"),
        (&*contents, "pass the path of the file"),
        ("cXVpbmNlcXVpbmNlcXVpbg==", "pass the path of the file"),
    ] {
        let run = archive.run(&["get", "-nshop", "--encryption-config", argument]).await;
        assert!(run.fails(1).contains(words) && !run.stderr.contains(HIDDEN), "{run:?}");
    }
    let mut help = archive.command(&["get", "--help"]);
    let help = Run::of(help.env(VARIABLE, contents).spawn().unwrap()).await;
    assert!(help.stdout.contains(VARIABLE) && !help.stdout.contains(HIDDEN), "{help:?}");
}
