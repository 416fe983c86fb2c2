//! Keeps the manual short. Words are counted as `wc -w` counts them.

use std::fs;

use api::names::reason::Reason;
use tests::localkube::workspace;

use crate::links::files;

const FOR_USERS: usize = 45_000;
const ALL: usize = 55_000;
const PROJECT_PAGES: [&str; 5] =
    ["CONTRIBUTING.md", "alternatives.md", "architecture.md", "benchmarks.md", "development.md"];

/// Generated pages do not count, nor do the generated tables of reasons and routes.
fn written_words(page: &str) -> usize {
    if page.starts_with("<!-- Generated") {
        return 0;
    }
    let page = page.split("<!-- The rest is generated").next().unwrap();
    let is_generated = |line: &&str| {
        Reason::ALL
            .iter()
            .any(|it| line.contains(it.row().meaning) && line.contains(it.row().remedy))
    };
    page.lines().filter(|line| !is_generated(line)).flat_map(str::split_whitespace).count()
}

#[test]
fn the_written_pages_stay_within_their_budgets() {
    let top = fs::read_dir(workspace()).unwrap().map(|entry| entry.unwrap().path());
    let (mut for_users, mut all) = (0, 0);
    for page in top.chain(files(&workspace().join("docs"))) {
        if page.extension().is_some_and(|it| it == "md") {
            let words = written_words(&fs::read_to_string(&page).unwrap());
            all += words;
            if !PROJECT_PAGES.iter().any(|name| page.ends_with(name)) {
                for_users += words;
            }
        }
    }
    assert!(
        (FOR_USERS / 2..=FOR_USERS).contains(&for_users) && all <= ALL,
        "the pages for users have {for_users} words, and all pages {all}; cut what no reader acts on"
    );
}
