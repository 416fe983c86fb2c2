use super::*;

/// The released lines that are gone without a word in `notes`. What belongs to something that is gone, such as the
/// flags of a command, needs no mention of its own.
fn unmentioned<'a>(released: &[&'a str], today: &BTreeSet<String>, notes: &str) -> Vec<&'a str> {
    let is_in_name = |it: char| it.is_alphanumeric() || "_-./{}[]".contains(it);
    let mentioned: BTreeSet<_> =
        code(notes).flat_map(|span| span.split(|it| !is_in_name(it))).collect();
    let gone: Vec<_> = released.iter().copied().filter(|line| !today.contains(*line)).collect();
    let is_part = |line: &str| {
        let mut rests = gone.iter().filter_map(|whole| line.strip_prefix(whole));
        rests.any(|rest| rest.starts_with([' ', '.', '[']))
    };
    let is_mentioned =
        |line: &str| mentioned.contains(line.rsplit(' ').next().unwrap().trim_matches('"'));
    gone.iter().copied().filter(|line| !is_part(line) && !is_mentioned(line)).collect()
}

#[test]
fn the_changelog_mentions_every_name_of_the_last_release_that_is_gone() {
    let list = fs::read_to_string(workspace().join(LIST)).unwrap();
    let (header, released): (Vec<_>, Vec<_>) = list.lines().partition(|it| it.starts_with('#'));
    let release = header[1].trim_start_matches("# ");
    assert_ne!(
        release,
        env!("CARGO_PKG_VERSION"),
        "run `cargo xtask set-version`: an upgrade between equal versions keeps the old image"
    );
    let changelog = fs::read_to_string(workspace().join("CHANGELOG.md")).unwrap();
    let (notes, _) = changelog.split_once(&format!("\n## {release}\n")).unwrap();
    let missing = unmentioned(&released, &shown(&workspace()).unwrap(), notes);
    assert!(
        missing.is_empty(),
        "bring these back, or say in CHANGELOG.md what replaces them, with the last word in backticks: {missing:#?}"
    );
}

#[test]
fn every_kind_of_name_is_read_from_the_reference() {
    let names = shown(&workspace()).unwrap();
    for name in [
        "field Cluster spec.backup",
        "field Cluster spec.backup.s3.bucket",
        "field Cluster spec.TLS.plainClients Refuse",
        "field Backup spec.keep",
        "command kubectl-etcd backup",
        "command kubectl-etcd backup --keep",
        "command kubectl-etcd backup -o",
        "command kubectl-etcd backup --output",
        "variable ETCD_BACKUP_PATIENCE",
        "route /v1/backups/{id} DELETE",
        "metric etcd_operator_steps_total outcome",
        "alert EtcdClusterDown",
        "reason SameZone",
        "reason BackupHealthy",
        "value etcd image.tag",
    ] {
        assert!(names.contains(name), "{name}");
    }
}

#[test]
fn only_the_whole_name_in_backticks_is_a_mention() {
    let released = ["command a run", "command a run --to", "command a run --token"];
    let today = BTreeSet::from(["command a run".to_owned()]);
    assert_eq!(unmentioned(&released, &today, "--to, and `run --token`"), [released[1]]);
    assert_eq!(unmentioned(&released, &today, "`--to=X`"), [released[2]]);
}

#[test]
fn a_mention_covers_the_parts_of_what_is_gone() {
    let released = ["field Cluster spec.a", "field Cluster spec.a.b", "field Cluster spec.ab"];
    assert_eq!(unmentioned(&released, &BTreeSet::new(), ""), [released[0], released[2]]);
    assert_eq!(unmentioned(&released, &BTreeSet::new(), "`spec.a`"), [released[2]]);
}
