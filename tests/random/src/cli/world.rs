//! Everything that exists during a run. The other modules add the operations.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Instant,
};

use anyhow::{Context, Result};
use etcd_client::Client;
use testbed::{TIMEOUT, member::Process};
use tokio::io::AsyncWriteExt;

use super::{
    attached_files::Attachments,
    clock::Clock,
    contents::Catalog,
    etcd::{FIRST_TOKEN, Site},
    folders::files,
    gate::Race,
    keyring::{Held, Keyring},
    objects::{ApiObject, Registry},
    program::{ABORTED, Call, Output, tool},
    spelling::Spelling,
    store::{Store, mount_memory},
};
use crate::{
    ledger::{Ledger, StateId, Time},
    plan::{Alarm, Config, Feature, Which},
    rules::{Rule, Violation},
};

/// A command that has changed Kubernetes objects.
pub struct PutBack {
    pub step: usize,
    pub before: StateId,
    pub after: StateId,
}

/// What the program has last said that it protects.
pub struct Protected {
    pub uid: String,
    /// The first state of that etcd.
    pub branch: StateId,
}

#[derive(Clone)]
pub struct Deletion {
    pub object: ApiObject,
    /// The last state before it began.
    pub moment: StateId,
    /// The first state in which it was complete.
    pub end: StateId,
    /// The deletion before it, if nothing was written in between.
    pub previous: Option<Box<Deletion>>,
}

/// The etcd that clients use.
pub struct Live {
    pub process: Process,
    pub client: Client,
    pub folder: PathBuf,
}

/// What a snapshot holds besides keys.
#[derive(Clone)]
pub struct Extras {
    pub users: BTreeSet<String>,
    pub alarm: Option<Alarm>,
}

#[derive(Clone)]
pub struct Snapshot {
    pub bytes: Vec<u8>,
    pub state: StateId,
    pub extras: Extras,
}

/// A running `follow` or `serve`.
pub struct Follower {
    pub child: tokio::process::Child,
    pub log: PathBuf,
    pub keys: Held,
    /// The files that the first store had when it started.
    pub earlier_files: Vec<String>,
    /// All damage had been verified when it started. It looks for later damage only every ten minutes.
    pub knows_damage: bool,
    /// The last state that it has stored.
    pub reached: Option<StateId>,
    /// Only for `serve --standalone`.
    pub protected: Option<Protected>,
}

pub struct World {
    pub config: Config,
    binaries: PathBuf,
    pub folder: PathBuf,
    pub clock: Clock,
    pub site: Site,
    pub keyring: Keyring,
    pub attachments: Attachments,
    pub stores: [Store; 2],
    pub catalog: Catalog,
    pub ledger: Ledger,
    /// The ID of each etcd, by its first state.
    pub cluster_ids: BTreeMap<StateId, u64>,
    pub live: Live,
    /// The folder and the last state of the etcd that ran before.
    pub previous: Option<(PathBuf, StateId)>,
    pub follower: Option<Follower>,
    pub uid: Option<String>,
    pub snapshots: Vec<Snapshot>,
    /// The backups that `once` has taken, by ID.
    pub taken: BTreeMap<String, Extras>,
    /// The folders of the stores and the paths of the backups that a user keeps there.
    pub kept: BTreeSet<(PathBuf, String)>,
    /// The same for the backups from before most keys vanished, each with the earliest time of that.
    pub dropped: BTreeMap<(PathBuf, String), i64>,
    /// The folder of the last restore that was only looked at, and the flags that chose its data.
    pub used: Option<(PathBuf, Vec<String>)>,
    pub has_added_user: bool,
    /// Whether the user may have backed up one etcd under several UIDs.
    pub has_mixed_uids: bool,
    pub race: Option<Race>,
    pub registry: Registry,
    pub deletion: Option<Deletion>,
    pub put_backs: Vec<PutBack>,
    pub step: usize,
    pub step_began: Time,
    pub violations: Vec<Violation>,
    names: usize,
    /// It never answers, because no request is meant for it.
    proxy: TcpListener,
    proxy_url: String,
}

impl World {
    pub async fn new(config: Config, binaries: &Path, folder: &Path) -> Result<Self> {
        mount_memory(folder, "4g")?;
        let first = folder.join("etcd-0");
        fs::create_dir(&first)?;
        fs::create_dir(folder.join("tmp"))?;
        let site = Site::new(&config, folder)?;
        let process = site.start(&site.live, &first, FIRST_TOKEN);
        let mut keyring = Keyring::new(folder);
        if config.has(Feature::Encryption) {
            keyring.add()?;
        }
        let clock = Clock::new(folder, config.has(Feature::StoreClock))?;
        let proxy = TcpListener::bind("127.0.0.1:0")?;
        proxy.set_nonblocking(true)?;
        let mut world = Self {
            binaries: binaries.into(),
            folder: folder.into(),
            step_began: clock.now(),
            clock,
            keyring,
            attachments: Attachments::new(&folder.join("attached"))?,
            stores: [Store::new(&folder.join("a"))?, Store::new(&folder.join("b"))?],
            catalog: Catalog::default(),
            ledger: Ledger::default(),
            cluster_ids: BTreeMap::new(),
            live: Live { process, client: site.connect(&site.live, false).await?, folder: first },
            previous: None,
            follower: None,
            uid: None,
            snapshots: Vec::new(),
            taken: BTreeMap::new(),
            kept: BTreeSet::new(),
            dropped: BTreeMap::new(),
            used: None,
            has_added_user: false,
            has_mixed_uids: false,
            race: None,
            registry: Registry::default(),
            deletion: None,
            put_backs: Vec::new(),
            step: 0,
            violations: Vec::new(),
            names: 0,
            proxy_url: format!("http://{}", proxy.local_addr()?),
            proxy,
            config,
            site,
        };
        world.set_up_etcd().await?;
        Ok(world)
    }

    pub fn spelling(&self) -> Spelling {
        // The features vary it for programs that start at the same step in most plans.
        Spelling(self.step + self.config.features.len())
    }

    pub fn store(&self, which: Which) -> &Store {
        &self.stores[which as usize]
    }

    pub fn store_mut(&mut self, which: Which) -> &mut Store {
        &mut self.stores[which as usize]
    }

    /// A name that was not used before in this run.
    pub fn name(&mut self, start: &str) -> String {
        self.names += 1;
        format!("{start}-{}", self.names)
    }

    pub fn new_folder(&mut self) -> Result<PathBuf> {
        let name = self.name("etcd");
        let folder = self.folder.join(name);
        fs::create_dir(&folder)?;
        Ok(folder)
    }

    pub fn scan(&mut self) -> Result<()> {
        for store in &mut self.stores {
            store.contents = self.catalog.scan(&store.cluster(), &self.ledger, self.clock.now())?;
            let backups = &store.contents.objects;
            store.raised.retain(|id, _| backups.iter().any(|it| it.id() == Some(id)));
        }
        // As with `copy`, what is damaged before the program has copied it is missing from the second store.
        let is_copying = self.follower.is_some()
            && self.config.has(Feature::Standalone)
            && self.config.has(Feature::Copy);
        if is_copying && self.store(Which::First).is_tampered {
            self.store_mut(Which::Second).is_tampered = true;
        }
        Ok(())
    }

    pub fn violate(&mut self, rule: Rule, subject: &str, details: impl Display) {
        let details = details.to_string();
        let violation = Violation { rule, subject: subject.into(), step: self.step, details };
        println!("VIOLATION {}: {}", violation.kind(), violation.details);
        self.violations.push(violation);
    }

    /// Records that a command has refused or left out what a store has.
    pub fn unavailable(&mut self, command: &str, which: Which, details: impl Display) {
        let subject = format!("{command}{}", self.store(which).circumstance());
        self.violate(Rule::Available, &subject, details);
    }

    pub fn check_proxy(&mut self) {
        if self.proxy.accept().is_ok() {
            self.violate(Rule::Direct, "proxy", "a program has connected to the proxy for stores");
        }
    }

    /// A command of the sidecar on the cluster in a store.
    pub fn on_store(&self, command: &str, which: Which) -> Call {
        let store = self.store(which).path.display();
        Call::sidecar(command).with("--store", store).with("--cluster", "kv")
    }

    pub fn command(&self, call: &Call) -> tokio::process::Command {
        println!("$ {call}");
        let mut command = self.clock.command(&self.binaries.join(call.program));
        command
            .args(&call.words)
            .current_dir(&self.folder)
            .env_clear()
            .env("PATH", self.site.version().program("etcd").with_file_name(""))
            .env("TMPDIR", self.folder.join("tmp"))
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .envs(["HTTP_PROXY", "HTTPS_PROXY"].map(|name| (name, &self.proxy_url)))
            .envs(call.variables.iter().cloned())
            .kill_on_drop(true);
        command
    }

    /// Runs a program to its end, checks what holds for every command, and scans the stores.
    pub async fn call(&mut self, call: &Call) -> Result<Output> {
        let output = self.call_unscanned(call).await?;
        self.scan()?;
        Ok(output)
    }

    async fn run(&self, call: &Call) -> Result<Output> {
        let mut command = self.command(call);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        let mut stdin = child.stdin.take().context("no standard input")?;
        // A program may exit without reading its input.
        let feed = async move { stdin.write_all(&call.input).await.ok() };
        let both = async { tokio::join!(feed, child.wait_with_output()).1 };
        let ended = tokio::time::timeout(TIMEOUT * 2, both).await;
        let ended = ended.with_context(|| format!("{call} does not exit"))??;
        Ok(Output::new(call, &ended))
    }

    pub async fn call_unscanned(&mut self, call: &Call) -> Result<Output> {
        let start = Instant::now();
        let output = match self.race.take() {
            Some(race) => Box::pin(self.call_racing(call, race)).await?,
            None => self.run(call).await?,
        };
        let json = output.json.to_string() + "\n";
        let shown = if output.json.is_null() { &output.stdout } else { &json };
        println!("{shown}{}exit code {} after {:.1?}", output.stderr, output.code, start.elapsed());

        let may_abort = call.variables.iter().any(|it| it.0 == "ETCD_FAULT_POINT");
        let is_explained = match output.code {
            0 => true,
            1 | 3 => output.has_message(),
            2 => output.text("reason") == "BadInput",
            code => code == ABORTED && may_abort,
        };
        if !is_explained {
            self.violate(Rule::Explained, &output.command, &output);
        }
        // A folder has no credentials.
        if ["Read-only file system", "credentials"].iter().all(|it| output.stderr.contains(it)) {
            self.violate(Rule::Explained, "read-only", &output);
        }
        Ok(output)
    }

    /// Copies the ledger, the stores, the keys and the logs out of the file systems that end with this process.
    pub fn save(&mut self, to: &Path) -> Result<()> {
        self.follower = None;
        fs::write(to.join("ledger.json"), serde_json::to_vec_pretty(&self.ledger)?)?;
        for (store, name) in self.stores.iter().zip(["first-store", "second-store"]) {
            tool(Command::new("cp").arg("-a").arg(&store.path).arg(to.join(name)))?;
        }
        let is_log = |path: &str| Path::new(path).extension().is_some_and(|it| it == "log");
        for path in files(&self.folder).iter().filter(|it| is_log(it) || it.starts_with("key-")) {
            fs::copy(self.folder.join(path), to.join(path.replace('/', "-")))?;
        }
        Ok(())
    }
}
