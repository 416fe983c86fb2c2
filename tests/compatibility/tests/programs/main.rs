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
#[rustfmt::skip]
mod dfdbd306;
#[rustfmt::skip]
mod af83306d;
#[rustfmt::skip]
#[path = "28d06b8e.rs"]
mod release_28d06b8e;
#[rustfmt::skip]
#[path = "23fa460c.rs"]
mod release_23fa460c;
#[rustfmt::skip]
mod eb67677e;

use std::path::Path;

use archive::digest::Digest;

/// The commit and the version of each release.
const RELEASES: [(&str, &str); 7] = [
    ("dbf227e", "0.1.0"),
    ("eb27553c", "0.1.0"),
    ("dfdbd306", "0.1.0"),
    ("af83306d", "0.1.0"),
    ("28d06b8e", "0.1.0"),
    ("23fa460c", "0.1.0"),
    ("eb67677e", "0.1.1"),
];

/// The files of releases, with their SHA-256.
const FROZEN: [(&str, &str); 14] = [
    ("lists/dbf227e.txt", "33cc2eefaccfa99e1d50d15108ae02903f56d278f612518b240a9708b7b94c10"),
    ("lists/eb27553c.txt", "b7b9333bdebb64ea58ccf2998da705725604f729e46ad99ad826fb9b2956c169"),
    ("lists/dfdbd306.txt", "9c1c46bef73e8b434681bf391e4bafa527e78b03cee6e9977471b3f56a94edea"),
    ("lists/af83306d.txt", "e445b46c90861d814d989d7b0a96bdc75ec28a294b769a81e3b9eb08abcbda93"),
    ("lists/28d06b8e.txt", "792df2298e183731fe60253e0e5a63fbe0851649e7e5521bca82c532c03df1a7"),
    ("lists/23fa460c.txt", "d5a85e2e3636bc621e3f2127aa67fa52c94587450e8f48c1f9c201e00a1940aa"),
    ("lists/eb67677e.txt", "58481a2ca6014e24f3daf9a6b44eb5b92607f2901298dfdafb4c0027a91e503f"),
    (
        "tests/programs/dbf227e.rs",
        "d28f46daddbcfa13907df7d7ee81f2334cb6d25d07ff91d7e51554bbac5ad597",
    ),
    (
        "tests/programs/eb27553c.rs",
        "760d672625b61f8d00b0f1f845e86dd6117b79724124d3459083c43697196c80",
    ),
    (
        "tests/programs/dfdbd306.rs",
        "a8f41858ee67d3aa87f6d48bfbdc40f1253033300cbb5f79ce879b022da52c6e",
    ),
    (
        "tests/programs/af83306d.rs",
        "748bdbf1095f2f0ca8c65404dfa3a719958d6214149e187668effb597c03bc91",
    ),
    (
        "tests/programs/28d06b8e.rs",
        "3fb9adb86d37046fd5b35fa2a823d27fb381a97f814072526007a7cd2e6b54e7",
    ),
    (
        "tests/programs/23fa460c.rs",
        "9f742974da45c983ced50661ee9dcf7d82d0eee5d109c1dd30b757d65e0eb059",
    ),
    (
        "tests/programs/eb67677e.rs",
        "9810c5fe94903e75b853851c1d3d62d460359fcd4886d17acc47e804522d2cc9",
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
fn the_program_of_dfdbd306_runs() {
    dfdbd306::main();
}

#[test]
fn the_program_of_af83306d_runs() {
    af83306d::main();
}

#[test]
fn the_program_of_28d06b8e_runs() {
    release_28d06b8e::main();
}

#[test]
fn the_program_of_23fa460c_runs() {
    release_23fa460c::main();
}

#[test]
fn the_program_of_eb67677e_runs() {
    eb67677e::main();
}

/// The version is the image's default tag, so an upgrade between equal versions would keep the old operator.
#[test]
fn the_version_is_higher_than_that_of_every_release() {
    let numbers = |it: &str| it.split('.').map(|it| it.parse().unwrap()).collect::<Vec<u32>>();
    for (commit, version) in RELEASES {
        assert!(
            numbers(env!("CARGO_PKG_VERSION")) > numbers(version),
            "{commit} was released as {version}; set a higher version with `cargo xtask set-version`"
        );
    }
}

#[test]
fn every_release_has_a_version() {
    let lists = FROZEN.iter().filter_map(|it| it.0.strip_prefix("lists/")?.strip_suffix(".txt"));
    for commit in lists {
        assert!(RELEASES.iter().any(|it| it.0 == commit), "add {commit} to RELEASES");
    }
}

/// Any other file there would count as a release, and so allow a released type to grow.
#[test]
fn every_list_of_a_release_has_a_checksum() {
    for entry in std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("lists")).unwrap() {
        let file = format!("lists/{}", entry.unwrap().file_name().display());
        let is_editable = file == "lists/unreleased.txt" || file == "lists/exceptions.txt";
        let is_frozen = FROZEN.iter().any(|(frozen, _)| *frozen == file);
        assert!(is_editable || is_frozen, "{file} is not in FROZEN; add it, or delete the file");
    }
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
