//! The namespace is lost, and `export` brings the cluster back from a bucket.
//!
//! One operation deletes the namespace of a healthy, encrypted cluster, with its operator and volumes. Only the S3
//! server and the escrow key are left. The tester installs the operator again, and runs `export | kubectl apply` on the
//! first bucket or the copy. In a third of the cases the cluster hibernates before the loss. In another third, Git
//! applies the old manifest first, and the tester deletes that Cluster unanswered. If the status has promised a rebuild,
//! and its printed command reads that store, the tester runs that command.
//!
//! With `--rebuild`, a seed has two operations, such as a key rotation or a restore in place, and then this loss. It
//! ends with a second one, or with the loss of all members.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Protected` | `export` and `kubectl apply` succeed, and the announced revision has everything outside the window. The printed command needs no `--uid` |
//! | `Exact` | The new cluster has the data of the announced revision |
//! | `Clients` | With `includeSecrets`, the old CA file, certificate and password work. Before the loss, the tester waits until `export --check` finds them |
//! | `LaterData` | `export` refuses a running cluster that has a change log, and `export --check` does not call the restored data later |
//! | `NeverEmpty` | Git's Cluster starts no member, and asks |
//! | `AsSpecified` | Once the new cluster is ready, kubectl owns none of its fields, because Flux had applied the old one |
//! | `Explained` | A refusal has a message, and nothing on standard output |
//!
//! The tester passes `--allow-running-source` instead of waiting for three minutes. It skips the loss while a fault
//! remains or the cluster is not healthy. With `--rebuild`, a seed that skips every loss fails. The tester does not
//! interrupt the rebuild, change passwords or pass `--at`.

use std::{collections::BTreeMap, process::Output, time::Instant};

use anyhow::{Context, Result};
use serde_json::Value;
use testbed::s3::SECRET_KEY;
use tests::{
    command::command,
    scenario::{Poll, SIDECARS, TIMEOUT, until, within},
};

use super::{
    client,
    objects::{CLUSTER, FLUX, NAME, SECRET, items, set, text},
    plan::{Store, Twist},
    questions::START_EMPTY,
    requests::KEY_SECRET,
    settle::{LIMIT, POLL},
    view::View,
    world::World,
};
use crate::{ledger::StateId, rules::Rule};

/// The tester has destroyed the source, and does not wait three minutes until `export` can tell.
const STOPPED: &str = "--allow-running-source";
/// How `export` warns of a Secret that is not saved yet.
pub const LACKS_SECRET: &str = "warning: the backup has no";

/// What the user has written down, besides the escrow key.
struct Notes {
    store: Store,
    key_ids: Vec<String>,
    /// The command that the status has printed with its promise. It takes the place of the fields above.
    printed: Option<String>,
}

impl World<'_> {
    /// Is skipped while a fault remains, and for a cluster that the manual does not promise to bring back.
    pub async fn lose_namespace(&mut self, preferred: Store, twist: Twist) -> Result<bool> {
        let mut stores = [preferred, Store::Copy, Store::First].into_iter();
        let store = stores.find(|&store| self.is_bucket(store));
        let Some(store) = store else { return Ok(false) };
        let is_locked_out = self.has("/auth") && !self.has("/TLS") && !self.saves_secrets;
        if !self.has("/backup/encryption") || is_locked_out || !self.faults.is_empty() {
            return Ok(false);
        }
        // Until it is declined, the manual lets the data of a rehearsal win.
        if self.is_rehearsed() {
            return Ok(false);
        }
        let Some(view) = self.await_promise(store == Store::Copy).await? else { return Ok(false) };
        let url = format!("s3://{}?", self.bucket_name(store));
        let printed = self.await_command().await?.filter(|it| it.contains(&url));
        let key_ids = self.look().await?.key_ids();
        let notes = Notes { store, key_ids, printed };
        let credentials = self.objects.secret(client::CONNECTION).await?;
        if self.saves_secrets {
            self.await_saved_secrets(&notes).await?;
        }
        self.judge_running_source(&notes).await?;

        self.begin_check(&view).await?;
        self.observe().await?;
        if twist == Twist::Hibernated {
            self.stop("hibernated").await?;
            self.settle().await?;
        }
        self.destroy_namespace().await?;
        set(&mut self.spec, "hibernated", Value::Null);
        set(&mut self.spec, "restore", Value::Null);
        // `export` prints only the credentials of the store that it reads.
        for other in [Store::First, Store::Copy] {
            if self.is_bucket(other) && (other != store || twist == Twist::GitFirst) {
                self.write_credentials(other, SECRET_KEY).await?;
            }
        }
        if twist == Twist::GitFirst {
            self.apply_and_withdraw_manifest().await?;
        }

        let has_final_backup = twist == Twist::Hibernated && store == Store::First;
        let lost_uid = self.uid.clone();
        let may_ask = self.born > 0 && notes.printed.is_none();
        self.rebuild(&notes, if has_final_backup { &[] } else { &[STOPPED] }, may_ask).await?;
        if self.saves_secrets {
            self.judge_credentials(&credentials).await?;
        }
        self.resume_sync().await?;
        let said = message(&self.export(&notes, &["--check"]).await?);
        if said.contains(&format!("{lost_uid} has later")) {
            return self.fail(Rule::LaterData, "restored data", &said);
        }
        Ok(true)
    }

    /// Leaves an empty namespace with a new operator.
    pub async fn destroy_namespace(&mut self) -> Result<()> {
        self.judge_protection().await?;
        // A sidecar that is stopped gracefully would store the last write.
        self.sandbox.kill_process(SIDECARS).await?;
        let members = self.objects.members(&self.uid).await?;
        self.destroy(&members, false).await?;
        self.site.replace().await?;
        self.sandbox.say("the namespace is new");
        self.checkpoints.clear();
        Ok(())
    }

    async fn export(&mut self, notes: &Notes, flags: &[&str]) -> Result<Output> {
        if let Some(printed) = &notes.printed {
            return self.run_printed(printed, flags).await;
        }
        let bucket = self.bucket_name(notes.store);
        let mut export = command(&self.exporter);
        let server = self.server().await;
        export.env_clear().envs(server.environment());
        export.args([
            "export",
            "--store",
            &format!("s3://{bucket}?endpoint={}", server.endpoint()),
        ]);
        export.args(["--namespace", self.sandbox.namespace(), "--cluster", NAME]);
        export.arg("--escrow-key").arg(&self.escrow);
        export.args(notes.key_ids.iter().flat_map(|id| ["--key-id", id.as_str()]));
        export.args(["--with-store-credentials", "--managed-by", FLUX]).args(flags);
        let output = within("export", TIMEOUT, export.output()).await?;
        let output = output.with_context(|| format!("starting {}", self.exporter.display()))?;
        self.judge_output(&format!("export from {bucket}"), flags, output)
    }

    /// Logs what a run of `export` has said, and judges a refusal.
    pub fn judge_output(&mut self, run: &str, flags: &[&str], output: Output) -> Result<Output> {
        let (status, said) = (output.status, message(&output));
        self.sandbox.say(&format!("    {run} {flags:?}: {status}: {said}"));
        if !status.success() && (said.is_empty() || !output.stdout.is_empty()) {
            return self.fail(Rule::Explained, "export", "it has failed with output, or silently");
        }
        Ok(output)
    }

    /// A new Secret may take minutes to reach a backup. Until then, `export --check` warns.
    async fn await_saved_secrets(&mut self, notes: &Notes) -> Result<()> {
        let start = Instant::now();
        loop {
            let said = message(&self.export(notes, &["--check"]).await?);
            if !said.contains(LACKS_SECRET) {
                return Ok(());
            }
            if start.elapsed() > LIMIT {
                return self.fail(Rule::Clients, "backup", &said);
            }
            tokio::time::sleep(POLL * 4).await;
        }
    }

    /// Only a change log shows that a cluster is running.
    async fn judge_running_source(&mut self, notes: &Notes) -> Result<()> {
        if self.has("/backup/changeLog") && self.export(notes, &[]).await?.status.success() {
            return self.fail(Rule::LaterData, "export", "it has accepted a running cluster");
        }
        Ok(())
    }

    /// Git applies the old manifest before anybody has run `export`. The user then deletes that Cluster.
    async fn apply_and_withdraw_manifest(&mut self) -> Result<()> {
        let waiting = self.objects.apply(CLUSTER, NAME, self.manifest(&self.spec)).await?;
        let uid = &waiting["metadata"]["uid"];
        let asking = until("the question about earlier data", LIMIT, async || {
            let cluster = self.objects.get(CLUSTER, NAME).await?;
            let view = View { cluster, members: self.objects.members(text(uid)).await? };
            if !view.members.is_empty() {
                return Ok(Poll::Failed("a member has started".to_owned()));
            }
            Ok(Poll::ready_if(view.choice(START_EMPTY).is_some(), || view.summary()))
        });
        if let Err(error) = asking.await {
            return self.fail(Rule::NeverEmpty, "Git first", &format!("{error:#}"));
        }
        self.delete_cluster(uid).await?;
        for secret in ["kv-client-ca", client::CONNECTION, "kv-root", KEY_SECRET] {
            self.objects.delete(SECRET, secret).await?;
        }
        Ok(())
    }

    /// Applies the export, and compares the data with the revision that it has announced.
    async fn rebuild(&mut self, notes: &Notes, flags: &[&str], may_ask: bool) -> Result<()> {
        let mut output = self.export(notes, flags).await?;
        // The manual leaves the choice between several clusters of one name to the user.
        if !output.status.success() && may_ask && message(&output).contains("--uid") {
            let uid = format!("--uid={}", self.uid);
            output = self.export(notes, &[flags, &[uid.as_str()]].concat()).await?;
        }
        if !output.status.success() {
            return self.fail(Rule::Protected, "export", &message(&output));
        }
        let announced = self.announced(&message(&output))?;
        let manifests = String::from_utf8(output.stdout)?;
        let apply = ["apply", "--server-side", "-f", "-"];
        if let Err(error) = self.sandbox.kubectl(&apply, &manifests).await {
            return self.fail(Rule::Protected, "apply", &format!("{error:#}"));
        }

        let cluster = self.objects.get(CLUSTER, NAME).await?;
        text(&cluster["metadata"]["uid"]).clone_into(&mut self.uid);
        self.spec["restore"] = cluster["spec"]["restore"].clone();
        self.born = self.ledger.current() + 1;
        self.is_exposed = true;
        self.settle().await?;
        if self.ledger[self.ledger.current()].data != self.ledger[announced].data {
            let details = format!("export has announced state {announced}, but etcd has another");
            return self.fail(Rule::Exact, "rebuild", &details);
        }
        Ok(())
    }

    /// The state that `export` has named. It must have everything outside the window.
    fn announced(&mut self, said: &str) -> Result<StateId> {
        let revision = announced_revision(said);
        let found =
            self.lineage().into_iter().find(|&id| Some(self.ledger[id].revision) == revision);
        let Some(state) = found else {
            return self.fail(Rule::Exact, "export", &format!("etcd never had this: {said}"));
        };
        let is_same = |&id: &StateId| self.ledger[id].data == self.ledger[state].data;
        let is_last = state == self.ledger.current();
        let is_within_window = is_last || self.work.may_serve.iter().any(is_same);
        if !is_within_window {
            let details = format!("state {state} is older than {:?}: {said}", self.work.may_serve);
            return self.fail(Rule::Protected, "writes", &details);
        }
        self.work.may_serve.insert(state);
        Ok(state)
    }

    /// A client still has the CA file, the certificate and the password from before the loss.
    pub async fn judge_credentials(&mut self, old: &BTreeMap<String, String>) -> Result<()> {
        let reading = until("a read with the old credentials", TIMEOUT, async || {
            let mut client = client::connect_with(&self.objects, &self.uid, old).await?;
            client::read(&mut client).await.map(|_| Poll::Ready(()))
        });
        match reading.await {
            Ok(()) => Ok(()),
            Err(error) => self.fail(Rule::Clients, "rebuild", &format!("{error:#}")),
        }
    }

    /// Applies the user's manifest again, which may be newer than the saved one. It cannot remove a field that kubectl owns.
    async fn resume_sync(&mut self) -> Result<()> {
        let cluster = self.objects.get(CLUSTER, NAME).await?;
        let mut managers = items(&cluster["metadata"]["managedFields"]).iter();
        if let Some(entry) = managers.find(|it| it["manager"] == "kubectl") {
            return self.fail(
                Rule::AsSpecified,
                "hand-over",
                &format!("kubectl still owns {entry}"),
            );
        }
        self.apply().await?;
        self.begin_work();
        self.settle().await
    }
}

pub fn announced_revision(said: &str) -> Option<i64> {
    said.split(": revision ").nth(1)?.split(' ').next()?.parse().ok()
}

pub fn message(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).trim_end().to_owned()
}
