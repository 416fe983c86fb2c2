//! The programs, manifests and command-line tests of the previous release, built from the repository's history.

use std::path::PathBuf;
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::{Error, cache, tools, workspace};
use ::tests::previous_release::{COMMIT, folder};
use ::tests::progress::Progress;
use anyhow::{Context, Result};

use crate::images::{self, PROGRAMS};

const LIMIT: Duration = Duration::from_hours(1);

/// The tests embed the paths of their source and programs, so they are built where they stay. Only what running them
/// needs is kept. `programs` is a link to the folder in which they look for the programs. They depend on how
/// the release's own version of cargo lays out that folder, so rustup installs that version.
const BUILD: &str = r#"
    commit=$1 source=$2 result=$3 nextest=$4
    shift 4
    unset CARGO CARGO_TARGET_DIR RUSTC_WORKSPACE_WRAPPER RUSTUP_TOOLCHAIN
    export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
    mkdir -p "$source"
    git archive --output "$source/source.tar" "$commit"
    cd "$source"
    tar --extract --touch --file source.tar
    tests="--workspace --locked --test commands --test restore"
    cargo build $tests $(printf ' --bin %s' "$@")
    "$nextest" nextest list $tests --list-type binaries-only --message-format json >binaries.json
    cargo metadata --format-version 1 --locked >cargo.json
    ln -sfn target/*/debug programs
    for program; do strip -o "$result/$program" "programs/$program"; done
    cp -r deploy "$result"
    rm -r source.tar target/debug programs/build programs/etcd-operator
    find programs/deps -type f ! -name 'commands-*' ! -name 'restore-*' -delete
"#;

/// The folder with the release's source and its compiled tests, once they are built.
pub(crate) fn source() -> Result<PathBuf> {
    Ok(cache::folder()?.join(format!("release-{COMMIT}-source")))
}

/// Builds the programs and the tests, unless they are in the cache.
pub(crate) async fn build(progress: &Progress) -> Result<()> {
    let (source, nextest) = (source()?, tools::nextest(progress).await?);
    let make = async |draft: PathBuf| {
        let mut shell = command("sh");
        shell.current_dir(workspace()).args(["-ec", BUILD, "sh", COMMIT]);
        shell.args([source, draft, nextest]).args(PROGRAMS);
        let name = format!("compile the programs and tests of release {COMMIT}");
        progress.step(&name, Duration::from_mins(10), run(&mut shell, LIMIT)).await?;
        Ok::<_, Error>(())
    };
    let built = Box::pin(cache::folder_made_once(folder()?, make)).await;
    built
        .map(drop)
        .with_context(|| format!("building commit {COMMIT}, which a shallow clone lacks"))
}

/// Packs the programs into an image whose tag is the commit.
pub(crate) async fn pack(progress: &Progress) -> Result<()> {
    build(progress).await?;
    images::pack(&folder()?, COMMIT, progress).await.map(drop)
}
