//! Runs a program and measures its time, CPU time, memory and temporary space.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use testbed::member::memory;
use tokio::process::Command;

/// Time limit. No stage of a 4 GB backup takes longer on two cores.
const LIMIT: Duration = Duration::from_mins(20);
/// How often the kernel's peak value is read, since it is gone when the process ends.
const INTERVAL: Duration = Duration::from_millis(20);

/// The cost of a program.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cost {
    pub(super) seconds: f64,
    /// Processor time in seconds.
    pub(super) cpu_seconds: f64,
    /// The peak of resident memory in MiB, with that of its child processes.
    pub(super) peak_mib: f64,
    /// The peak of its files in `TMPDIR`, if the command sets that.
    pub(super) temporary_mib: f64,
}

impl Cost {
    /// For a process that keeps running.
    pub(super) fn of_wait(time: Duration, peak_mib: f64) -> Self {
        Self {
            seconds: time.as_secs_f64(),
            cpu_seconds: f64::NAN,
            peak_mib,
            temporary_mib: f64::NAN,
        }
    }
}

/// Runs a program, which has to succeed.
pub(super) async fn measure(what: &mut Command) -> Result<Cost> {
    let (start, before) = (Instant::now(), cpu_seconds_of_exited_children()?);
    let mut errors = tempfile::NamedTempFile::new()?;
    let mut child = what
        .stderr(errors.reopen()?)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("starting {}", what.as_std().get_program().display()))?;
    let id = child.id().context("the program has no process id")?;
    let folder =
        what.as_std().get_envs().find(|(name, _)| *name == "TMPDIR").and_then(|(_, it)| it);
    let (mut peak_mib, mut temporary_mib): (f64, f64) = (0.0, 0.0);
    let status = loop {
        peak_mib = peak_mib.max(memory(id, "VmHWM:").unwrap_or_default()).max(resident_mib(id));
        temporary_mib = temporary_mib.max(folder.map_or_default(|it| used_mib(Path::new(it), id)));
        tokio::select! {
            status = child.wait() => break status.context("waiting for the program")?,
            () = tokio::time::sleep(INTERVAL) => {}
        }
        ensure!(start.elapsed() < LIMIT, "{} did not end", what.as_std().get_program().display());
    };
    if !status.success() {
        let (program, words): (_, Vec<_>) =
            (what.as_std().get_program(), what.as_std().get_args().collect());
        bail!(
            "{} {words:?} ended with {status}: {}",
            program.display(),
            std::io::read_to_string(&mut errors)?
        );
    }
    let seconds = start.elapsed().as_secs_f64();
    let cpu_seconds = cpu_seconds_of_exited_children()? - before;
    Ok(Cost { seconds, cpu_seconds, peak_mib, temporary_mib })
}

/// The size of the files in a folder. Those without a name are found among the open files of the process.
fn used_mib(folder: &Path, id: u32) -> f64 {
    let open = files(Path::new(&format!("/proc/{id}/fd")));
    let open =
        open.into_iter().filter(|link| link.read_link().is_ok_and(|file| file.starts_with(folder)));
    let all = files(folder).into_iter().chain(open).filter_map(|file| file.metadata().ok());
    let blocks: BTreeMap<_, _> = all.map(|file| (file.ino(), file.blocks())).collect();
    // A block has 512 bytes.
    f64::from(u32::try_from(blocks.values().sum::<u64>()).unwrap_or(u32::MAX)) / 2048.0
}

/// All entries below a folder, but the folders. Links are not followed.
pub(super) fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    let below = |entry: std::fs::DirEntry| {
        if entry.file_type().is_ok_and(|it| it.is_dir()) {
            files(&entry.path())
        } else {
            vec![entry.path()]
        }
    };
    entries.flat_map(below).collect()
}

/// The present memory of a process and its descendants.
fn resident_mib(id: u32) -> f64 {
    let children =
        std::fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap_or_default();
    let children = children.split_whitespace().filter_map(|child| child.parse().ok());
    memory(id, "VmRSS:").unwrap_or_default() + children.map(resident_mib).sum::<f64>()
}

/// Processor time of all ended child processes in seconds: `cutime` and `cstime` of `proc_pid_stat(5)`, in
/// hundredths.
fn cpu_seconds_of_exited_children() -> Result<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat").context("reading times")?;
    let after_name = stat.rsplit(") ").next().unwrap_or_default();
    let seconds = |field: usize| -> Result<f64> {
        let hundredths: f64 = after_name.split(' ').nth(field).context("reading times")?.parse()?;
        Ok(hundredths / 100.0)
    };
    Ok(seconds(13)? + seconds(14)?)
}

#[cfg(test)]
mod tests {
    use ::tests::command::command;

    use super::*;

    #[tokio::test]
    async fn a_program_that_fails_is_no_figure() {
        assert!(measure(&mut command("false")).await.is_err());
        assert!(measure(&mut command("true")).await.unwrap().seconds < 10.0);
    }

    #[tokio::test]
    async fn cpu_time_excludes_other_running_children() {
        let mut busy = command("sh");
        busy.args(["-c", "while :; do :; done"]);
        let mut shell = command("sh");
        shell.args(["-c", "i=0; while [ $i -lt 200000 ]; do i=$((i+1)); done"]);
        let child = busy.spawn().unwrap();
        let cost = measure(&mut shell).await.unwrap();
        drop(child);
        assert!(cost.cpu_seconds > 0.0 && cost.cpu_seconds <= cost.seconds + 0.02, "{cost:?}");
    }
}
