//! One call of a program, and what it printed.

use std::{
    fmt::{self, Display},
    fs,
    path::Path,
    process::Command,
};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// The exit code after an abort at a fault point.
pub const ABORTED: i32 = 134;

const FLAGS: [&str; 4] = ["-std=c23", "-Wall", "-Wextra", "-Werror"];

/// How the lines start that the programs print on standard error when all is well.
const USUAL: [&str; 4] = ["note: ", "using revision ", "reading revision", "the deletion of "];

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Call {
    pub program: &'static str,
    pub words: Vec<String>,
    pub variables: Vec<(&'static str, String)>,
    pub input: Vec<u8>,
}

impl Call {
    pub fn sidecar(command: &str) -> Self {
        Self::new("etcd-backup-sidecar", command)
    }

    pub fn restore_init(command: &str) -> Self {
        Self::new("etcd-restore-init", command).flag("--json")
    }

    fn new(program: &'static str, command: &str) -> Self {
        Self { program, words: vec![command.to_owned()], variables: Vec::new(), input: Vec::new() }
    }

    pub fn flag(mut self, flag: &str) -> Self {
        self.words.push(flag.to_owned());
        self
    }

    pub fn flag_if(self, condition: bool, flag: &str) -> Self {
        if condition { self.flag(flag) } else { self }
    }

    pub fn with(self, flag: &str, value: impl Display) -> Self {
        self.flag(&format!("{flag}={value}"))
    }

    /// Gives a flag another value.
    pub fn replace(mut self, flag: &str, value: impl Display) -> Self {
        self.words.retain(|it| !it.starts_with(&format!("{flag}=")));
        self.with(flag, value)
    }

    /// Adds a flag in the place of any other form of it.
    pub fn set(mut self, word: &str) -> Self {
        if self.has(word) {
            return self;
        }
        self.words.retain(|it| it.split('=').next() != word.split('=').next());
        self.flag(word)
    }

    pub fn has(&self, word: &str) -> bool {
        self.words.iter().any(|it| it == word)
    }

    pub fn value(&self, flag: &str) -> Option<&str> {
        self.words.iter().find_map(|it| it.strip_prefix(flag)?.strip_prefix('='))
    }

    pub fn with_some(self, flag: &str, value: Option<impl Display>) -> Self {
        value.into_iter().fold(self, |call, value| call.with(flag, value))
    }

    pub fn variable(mut self, name: &'static str, value: Option<&str>) -> Self {
        self.variables.extend(value.map(|value| (name, value.to_owned())));
        self
    }

    pub fn kill_at(self, point: Option<&str>) -> Self {
        self.variable("ETCD_FAULT_POINT", point)
    }
}

impl Display for Call {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, value) in &self.variables {
            write!(out, "{name}={value} ")?;
        }
        write!(out, "{} {}", self.program, self.words.join(" "))
    }
}

#[derive(Default)]
pub struct Output {
    pub call: Call,
    pub command: String,
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
    /// Null if the standard output is not JSON.
    pub json: Value,
    /// The messages with which earlier attempts were refused.
    pub refusals: Vec<String>,
    /// The flags that the user has taken from them.
    pub added: Vec<String>,
}

impl Output {
    pub fn new(call: &Call, ended: &std::process::Output) -> Self {
        Self {
            call: call.clone(),
            command: call.words[0].clone(),
            code: ended.status.code().unwrap_or(-1),
            json: serde_json::from_slice(&ended.stdout).unwrap_or_default(),
            stdout: String::from_utf8_lossy(&ended.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&ended.stderr).into_owned(),
            ..Self::default()
        }
    }

    pub fn is_ok(&self) -> bool {
        self.code == 0
    }

    /// Whether the program has said more than it does when all is well.
    pub fn has_message(&self) -> bool {
        let is_usual = |line: &str| USUAL.iter().any(|start| line.starts_with(start));
        !self.stderr.lines().all(is_usual)
            || !self.text("message").is_empty()
            || self.is_set("skipped")
    }

    pub fn is_set(&self, field: &str) -> bool {
        match &self.json[field] {
            Value::Null | Value::Bool(false) => false,
            Value::Array(items) => !items.is_empty(),
            _ => true,
        }
    }

    pub fn text(&self, field: &str) -> &str {
        self.json[field].as_str().unwrap_or_default()
    }

    pub fn items(&self) -> &[Value] {
        self.json.as_array().map_or(&[], Vec::as_slice)
    }

    /// The names that `keys` has printed.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.items().iter().filter_map(|it| it["key"].as_str())
    }
}

impl Display for Output {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let said = if self.stderr.is_empty() { self.text("message") } else { &self.stderr };
        write!(out, "`{}` exited with {} and said {:?}", self.command, self.code, said.trim())?;
        if self.refusals.is_empty() {
            return Ok(());
        }
        write!(out, ", with {:?} after the refusals {:?}", self.added, self.refusals)
    }
}

/// Runs a tool of the system, which must succeed, and returns its output.
pub fn tool(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("running {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Compiles a launcher from its C source.
pub fn compile(code: &str, launcher: &Path) -> Result<()> {
    let source = launcher.with_extension("c");
    fs::write(&source, code)?;
    tool(Command::new("gcc").args(FLAGS).arg("-o").arg(launcher).arg(source)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs gcc"]
    fn the_static_analyzer_finds_nothing_in_the_launchers() {
        for name in ["clock.c", "service/slow.c"] {
            let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/cli").join(name);
            let flags = ["-O2", "-fanalyzer", "-S", "-o", "-"];
            tool(Command::new("gcc").args(FLAGS).args(flags).arg(source)).unwrap();
        }
    }
}
