//! Where the manifests go. They hold Secrets, so never to a terminal or a temporary file.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::args::ExportArgs;
use crate::error::Usage;

pub(super) enum Sink {
    Nowhere,
    StandardOutput,
    File(PathBuf),
}

impl Sink {
    pub(super) fn of(args: &ExportArgs) -> Result<Self, Usage> {
        let file = args.output.as_ref().filter(|path| *path != Path::new("-"));
        let problem = match file {
            Some(path) => return Ok(Self::File(path.clone())),
            None if args.check => return Ok(Self::Nowhere),
            None if args.trust_store => {
                "with --trust-store the manifests may be forged; pass --output FILE, and review that file before you \
                 apply it"
            }
            None if io::stdout().is_terminal() => {
                "the manifests contain Secrets and are not printed to a terminal; pipe them into `kubectl apply \
                 --server-side -f -`, or pass --output FILE"
            }
            None => return Ok(Self::StandardOutput),
        };
        Err(Usage(problem.to_owned()))
    }

    /// Calls `announce` once the file is written, but before the reader of a pipe gets anything.
    pub(super) fn write(&self, text: &str, announce: impl FnOnce()) -> anyhow::Result<()> {
        if let Self::File(path) = self {
            write_new(path, text).with_context(|| {
                format!("cannot create {}; --output needs the name of a new file", path.display())
            })?;
        }
        announce();
        if let Self::StandardOutput = self {
            let mut out = io::stdout().lock();
            out.write_all(text.as_bytes())?;
            out.flush()?;
        }
        Ok(())
    }
}

/// Refuses whatever exists, so the file cannot be a pipe or have another mode.
fn write_new(path: &Path, text: &str) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    // A part of the manifests must not be applied.
    written.inspect_err(|_| drop(fs::remove_file(path)))
}
