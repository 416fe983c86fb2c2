//! What the plugin does without a Kubernetes. The scenarios `plugin::` and `in_place::` show the rest.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

use std::path::Path;
use std::process::Command;

const PLUGIN: &str = env!("CARGO_BIN_EXE_kubectl-etcd");

/// The exit code, and both outputs.
fn run(program: impl AsRef<Path>, args: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(program.as_ref())
        .env_clear()
        .env("KUBECONFIG", "/missing")
        .args(args)
        .output()
        .unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn a_missing_kubeconfig_and_a_wrong_command_line_have_their_exit_codes() {
    let (code, output) = run(PLUGIN, &["status", "kv"]);
    assert!(code == Some(1) && output.starts_with("error: no usable kubeconfig"), "{output}");
    let (code, output) = run(PLUGIN, &["restore", "kv"]);
    assert!(code == Some(2) && output.contains("kubectl etcd restore"), "{output}");
}

#[test]
fn commands_flags_and_formats_are_completed() {
    assert!(run(PLUGIN, &["completions", "bash"]).1.contains("put-back"));
    let folder = tempfile::tempdir().unwrap();
    let link = folder.path().join("kubectl_complete-etcd");
    std::os::unix::fs::symlink(PLUGIN, &link).unwrap();
    assert_eq!(run(&link, &["-n", "shop", "d"]).1, "drill\ndiff\n:4\n");
    assert_eq!(run(&link, &["restore", "kv", "--fr"]).1, "--from-copy\n--from-file\n:4\n");
    assert_eq!(run(&link, &["status", "kv", "-o", ""]).1, "json\nyaml\n:4\n");
}
