//! The release builds that are compared: of today's source and of the previous release, each for two kinds of CPU.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::workspace;
use ::tests::previous_release::COMMIT;
use ::tests::progress::Progress;
use anyhow::{Result, ensure};

const BUILD_LIMIT: Duration = Duration::from_hours(1);
const PROGRAMS: [&str; 3] = ["etcd-backup-sidecar", "etcd-restore-init", "backup-stage"];

/// Both sources share a target folder for each kind of CPU, so that their dependencies are compiled once. Cargo adds
/// `flags` to those of `.cargo/config.toml`.
const BUILD: &str = r#"
    commit=$1 target=$2 flags=$3 result=$4
    shift 4
    if [ -n "$commit" ]; then
        mkdir -p "$result/source"
        git archive "$commit" | tar --extract --touch --directory "$result/source"
        cd "$result/source"
    fi
    cargo build --locked --release --target-dir "$target" --config "target.'cfg(unix)'.rustflags=[$flags]" \
        $(printf ' --package %s' "$@")
    mkdir -p "$result"
    for program; do cp "$target"/*/release/"$program" "$result"; done
"#;

/// The CPU that the programs see.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Cpu {
    /// This one, as it is
    Native,
    /// This one, with the SHA instructions hidden from both libraries (x86-64 only)
    WithoutSha,
}

impl fmt::Display for Cpu {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Native => "native",
            Self::WithoutSha => "without-sha",
        })
    }
}

#[derive(Clone, Copy)]
pub(super) enum Source {
    Today,
    Previous,
}

pub(super) struct Build {
    folder: PathBuf,
    cpu: Cpu,
}

impl Build {
    pub(super) async fn get(
        source: Source,
        cpu: Cpu,
        as_built: bool,
        progress: &Progress,
    ) -> Result<Self> {
        ensure!(
            cpu == Cpu::Native || cfg!(target_arch = "x86_64"),
            "SHA instructions can be hidden only on x86-64; pass --only native"
        );
        let (name, commit) = match source {
            Source::Today => ("today", ""),
            Source::Previous => (COMMIT, COMMIT),
        };
        let parent = workspace().join("target/speed");
        let build = Self { folder: parent.join(format!("{name}-{cpu}")), cpu };
        if !as_built {
            let step = format!("compile {name} for release, {cpu}");
            let target = parent.join(format!("target-{cpu}"));
            progress.step(&step, Duration::from_mins(10), build.compile(commit, &target)).await?;
        }
        Ok(build)
    }

    async fn compile(&self, commit: &str, target: &Path) -> Result<()> {
        let flags = match self.cpu {
            Cpu::Native => "",
            Cpu::WithoutSha => r#"'--cfg', 'sha2_backend="soft"'"#,
        };
        let mut shell = command("sh");
        shell.current_dir(workspace()).args(["-ec", BUILD, "sh", commit]);
        shell.arg(target).arg(flags).arg(&self.folder).args(PROGRAMS);
        run(&mut shell, BUILD_LIMIT).await?;
        Ok(())
    }

    pub(super) fn program(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// aws-lc chooses its code at run time. The SHA instructions are bit 29 of the variable's second word.
    pub(super) fn environment(&self) -> Option<(&'static str, &'static str)> {
        (self.cpu == Cpu::WithoutSha).then_some(("OPENSSL_ia32cap", "~0x0:~0x20000000"))
    }
}
