//! Writes the table of `api::names::reason` into `docs/reasons.md`.

use anyhow::{Context, Result};
use api::names::reason::Reason;

pub(super) const PAGE: &str = "reasons.md";

const HEAD: &str = "| Reason | What it means | What to do |\n|---|---|---|\n";

/// The page, with a new table in place of the first one below each section's heading.
pub(super) fn page(present: &str) -> Result<String> {
    let mut page = present.to_owned();
    for section in Reason::ALL.chunk_by(|one, next| one.row().section == next.row().section) {
        let name = section.first().context("a section is empty")?.row().section;
        let missing = || format!("{PAGE} needs the heading \"{name}\" with a table below it");
        let (before, rest) = page.split_once(&format!("# {name}\n")).with_context(missing)?;
        let (prose, rest) = rest.split_once(HEAD).with_context(missing)?;
        let after =
            rest.lines().skip_while(|line| line.starts_with('|')).collect::<Vec<_>>().join("\n");
        let rows: String = section.chunk_by(|one, next| one.row() == next.row()).map(row).collect();
        page = format!("{before}# {name}\n{prose}{HEAD}{rows}{after}\n");
    }
    Ok(page)
}

fn row(reasons: &[Reason]) -> String {
    let Some(row) = reasons.first().map(|it| it.row()) else { return String::new() };
    let names: Vec<_> = reasons.iter().map(|it| format!("`{}`", it.name())).collect();
    let is_shared =
        |reason: &Reason| Reason::ALL.iter().any(|it| it != reason && it.name() == reason.name());
    let of = if reasons.iter().any(is_shared) {
        format!(" of `{}`", row.condition)
    } else {
        String::new()
    };
    format!("| {}{of} | {} | {} |\n", names.join(", "), row.meaning, row.remedy)
}
