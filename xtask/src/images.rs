//! `cargo xtask images`: compiles the project's programs and packs them into the image.
//!
//! Only the `Containerfile` of the repository describes the image. Its stage `build` compiles the programs;
//! here they are compiled already and replace that stage.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::command::{self, command};
use ::tests::localkube::images::{Archive, Recipe, project_folder};
use ::tests::localkube::{packages, workspace};
use ::tests::progress::Progress;
use anyhow::{Context, Result, ensure};

const BUILD_LIMIT: Duration = Duration::from_hours(1);
const STRIP_LIMIT: Duration = Duration::from_mins(2);
const PACK_LIMIT: Duration = Duration::from_mins(5);
/// At the top of the repository, where builders look for it.
pub(crate) const CONTAINERFILE: &str = "Containerfile";
/// The largest size of the compressed image. Nodes pull it when a cluster is in trouble, so it stays small.
const LARGEST: u64 = 45_000_000;

/// How the programs are compiled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Profile {
    /// The profile of xtask and the tests, so most crates are compiled already. The programs have fault points.
    Dev,
    /// As for a release.
    Release,
}

/// The tag of the image, for both profiles: the last build is used.
pub(crate) const TAG: &str = "dev";
/// The programs in the image `localhost/etcd-operator:dev`.
pub(crate) const PROGRAMS: [&str; 3] = [OPERATOR, "etcd-restore-init", "etcd-backup-sidecar"];
pub(crate) const OPERATOR: &str = "etcd-operator";

/// Builds the programs and packs the image if they changed.
pub(crate) async fn make(profile: Profile) -> Result<()> {
    let progress = Progress::new();
    packages::install(packages::KUBERNETES, &progress).await?;
    build(profile, &progress).await?;
    plugin(&progress).await?;
    lay_out(profile).await?;
    let recipe = Recipe::of_programs(OPERATOR, TAG, &files(), &PROGRAMS);
    let archive = recipe.pack(&project_folder(), &progress).await?;
    println!("{}  {}", archive.name, archive.path.display());
    if profile == Profile::Release {
        check_size(&archive).await?;
    }
    Ok(())
}

/// Packs the programs in `folder` as they are.
pub(crate) async fn pack(folder: &Path, tag: &str, progress: &Progress) -> Result<Archive> {
    packages::install(packages::KUBERNETES, progress).await?;
    let recipe = Recipe::of_programs(OPERATOR, tag, folder, &PROGRAMS);
    Ok(recipe.pack(&project_folder(), progress).await?)
}

/// Builds the kubectl plugin beside this program, where [`::tests::plugin`] finds it.
pub(crate) async fn plugin(progress: &Progress) -> Result<()> {
    binaries(&[::tests::plugin::NAME], progress).await
}

/// Builds some of our binaries beside this program, to run them on this machine.
pub(crate) async fn binaries(names: &[&str], progress: &Progress) -> Result<()> {
    let folder = programs_folder(Profile::Dev)?;
    let stale = names.iter().filter(|name| is_fresh(&folder.join(name)) != Some(true));
    let expected: Duration = stale.map(|_| Duration::from_mins(2)).sum();
    let mut cargo = cargo_build(Profile::Dev);
    cargo.args(names.iter().flat_map(|name| ["--bin", name]));
    let step = format!("compile {}", names.join(" and "));
    progress.step(&step, expected, command::run(&mut cargo, BUILD_LIMIT)).await?;
    Ok(())
}

/// `cargo build`. `.cargo/config.toml` makes programs static.
pub(crate) fn cargo_build(profile: Profile) -> tokio::process::Command {
    let mut cargo = command("cargo");
    cargo.current_dir(workspace()).args(["build", "--locked"]);
    if profile == Profile::Release {
        // By package, so that libraries have no features that only tests need. The dev profile has the features
        // of the whole workspace, as this program has, so its libraries are compiled already.
        cargo.arg("--release").args(PROGRAMS.iter().flat_map(|name| ["--package", name]));
    }
    cargo
}

/// The folder of the programs: that of this program, or that of the other profile beside it.
pub(crate) fn programs_folder(profile: Profile) -> Result<PathBuf> {
    let program = std::env::current_exe().context("finding this program")?;
    let target =
        program.parent().and_then(Path::parent).context("this program lies in no target folder")?;
    Ok(target.join(match profile {
        Profile::Dev => "debug",
        Profile::Release => "release",
    }))
}

/// How long it takes on two cores to compile the programs: seconds if no source has changed since.
pub(crate) fn expected(profile: Profile) -> Result<Duration> {
    let folder = programs_folder(profile)?;
    let all = |holds: fn(&Path) -> bool| PROGRAMS.iter().all(|name| holds(&folder.join(name)));
    Ok(match profile {
        _ if all(|program| is_fresh(program) == Some(true)) => Duration::from_secs(10),
        Profile::Dev => Duration::from_secs(100),
        Profile::Release if all(Path::is_file) => Duration::from_mins(4),
        Profile::Release => Duration::from_mins(10),
    })
}

/// Whether the program is newer than its sources, which cargo lists beside it as a rule of make.
fn is_fresh(program: &Path) -> Option<bool> {
    let modified = |path: &Path| path.metadata().and_then(|it| it.modified()).ok();
    let (built, rule) =
        (modified(program)?, std::fs::read_to_string(program.with_extension("d")).ok()?);
    let mut sources = rule.split_whitespace().skip(1);
    Some(sources.all(|source| modified(Path::new(source)).is_none_or(|changed| changed <= built)))
}

async fn build(profile: Profile, progress: &Progress) -> Result<()> {
    let mut cargo = cargo_build(profile);
    cargo.args(PROGRAMS.iter().flat_map(|name| ["--bin", name]));
    let name = match profile {
        Profile::Dev => "compile the programs",
        Profile::Release => "compile the programs for release",
    };
    progress.step(name, expected(profile)?, command::run(&mut cargo, BUILD_LIMIT)).await?;
    Ok(())
}

/// Copies the programs of the image into one folder.
async fn lay_out(profile: Profile) -> Result<()> {
    let (files, programs) = (files(), programs_folder(profile)?);
    std::fs::create_dir_all(&files).context("making the folder for the images' files")?;
    for name in PROGRAMS {
        place(&programs.join(name), &files.join(name)).await?;
    }
    Ok(())
}

fn files() -> PathBuf {
    project_folder().join("files")
}

/// Copies a program with its modification time, by which packing notices changes. It is stripped of its symbols,
/// which are most of a debug build.
async fn place(source: &Path, target: &Path) -> Result<()> {
    let what = || format!("copying {} to {}", source.display(), target.display());
    let changed = std::fs::metadata(source).and_then(|meta| meta.modified()).with_context(what)?;
    if std::fs::metadata(target).and_then(|meta| meta.modified()).is_ok_and(|time| time == changed)
    {
        return Ok(());
    }
    let draft = target.with_extension("unfinished");
    command::run(command("strip").arg("-o").arg(&draft).arg(source), STRIP_LIMIT).await?;
    let dated =
        File::options().write(true).open(&draft).and_then(|file| file.set_modified(changed));
    dated.and_then(|()| std::fs::rename(&draft, target)).with_context(what)
}

/// Checks the size of the compressed image, as a registry stores it.
async fn check_size(archive: &Archive) -> Result<()> {
    let mut gzip = command("sh");
    gzip.args(["-c", r#"gzip --stdout "$0" | wc --bytes"#]).arg(&archive.path);
    let size = command::run(&mut gzip, PACK_LIMIT).await?.trim().parse().context("its size")?;
    println!("{}  {:.1} MB packed", archive.name, megabytes(size));
    ensure!(
        size <= LARGEST,
        "the image is larger than {} MB; look for a new dependency that could be left out",
        megabytes(LARGEST)
    );
    Ok(())
}

fn megabytes(bytes: u64) -> f64 {
    f64::from(u32::try_from(bytes / 1000).unwrap_or(u32::MAX)) / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The image that is packed here differs from one that is built with the `Containerfile` only in where the programs
    /// were compiled.
    #[test]
    fn the_image_is_non_root_and_holds_what_the_stage_build_leaves_and_nothing_else() {
        let text = std::fs::read_to_string(workspace().join(CONTAINERFILE)).unwrap();
        let (_, ours) = text.split_once("\nFROM scratch AS programs\n").unwrap();
        assert!(ours.starts_with("COPY --from=build /out /\n"), "{ours}");
        assert!(
            ours.contains("\nUSER 65532:65532\n") && ours.matches("COPY").count() == 1,
            "{ours}"
        );
        // The last stage is built by default.
        assert!(
            ours.ends_with("AS etcd-operator\nENTRYPOINT [\"/usr/local/bin/etcd-operator\"]\n")
        );
    }

    #[tokio::test]
    #[ignore = "needs strip"]
    async fn a_program_placed_twice_is_not_newer() {
        let folder = tempfile::tempdir().unwrap();
        let (source, target) = (PathBuf::from("/bin/sh"), folder.path().join("sh"));
        let changed = || std::fs::metadata(&target).unwrap().modified().unwrap();
        place(&source, &target).await.unwrap();
        let first = changed();
        place(&source, &target).await.unwrap();
        assert_eq!(changed(), first);
    }
}
