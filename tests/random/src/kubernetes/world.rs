//! The state of a run: the cluster, the ledger, the faults, and what the work in progress may lead to.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Instant,
};

use anyhow::{Result, bail};
use etcd_client::Client;
use serde_json::{Value, json};
use testbed::s3::Server;
use tests::{opt_out, scenario::Sandbox};

use super::{
    client,
    known_modes::Modes,
    objects::{CLUSTER, Objects, PROTECTION, is_on, text},
    plan::{Feature, Store, Wish},
    site::Site,
    view::View,
};
use crate::{
    ledger::{Data, Ledger, Origin, State, StateId, Time},
    rules::{Rule, Violation},
};

#[allow(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct World<'a> {
    pub sandbox: &'a Sandbox,
    pub site: &'a Site<'a>,
    pub objects: Objects,
    /// The file with the escrow key.
    pub escrow: PathBuf,
    /// The binary with the command `export`.
    pub exporter: PathBuf,
    pub features: BTreeSet<Feature>,
    /// Whether encryption comes with `includeSecrets`.
    pub saves_secrets: bool,
    /// Started when the first bucket is needed.
    pub s3: Option<Server>,
    /// The bucket that the copy has, or will get.
    pub far: String,
    /// Whether the manifest turns off the TLS, the volumes and the change log that `spec` omits.
    pub opts_out: bool,
    /// What the user has applied.
    pub spec: Value,
    /// `spec.backup` when the cluster was last at rest.
    pub settled_policy: Value,
    pub uid: String,
    pub modes: Modes,
    /// How many Clusters of this name the tester has created other than by a rebuild, since the first or the last
    /// rebuild from Git.
    pub rivals: usize,
    /// The UID of the last Cluster whose rebuild was rehearsed.
    pub rehearsed: Option<String>,
    /// Every member that has had a pod, by its Cluster's UID and its name.
    pub known_members: BTreeSet<(String, String)>,
    /// The members that the operator has created without a request during the present operation.
    pub newcomers: Vec<String>,

    pub ledger: Ledger,
    /// The first state of the present Cluster.
    pub born: StateId,
    /// Writes without an answer, by their value, with the state that each would follow.
    pub doubts: BTreeMap<String, StateId>,
    /// States that the user has left on purpose.
    pub undone: BTreeSet<StateId>,
    pub checkpoints: Vec<Checkpoint>,
    pub judged: JudgedReports,
    /// What the Secret of a declared user held before it was rotated or removed.
    pub revoked: Vec<BTreeMap<String, String>>,
    /// Since when the status has had the same fault in its questions, and that fault.
    pub misasked: Option<(Instant, String)>,

    /// The faults that last until they are repaired.
    pub faults: Vec<Fault>,
    /// The deleted key files, which the user can get back with the escrow key.
    pub lost_keys: String,
    pub last_fault: Option<Instant>,
    /// The stores may have nothing to recover from, and the status has not had the time to say so.
    pub is_exposed: bool,
    /// A store has lost data, or a volume was reverted.
    pub may_repeat_revisions: bool,
    /// The backups have been healthy, and only routine operations have followed.
    pub must_stay_healthy: bool,
    pub work: Work,

    pub step: usize,
    pub violation: Option<Violation>,
    names: usize,
    last_summary: String,
}

/// A `Backup` whose data is known.
pub struct Checkpoint {
    pub name: String,
    pub state: StateId,
}

/// What the status said about restores when the cluster was last at rest.
#[derive(Default)]
pub struct JudgedReports {
    /// Identifies `lastRestore`.
    pub restore: Value,
    /// The first state at rest after that restore.
    pub state: StateId,
    pub lost_changes: Value,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    NoBucket(String),
    Hang,
    Credentials(Store),
    NoKey,
    Quota,
}

/// What has been started since the cluster was last at rest.
#[derive(Default)]
pub struct Work {
    /// The number of operations and faults. Zero means that the cluster is at rest.
    pub count: usize,
    /// How many of them change the storage or the TLS mode of the members.
    pub passes: usize,
    /// The last state before the work.
    pub since: StateId,
    pub backups: Vec<String>,
    /// The `EtcdRestore` objects, and the state that each asks for.
    pub restores: Vec<(String, StateId)>,
    /// The states with which etcd has replaced other data.
    pub switches: Vec<StateId>,
    /// The states that a loss or a new Cluster may go back to.
    pub may_serve: BTreeSet<StateId>,
    /// The data may be gone, or the manual lets the operator wait for a decision.
    pub may_wait: bool,
    /// The tester has stopped members, or has closed the way after the work began.
    pub may_be_down: bool,
    /// The stores hold this state. A new Cluster must serve it, or say that it does not.
    pub stored: Option<StateId>,
    /// How the tester will answer a new Cluster, and the UID of the one before it.
    pub wish: Option<(Wish, String)>,
    /// The work is the recovery of the central rule, so no fault excuses anything.
    pub is_check: bool,
    /// The plugin has promised that one of these states survives the loss with which the work began.
    pub forecast: Vec<StateId>,
}

impl Work {
    /// The plugin could not know of a second operation or fault.
    pub fn is_recovery_promised(&self) -> bool {
        self.count == 1 && !self.forecast.is_empty()
    }
}

impl<'a> World<'a> {
    pub fn new(site: &'a Site<'a>, escrow: PathBuf, exporter: PathBuf) -> Self {
        let mut world = Self {
            sandbox: site.sandbox,
            site,
            objects: Objects::of(site.sandbox),
            escrow,
            exporter,
            features: BTreeSet::new(),
            saves_secrets: false,
            s3: None,
            far: "far".to_owned(),
            opts_out: false,
            spec: Value::Null,
            settled_policy: Value::Null,
            uid: String::new(),
            modes: Modes::default(),
            rivals: 0,
            rehearsed: None,
            known_members: BTreeSet::new(),
            newcomers: Vec::new(),
            ledger: Ledger::default(),
            born: 0,
            doubts: BTreeMap::new(),
            undone: BTreeSet::new(),
            checkpoints: Vec::new(),
            judged: JudgedReports::default(),
            revoked: Vec::new(),
            faults: Vec::new(),
            lost_keys: String::new(),
            last_fault: None,
            is_exposed: false,
            may_repeat_revisions: false,
            must_stay_healthy: false,
            work: Work::default(),
            step: 0,
            violation: None,
            names: 0,
            misasked: None,
            last_summary: String::new(),
        };
        world.record(1, Data::new(), Origin::Empty);
        world
    }

    /// A world in another namespace, with the same manifest and the same past.
    pub fn fork<'b>(&self, site: &'b Site<'b>) -> World<'b> {
        World {
            features: self.features.clone(),
            opts_out: self.opts_out,
            spec: self.spec.clone(),
            settled_policy: self.settled_policy.clone(),
            rivals: self.rivals,
            ledger: self.ledger.clone(),
            may_repeat_revisions: self.may_repeat_revisions,
            step: self.step,
            // The two worlds must never write the same value.
            names: self.names + 1000,
            ..World::new(site, self.escrow.clone(), self.exporter.clone())
        }
    }

    /// Ends the run, because the ledger cannot follow a cluster that has broken a rule.
    pub fn fail<T>(&mut self, rule: Rule, subject: &str, details: &str) -> Result<T> {
        let details = format!("{details}; the status: {}", self.last_summary);
        let violation = Violation { rule, subject: subject.to_owned(), step: self.step, details };
        let message = format!("{}: {}", violation.kind(), violation.details);
        self.violation = Some(violation);
        bail!(message)
    }

    pub fn name(&mut self, prefix: &str) -> String {
        self.names += 1;
        format!("{prefix}-{}", self.names)
    }

    pub fn is_at_rest(&self) -> bool {
        self.work.count == 0
    }

    pub fn begin_work(&mut self) {
        if self.is_at_rest() {
            self.work.since = self.ledger.current();
        }
        self.work.count += 1;
    }

    /// Whether the spec sets a field, such as `/backup/copy`, and does not turn it off.
    pub fn has(&self, field: &str) -> bool {
        is_on(&self.spec, field)
    }

    /// The user's file with this spec.
    pub fn manifest(&self, spec: &Value) -> Value {
        let spec = if self.opts_out { opt_out::where_omitted(spec) } else { spec.clone() };
        let mut manifest = json!({"spec": spec});
        if self.features.contains(&Feature::DeletionProtection) {
            manifest["metadata"]["annotations"][PROTECTION] = json!("true");
        }
        manifest
    }

    /// Applies the spec, which creates the Cluster if there is none.
    pub async fn apply(&mut self) -> Result<()> {
        let cluster =
            self.objects.apply(CLUSTER, &self.objects.cluster, self.manifest(&self.spec)).await?;
        text(&cluster["metadata"]["uid"]).clone_into(&mut self.uid);
        Ok(())
    }

    /// Reads the status and the pods, and logs what has changed.
    pub async fn read_view(&mut self) -> Result<View> {
        let cluster = self.objects.get(CLUSTER, &self.objects.cluster).await?;
        let view = View { cluster, members: self.objects.members(&self.uid).await? };
        let summary = view.summary();
        if summary != self.last_summary {
            self.sandbox.say(&format!("    {summary}"));
            self.last_summary = summary;
        }
        Ok(view)
    }

    /// Also judges them.
    pub async fn look(&mut self) -> Result<View> {
        let view = self.read_view().await?;
        if self.must_stay_healthy && view.condition("BackupHealthy")["status"] == "False" {
            return self.fail(Rule::Quiet, "alarm", "nothing is wrong, but backups are unhealthy");
        }
        Box::pin(self.judge_modes(&view)).await?;
        Box::pin(self.judge_service(&view)).await?;
        self.judge_turnover(&view)?;
        self.judge_questions(&view)?;
        Ok(view)
    }

    /// Records what etcd serves. Returns the client, unless etcd does not serve.
    pub async fn observe(&mut self) -> Result<Option<Client>> {
        let reading = async {
            let mut client = client::connect(&self.objects, &self.uid).await?;
            anyhow::Ok((client::read(&mut client).await?, client))
        };
        let ((revision, data), client) = match reading.await {
            Ok(read) => read,
            Err(error) => {
                self.sandbox.say(&format!("    no answer: {error}"));
                return Ok(None);
            }
        };
        let current = self.ledger.current();
        if data == self.ledger[current].data {
            self.note_revision(revision);
            return Ok(Some(client));
        }
        let known = self.ledger.find(|it| it.data == data).pop();
        let doubt = client::stamp(&data).and_then(|stamp| self.doubts.remove(stamp));
        match (known, doubt) {
            (Some(from), _) => {
                self.record(revision, data, Origin::Continued(from));
                self.work.switches.push(self.ledger.current());
            }
            (None, Some(before)) => self.record_write(before, revision, data),
            (None, None) => {
                return self.fail(Rule::Exact, "data", &format!("etcd never had {data:?}"));
            }
        }
        Ok(Some(client))
    }

    /// Writes as long as etcd serves.
    pub async fn write(&mut self, count: u8) -> Result<bool> {
        let Some(mut client) = self.observe().await? else { return Ok(false) };
        for _ in 0..count {
            if !self.write_with(&mut client).await {
                break;
            }
        }
        Ok(true)
    }

    /// Returns whether etcd has acknowledged the write.
    pub async fn write_with(&mut self, client: &mut Client) -> bool {
        let value = self.name("value");
        let before = self.ledger.current();
        match client::write(client, &self.ledger[before].data, &value).await {
            Ok(Some((revision, data))) => {
                self.record_write(before, revision, data);
                return true;
            }
            Ok(None) => {}
            Err(error) => {
                self.sandbox.say(&format!("    no answer to {value}: {error}"));
                self.doubts.insert(value, before);
            }
        }
        false
    }

    /// A restore may have raised the revision before or after the write.
    fn record_write(&mut self, mut before: StateId, revision: i64, data: Data) {
        let written = data.values().map(|it| it.modified).max().unwrap_or(revision);
        if before == self.ledger.current() {
            self.note_revision(written - 1);
            before = self.ledger.current();
        }
        self.record(written, data, Origin::Written(before));
        self.note_revision(revision);
    }

    /// Records a restore that has brought back the present data.
    fn note_revision(&mut self, revision: i64) {
        let current = self.ledger.current();
        if revision != self.ledger[current].revision {
            self.record(revision, self.ledger[current].data.clone(), Origin::Continued(current));
        }
    }

    fn record(&mut self, revision: i64, data: Data, origin: Origin) {
        let since = Time::default();
        self.ledger.record(State { revision, data, earliest: since, since, origin });
        let id = self.ledger.current();
        self.sandbox.say(&format!("    state {id} has revision {revision}: {origin:?}"));
    }

    /// The present state and those that have led to it, newest first.
    pub fn lineage(&self) -> Vec<StateId> {
        self.ledger.lineage(self.ledger.current())
    }

    /// The part of the lineage that has every write up to this revision.
    pub fn states_back_to(&self, revision: i64) -> Vec<StateId> {
        let mut states = self.lineage();
        if let Some(oldest) = states.iter().position(|&id| self.ledger[id].revision <= revision) {
            states.truncate(oldest + 1);
        }
        states
    }

    /// After two faults at once, the manual promises neither a certain state nor a recovery.
    pub fn expect_anything(&mut self) {
        self.work.may_serve.extend(0..=self.ledger.current());
        self.work.may_wait = true;
        self.work.stored = None;
    }
}
