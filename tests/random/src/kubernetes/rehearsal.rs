//! The rebuild is rehearsed under the same name and with the same buckets, while the cluster keeps running. The
//! rehearsal has `ifNoBackup`, and the running cluster may not.
//!
//! The rehearsal must keep the rules of `from_git.rs`. Both clusters then take a write, and the rehearsal is deleted. Its
//! final backup is now the newest under the name, and has the highest revision. The ledger never learns of its write, so
//! a later rebuild that serves it breaks the rule `Exact`.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `LaterData` | The running cluster reports the rehearsal's data, and the answer to its question ends that. Without `ifNoBackup`, the report is the condition `Rebuildable` |
//!
//! A user would rehearse in another Kubernetes, in a namespace of the same name. Here a second namespace stands for that,
//! and an admission policy gives its sidecars the first one's folder in the stores.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::json;
use tests::scenario::{Poll, SIDECARS, Sandbox, TIMEOUT, until};

use super::{
    from_git::Source,
    objects::{Objects, POD},
    plan::{Obstacle, Store},
    rebuildable::{IF_NO_BACKUP, REBUILDABLE},
    settle::{LIMIT, POLL},
    site::Site,
    world::World,
};
use crate::rules::Rule;

impl World<'_> {
    /// Is skipped while a fault remains, and without a bucket.
    pub async fn rehearse(&mut self) -> Result<bool> {
        if !self.enable_rebuild().await? || self.buckets().is_empty() {
            return Ok(false);
        }
        self.rehearse_under_name().await
    }

    /// Is skipped while a fault remains, and unless the status promises a rebuild.
    pub async fn rehearse_as_is(&mut self) -> Result<bool> {
        if !self.prepare_rehearsal().await? {
            return Ok(false);
        }
        self.rehearse_under_name().await
    }

    /// Ends all work. Returns whether no fault remains, and the status promises a rebuild.
    pub async fn prepare_rehearsal(&mut self) -> Result<bool> {
        if !self.faults.is_empty() || self.await_health(Duration::ZERO).await?.is_none() {
            return Ok(false);
        }
        // The first backup may be from before authentication was on. The manual then says to take another.
        if self.has("/auth") && !self.buckets().is_empty() {
            self.write_and_back_up(1).await?;
        }
        self.await_promised().await
    }

    async fn rehearse_under_name(&mut self) -> Result<bool> {
        let stored = self.write_and_back_up(1).await?;
        if self.await_promise(!self.is_bucket(Store::First)).await?.is_none() {
            return Ok(false);
        }
        let source = self.source(Obstacle::Nothing).await?;
        let mut namespace = None;
        let elsewhere = async |sandbox: &Sandbox| {
            sandbox.say(&format!("rehearsing in the namespace {}", sandbox.namespace()));
            namespace = Some(Objects::of(sandbox));
            let points = self.site.points.clone();
            let site = Site { sandbox, binaries: self.site.binaries, points };
            share_folder(sandbox, self.sandbox.namespace()).await?;
            site.install().await?;
            let mut rehearsal = self.fork(&site);
            rehearsal.spec["restore"] = self.restore_from_git("StartEmpty");
            rehearsal.begin_work();
            rehearsal.work.is_check = true;
            rehearsal.work.may_serve.insert(stored);
            let ran = Box::pin(self.run_beside(&mut rehearsal, &source)).await;
            self.violation = self.violation.take().or(rehearsal.violation);
            ran
        };
        let ran = Box::pin(Sandbox::run_without_operator("rehearsal", elsewhere)).await;
        if let Some(objects) = namespace {
            objects.let_go().await?;
        }
        ran?;
        self.sandbox.say("the rehearsal is deleted");
        self.rivals += 1;
        self.rehearsed = Some(self.uid.clone());
        Ok(true)
    }

    /// Is skipped without a rehearsal, and while the status still reports what an earlier cluster has left.
    pub async fn decline(&mut self) -> Result<bool> {
        if !self.is_rehearsed() {
            return Ok(false);
        }
        // The promise must end while the cluster still runs, also in the plugin.
        self.await_prospect().await?;
        self.promised_command().await?;
        let start = Instant::now();
        let mut declined = None;
        while start.elapsed() < LIMIT {
            let view = self.look().await?;
            let has_ended = !view.names_later_data()
                && (self.has(IF_NO_BACKUP) || view.condition(REBUILDABLE)["status"] == "True");
            match view.data_to_decline() {
                // The first report may be from before the rehearsal's last write.
                Some(choice) if declined.as_ref() != Some(choice) => {
                    self.answer(choice).await?;
                    declined = Some(choice.clone());
                }
                None if declined.is_some() && has_ended => {
                    self.rehearsed = None;
                    self.await_command().await?;
                    return Ok(true);
                }
                None if declined.is_none() && self.rivals > 1 && view.names_later_data() => {
                    return Ok(false);
                }
                _ => {}
            }
            tokio::time::sleep(POLL).await;
        }
        let condition = self.look().await?.condition(REBUILDABLE).clone();
        let details = format!(
            "the report does not come or end; the tester declined {declined:?}; {condition}"
        );
        self.fail(Rule::LaterData, "rehearsal", &details)
    }

    /// Whether a rehearsal has started from the present Cluster, and its data is not declined.
    pub fn is_rehearsed(&self) -> bool {
        self.rehearsed.as_ref() == Some(&self.uid)
    }

    async fn run_beside(&mut self, rehearsal: &mut World<'_>, source: &Source) -> Result<()> {
        rehearsal.apply_from_git(source, Obstacle::Nothing, true).await?;
        self.write(1).await?;
        rehearsal.stays_healthy(Duration::ZERO).await?;
        let uid = json!(rehearsal.uid);
        rehearsal.delete_cluster(&uid).await?;
        // The sidecar may still be copying the final backup.
        until("the end of the rehearsal's sidecar", LIMIT, async || {
            let pods = rehearsal.objects.list(POD, SIDECARS).await?;
            Ok(Poll::ready_if(pods.is_empty(), || "it still runs".into()))
        })
        .await
    }
}

/// Replaces the namespace in the configuration of this sandbox's sidecars. The policy is deleted with the sandbox.
async fn share_folder(sandbox: &Sandbox, original: &str) -> Result<()> {
    let own = sandbox.namespace();
    let [from, to] = [own, original].map(|name| format!(r#""namespace": "{name}""#));
    let patch = format!(
        "[JSONPatch{{op: 'replace', path: '/data/config.json', \
         value: object.data['config.json'].replace('{from}', '{to}')}}]"
    );
    let policy = json!({
        "failurePolicy": "Fail", "reinvocationPolicy": "Never",
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": own}},
            "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"],
                               "operations": ["CREATE", "UPDATE"]}],
        },
        "matchConditions": [{"name": "of-a-sidecar", "expression": "has(object.data) && 'config.json' in object.data"}],
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
    });
    let metadata = json!({"name": own, "ownerReferences": [sandbox.owner().await?]});
    let served =
        sandbox.kubectl(&["api-resources", "--api-group=admissionregistration.k8s.io"], "").await?;
    for (kind, spec) in [
        ("MutatingAdmissionPolicy", policy),
        ("MutatingAdmissionPolicyBinding", json!({"policyName": own})),
    ] {
        // The last columns are the version, whether it is namespaced, and the kind.
        let row = served.lines().find(|row| row.ends_with(kind));
        let version = row.and_then(|row| row.split_whitespace().nth_back(2));
        let version = version.with_context(|| format!("{kind} is not served"))?;
        let object =
            json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec});
        sandbox.kubectl(&["create", "-f", "-"], &object.to_string()).await?;
    }
    let data = format!("--from-literal=config.json={from}");
    let probe = ["create", "configmap", "probe", &data, "--dry-run=server", "-o=jsonpath={.data}"];
    until("the policy to be in force", TIMEOUT, async || {
        let admitted = sandbox.kubectl(&probe, "").await?;
        Ok(Poll::ready_if(admitted.contains(original), || admitted.clone()))
    })
    .await
}
