//! The programs and manifests of the first release, built from the repository's history. Tests run them on what
//! today's programs have stored, and the reverse.

use std::path::PathBuf;
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::images::{Recipe, project_folder};
use ::tests::localkube::{Error, cache, workspace};
use ::tests::progress::Progress;
use ::tests::scenario::namespaced_operator::Images;
use anyhow::{Context, Result};

use crate::images::PROGRAMS;

pub(crate) const COMMIT: &str = "dbf227e";
const LIMIT: Duration = Duration::from_hours(1);

/// The source lies below this checkout, so that `.cargo/config.toml` makes its programs static. The patch lets them
/// compile without protoc.
const BUILD: &str = r#"
    commit=$1 result=$2 source=target/release-$1 patch=$PWD/crates/tonic-prost-build
    shift 2
    mkdir -p "$source"
    git archive --output "$source/source.tar" "$commit"
    cd "$source"
    tar --extract --touch --file source.tar
    cargo build --target-dir target --config "patch.crates-io.tonic-prost-build.path='$patch'" $(printf ' --bin %s' "$@")
    for program; do strip -o "$result/$program" target/*/debug/"$program"; done
    cp -r deploy "$result"
    rm -r target
"#;

/// The folder with the programs and `deploy`, once they are built.
pub(crate) fn folder() -> Result<PathBuf> {
    Ok(cache::folder()?.join(format!("release-{COMMIT}")))
}

/// Builds the programs, with fault points, unless they are in the cache.
pub(crate) async fn build(progress: &Progress) -> Result<()> {
    let make = async |draft: PathBuf| {
        let mut shell = command("sh");
        shell.current_dir(workspace()).args(["-ec", BUILD, "sh", COMMIT]).arg(draft).args(PROGRAMS);
        let name = "compile the programs of the first release";
        progress.step(name, Duration::from_mins(8), run(&mut shell, LIMIT)).await?;
        Ok::<_, Error>(())
    };
    let built = Box::pin(cache::folder_made_once(folder()?, make)).await;
    built
        .map(drop)
        .with_context(|| format!("building commit {COMMIT}, which a shallow clone lacks"))
}

/// Packs each program into an image of its own, as that release did.
pub(crate) async fn pack(progress: &Progress) -> Result<()> {
    build(progress).await?;
    for name in PROGRAMS {
        Recipe::of_programs(name, COMMIT, &folder()?, &[name])
            .pack(&project_folder(), progress)
            .await?;
    }
    Ok(())
}

/// The names of the images that [`pack`] makes.
pub(crate) fn images() -> Images {
    let [operator, init, sidecar] = PROGRAMS.map(|name| format!("localhost/{name}:{COMMIT}"));
    Images { operator, init, sidecar }
}
