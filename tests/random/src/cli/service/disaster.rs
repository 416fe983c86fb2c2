//! The central rule: while the status is green, the printed restore brings back every write outside the window.

use std::{fs, time::Duration};

use anyhow::Result;
use etcd_client::Client;
use serde_json::Value;

use super::{
    cluster::Cluster,
    host::{AT_REST, TOKEN},
    plan::{Ending, Feature, Remains, Signal, Tool},
    routine::SECRET,
    watch::POLL,
    world::{World, now},
};
use crate::{
    cli::{
        etcd,
        program::{Call, Output},
    },
    ledger::{Data, StateId},
    plan::Which,
    rules::Rule,
};

/// `maxLoss` is ten seconds. The rest is for a busy machine.
pub const LOG_WINDOW_MS: i64 = 25_000;
/// The manual adds 30 seconds and a round of copying.
const COPY_WINDOW_MS: i64 = 75_000;
/// A changed file is noticed within a minute, and causes at most one backup in five minutes.
const FILE_WINDOW: Duration = Duration::from_mins(6);
const DATABASE: &str = "member.db";

/// What must come back.
struct Promise {
    /// This state, or a later one.
    state: StateId,
    /// How old a change of an attached file must be to count.
    file_window: Duration,
}

impl World {
    pub async fn disaster(
        &mut self,
        is_busy: bool,
        ending: Ending,
        left: Remains,
        tool: Tool,
    ) -> Result<()> {
        let exists = match left {
            Remains::Store(which) => self.has_store(which),
            Remains::Database => !self.is_lost(),
        };
        let left = if exists { left } else { Remains::Store(Which::First) };
        let status = self.await_promise(is_busy).await?;
        let mut promise = status.map(|it| self.promise(&it, left));
        self.end_service(ending).await?;
        // A service that is asked to stop has the time to store everything.
        let is_clean = matches!(ending, Ending::Signal(Signal::Term | Signal::Hup));
        if is_clean && self.has(Feature::ChangeLog) && left == Remains::Store(Which::First) {
            let all = Promise { state: self.ledger.current(), file_window: Duration::ZERO };
            promise = promise.and(Some(all));
        }
        self.destroy_all_but(left).await?;

        let mut spare = self.new_spare()?;
        let output = self.printed_restore(&spare, left, tool).await?;
        if promise.is_some() && output.was_refused() {
            self.violate(Rule::Protected, "refused", &output);
        }
        let client = if output.is_ok() { self.open(&mut spare).await? } else { None };
        match (promise, client) {
            (Some(promise), Some(mut client)) => {
                let data = self.judge_data(&promise, &mut client, &output).await?;
                if self.has_v2_key && spare.v2("GET").await?["node"].is_null() {
                    self.violate(Rule::Protected, "v2", "the keys of the v2 store are missing");
                }
                if let Remains::Store(which) = left {
                    self.judge_files(promise.file_window, which, &data).await?;
                }
            }
            (Some(_), None) if output.is_ok() => {
                self.violate(Rule::Protected, "password", format!("root cannot log in: {output}"));
            }
            (Some(_), None) => self.violate(Rule::Protected, "refused", output),
            // Whoever restores may never have seen the status.
            (None, Some(mut client)) => {
                let (_, data) = etcd::read(&mut client, 0).await?;
                let is_foreign = self.ledger.find(|it| it.data == data).is_empty();
                if is_foreign && !output.has_settled_a_doubt() {
                    self.violate(
                        Rule::Exact,
                        "foreign",
                        format!("got {:?}: {output}", data.keys()),
                    );
                }
            }
            (None, None) => {}
        }
        Ok(())
    }

    fn promise(&self, status: &Value, left: Remains) -> Promise {
        let is_copy = left == Remains::Store(Which::Second);
        let border = now().right - if is_copy { COPY_WINDOW_MS } else { LOG_WINDOW_MS };
        let is_continuous = self.has(Feature::ChangeLog) || left == Remains::Database;
        let backed_up = status["sidecar"]["recentBackup"]["revision"].as_i64().unwrap_or(i64::MAX);
        let is_promised = |id: &StateId| {
            let state = &self.ledger[*id];
            state.since.right < border && (is_continuous || state.revision <= backed_up)
        };
        let state = self.lineage().into_iter().rfind(is_promised).unwrap_or_default();
        Promise { state, file_window: FILE_WINDOW }
    }

    /// Changes etcd and a file at the last moment.
    async fn end_service(&mut self, ending: Ending) -> Result<()> {
        self.renew_file()?;
        for _ in 0..2 {
            self.write(1).await?;
            tokio::time::sleep(POLL).await;
        }
        if let Ending::Signal(signal) = ending {
            return self.stop(signal).await;
        }
        self.stop(Signal::Kill).await?;
        let once = self.host.writer("once", &self.production.places[0]);
        self.host.call(&once.kill_at(Some("after-data"))).await.map(drop)
    }

    async fn destroy_all_but(&mut self, left: Remains) -> Result<()> {
        if let Some((_, mut follow)) = self.rehearsal.take()
            && follow.try_wait()?.is_none()
        {
            follow.kill().await?;
        }
        self.stray = None;
        self.production.kill();
        if left == Remains::Database {
            let member = self.production.folder.join(&self.production.entry().name);
            fs::copy(member.join("member/snap/db"), self.host.folder.join(DATABASE))?;
        }
        // The second store may be inside the first.
        for which in [Which::Second, Which::First] {
            if left != Remains::Store(which) {
                fs::rename(
                    self.host.store(which),
                    self.host.folder.join(format!("lost-{which:?}")),
                )?;
            }
        }
        Ok(())
    }

    /// The steps of the chart's `_restore.tpl` on a new machine. Only `--json` is added.
    async fn printed_restore(&mut self, to: &Cluster, left: Remains, tool: Tool) -> Result<Output> {
        match (left, tool) {
            (Remains::Store(which), Tool::Fetch) => {
                self.fetch_into(to, self.printed_fetch(which, "latest")).await
            }
            (Remains::Store(which), Tool::Run) => self.insist(&self.printed_run(to, which)).await,
            (Remains::Database, _) => self.insist(&run_into(to).with("--from", DATABASE)).await,
        }
    }

    pub fn printed_run(&self, to: &Cluster, from: Which) -> Call {
        self.host.with_name_and_key(run_into(to).with("--from", self.host.url(from)))
    }

    /// No warning excuses anything here.
    async fn judge_data(
        &mut self,
        promise: &Promise,
        client: &mut Client,
        output: &Output,
    ) -> Result<Data> {
        let (revision, data) = etcd::read(client, 0).await?;
        if output.json["bumpedRevision"] != revision {
            self.violate(
                Rule::Protected,
                "bump",
                format!("etcd has revision {revision}: {output}"),
            );
        }
        let states = self.ledger.find(|it| it.data == data);
        if !states.iter().any(|it| *it >= promise.state && self.ledger.leads_to_present(*it)) {
            let details = format!("got states {states:?} for state {}: {output}", promise.state);
            self.violate(Rule::Protected, "writes", details);
        }
        if let Err(error) = client.put("/after", "value", None).await {
            self.violate(Rule::Protected, "serving", format!("etcd says {error}: {output}"));
        }
        Ok(data)
    }

    /// A change of a file counts if it is older than `window`.
    pub async fn judge_files(&mut self, window: Duration, store: Which, data: &Data) -> Result<()> {
        if !self.has(Feature::Attachments) {
            return Ok(());
        }
        let folder = self.new_path("files");
        let call = self.printed_fetch(store, "latest").with("--files-to", folder.display());
        let output = self.host.call(&call).await?;
        for name in [TOKEN, AT_REST] {
            let content = fs::read_to_string(folder.join(name)).unwrap_or_default();
            let versions: Vec<_> = self.host.attached.iter().filter(|it| it.name == name).collect();
            let oldest = versions.iter().rposition(|it| it.since.elapsed() > window);
            let allowed = &versions[oldest.unwrap_or(0)..];
            // A value begins with `k8s:enc:PROVIDER:v1:KEY:`.
            let key =
                data.get(SECRET).and_then(|it| it.value.split(':').nth(4)).unwrap_or_default();
            let lacks_key = name == AT_REST && allowed.iter().all(|it| !it.content.contains(key));
            if allowed.iter().all(|it| it.content != content) {
                self.violate(Rule::Protected, "files", format!("{name} is {content:?}: {output}"));
            } else if lacks_key {
                self.violate(Rule::Protected, "secrets", format!("{name} lacks the key {key}"));
            }
        }
        Ok(())
    }
}

fn run_into(cluster: &Cluster) -> Call {
    let place = cluster.entry();
    Call::restore_init("run")
        .with("--data-dir", cluster.folder.join(&place.name).display())
        .with("--name", &place.name)
        .with("--initial-advertise-peer-urls", &place.peer_url)
        .with("--initial-cluster", format!("{}={}", place.name, place.peer_url))
        .with("--initial-cluster-token", &cluster.token)
}
