//! Compares a `help.txt` with the commands that it describes. Each binary's tests call this.

use std::iter::once;

use clap::Command;

use crate::guide::{Guide, Page, listed_flags};
use crate::layout;

const COLUMNS: usize = 80;
const LINES: usize = 24;

/// What is wrong with `guide`. Every visible command must be in the overview and have a page. Its `-h` must fit into 80
/// columns and 24 lines, and list only flags that exist. It must have an example, and all examples must parse.
pub fn faults(binary: &Command, guide: &'static str) -> Vec<String> {
    let guide = Guide(guide);
    let overview = guide.page(binary.get_name()).map_or("", |page| page.screen);
    let mut all = Vec::new();
    for command in once(binary).chain(binary.get_subcommands().filter(|it| !it.is_hide_set())) {
        let name = command.get_name();
        let Some(page) = guide.page(name) else {
            all.push(format!("{name}: no page"));
            continue;
        };
        if name != binary.get_name() && !overview.split([' ', ',']).any(|word| word == name) {
            all.push(format!("{name}: not in the overview"));
        }
        let found = [screen_faults(command, &page, guide), example_faults(binary, &page)].concat();
        all.extend(found.iter().map(|fault| format!("{name}: {fault}")));
    }
    all
}

fn screen_faults(command: &Command, page: &Page, guide: Guide) -> Vec<String> {
    let mut found = Vec::new();
    let shown = layout::short(command.clone(), guide).term_width(COLUMNS).render_help().to_string();
    if shown.lines().count() > LINES || shown.lines().any(|line| line.chars().count() > COLUMNS) {
        found.push(format!("-h exceeds {COLUMNS} columns or {LINES} lines"));
    }
    for (_, flag) in listed_flags(page.screen) {
        let exists = command.get_arguments().any(|arg| arg.get_long() == Some(flag));
        if !exists && !layout::forwards_flags(command) {
            found.push(format!("no flag --{flag}"));
        }
    }
    found
}

fn example_faults(binary: &Command, page: &Page) -> Vec<String> {
    let start = format!("  {} ", binary.get_bin_name().unwrap_or(binary.get_name()));
    let details = page.details.replace("\\\n", "");
    let examples: Vec<_> = details.lines().filter_map(|line| line.strip_prefix(&start)).collect();
    if examples.is_empty() {
        return vec!["no example".to_owned()];
    }
    let fault = |example: &str| {
        let Some(words) = shlex::split(example) else {
            return Some(format!("`{example}` has an unclosed quote"));
        };
        let words = once(binary.get_name().to_owned()).chain(words);
        let error = binary.clone().try_get_matches_from(words).err()?;
        Some(format!("`{example}` does not parse: {error}"))
    };
    examples.into_iter().filter_map(fault).collect()
}

#[cfg(test)]
mod tests {
    use clap::Arg;

    use super::*;

    const GUIDE: &str = "=== farm\nWork: pick \n---\nExamples:\n  farm pick --at 'ten past'\n\
                         === pick\nWhat:\n  --at TIME  When\n---\nExamples:\n  farm pick --at 9\n";

    #[test]
    fn each_kind_of_drift_is_found() {
        let pick = Command::new("pick").arg(Arg::new("at").long("at").required(true));
        let farm = Command::new("farm").subcommand(pick);
        assert_eq!(faults(&farm, GUIDE), [""; 0]);
        for (old, new, expected) in [
            ("=== pick", "=== sow", "no page"),
            ("Work: pick", "Work:", "not in the overview"),
            ("--at TIME", "--on TIME", "no flag --on"),
            ("When", &*"When\n".repeat(LINES), "-h exceeds"),
            ("When", &*"n".repeat(COLUMNS), "-h exceeds"),
            ("  farm pick --at 9", "", "no example"),
            (" --at 9", "", "does not parse"),
        ] {
            let found = faults(&farm, GUIDE.replace(old, new).leak());
            assert!(found.len() == 1 && found[0].contains(expected), "{expected}: {found:?}");
        }
    }
}
