//! Runs a program and measures its time, processor time and memory.

use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testbed::member::memory;
use tokio::process::Command;

/// Time limit. No stage of a 4 GB backup takes longer on two cores.
const LIMIT: Duration = Duration::from_mins(20);
/// How often the kernel's peak value is read, since it is gone when the process ends.
const INTERVAL: Duration = Duration::from_millis(20);

/// The cost of a program.
#[derive(Clone, Copy, Debug)]
pub(in crate::bench) struct Cost {
    pub(in crate::bench) seconds: f64,
    /// Processor time in seconds.
    pub(in crate::bench) processor: f64,
    /// The part of it outside the kernel.
    pub(in crate::bench) user: f64,
    /// The peak of resident memory in MiB, with that of its child processes.
    pub(in crate::bench) peak_mib: f64,
}

/// Runs a program, which has to succeed.
pub(in crate::bench) async fn measure(what: &mut Command) -> Result<Cost> {
    let (start, before) = (Instant::now(), cpu_seconds_of_exited_children()?);
    let mut child = what
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("starting {}", what.as_std().get_program().display()))?;
    let id = child.id().context("the program has no process id")?;
    let mut peak_mib: f64 = 0.0;
    let status = loop {
        peak_mib = peak_mib.max(memory(id, "VmHWM:").unwrap_or_default()).max(resident_mib(id));
        tokio::select! {
            status = child.wait() => break status.context("waiting for the program")?,
            () = tokio::time::sleep(INTERVAL) => {}
        }
        ensure!(start.elapsed() < LIMIT, "{} did not end", what.as_std().get_program().display());
    };
    ensure!(status.success(), "{:?} ended with {status}", what.as_std());
    let seconds = start.elapsed().as_secs_f64();
    let after = cpu_seconds_of_exited_children()?;
    let (user, system) = (after.user - before.user, after.system - before.system);
    Ok(Cost { seconds, processor: user + system, user, peak_mib })
}

/// The present memory of a process and its descendants.
fn resident_mib(id: u32) -> f64 {
    let children =
        std::fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap_or_default();
    let children = children.split_whitespace().filter_map(|child| child.parse().ok());
    memory(id, "VmRSS:").unwrap_or_default() + children.map(resident_mib).sum::<f64>()
}

struct CpuSeconds {
    user: f64,
    system: f64,
}

/// Processor time of all ended child processes in seconds: `cutime` and `cstime` of `proc_pid_stat(5)`, in
/// hundredths.
fn cpu_seconds_of_exited_children() -> Result<CpuSeconds> {
    let stat = std::fs::read_to_string("/proc/self/stat").context("reading times")?;
    let after_name = stat.rsplit(") ").next().unwrap_or_default();
    let seconds = |field: usize| -> Result<f64> {
        let hundredths: f64 = after_name.split(' ').nth(field).context("reading times")?.parse()?;
        Ok(hundredths / 100.0)
    };
    Ok(CpuSeconds { user: seconds(13)?, system: seconds(14)? })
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
        assert!(cost.processor > 0.0 && cost.processor <= cost.seconds + 0.02, "{cost:?}");
    }
}
