//! Checks the links in the manual, and those that lead into it from messages, alerts, charts and comments.

use std::fs;
use std::path::{Path, PathBuf};

use tests::localkube::workspace;

use crate::manifests::fields::anchor;

/// Its tests name pages that do not exist.
const MADE_UP: &str = "xtask/src/test/sources.rs";

/// The links in the messages, help, CRDs, charts, alerts, examples and API docs of all releases up to eb67677e. If such a
/// page or section moves, a pointer stays. Add the new links of each release.
const RELEASED: &[&str] = &[
    "architecture.md",
    "archive-format.md",
    "backup-api.md",
    "backups.md",
    "backups.md#results-of-drills",
    "benchmarks.md",
    "command-line.md",
    "command-line.md#an-unrelated-etcd",
    "commands.md",
    "commands.md#etcd-backup-sidecar-diff",
    "commands.md#etcd-backup-sidecar-get",
    "commands.md#etcd-backup-sidecar-history",
    "commands.md#etcd-backup-sidecar-keys",
    "commands.md#etcd-backup-sidecar-put-back",
    "commands.md#etcd-backup-sidecar-usage",
    "compatibility.md",
    "development.md",
    "existing-etcd.md",
    "existing-etcd.md#troubleshooting",
    "existing-etcd.md#what-to-keep",
    "fields.md",
    "install.md",
    "install.md#pull-secrets",
    "kubeadm.md",
    "kubeadm.md#before-you-start",
    "kubeadm.md#on-a-new-machine",
    "limits.md",
    "limits.md#an-emptied-etcd",
    "metrics.md",
    "monitoring.md",
    "monitoring.md#alerts",
    "move.md",
    "network.md",
    "operations.md",
    "operations.md#add-volumes-or-change-their-class",
    "operations.md#when-a-member-does-not-come-back",
    "pods.md",
    "production.md",
    "production.md#network",
    "rebuild.md",
    "rebuild.md#after-the-rebuild",
    "rebuild.md#go-back-to-a-moment-before-the-loss",
    "rebuild.md#hand-the-cluster-back",
    "rebuild.md#rebuild-from-git",
    "rebuild.md#two-clusters-have-written-under-one-name",
    "restore.md#several-clusters-had-the-name",
    "runbook.md",
    "runbook.md#a-member-is-down",
    "runbook.md#changes-are-not-being-stored",
    "runbook.md#etcd-has-gone-back",
    "runbook.md#etcdbackupoverdue",
    "runbook.md#etcdbackupunknown",
    "runbook.md#etcdcertificateending",
    "runbook.md#etcdcertificateunusable",
    "runbook.md#etcdchangelogbehind",
    "runbook.md#etcdclusterdegraded",
    "runbook.md#etcdclusterdown",
    "runbook.md#etcdclusterrecovered",
    "runbook.md#etcdclusterunrecoverable",
    "runbook.md#etcddatabasenearlyfull",
    "runbook.md#etcdexternalbackupabsent",
    "runbook.md#etcdexternalbackupold",
    "runbook.md#etcdexternalbackupproblem",
    "runbook.md#etcdexternalchangelogfailing",
    "runbook.md#etcdexternalcopybehind",
    "runbook.md#etcdexternaldrillfailing",
    "runbook.md#etcdlaterdata",
    "runbook.md#etcdoperatorabsent",
    "runbook.md#etcdoperatorfailing",
    "runbook.md#etcdrestoreunproven",
    "runbook.md#etcdupgradestopped",
    "runbook.md#etcduserunusable",
    "runbook.md#etcdvolumeunfit",
    "runbook.md#if-git-has-created-an-empty-cluster",
    "runbook.md#no-usable-backup",
    "runbook.md#runbook",
    "runbook.md#the-backup-volume-is-being-deleted",
    "runbook.md#the-backup-volume-is-unreachable",
    "runbook.md#the-database-is-nearly-full",
    "runbook.md#the-old-members-were-deleted",
    "runbook.md#the-operator-is-locked-out",
    "status.md",
    "status.md#backuphealthy",
    "status.md#conditions",
    "status.md#degraded",
    "status.md#later-data",
    "storage.md#later-data",
    "tls.md",
    "tls.md#turn-tls-on",
    "tls.md#your-own-certificates",
];

pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let skipped = ["target", ".git", "node_modules"];
    let entries = entries.filter(|path| !skipped.iter().any(|name| path.ends_with(name)));
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// The lines outside blocks of code.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2).flat_map(str::lines)
}

fn leads_somewhere(folder: &Path, from: &Path, link: &str) -> bool {
    let (path, section) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() { from.to_owned() } else { folder.join(path) };
    let page = fs::read_to_string(&target).unwrap_or_default();
    let is_section = |line: &str| line.starts_with('#') && anchor(line) == section;
    target.exists() && (section.is_empty() || prose(&page).any(is_section))
}

#[test]
fn every_link_leads_to_an_existing_page_and_section() {
    let (root, mut count, mut broken) = (workspace(), 0, Vec::new());
    for file in files(&root).into_iter().filter(|file| !file.ends_with(MADE_UP)) {
        let text = fs::read_to_string(&file).unwrap_or_default();
        let (folder, links): (&Path, Vec<&str>) = if file.extension().is_some_and(|it| it == "md") {
            let starts = prose(&text).flat_map(|line| line.split("](").skip(1));
            let links = starts.filter_map(|rest| rest.split(')').next());
            (file.parent().unwrap(), links.filter(|link| !link.contains("://")).collect())
        } else {
            let words = text.split(|it: char| !it.is_alphanumeric() && !"/.#-_".contains(it));
            let links = words.filter(|word| word.starts_with("docs/") && word.contains(".md"));
            (&root, links.map(|link| link.trim_end_matches('.')).collect())
        };
        count += links.len();
        let dead = links.into_iter().filter(|link| !leads_somewhere(folder, &file, link));
        broken.extend(dead.map(|link| format!("{}: {link}", file.display())));
    }
    assert!(count > 200, "only {count} links were found");
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn the_links_that_releases_print_still_work() {
    let docs = workspace().join("docs");
    let broken: Vec<_> =
        RELEASED.iter().filter(|link| !leads_somewhere(&docs, &docs, link)).collect();
    assert!(broken.is_empty(), "keep these pages and headings, at least as pointers: {broken:#?}");
}
