//! `cargo xtask set-version`: writes the project's version into every file that names it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use ::tests::localkube::workspace;
use anyhow::{Context, Result, ensure};

const WORKSPACE_VERSION: &str = "[workspace.package]\nversion = \"";
const CHART_CRDS: &str = "deploy/charts/etcd-operator/templates/definitions.yaml";
const LOCK_FILES: [&str; 2] = ["Cargo.lock", "tests/fuzz/Cargo.lock"];

/// The README and any page of the manual may name the image.
const IMAGE: &str = "registry.example.com/etcd-operator:";

/// Files that must name the version, with the text that precedes it.
const PLACES: &[(&str, &str)] = &[
    ("Cargo.toml", WORKSPACE_VERSION),
    ("deploy/charts/etcd/Chart.yaml", "\nversion: "),
    ("deploy/charts/etcd-backup/Chart.yaml", "\nversion: "),
    ("deploy/charts/etcd-backup/Chart.yaml", "\nappVersion: "),
    ("deploy/charts/etcd-operator/Chart.yaml", "\nversion: "),
    ("deploy/charts/etcd-operator/Chart.yaml", "\nappVersion: "),
    (CHART_CRDS, "title: Backup "),
    (CHART_CRDS, "title: Cluster "),
    (CHART_CRDS, "title: EtcdRestore "),
    ("deploy/crds/backups.etcd.coreos.com.yaml", "title: Backup "),
    ("deploy/crds/clusters.etcd.coreos.com.yaml", "title: Cluster "),
    ("deploy/crds/etcdrestores.etcd.coreos.com.yaml", "title: EtcdRestore "),
    ("deploy/install.yaml", "/etcd-operator:"),
    ("deploy/install.yaml", "title: Backup "),
    ("deploy/install.yaml", "title: Cluster "),
    ("deploy/install.yaml", "title: EtcdRestore "),
    ("docs/helm.md", "{name: etcd, version: "),
    ("docs/install.md", "newTag: \""),
    ("docs/install.md", "--version\n   etcd-operator "),
];

/// The text of each file, by its path in the repository.
type Files = BTreeMap<PathBuf, String>;

pub(crate) fn run(version: &str) -> Result<()> {
    let root = workspace();
    let before = read(&root)?;
    for (path, text) in with_version(before.clone(), version)? {
        if before.get(&path) != Some(&text) {
            let shown = path.display();
            fs::write(root.join(&path), text).with_context(|| format!("writing {shown}"))?;
            println!("wrote {shown}");
        }
    }
    Ok(())
}

fn read(root: &Path) -> Result<Files> {
    let named = PLACES.iter().map(|(path, _)| *path).chain(LOCK_FILES).chain(["README.md"]);
    let mut paths: Vec<_> = named.map(PathBuf::from).collect();
    for entry in fs::read_dir(root.join("docs")).context("listing docs")? {
        let path = Path::new("docs").join(entry.context("listing docs")?.file_name());
        if path.extension().is_some_and(|it| it == "md") {
            paths.push(path);
        }
    }
    let mut files = Files::new();
    for path in paths {
        let text = fs::read_to_string(root.join(&path));
        let text = text.with_context(|| format!("reading {}", path.display()))?;
        files.insert(path, text);
    }
    Ok(files)
}

fn with_version(mut files: Files, version: &str) -> Result<Files> {
    ensure!(is_version(version), "invalid version {version:?}; pass three numbers, such as 1.2.3");
    let manifest = files.get(Path::new("Cargo.toml"));
    let old = manifest.and_then(|text| versions_after(text, WORKSPACE_VERSION).next());
    let old = old.context("[workspace.package] in Cargo.toml must begin with the version")?;
    let old = old.to_owned();
    for (path, text) in &mut files {
        for (name, prefix) in PLACES.iter().filter(|(name, _)| path == Path::new(name)) {
            ensure!(
                versions_after(text, prefix).next().is_some(),
                "{name} has no version after {prefix:?}; update PLACES in xtask/src/version.rs"
            );
            *text = replace_after(text, prefix, version);
        }
        *text = if path.ends_with("Cargo.lock") {
            replace_in_lock_file(text, &old, version)
        } else {
            replace_after(text, IMAGE, version)
        };
    }
    Ok(files)
}

/// Cargo and Helm refuse signs and leading zeros.
fn is_version(text: &str) -> bool {
    let is_number = |part: &str| part.parse::<u32>().is_ok_and(|it| it.to_string() == part);
    text.split('.').count() == 3 && text.split('.').all(is_number)
}

fn leading_version(text: &str) -> Option<&str> {
    let word = text.split(|it: char| !it.is_ascii_digit() && it != '.').next()?;
    Some(word.trim_end_matches('.')).filter(|it| is_version(it))
}

fn versions_after<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(prefix).skip(1).filter_map(leading_version)
}

fn replace_after(text: &str, prefix: &str, version: &str) -> String {
    let parts = text.split(prefix).enumerate().map(|(index, part)| match leading_version(part) {
        Some(old) if index > 0 => part.replacen(old, version, 1),
        _ => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join(prefix)
}

/// Our own packages are those without a source. Unlike `cargo update`, this needs no registry.
fn replace_in_lock_file(text: &str, old: &str, new: &str) -> String {
    let [old, new] = [old, new].map(|version| format!("\nversion = \"{version}\""));
    let packages = text.split("\n\n").map(|package| {
        if package.contains("\nsource = ") {
            package.to_owned()
        } else {
            package.replace(&old, &new)
        }
    });
    packages.collect::<Vec<_>>().join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    const CURRENT: &str = env!("CARGO_PKG_VERSION");

    fn checkout() -> Files {
        read(&workspace()).unwrap()
    }

    #[test]
    fn every_file_names_the_current_version() {
        let files = checkout();
        let other = with_version(files.clone(), "10.20.30").unwrap();
        let expected = with_version(other, CURRENT).unwrap();
        let stale: Vec<_> = files.keys().filter(|it| files[*it] != expected[*it]).collect();
        assert!(stale.is_empty(), "run `cargo xtask set-version {CURRENT}` to update {stale:?}");
    }

    #[test]
    fn no_chart_and_no_command_of_the_manual_keeps_the_old_version() {
        for (path, text) in with_version(checkout(), "10.20.30").unwrap() {
            let code: String = if path.starts_with("deploy") {
                text
            } else {
                text.split("```").skip(1).step_by(2).collect()
            };
            let mut numbers = code.split(|it: char| !it.is_ascii_digit() && it != '.');
            assert!(!numbers.any(|it| it == CURRENT), "add {} to PLACES", path.display());
        }
    }

    #[test]
    fn a_dependency_with_our_version_keeps_it() {
        let theirs = "name = \"b\"\nversion = \"1.0.0\"\nsource = \"registry\"\n";
        let lock = |ours: &str| format!("name = \"a\"\nversion = \"{ours}\"\n\n{theirs}");
        assert_eq!(replace_in_lock_file(&lock("1.0.0"), "1.0.0", "1.1.0"), lock("1.1.0"));
    }

    #[test]
    fn an_invalid_version_is_refused() {
        for version in ["", "1.2", "v1.2.3", "1.2.3.4", "1.02.3", "1.+2.3", "1.2.3-rc1"] {
            let error = with_version(Files::new(), version).unwrap_err();
            assert!(error.to_string().starts_with("invalid version"), "{version}: {error}");
        }
    }

    #[test]
    fn a_place_that_has_moved_is_reported() {
        let mut files = checkout();
        files.insert("docs/helm.md".into(), String::new());
        let error = with_version(files, CURRENT).unwrap_err();
        assert!(error.to_string().starts_with("docs/helm.md has no version"), "{error}");
    }
}
