//! Prints each command, and has `sh` run exactly that text. It owns the demo's folder and processes.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use tokio::process::{Child, Command};

const LIMIT: Duration = Duration::from_mins(2);
/// The name of the command that the shell waits for.
const FOREGROUND: &str = "command";

pub(super) struct Shell {
    jobs: BTreeMap<&'static str, Child>,
    /// The `export` line of each variable.
    exports: BTreeMap<&'static str, String>,
    folder: TempDir,
}

impl Shell {
    pub(super) fn new(path: &OsStr) -> Result<Self> {
        let folder = TempDir::with_prefix("etcd-demo-");
        let folder = folder.context("creating a temporary folder; check TMPDIR")?;
        say(&format!("\n$ cd {}", quoted(folder.path())))?;
        let mut shell = Self { jobs: BTreeMap::new(), exports: BTreeMap::new(), folder };
        let entry = |folder: PathBuf| {
            if folder.as_os_str().is_empty() { "\"$PATH\"".to_owned() } else { quoted(folder) }
        };
        let folders: Vec<String> = std::env::split_paths(path).map(entry).collect();
        shell.export("PATH", &folders.join(":"))?;
        Ok(shell)
    }

    /// `value` is in the shell's syntax.
    pub(super) fn export(&mut self, name: &'static str, value: &str) -> Result<()> {
        let line = format!("export {name}={value}");
        if self.exports.get(name) != Some(&line) {
            say(&format!("$ {line}"))?;
        }
        self.exports.insert(name, line);
        Ok(())
    }

    /// The lines that set up another terminal like this shell.
    pub(super) fn setup(&self) -> Vec<String> {
        let enter = format!("cd {}", quoted(self.folder.path()));
        std::iter::once(enter).chain(self.exports.values().cloned()).collect()
    }

    /// Runs one program, and prints its output.
    pub(super) async fn run(&mut self, line: &str) -> Result<()> {
        say(&format!("$ {line}"))?;
        let log = File::create(self.log_file(FOREGROUND))?;
        let child = self.command(line).stdout(log.try_clone()?).stderr(log).spawn();
        // As a job, it is also stopped and awaited if the demo is interrupted now.
        self.jobs.insert(FOREGROUND, child.context("starting sh")?);
        let status = within(line, self.job(FOREGROUND)?.wait()).await??;
        self.log(FOREGROUND).lines().try_for_each(say)?;
        ensure!(status.success(), "`{line}` ended with {status}");
        Ok(std::fs::remove_file(self.log_file(FOREGROUND))?)
    }

    /// Starts one program in the background, with its output in `NAME.log`.
    pub(super) fn start(&mut self, name: &'static str, line: &str) -> Result<()> {
        let line = format!("{line} >{name}.log 2>&1");
        say(&format!("$ {line} & {name}=$!"))?;
        let child = self.command(&line).spawn().context("starting sh")?;
        self.jobs.insert(name, child);
        Ok(())
    }

    pub(super) async fn kill(&mut self, name: &str) -> Result<()> {
        say(&format!("$ kill -KILL ${name}"))?;
        Ok(within(name, self.job(name)?.kill()).await??)
    }

    pub(super) fn has_exited(&mut self, name: &str) -> Result<bool> {
        Ok(self.job(name)?.try_wait()?.is_some())
    }

    /// What a job has printed so far.
    pub(super) fn log(&self, name: &str) -> String {
        std::fs::read_to_string(self.log_file(name)).unwrap_or_default()
    }

    /// Stops all jobs, and deletes the folder once none can write to it.
    pub(super) async fn close(mut self) -> Result<()> {
        for (name, job) in &mut self.jobs {
            within(name, job.kill()).await??;
        }
        self.folder.close().context("deleting the demo's folder")
    }

    fn command(&self, line: &str) -> Command {
        let mut script: Vec<String> = self.exports.values().cloned().collect();
        // With `exec`, the job's process is the program itself.
        script.push(format!("exec {line}"));
        let mut shell = Command::new("sh");
        shell.kill_on_drop(true).stdin(Stdio::null()).arg("-c").arg(script.join("\n"));
        shell.current_dir(self.folder.path()).env("TMPDIR", self.folder.path());
        // The user's own settings could name a real etcd or store.
        for (name, _) in std::env::vars_os() {
            let upper = name.to_string_lossy().to_uppercase();
            if upper.starts_with("ETCD") || upper.ends_with("_PROXY") {
                shell.env_remove(name);
            }
        }
        shell
    }

    fn job(&mut self, name: &str) -> Result<&mut Child> {
        self.jobs.get_mut(name).with_context(|| format!("{name} was never started"))
    }

    fn log_file(&self, name: &str) -> PathBuf {
        self.folder.path().join(format!("{name}.log"))
    }
}

/// Unlike `println!`, it does not panic at a closed pipe, so the demo still cleans up.
pub(super) fn say(line: &str) -> Result<()> {
    Ok(writeln!(std::io::stdout(), "{line}")?)
}

/// Fails if `work` takes too long.
pub(super) async fn within<T>(what: &str, work: impl Future<Output = T>) -> Result<T> {
    tokio::time::timeout(LIMIT, work).await.with_context(|| format!("timed out waiting for {what}"))
}

fn quoted(path: impl AsRef<Path>) -> String {
    // Only a NUL cannot be quoted, and no path has one.
    shlex::try_quote(&path.as_ref().to_string_lossy()).unwrap_or_default().into_owned()
}
