//! Everything that exists during a run. The other modules add the operations.

use std::{
    collections::BTreeSet,
    fmt::Display,
    path::{Path, PathBuf},
    time::Instant,
};

use anyhow::Result;
use etcd_client::Client;
use testbed::member::Place;
use tokio::process::Child;

use super::{
    cluster::Cluster,
    host::Host,
    plan::{Config, Feature},
};
use crate::{
    cli::{clock, etcd},
    ledger::{Ledger, Origin, State, StateId, Time},
    rules::{Rule, Violation},
};

#[derive(Default)]
pub struct Watch {
    /// Whether anything has happened that may need attention.
    pub has_fault: bool,
    pub last_outage: Option<Instant>,
    /// How many backups the operations have called for.
    pub backups_due: u64,
    /// etcd's state when the change log began.
    pub log_began: StateId,
    /// The manifests that the first store has had.
    pub backups: BTreeSet<String>,
    pub last_reasons: Vec<String>,
}

pub struct World {
    pub config: Config,
    folder: PathBuf,
    pub host: Host,
    pub service: Option<Child>,
    /// The etcd whose data the user cares about. It has no members once all disks are lost.
    pub production: Cluster,
    /// An etcd that has appeared at the service's endpoint by accident.
    pub stray: Option<Cluster>,
    /// A second etcd, and its `follow`.
    pub rehearsal: Option<(Cluster, Child)>,
    /// The states of production only.
    pub ledger: Ledger,
    pub has_v2_key: bool,
    pub has_secrets: bool,
    /// The number of the key with which Secrets are encrypted at rest.
    pub at_rest: u8,
    pub watch: Watch,
    pub began: Instant,
    pub step: usize,
    pub violations: Vec<Violation>,
    names: usize,
}

impl World {
    pub async fn new(config: Config, binaries: &Path, folder: &Path) -> Result<Self> {
        let host = Host::new(&config, binaries, folder)?;
        let size = if config.features.contains(&Feature::ThreeMembers) { 3 } else { 1 };
        let places = ["a", "b", "c"].into_iter().take(size).map(Place::new).collect();
        let mut production = Cluster::new(&config, places, folder.join("etcd"), etcd::FIRST_TOKEN)?;
        production.found(host.password.as_deref()).await?;
        let mut world = Self {
            has_secrets: config.features.contains(&Feature::Attachments),
            config,
            folder: folder.into(),
            host,
            service: None,
            production,
            stray: None,
            rehearsal: None,
            ledger: Ledger::default(),
            has_v2_key: false,
            at_rest: 0,
            watch: Watch::default(),
            began: Instant::now(),
            step: 0,
            violations: Vec::new(),
            names: 0,
        };
        // A key that never changes, and whose lease outlasts the run.
        let mut client = world.client().await?;
        let lease = client.lease_grant(3600, None).await?.id();
        let options = etcd_client::PutOptions::new().with_lease(lease);
        client.put("/leased", "value", Some(options)).await?;
        world.record(&mut client, now(), Origin::Empty).await?;
        Ok(world)
    }

    pub fn has(&self, feature: Feature) -> bool {
        self.config.features.contains(&feature)
    }

    pub fn is_lost(&self) -> bool {
        self.production.members.is_empty()
    }

    /// A name that was not used before in this run.
    pub fn name(&mut self, start: &str) -> String {
        self.names += 1;
        format!("{start}-{}", self.names)
    }

    pub fn new_path(&mut self, start: &str) -> PathBuf {
        let name = self.name(start);
        self.folder.join(name)
    }

    /// At production's places, `same_token` gives it production's cluster ID.
    pub fn new_cluster(&mut self, places: Vec<Place>, same_token: bool) -> Result<Cluster> {
        let token = if same_token { self.production.token.clone() } else { self.name("token") };
        let folder = self.new_path("etcd");
        Cluster::new(&self.config, places, folder, &token)
    }

    pub fn new_spare(&mut self) -> Result<Cluster> {
        self.new_cluster(vec![Place::new("spare")], false)
    }

    pub async fn client(&self) -> Result<Client> {
        self.production.connect(self.host.password.as_deref()).await
    }

    /// Records production's present state, which it got after `earliest`.
    pub async fn record(
        &mut self,
        client: &mut Client,
        earliest: Time,
        origin: Origin,
    ) -> Result<()> {
        let (revision, data) = etcd::read(client, 0).await?;
        self.ledger.record(State { revision, data, earliest, since: now(), origin });
        println!("state {} has revision {revision}: {origin:?}", self.ledger.current());
        Ok(())
    }

    /// The states that no restore has undone, oldest first.
    pub fn lineage(&self) -> Vec<StateId> {
        (0..=self.ledger.current()).filter(|it| self.ledger.leads_to_present(*it)).collect()
    }

    /// Records each kind of violation once.
    pub fn violate(&mut self, rule: Rule, subject: &str, details: impl Display) {
        let details = details.to_string();
        let violation = Violation { rule, subject: subject.into(), step: self.step, details };
        if self.violations.iter().all(|it| it.kind() != violation.kind()) {
            println!("VIOLATION {}: {}", violation.kind(), violation.details);
            self.violations.push(violation);
        }
    }
}

pub fn now() -> Time {
    let real = clock::real_milliseconds();
    Time { right: real, shown: real }
}
