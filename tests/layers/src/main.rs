//! Checks the order of layers, and that no files of any library or binary import one another in a cycle.
//! docs/architecture.md shows the same order.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a test stops where it fails"
)]

mod imports;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use imports::{Imports, ModulePath};

/// From the lowest to the highest: each imports only what stands before it.
const OPERATOR: &[&str] = &[
    "clock",
    "pace",
    "error",
    "metrics",
    "k8s",
    "spec",
    "record",
    "resources",
    "certificates",
    "sidecar",
    "observe",
    "effective",
    "status",
    "apply",
    "inquire",
    "controllers",
    "process",
];

const SIDECAR: &[&str] = &[
    "clock",
    "error",
    "checks",
    "metrics",
    "members",
    "shell",
    "retention",
    "cluster_archive",
    "lineage",
    "backup",
    "change_log",
    "copy",
    "scheduler",
    "server",
    "terminal",
    "flags",
    "reading",
    "export",
    "put_back",
    "page",
    "cli",
];

const RESTORE_INIT: &[&str] = &[
    "certificates",
    "http",
    "next_step",
    "output",
    "problem",
    "progress",
    "stall_timeout",
    "stop_signals",
    "data_dir",
    "restore",
    "drill",
    "hooks",
    "guard",
    "termination",
    "args",
];

const ARCHIVE: &[&str] = &[
    "error",
    "base",
    "stores",
    "formats",
    "listing",
    "choosing",
    "restoring",
    "writing",
    "deleting",
];

const ARCHIVE_READER: &[&str] =
    &["base", "inventory", "sources", "listing", "planning", "restoring", "queries", "input"];

const PLANNER: &[&str] =
    &["values", "members", "starting", "running", "recovering", "stopping", "decision"];

const API: &[&str] = &["names", "resources", "sidecar_protocol", "init_protocol", "decisions"];

const LAYERS: [(&str, &[&str]); 7] = [
    ("operator/src/main.rs", OPERATOR),
    ("backup-sidecar/src/main.rs", SIDECAR),
    ("restore-init/src/main.rs", RESTORE_INIT),
    ("crates/archive/src/lib.rs", ARCHIVE),
    ("crates/archive-reader/src/lib.rs", ARCHIVE_READER),
    (PLANNER_ROOT, PLANNER),
    ("crates/api/src/lib.rs", API),
];

/// In this crate, a file also counts as importing the modules that it declares.
const PLANNER_ROOT: &str = "crates/planner/src/lib.rs";

/// This is one test because parsing takes most of the time, and nextest runs each test in its own process.
#[test]
fn every_crate_keeps_its_layers_and_has_no_import_cycle() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
    let mut crates = BTreeMap::new();
    for root in crate_roots(workspace) {
        let name = root.strip_prefix(workspace).unwrap().display().to_string();
        crates.insert(name, imports::read(&root));
    }
    add_declarations(crates.get_mut(PLANNER_ROOT).unwrap());

    let mut problems = Vec::new();
    let mut report = |root: &str, what: &str, found: Vec<String>| {
        problems.extend(found.iter().map(|import| format!("{root}: {what}: {import}")));
    };
    for (root, layers) in LAYERS {
        report(root, "against the order of layers", against_layers(&crates[root], layers));
    }
    for (root, imports) in &crates {
        report(root, "in a cycle of files", in_cycles(imports));
        report(root, "in a cycle within a folder", in_cycles(&between_siblings(imports)));
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// The `lib.rs` and `main.rs` of all packages below `folder`.
fn crate_roots(folder: &Path) -> Vec<PathBuf> {
    let mut roots: Vec<PathBuf> = Vec::new();
    if fs::read_to_string(folder.join("Cargo.toml")).is_ok_and(|text| text.contains("[package]")) {
        roots.extend(["src/lib.rs", "src/main.rs"].map(|root| folder.join(root)));
        roots.retain(|root| root.exists());
        let is_complete = !roots.is_empty() && !folder.join("src/bin").exists();
        assert!(is_complete, "{} has crates that this test does not find", folder.display());
    }
    for entry in fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().display().to_string();
        let is_ours = !name.starts_with('.') && name != "target" && name != "node_modules";
        if is_ours && entry.file_type().unwrap().is_dir() {
            roots.extend(crate_roots(&entry.path()));
        }
    }
    roots
}

fn add_declarations(imports: &mut Imports) {
    for child in imports.clone().into_keys() {
        if let Some((_, parent)) = child.split_last() {
            imports.get_mut(parent).unwrap().insert(child.clone());
        }
    }
}

fn edges(imports: &Imports) -> impl Iterator<Item = (&ModulePath, &ModulePath)> {
    imports.iter().flat_map(|(from, all)| all.iter().map(move |to| (from, to)))
}

fn module_name(path: &[String]) -> String {
    if path.is_empty() { "crate".into() } else { path.join("::") }
}

fn describe((from, to): (&ModulePath, &ModulePath)) -> String {
    format!("{} imports {}", module_name(from), module_name(to))
}

/// The imports from a higher layer. The crate's root is above all layers.
fn against_layers(imports: &Imports, layers: &[&str]) -> Vec<String> {
    let height = |file: &ModulePath| {
        let Some(name) = file.first() else { return layers.len() };
        let position = layers.iter().position(|layer| layer == name);
        position.unwrap_or_else(|| panic!("{name} is in no layer"))
    };
    let heights: BTreeMap<_, _> = imports.keys().map(|file| (file, height(file))).collect();
    edges(imports).filter(|(from, to)| heights[to] > heights[from]).map(describe).collect()
}

/// The imports between the entries of each folder below `src`. A subfolder counts as one entry.
fn between_siblings(imports: &Imports) -> Imports {
    let mut siblings = Imports::new();
    for (from, to) in edges(imports) {
        let fork = from.iter().zip(to).position(|(left, right)| left != right);
        if let Some(depth @ 1..) = fork {
            siblings.entry(from[..=depth].to_vec()).or_default().insert(to[..=depth].to_vec());
        }
    }
    siblings
}

/// The imports that are part of a cycle.
fn in_cycles(imports: &Imports) -> Vec<String> {
    let mut reachable = BTreeMap::new();
    for start in imports.keys() {
        let (mut open, mut seen) = (vec![start], BTreeSet::new());
        while let Some(file) = open.pop() {
            open.extend(imports.get(file).into_iter().flatten().filter(|to| seen.insert(*to)));
        }
        reachable.insert(start, seen);
    }
    edges(imports)
        .filter(|(from, to)| reachable.get(to).is_some_and(|files| files.contains(from)))
        .map(describe)
        .collect()
}

/// A crate in which `b::inner` imports `a`. `lib` is added to its `lib.rs`, and `a` is the text of `a.rs`.
fn example(lib: &str, a: &str) -> Imports {
    let folder = tempfile::tempdir().unwrap();
    let write = |file: &str, text: &str| fs::write(folder.path().join(file), text).unwrap();
    fs::create_dir(folder.path().join("b")).unwrap();
    write("lib.rs", &format!("mod a; mod b; {lib}"));
    write("a.rs", a);
    write("b/mod.rs", "pub mod inner;");
    write("b/inner.rs", "use crate::a::A; pub struct B;");
    imports::read(&folder.path().join("lib.rs"))
}

#[test]
fn no_way_to_write_an_import_hides_it() {
    let cases = [
        ("", "use crate::b::inner::B;"),
        ("pub use b::inner::B;", "use crate::B;"),
        ("pub use b::inner::B as Other;", "type T = super::Other;"),
        ("pub use b::inner::*;", "use crate::B;"),
        ("pub use b::*;", "use crate::inner::B;"),
        ("pub use b as other;", "use crate::other::inner::B;"),
        ("pub mod old { pub use crate::b::inner::B; }", "use crate::old::B;"),
        ("pub use a::*;", "use crate::*; type T = b::inner::B;"),
        ("", "use crate::b::{self as other}; type T = other::inner::B;"),
        ("", "mod inline { use super::super::b::inner::B; }"),
        ("", "fn f() { vec![crate::b::inner::B]; }"),
        ("", "#[command(about = crate::b::inner::B)] struct A;"),
        ("", "#[cfg(not(test))] use crate::b::inner::B;"),
    ];
    for (lib, a) in cases {
        let imports = example(lib, a);
        assert!(in_cycles(&imports).contains(&"b::inner imports a".to_owned()), "{lib} {a}");
        assert!(!against_layers(&imports, &["a", "b"]).is_empty(), "{lib} {a}");
    }
}

#[test]
fn tests_and_other_crates_make_no_cycle() {
    let cases = [
        "#[cfg(test)] mod tests { use crate::B; }",
        "#[cfg(all(test, unix))] mod tests;",
        "use anyhow::anyhow; use ::b::inner::B;",
        "pub(in crate::b::inner) struct A;",
    ];
    for a in cases {
        let imports = example("pub use b::inner::B;", a);
        assert!(in_cycles(&imports).is_empty(), "{a}");
        assert!(against_layers(&imports, &["a", "b"]).is_empty(), "{a}");
    }
}
