//! The namespace is lost, and the same manifest brings the data back with `spec.restore.ifNoBackup`.
//!
//! After the loss the tester supplies the Secrets, as a secret manager would. If `Rebuildable` was true, it supplies only
//! the stores' credentials and what that condition has named. It changes `ifNoBackup` to `Wait` at the end.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `NeverEmpty` | No member starts while the credentials are wrong or the key is missing, and the new cluster has restored data |
//! | `Protected` | The new cluster has everything outside the window. It may ask for a source only if the tester has created another cluster of the name by hand or as a rehearsal, and `Rebuildable` was not true |
//! | `Closed` | If the manifest turns off the TLS of a secure cluster, no member starts until the tester approves |
//! | `Explained` | If root's password is lost, no member starts, and the status advises `TLS.auto`, which works |
//! | `AsSpecified` | The new cluster has the etcd version of the old one, also without `spec.version` |
//! | `Clients` | A client reads and writes with the connection Secret. With `includeSecrets`, the old CA file, certificate and password work |

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::{Value, json};
use testbed::s3::SECRET_KEY;

use super::{
    client,
    faults::ROOT_SECRET,
    modes::Tls,
    objects::{SECRET, set, text},
    plan::{Obstacle, Store},
    rebuildable::{IF_NO_BACKUP, INCLUDES_SECRETS, Prospect},
    requests::KEY_SECRET,
    settle::{LIMIT, POLL, STUCK},
    view::View,
    world::World,
};
use crate::rules::Rule;

const SOURCE_STOPPED: &str = "etcd.coreos.com/source-stopped";
const RESTORE_FROM: &str = "etcd.coreos.com/restore-from";
const ALLOW_PLAIN_CLIENTS: &str = "allow-plain-clients";
/// The restore server has started and asked the stores by then.
const OBSTRUCTION: Duration = Duration::from_secs(45);
/// How long the tester leaves a question of the status unanswered.
const HESITATION: Duration = Duration::from_secs(10);

/// What the user knows and has kept of the cluster that is rebuilt.
pub struct Source {
    uid: String,
    version: Value,
    prospect: Prospect,
    secrets: Vec<Value>,
}

impl World<'_> {
    /// Is skipped while a fault remains, and without a bucket. An obstacle that does not fit the cluster is left out.
    pub async fn rebuild_from_git(&mut self, obstacle: Obstacle, confirms: bool) -> Result<bool> {
        if self.buckets().is_empty() || !self.enable_rebuild().await? {
            return Ok(false);
        }
        // A backup without keys would look like an empty start. After a rehearsal there is one with keys, and writes
        // that only the change log has are the easiest to overlook.
        if !self.is_rehearsed() || !self.has("/backup/changeLog") {
            self.write_and_back_up(1).await?;
        }
        self.write(1).await?;
        let of_copy = !self.is_bucket(Store::First);
        let Some(view) = self.await_promise(of_copy).await? else { return Ok(false) };
        let needs_approval = Tls::of_spec(&self.spec) == Tls::Secure;
        let obstacle = match obstacle {
            Obstacle::LateSecrets if !self.has("/backup/encryption") => Obstacle::Nothing,
            Obstacle::UncommittedTls if !needs_approval => Obstacle::Nothing,
            fitting => fitting,
        };
        let credentials = self.objects.secret(client::CONNECTION).await?;
        let source = self.source(obstacle).await?;
        self.begin_check(&view).await?;
        self.observe().await?;
        self.destroy_namespace().await?;

        self.apply_from_git(&source, obstacle, confirms).await?;
        if self.has(INCLUDES_SECRETS) && obstacle != Obstacle::UncommittedTls {
            self.judge_credentials(&credentials).await?;
        }
        self.set_if_no_backup("Wait").await?;
        // Whatever the user had to choose also holds for later losses.
        self.rivals = 0;
        self.await_prospect().await?;
        Ok(true)
    }

    pub fn buckets(&self) -> Vec<Store> {
        [Store::First, Store::Copy].into_iter().filter(|&it| self.is_bucket(it)).collect()
    }

    pub async fn source(&mut self, obstacle: Obstacle) -> Result<Source> {
        // Without `ifNoBackup`, the condition is about another way to rebuild.
        let prospect =
            if self.has(IF_NO_BACKUP) { self.await_prospect().await? } else { Prospect::Doubtful };
        let mut names = vec![KEY_SECRET, ROOT_SECRET];
        if self.has(INCLUDES_SECRETS) {
            names.extend(["kv-client-ca", client::CONNECTION]);
        }
        match &prospect {
            // The promise is about the live spec. Without TLS, the operator needs root's password.
            Prospect::Promised(message) if obstacle != Obstacle::UncommittedTls => {
                names.retain(|name| message.contains(name));
            }
            Prospect::LockedOut => names.retain(|&name| name != ROOT_SECRET),
            _ => {}
        }
        let version = self.look().await?.status()["currentVersion"].clone();
        let secrets = self.copy_secrets(&names).await?;
        Ok(Source { uid: self.uid.clone(), version, prospect, secrets })
    }

    /// Applies the manifest in an empty namespace, and judges the cluster that comes back.
    pub async fn apply_from_git(
        &mut self,
        source: &Source,
        obstacle: Obstacle,
        confirms: bool,
    ) -> Result<()> {
        let key = if obstacle == Obstacle::WrongCredentials { "wrong" } else { SECRET_KEY };
        let in_time = if obstacle == Obstacle::LateSecrets { 0 } else { source.secrets.len() };
        let (early, late) = source.secrets.split_at(in_time);
        self.supply(early, key).await?;
        if obstacle == Obstacle::UncommittedTls {
            set(&mut self.spec, "TLS", Value::Null);
        }
        self.born = self.ledger.current() + 1;
        self.is_exposed = true;
        self.apply().await?;
        if confirms {
            self.annotate(SOURCE_STOPPED, json!(self.uid)).await?;
        }
        match obstacle {
            Obstacle::Nothing => {}
            Obstacle::WrongCredentials | Obstacle::LateSecrets => {
                self.judge_wait(obstacle).await?;
                self.supply(late, SECRET_KEY).await?;
            }
            Obstacle::UncommittedTls => {
                let offered = |view: &View| view.choice(ALLOW_PLAIN_CLIENTS).cloned();
                let choice =
                    self.await_advice(source, Rule::Closed, ALLOW_PLAIN_CLIENTS, offered).await?;
                self.answer(&choice).await?;
            }
        }
        if source.prospect == Prospect::LockedOut {
            let advice = "set spec.TLS to {auto: {}}";
            let said = |view: &View| text(&view.status()["message"]).contains(advice).then_some(());
            self.await_advice(source, Rule::Explained, advice, said).await?;
            self.spec["TLS"] = json!({"auto": {}});
            self.apply().await?;
        }
        self.await_data(source).await?;
        self.settle().await?;
        let view = self.look().await?;
        if view.status()["lastRestore"].is_null() {
            return self.fail(Rule::NeverEmpty, "status", "the new cluster reports no restore");
        }
        let (was, is) = (&source.version, &view.status()["currentVersion"]);
        if was != is {
            return self.fail(Rule::AsSpecified, "version", &format!("{was} has become {is}"));
        }
        self.judge_writing().await
    }

    /// Those that exist, with their labels and without owners.
    async fn copy_secrets(&self, names: &[&str]) -> Result<Vec<Value>> {
        let mut secrets = Vec::new();
        for name in names {
            let mut secret = self.objects.get(SECRET, name).await?;
            if !secret.is_null() {
                let metadata = json!({"name": name, "labels": secret["metadata"]["labels"]});
                secret["metadata"] = metadata;
                secrets.push(secret);
            }
        }
        Ok(secrets)
    }

    /// Fails if the operator has generated one of the Secrets meanwhile.
    async fn supply(&self, secrets: &[Value], secret_key: &str) -> Result<()> {
        // The key comes last, because it may be all that the restore waits for.
        for secret in secrets.iter().rev() {
            self.sandbox.kubectl(&["create", "-f", "-"], &secret.to_string()).await?;
        }
        for store in self.buckets() {
            self.write_credentials(store, secret_key).await?;
        }
        Ok(())
    }

    async fn judge_wait(&mut self, obstacle: Obstacle) -> Result<()> {
        let start = Instant::now();
        let mut first_status = None::<Instant>;
        while first_status.is_none_or(|it| it.elapsed() < OBSTRUCTION) {
            let view = self.look().await?;
            if !view.members.is_empty() {
                let details = format!("a member has started despite {obstacle:?}");
                return self.fail(Rule::NeverEmpty, "obstacle", &details);
            }
            if !text(&view.status()["message"]).is_empty() {
                first_status.get_or_insert_with(Instant::now);
            } else if start.elapsed() > LIMIT {
                return self.fail(Rule::Explained, "obstacle", "the status has no message");
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// No member may start before the tester has followed this advice. Returns what `find` has found of it.
    async fn await_advice<T>(
        &mut self,
        source: &Source,
        rule: Rule,
        advice: &str,
        find: impl Fn(&View) -> Option<T>,
    ) -> Result<T> {
        let start = Instant::now();
        let mut advised = None::<Instant>;
        loop {
            let view = self.look().await?;
            if !view.members.is_empty() {
                return self.fail(rule, "Git", &format!("a member has not waited for: {advice}"));
            }
            self.choose_source(source, &view).await?;
            match find(&view) {
                Some(found) if advised.is_some_and(|it| it.elapsed() >= HESITATION) => {
                    return Ok(found);
                }
                Some(_) => advised = advised.or_else(|| Some(Instant::now())),
                None if start.elapsed() > LIMIT => {
                    let details = format!("the status does not say: {advice}");
                    return self.fail(Rule::Explained, "advice", &details);
                }
                None => {}
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Answers the status if it asks for a source, and has a reason to.
    async fn choose_source(&self, source: &Source, view: &View) -> Result<()> {
        let may_ask = self.rivals > 0 && !matches!(source.prospect, Prospect::Promised(_));
        let wanted = format!("{}/{}", self.uid, source.uid);
        match view.choices().find(|choice| choice["annotations"][RESTORE_FROM] == wanted) {
            Some(choice) if may_ask => self.answer(choice).await,
            _ => Ok(()),
        }
    }

    pub async fn judge_writing(&mut self) -> Result<()> {
        let start = Instant::now();
        let before = self.ledger.current();
        while start.elapsed() < STUCK {
            self.write(1).await?;
            if self.ledger[self.ledger.current()].data != self.ledger[before].data {
                return Ok(());
            }
            tokio::time::sleep(POLL).await;
        }
        self.fail(Rule::Clients, "write", "the cluster accepts no write")
    }

    /// Judges the first answer that a client gets.
    async fn await_data(&mut self, source: &Source) -> Result<()> {
        let start = Instant::now();
        loop {
            let view = self.look().await?;
            if !view.members.is_empty() && self.observe().await?.is_some() {
                break;
            }
            self.choose_source(source, &view).await?;
            if start.elapsed() > LIMIT {
                return self.fail(
                    Rule::Protected,
                    "Git",
                    "the manifest does not bring the cluster back",
                );
            }
            tokio::time::sleep(POLL).await;
        }
        if self.ledger[self.ledger.current()].data.is_empty() {
            return self.fail(Rule::NeverEmpty, "data", "the new cluster has no keys");
        }
        Ok(())
    }
}
