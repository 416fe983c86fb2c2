//! Checks of the help that need the binaries. `manifests --check` runs before those are built.

use std::collections::BTreeSet;

use super::*;

fn binaries() -> PathBuf {
    ::tests::plugin::folder_of("etcd-operator").unwrap()
}

async fn output(line: &str) -> std::process::Output {
    let mut words = line.split(' ');
    let mut binary = tokio::process::Command::new(binaries().join(words.next().unwrap()));
    binary.env_clear().args(words).output().await.unwrap()
}

/// The long flags that have an entry in a command's `--help`.
async fn flags(line: &str) -> BTreeSet<String> {
    let help = String::from_utf8(output(&format!("{line} --help")).await.stdout).unwrap();
    let (list, _) = help.split_once("\nExamples:").unwrap();
    let is_entry = |row: &&str| row.starts_with("  -") || row.starts_with("      --");
    let columns = list.lines().filter(is_entry).filter_map(|row| row.trim().split("  ").next());
    let words = columns.flat_map(|column| column.split([' ', ',', '=', '[']));
    words.filter(|word| word.starts_with("--")).map(str::to_owned).collect()
}

#[tokio::test]
async fn the_pages_about_commands_and_metrics_are_current() {
    let pages = pages_from(&binaries()).await.unwrap();
    assert!(pages[0].1.contains("### etcd-backup-sidecar put-back\n"));
    write_or_compare(&docs(), pages, true).unwrap();
}

#[tokio::test]
async fn the_plugin_lists_the_flags_that_it_passes_to_the_sidecar() {
    // The plugin and the pod supply the flags for the store and etcd, which `once` also has.
    let ignored = flags("etcd-backup-sidecar once").await;
    for verb in ["history", "diff", "keys", "get", "usage", "put-back"] {
        let accepted = flags(&format!("etcd-backup-sidecar {verb}")).await;
        let listed = flags(&format!("kubectl-etcd {verb}")).await;
        assert!(listed.contains("--object-namespace"), "{verb}");
        assert_eq!(&listed - &ignored, &accepted - &ignored, "{verb}");
    }
}

#[tokio::test]
async fn a_first_guess_is_answered_with_the_right_command() {
    for (line, answer) in [
        ("etcd-backup-sidecar restore --at 5", "etcd-restore-init run"),
        ("etcd-backup-sidecar backup", "etcd-backup-sidecar once"),
        ("etcd-backup-sidecar status", "etcd-backup-sidecar list"),
        ("etcd-backup-sidecar serve", "--standalone"),
        ("etcd-restore-init restore", "etcd-restore-init run"),
        ("etcd-restore-init backup", "etcd-backup-sidecar once"),
        ("etcd-restore-init status", "etcd-backup-sidecar list"),
        ("etcd-operator restore", "kubectl etcd restore"),
        ("etcd-operator backup", "kubectl etcd backup"),
        ("etcd-operator status", "kubectl etcd status"),
    ] {
        let ended = output(line).await;
        assert_eq!((ended.status.code(), ended.stdout.len()), (Some(2), 0), "{line}");
        assert!(String::from_utf8_lossy(&ended.stderr).contains(answer), "{line}: {ended:?}");
    }
}
