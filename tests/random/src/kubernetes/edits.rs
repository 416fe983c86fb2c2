//! Edits of `spec.storage` and `spec.TLS`. An accepted one starts a pass, which changes one member after the other.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Admitted` | A ready cluster at rest refuses to skip `plainClients: Allow`, and to lose its storage or its class. It accepts every other edit |
//! | `Unchanged` | A refused edit leaves the spec as it is, and at rest also the pods |
//!
//! During other work an edit may be accepted or refused, but a secure cluster never loses `TLS` without the approval.

use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::localkube::layout::STORAGE_CLASS;

use super::{
    known_modes::PlainAccess,
    modes::{Tls, class_of},
    objects::{CLUSTER, NAME, set},
    settle::{POLL, STUCK},
    setup::storage,
    view::View,
    world::World,
};
use crate::rules::Rule;

const APPROVAL: &str = "etcd.coreos.com/allow-plain-clients";

impl World<'_> {
    pub async fn add_volumes(&mut self) -> Result<bool> {
        Ok(!self.has("/storage") && self.edit("storage", storage()).await?)
    }

    /// Alternates between the default class and the one that is named after the namespace.
    pub async fn change_class(&mut self) -> Result<bool> {
        let Some(mut storage) = self.spec.get("storage").cloned() else { return Ok(false) };
        let own = self.sandbox.namespace();
        let class = if class_of(&self.spec) == Some(own) { STORAGE_CLASS } else { own };
        storage["volumeClaimTemplate"]["spec"]["storageClassName"] = json!(class);
        self.edit("storage", storage).await
    }

    pub async fn set_tls(&mut self, mode: Tls) -> Result<bool> {
        let tls = match mode {
            Tls::Plain => Value::Null,
            Tls::Both => json!({"auto": {}, "plainClients": "Allow"}),
            Tls::Secure => json!({"auto": {}, "plainClients": "Refuse"}),
        };
        Ok(Tls::of_spec(&self.spec) != mode && self.edit("TLS", tls).await?)
    }

    pub async fn revert_edit(&mut self) -> Result<bool> {
        // This forgets the edits of an earlier Cluster.
        self.look().await?;
        let Some((field, value)) = self.modes.last_edit.clone() else { return Ok(false) };
        self.edit(field, value).await
    }

    /// Is skipped unless the spec allows plain clients on a cluster that has become secure.
    pub async fn approve(&mut self) -> Result<bool> {
        let view = self.look().await?;
        let is_needed = match self.modes.plain_access {
            PlainAccess::Closed => true,
            // The cluster may have become secure just before the edit.
            PlainAccess::Open => view.condition("TLSReady")["reason"] == "ApprovalRequired",
            PlainAccess::Approved => false,
        };
        if !is_needed || Tls::of_spec(&self.spec) != Tls::Both {
            return Ok(false);
        }
        match view.choice("allow-plain-clients") {
            Some(choice) => self.answer(choice).await?,
            // As from Git, the answer may come before the question.
            None => self.annotate(APPROVAL, json!(self.uid)).await?,
        }
        self.modes.plain_access = PlainAccess::Approved;
        self.work.passes += 1;
        Ok(true)
    }

    /// Null removes the annotation.
    pub async fn annotate(&self, key: &str, value: Value) -> Result<()> {
        self.sandbox.say(&format!("    setting {key} to {value}"));
        self.objects.merge(CLUSTER, NAME, json!({"metadata": {"annotations": {key: value}}})).await
    }

    /// Waits until a pass has made its first new pod ready. Returns false if there is no pass, or it is held up.
    pub async fn await_midway(&mut self) -> Result<bool> {
        let start = Instant::now();
        let old = self.look().await?.ready_pods();
        while self.work.passes > 0 && start.elapsed() < STUCK {
            if !self.look().await?.ready_pods().is_subset(&old) {
                return Ok(true);
            }
            tokio::time::sleep(POLL / 4).await;
        }
        self.sandbox.say("    no pass has reached its middle");
        Ok(false)
    }

    /// Sets a field or removes it, and judges the API server's answer.
    async fn edit(&mut self, field: &'static str, value: Value) -> Result<bool> {
        let before = self.look().await?;
        let mut spec = self.spec.clone();
        set(&mut spec, field, value);
        let tls = Tls::of_spec(&spec);
        let is_settled = self.is_at_rest() && before.is_ready();
        let is_closed = self.modes.plain_access == PlainAccess::Closed;
        let must_refuse =
            is_settled && is_forbidden(&self.spec, &spec) || is_closed && tls == Tls::Plain;

        let stored = match self.objects.apply(CLUSTER, NAME, self.manifest(&spec)).await {
            Ok(stored) => stored,
            Err(error) if is_refusal(&error) => {
                self.sandbox.say(&format!("    refused: {error:#}"));
                if is_settled && !must_refuse {
                    return self.fail(Rule::Admitted, "refused", &format!("{error:#}"));
                }
                return self.judge_refusal(&before, is_settled).await.map(|()| true);
            }
            Err(error) => return Err(error),
        };
        ensure!(Tls::of_spec(&stored["spec"]) == tls, "another field manager keeps spec.TLS");
        if must_refuse {
            let details = format!("{field} went from {} to {}", self.spec[field], spec[field]);
            return self.fail(Rule::Admitted, "accepted", &details);
        }
        // An unused approval would count for the next edit.
        if tls != Tls::Both && self.modes.plain_access == PlainAccess::Approved {
            self.annotate(APPROVAL, Value::Null).await?;
            self.modes.plain_access = PlainAccess::Open;
        }
        self.modes.last_edit = Some((field, self.spec[field].clone()));
        self.spec = spec;
        self.work.passes += usize::from(field != "TLS" || !is_closed);
        // A backup has the new spec only after the kubelet has updated the sidecar's configuration.
        self.note_fault();
        Ok(true)
    }

    async fn judge_refusal(&mut self, before: &View, is_settled: bool) -> Result<()> {
        if is_settled {
            tokio::time::sleep(POLL * 2).await;
        }
        let after = self.look().await?;
        let (was, is) = (&before.cluster["spec"], &after.cluster["spec"]);
        if was != is {
            return self.fail(Rule::Unchanged, "spec", &format!("{was} has become {is}"));
        }
        let pods =
            |view: &View| -> Vec<_> { view.staying().map(|it| it.metadata.uid.clone()).collect() };
        if is_settled && pods(before) != pods(&after) {
            return self.fail(
                Rule::Unchanged,
                "pods",
                "the pods have changed after a refused edit",
            );
        }
        Ok(())
    }
}

fn is_refusal(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref::<kube::Error>(), Some(kube::Error::Api(status)) if status.code == 422)
}

/// Whether the manual forbids this edit once all members match the old spec.
fn is_forbidden(old: &Value, new: &Value) -> bool {
    let modes = [old, new].map(Tls::of_spec);
    modes.contains(&Tls::Plain) && modes.contains(&Tls::Secure)
        || old.get("storage").is_some() && new.get("storage").is_none()
        || class_of(old).is_some() && class_of(new).is_none()
}
