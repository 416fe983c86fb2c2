//! Where `export` writes its Kubernetes manifests. They hold Secrets, so they never go to a terminal or a temporary
//! file.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::args::ExportArgs;
use crate::error::Usage;
use crate::shell::quoted;

pub(super) enum Sink {
    /// `--check` prints no manifests, and cannot be combined with `--output`.
    Nowhere,
    StandardOutput,
    File(PathBuf),
}

impl Sink {
    /// Chooses the destination from the flags, and refuses an unsafe one. `--output -` means standard output.
    pub(super) fn of(args: &ExportArgs) -> Result<Self, Usage> {
        let file = args.output.as_ref().filter(|path| *path != Path::new("-"));
        let problem = match file {
            Some(path) => return Ok(Self::File(path.clone())),
            None if args.check => return Ok(Self::Nowhere),
            // This flag accepts backups that anybody with write access to the store could have forged.
            None if args.trust_store => {
                "with --trust-store the manifests may be forged; pass --output FILE, and review that file before you \
                 apply it"
            }
            None if io::stdout().is_terminal() && args.rehearse_in.is_some() => {
                "the manifests contain Secrets and are not printed to a terminal; pipe them into `kubectl create -f -`, \
                 or pass --output FILE"
            }
            None if io::stdout().is_terminal() => {
                "the manifests contain Secrets and are not printed to a terminal; pipe them into `kubectl apply \
                 --server-side -f -`, or pass --output FILE"
            }
            None => return Ok(Self::StandardOutput),
        };
        Err(Usage(problem.to_owned()))
    }

    /// What to do with the written file. A pipe already leads to the next step.
    pub(super) fn next_step(&self, is_rehearsal: bool) -> Option<String> {
        let Self::File(path) = self else { return None };
        let verb = if is_rehearsal { "create" } else { "apply --server-side" };
        let file = quoted(&path.to_string_lossy());
        Some(format!(
            "wrote {file}; review it, run `kubectl {verb} -f {file}`, and delete it, because it holds Secrets"
        ))
    }

    /// Writes `text`, and calls `print_notes` to show the notes for the user. They come after a file is written, so
    /// that a failure prints none, and before a pipe is written, so that they precede kubectl's output.
    pub(super) fn write(&self, text: &str, print_notes: impl FnOnce()) -> anyhow::Result<()> {
        if let Self::File(path) = self {
            write_new(path, text).with_context(|| {
                format!("cannot create {}; --output needs the name of a new file", path.display())
            })?;
        }
        print_notes();
        if let Self::StandardOutput = self {
            let mut out = io::stdout().lock();
            out.write_all(text.as_bytes())?;
            out.flush()?;
        }
        Ok(())
    }
}

/// Creates a file that only its owner can read. Refuses an existing path, which could be a pipe or have another mode.
fn write_new(path: &Path, text: &str) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    // A part of the manifests must not be applied.
    written.inspect_err(|_| drop(fs::remove_file(path)))
}
