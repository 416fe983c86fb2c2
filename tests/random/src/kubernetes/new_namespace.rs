//! The rebuild is rehearsed in a new namespace: the printed command with `--rehearse-in`, piped into `kubectl create`.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Protected` | The command accepts a running cluster, and kubectl creates all of its objects. The new cluster has the data of the running one |
//! | `Clients` | It accepts writes. With `includeSecrets`, the CA file, certificate and password of the running one work |
//! | `Apart` | It has no `spec.backup`, deletion protection or kept volumes, and no bucket gets an archive from it |
//! | `Forecast` | Once its namespace is deleted, the status still promises a rebuild |
//!
//! A run's operator watches only its own namespace. So the tester creates the printed Namespace first, installs another
//! operator there, and then creates the other objects.

use std::{collections::BTreeSet, time::Instant};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tests::scenario::{Sandbox, bucket::files_of};

use super::{
    client,
    faults::ROOT_SECRET,
    objects::{CLUSTER, NAME, Objects, PROTECTION, SECRET, set, text},
    rebuild::{LACKS_SECRET, announced_revision, message},
    rebuildable::INCLUDES_SECRETS,
    settle::{LIMIT, POLL},
    site::Site,
    world::World,
};
use crate::rules::Rule;

const CREATE: [&str; 3] = ["create", "-f", "-"];

impl World<'_> {
    /// Is skipped while a fault remains, and unless the status promises a rebuild with the printed command.
    pub async fn rehearse_in_namespace(&mut self) -> Result<bool> {
        if !self.has("/backup/encryption") || !self.prepare_rehearsal().await? {
            return Ok(false);
        }
        self.write_and_back_up(1).await?;
        if self.has("/backup/changeLog") {
            self.write(1).await?;
        }
        let Some(printed) = self.await_command().await? else { return Ok(false) };
        self.await_stored(&printed).await?;
        let before = self.stored_files().await?;

        let sandbox = self.sandbox;
        let name = format!("{}-{}", sandbox.namespace(), self.name("rehearsal"));
        let output = self.run_printed(&printed, &["--rehearse-in", &name]).await?;
        if !output.status.success() {
            return self.fail(Rule::Protected, "rehearsal", &message(&output));
        }
        let manifests = String::from_utf8(output.stdout)?;
        let (namespace, objects) = manifests.split_once("\n---\n").context("only one object")?;
        let mut uid = String::new();
        let mut left = None;
        let elsewhere = async |sandbox: &Sandbox| {
            left = Some(Objects::of(sandbox));
            sandbox.kubectl(&CREATE, namespace).await?;
            let site = Site { sandbox, binaries: None, points: self.site.points.clone() };
            site.install().await?;
            let mut rehearsal = self.fork(&site);
            let ran = Box::pin(self.judge_rehearsal(&mut rehearsal, objects)).await;
            uid.clone_from(&rehearsal.uid);
            self.violation = self.violation.take().or(rehearsal.violation);
            ran
        };
        let ran = Box::pin(sandbox.beside(&name, elsewhere)).await;
        if let Some(objects) = left {
            objects.let_go().await?;
        }
        ran?;
        sandbox.say("the namespace of the rehearsal is deleted");

        // The running cluster keeps writing into the folder of its name, which also gets the pin.
        let own = format!("{}/{NAME}/", sandbox.namespace());
        let after = self.stored_files().await?;
        let is_foreign = |file: &&String| !file.starts_with(&own) || file.contains(&uid);
        let foreign: Vec<_> = after.difference(&before).filter(is_foreign).collect();
        if !foreign.is_empty() {
            return self.fail(Rule::Apart, "store", &format!("the rehearsal stored {foreign:?}"));
        }
        self.observe().await?;
        if self.await_command().await?.is_none() {
            return self.fail(Rule::Forecast, "namespace", "the rehearsal has ended the promise");
        }
        Ok(true)
    }

    /// Waits until the command would restore the present state, with every Secret that is to be saved.
    async fn await_stored(&mut self, printed: &str) -> Result<()> {
        let revision = self.ledger[self.ledger.current()].revision;
        let start = Instant::now();
        loop {
            let said = message(&self.run_printed(printed, &["--check"]).await?);
            let lacks_secret = self.has(INCLUDES_SECRETS) && said.contains(LACKS_SECRET);
            if announced_revision(&said) == Some(revision) && !lacks_secret {
                return Ok(());
            }
            if start.elapsed() > LIMIT {
                let details = format!("revision {revision} or a Secret is not stored: {said}");
                return self.fail(Rule::Protected, "writes", &details);
            }
            tokio::time::sleep(POLL * 2).await;
        }
    }

    /// The objects of all buckets, as paths from `v1`.
    async fn stored_files(&mut self) -> Result<BTreeSet<String>> {
        let mut files = BTreeSet::new();
        for store in self.buckets() {
            let bucket = self.bucket_name(store);
            files.extend(files_of(self.server().await, &bucket, "v1").await?);
        }
        Ok(files)
    }

    async fn judge_rehearsal(&self, rehearsal: &mut World<'_>, objects: &str) -> Result<()> {
        if let Err(error) = rehearsal.sandbox.kubectl(&CREATE, objects).await {
            return rehearsal.fail(Rule::Protected, "create", &format!("{error:#}"));
        }
        // The manual leaves a Secret that the spec names, and no backup has, to the user.
        if self.has("/auth/rootSecret") && !self.has(INCLUDES_SECRETS) {
            let mut secret = self.objects.get(SECRET, ROOT_SECRET).await?;
            secret["metadata"] = json!({"name": ROOT_SECRET});
            rehearsal.sandbox.kubectl(&CREATE, &secret.to_string()).await?;
        }
        let cluster = rehearsal.objects.get(CLUSTER, NAME).await?;
        text(&cluster["metadata"]["uid"]).clone_into(&mut rehearsal.uid);
        rehearsal.spec = cluster["spec"].clone();
        // The API server has filled in this default, but the tester takes any value for a pause.
        if rehearsal.spec["paused"] == false {
            set(&mut rehearsal.spec, "paused", Value::Null);
        }
        rehearsal.settled_policy = Value::Null;
        let is_protected = cluster["metadata"]["annotations"][PROTECTION] == "true";
        if rehearsal.has("/backup") || rehearsal.spec["storage"]["keep"] == true || is_protected {
            return rehearsal.fail(Rule::Apart, "spec", &format!("the rehearsal is {cluster}"));
        }
        // `may_serve` stays empty, so only the present state passes.
        rehearsal.begin_work();
        rehearsal.work.is_check = true;
        rehearsal.settle().await?;
        if self.has(INCLUDES_SECRETS) {
            rehearsal.judge_credentials(&self.objects.secret(client::CONNECTION).await?).await?;
        }
        rehearsal.judge_writing().await
    }
}
