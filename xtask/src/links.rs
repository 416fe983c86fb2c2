//! Checks the links in the manual, and those that lead into it from messages, alerts, charts and comments.

use std::fs;
use std::path::{Path, PathBuf};

use tests::localkube::workspace;

use crate::manifests::fields::anchor;

/// Its tests name pages that do not exist.
const MADE_UP: &str = "xtask/src/test/sources.rs";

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

/// Nobody reads that page from top to bottom.
#[test]
fn something_links_to_every_rare_case() {
    let root = workspace();
    let page = fs::read_to_string(root.join("docs/rare.md")).unwrap();
    let others = files(&root.join("docs")).into_iter();
    let others: String = others.filter_map(|file| fs::read_to_string(file).ok()).collect();
    let sections = prose(&page).filter(|line| line.starts_with("## ")).map(anchor);
    let orphans: Vec<_> = sections.filter(|it| !others.contains(&format!("#{it})"))).collect();
    assert!(orphans.is_empty(), "link to these, or delete them: {orphans:?}");
}
