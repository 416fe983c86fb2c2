//! Checks that the runbook has an entry for every alert, and that `docs/reasons.md` has a remedy for every reason.
//!
//! Events and errors have their reasons as strings in several crates, so they are read from the source.

use std::collections::BTreeSet;
use std::fs;

use api::names::reason::Reason;
use tests::localkube::workspace;

use crate::links::files;

const RUNBOOK: &str = include_str!("../../docs/runbook.md");
const REASONS: &str = include_str!("../../docs/reasons.md");
const REMEDY_TABLE: &str = "| Reason | What it means | What to do |";

/// The code whose reasons reach a condition, an Event, an alert or the status of `serve --standalone`.
const SOURCES: [&str; 7] = [
    "backup-sidecar/src",
    "crates/api/src",
    "crates/archive/src",
    "crates/etcd/src",
    "crates/sidecar-client/src",
    "crates/snapshot/src",
    "operator/src",
];

/// The text before and after each place where reasons are spelled out.
const PLACES: [(&str, &str); 6] = [
    ("fn reason(&self)", "\n    }"),
    ("impl BackupPhase {", "\n}"),
    ("impl EtcdRestorePhase {", "\n}"),
    ("BackupError::new(", ","),
    ("Gap::new(", ")"),
    ("const UNRELATED_ETCD", ";"),
];

/// Warning Events that take their reason from the type of a condition.
const NAMED_AFTER_CONDITIONS: [&str; 4] = [
    api::names::condition::LATER_DATA,
    api::names::condition::STALLED,
    api::names::condition::UNSUPPORTED_FIELD,
    api::names::condition::UNSUPPORTED_VERSION,
];

const NEED_NO_REMEDY: [&str; 4] = [
    // Phases of a `Backup` or an `EtcdRestore`.
    "Running Stored Succeeded Verified",
    // Events of the type Normal.
    "Adopted AdoptionBegun AdoptionCancelled AlarmDisarmed BackupKeyCreated CertificateRenewed Compacting LeaderMoved LearnerAdded \
     MemberDefragmenting MemberPromoted MemberRemoved MemberReturned OldMemberRemoved PasswordChanged PodCreated PodDeleted \
     SnapshotOrdered SourceReleased StartingEmpty VolumeDeleted BackupStored BackupsRemoving BackupsRemoved FinalBackupBegun FinalBackupStored",
    // Errors of the change log, which a status reports under another reason, such as `LogBehind`.
    "LogDamaged LogGap LogOtherHistory TooLarge",
    // Other words in the same places.
    "Disproven NoRoute PersistentVolumeClaim Pod Unknown Wait",
];

fn between<'a>(text: &'a str, start: &'a str, end: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(start).skip(1).filter_map(move |rest| rest.split(end).next())
}

/// The string literals that are one word in camel case.
fn quoted_names(code: &str) -> impl Iterator<Item = &str> {
    let is_name = |text: &&str| {
        text.starts_with(char::is_uppercase) && text.chars().all(char::is_alphanumeric)
    };
    code.split('"').skip(1).filter(is_name)
}

/// The content of each source file, without its tests.
fn product_code() -> Vec<String> {
    let root = workspace();
    let mut code = Vec::new();
    for file in SOURCES.iter().flat_map(|folder| files(&root.join(folder))) {
        let is_test = file.strip_prefix(&root).unwrap().to_string_lossy().contains("tests");
        if !is_test && file.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(file).unwrap();
            code.push(text.split("mod tests {").next().unwrap().to_owned());
        }
    }
    code
}

fn reasons(code: &[String]) -> BTreeSet<&str> {
    let mut reasons = BTreeSet::from(NAMED_AFTER_CONDITIONS);
    reasons.extend(Reason::ALL.iter().map(|it| it.name()).chain(["BackupUnhealthy"]));
    for (start, end) in PLACES {
        let places = code.iter().flat_map(|file| between(file, start, end));
        let names: Vec<_> = places.flat_map(quoted_names).collect();
        assert!(!names.is_empty(), "no reason follows `{start}` any more; update PLACES");
        reasons.extend(names);
    }
    // Events are built in many ways, so every name in such a file counts, unless it follows `false` for `warning`.
    let event_files: Vec<_> = code.iter().filter(|file| file.contains("ClusterEvent")).collect();
    assert!(!event_files.is_empty(), "the type of Events has another name now");
    let parts = event_files.into_iter().flat_map(|file| file.split("(false, \""));
    reasons.extend(parts.flat_map(quoted_names));
    reasons
}

fn reasons_with_a_remedy() -> BTreeSet<&'static str> {
    let rows = between(REASONS, REMEDY_TABLE, "\n\n").flat_map(|table| table.trim().lines());
    let mut reasons = BTreeSet::new();
    for row in rows {
        let cells: Vec<_> = row.split('|').filter(|cell| !cell.trim().is_empty()).collect();
        assert_eq!(cells.len(), 3, "this row needs a reason, a meaning and a remedy: {row}");
        // A cell may end with the condition that it applies to.
        let names = cells[0].split(" of ").next().unwrap();
        reasons.extend(names.split('`').skip(1).step_by(2));
    }
    reasons
}

#[test]
fn every_alert_links_to_an_entry_with_its_name_and_a_command() {
    let mut count = 0;
    for file in files(&workspace().join("deploy")) {
        let text = fs::read_to_string(file).unwrap_or_default();
        for rule in text.split("- alert: ").skip(1) {
            let name = rule.lines().next().unwrap();
            let heading = format!("\n### {name}\n");
            let entry = between(RUNBOOK, &heading, "\n##").next().unwrap_or_default();
            assert!(
                entry.contains("kubectl "),
                "{name} needs an entry with a command in the runbook"
            );

            let url = between(rule, "runbook_url: ", "\n").next().unwrap_or_default();
            let link = format!("runbook.md#{}", name.to_lowercase());
            assert!(
                url.split(['/', '"', '{']).any(|part| part == link),
                "{name} must link to {link}"
            );
            count += 1;
        }
    }
    assert!(count > 20, "only {count} alerts were found");
}

#[test]
fn the_manual_has_a_remedy_for_exactly_the_reasons_that_need_one() {
    let code = product_code();
    let harmless: BTreeSet<_> = NEED_NO_REMEDY.iter().flat_map(|names| names.split(' ')).collect();
    let needed = &reasons(&code) - &harmless;
    let documented = reasons_with_a_remedy();

    let missing = &needed - &documented;
    assert!(missing.is_empty(), "add these to docs/reasons.md, or to NEED_NO_REMEDY: {missing:?}");
    let unknown = &documented - &needed;
    assert!(unknown.is_empty(), "remove these from docs/reasons.md, or update PLACES: {unknown:?}");
}

/// The operator would report any other as `BackupFailed`.
#[test]
fn every_error_of_a_backup_has_its_row() {
    let code = product_code();
    let errors = code
        .iter()
        .flat_map(|file| between(file, "fn reason(&self)", "\n    }"))
        .flat_map(quoted_names);
    let harmless: BTreeSet<_> = NEED_NO_REMEDY.iter().flat_map(|names| names.split(' ')).collect();
    let lacks_row = |name: &&str| {
        Reason::find(name, api::names::condition::BACKUP_HEALTHY).is_none()
            && !harmless.contains(name)
    };
    assert_eq!(errors.filter(lacks_row).collect::<Vec<_>>(), [""; 0]);
}
