//! The machine of the service: its settings, its files and its stores.

use std::{
    collections::BTreeMap,
    fs::{self, File, Permissions},
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Instant,
};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::{TIMEOUT, member::Place};
use tokio::process::{Child, Command};

use super::plan::{Config, Feature};
use crate::{
    cli::{
        at_rest,
        clock::Clock,
        etcd,
        program::{Call, Output, compile, tool},
    },
    plan::Which,
};

pub const FOLDER: &str = "host";
pub const KEY_FILE: &str = "key.txt";
pub const TOKEN: &str = "token";
pub const AT_REST: &str = "encryption-config.yaml";
const POLICY: &str = "policy.json";

pub struct Host {
    pub binaries: PathBuf,
    pub folder: PathBuf,
    etcd_folder: PathBuf,
    /// The launcher that slows down the stores.
    slow: Option<PathBuf>,
    /// The flags that the user has added to the service, with their values.
    pub added_flags: BTreeMap<&'static str, Option<String>>,
    pub health: SocketAddr,
    /// Where the user believes the stores to be.
    pub stores: [PathBuf; 2],
    pub passes_copy: bool,
    pub is_encrypted: bool,
    pub password: Option<String>,
    /// Each content that an attached file has had, oldest first.
    pub attached: Vec<Attached>,
}

pub struct Attached {
    pub name: &'static str,
    pub content: String,
    pub since: Instant,
}

impl Host {
    pub fn new(config: &Config, binaries: &Path, work: &Path) -> Result<Self> {
        let has = |feature| config.features.contains(&feature);
        let folder = work.join(FOLDER);
        let mut host = Self {
            binaries: binaries.into(),
            etcd_folder: etcd::version(config.minor).program("etcd").with_file_name(""),
            slow: has(Feature::SlowStore).then(|| work.join("slow")),
            added_flags: BTreeMap::new(),
            health: Place::new("service").client_url.trim_start_matches("http://").parse()?,
            stores: ["first", "second"].map(|name| folder.join(name)),
            folder,
            passes_copy: has(Feature::Copy),
            is_encrypted: has(Feature::Encryption) || has(Feature::Attachments),
            password: has(Feature::Passwords).then(|| etcd::PASSWORD.to_owned()),
            attached: Vec::new(),
        };
        host.stores.iter().try_for_each(fs::create_dir_all)?;
        if let Some(launcher) = &host.slow {
            compile(include_str!("slow.c"), launcher)?;
        }
        host.write(KEY_FILE, &new_key()?)?;
        if has(Feature::Attachments) {
            host.attach(TOKEN, "first token".to_owned())?;
            host.attach_at_rest(0)?;
        }
        Ok(host)
    }

    /// For the service with these binaries. Release 0.1.2 writes no log if the file does not name one.
    pub fn write_policy(&self, config: &Config, binaries: &Path) -> Result<()> {
        let mut policy = json!({"backupIntervalInSecond": 21600, "maxBackups": 10});
        if config.features.contains(&Feature::ChangeLog) {
            policy["changeLog"] = json!({"maxLoss": "10s", "keep": "24h"});
        } else if binaries == self.binaries {
            policy["changeLog"] = json!({"enabled": false});
        }
        if config.features.contains(&Feature::Copy) {
            policy["copy"] = json!({"retention": {"keepLast": 10}});
        }
        self.write(POLICY, &policy.to_string())
    }

    /// Replaces a file in one step.
    pub fn write(&self, name: &str, content: &str) -> Result<()> {
        let next = self.folder.join("next");
        fs::write(&next, content)?;
        fs::set_permissions(&next, Permissions::from_mode(0o600))?;
        Ok(fs::rename(next, self.folder.join(name))?)
    }

    pub fn attach(&mut self, name: &'static str, content: String) -> Result<()> {
        self.write(name, &content)?;
        self.attached.push(Attached { name, content, since: Instant::now() });
        Ok(())
    }

    /// Attaches a configuration with all keys up to this one.
    pub fn attach_at_rest(&mut self, newest: u8) -> Result<()> {
        let names: Vec<_> = (0..=newest).rev().map(at_rest_key).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        self.attach(AT_REST, serde_saphyr::to_string(&at_rest::config(&names, false))?)
    }

    pub fn store(&self, which: Which) -> &Path {
        &self.stores[which as usize]
    }

    pub fn url(&self, which: Which) -> String {
        format!("file://{}", self.store(which).display())
    }

    pub fn with_name_and_key(&self, call: Call) -> Call {
        call.with("--cluster", "kv").with_some("--key-file", self.is_encrypted.then_some(KEY_FILE))
    }

    pub fn on_store(&self, command: &str, which: Which) -> Call {
        self.with_name_and_key(Call::sidecar(command).with("--store", self.url(which)))
    }

    pub fn on_etcd(&self, command: &str, member: &Place) -> Call {
        let user = self.password.as_ref().map(|it| format!("root:{it}"));
        let call = self.on_store(command, Which::First);
        call.with("--endpoints", &member.client_url).with_some("--user", user)
    }

    pub fn writer(&self, command: &str, member: &Place) -> Call {
        let files = format!("{TOKEN}={TOKEN},{AT_REST}={AT_REST}");
        let files = (!self.attached.is_empty()).then_some(files);
        self.on_etcd(command, member).with_some("--attach", files)
    }

    pub fn serve(&self, member: &Place) -> Call {
        let mut call = self.writer("serve", member).flag("--standalone").with("--policy", POLICY);
        for (flag, value) in &self.added_flags {
            call = match value {
                Some(value) => call.with(flag, value),
                None => call.flag(flag),
            };
        }
        let copy = self.passes_copy.then(|| self.url(Which::Second));
        call.with("--health-listen", self.health).with_some("--copy-to", copy)
    }

    fn command(&self, binaries: &Path, call: &Call) -> Command {
        println!("$ {call}");
        let program = binaries.join(call.program);
        let launcher = self.slow.as_ref().filter(|_| call.words[0] == "serve");
        let mut command = Command::new(launcher.unwrap_or(&program));
        if launcher.is_some() {
            command.args(&self.stores).arg(program);
        }
        self.complete(command, call)
    }

    fn complete(&self, mut command: Command, call: &Call) -> Command {
        command
            .args(&call.words)
            .current_dir(&self.folder)
            .env_clear()
            .env("PATH", &self.etcd_folder)
            .env("TMPDIR", self.folder.with_file_name(""))
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .envs(call.variables.iter().cloned())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }

    pub fn spawn(&self, binaries: &Path, call: &Call) -> Result<Child> {
        let log = self.folder.join(&call.words[0]).with_extension("log");
        let log = File::options().create(true).append(true).open(log)?;
        Ok(self.command(binaries, call).stdout(Stdio::null()).stderr(log).spawn()?)
    }

    /// Starts a command under the launcher that has the gate.
    pub fn spawn_held(&self, clock: &Clock, call: &Call) -> Result<Child> {
        println!("$ {call}");
        let mut command = self.complete(clock.command(&self.binaries.join(call.program)), call);
        Ok(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?)
    }

    /// A launcher that misses the service's calls would let every run pass.
    pub fn check_delays(&self) -> Result<()> {
        let log = fs::read_to_string(self.folder.join("serve.log"))?;
        ensure!(self.slow.is_none() || log.contains("delaying "), "the store is not slow");
        Ok(())
    }

    async fn output(&self, call: &Call) -> Result<Output> {
        let mut command = self.command(&self.binaries, call);
        let ended = tokio::time::timeout(TIMEOUT * 2, command.output()).await;
        Ok(Output::new(call, &ended.with_context(|| format!("{call} does not exit"))??))
    }

    pub async fn call(&self, call: &Call) -> Result<Output> {
        let output = self.output(call).await?;
        println!("{}\n{}exit code {}", output.json, output.stderr, output.code);
        Ok(output)
    }
}

pub fn new_key() -> Result<String> {
    tool(&mut std::process::Command::new(testbed::programs::age("age-keygen")))
}

pub fn at_rest_key(number: u8) -> String {
    format!("at-rest-{number:03}")
}
