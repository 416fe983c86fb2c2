//! One program per release, which must compile and run unchanged in every later one.

#![allow(
    deprecated,
    dead_code,
    clippy::all,
    clippy::pedantic,
    clippy::restriction,
    reason = "the programs cannot be edited to satisfy a lint"
)]

#[rustfmt::skip]
mod dbf227e;
#[rustfmt::skip]
mod eb27553c;

use std::path::Path;

use archive::digest::Digest;

/// The files of releases, with their SHA-256.
const FROZEN: [(&str, &str); 4] = [
    ("lists/dbf227e.txt", "33cc2eefaccfa99e1d50d15108ae02903f56d278f612518b240a9708b7b94c10"),
    ("lists/eb27553c.txt", "b7b9333bdebb64ea58ccf2998da705725604f729e46ad99ad826fb9b2956c169"),
    (
        "tests/programs/dbf227e.rs",
        "d28f46daddbcfa13907df7d7ee81f2334cb6d25d07ff91d7e51554bbac5ad597",
    ),
    (
        "tests/programs/eb27553c.rs",
        "760d672625b61f8d00b0f1f845e86dd6117b79724124d3459083c43697196c80",
    ),
];

#[test]
fn the_program_of_dbf227e_runs() {
    dbf227e::main();
}

#[test]
fn the_program_of_eb27553c_runs() {
    eb27553c::main();
}

#[test]
fn the_programs_and_lists_of_releases_are_unchanged() {
    for (file, expected) in FROZEN {
        let bytes = std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).unwrap();
        let digest = Digest::of(&bytes);
        let actual: String = digest.as_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(actual, expected, "{file} belongs to a release; revert it and fix the code");
    }
}
