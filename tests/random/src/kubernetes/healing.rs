//! One of three members breaks while its pod stays, or its node dies.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Heals` | A member that stays broken is replaced while its fault lasts. For a pod that someone else has edited, `Stalled` also passes. The cluster then reaches its spec once the cause is gone |
//! | `Kept` | A member whose etcd is frozen or cut off, or whose successor has no place, keeps its pod beyond `replaceAfter`, and is healthy again after the repair |
//! | `Counted` | A broken member that is replaced is recorded. With three such members, `FrequentReplacements` is true |
//! | `Bounded` | Without a request, the operator creates at most five members during one operation |
//!
//! The tester writes meanwhile, and kills the operator in every second case. The other two members must accept a write (`Clients`) and keep every one (`Exact`).
//!
//! `replaceAfter` is short only once the fault has taken effect, so the operator cannot remove the evidence for that.
//! No run waits for the 15 minutes that a running etcd gets. A member is not broken while another fault remains.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::{
    localkube::{Node, node::FAULTY},
    scenario::OPERATORS,
};

use super::{
    breakage::Victim,
    objects::items,
    plan::Breakage,
    settle::{LIMIT, NOTICE, POLL},
    view::View,
    world::World,
};
use crate::rules::Rule;

/// The deadline also applies to a successor, which must be able to start on a busy machine.
const REPLACE_AFTER: Duration = Duration::from_secs(30);
/// How long a member that must be kept stays broken after the status has reported it. This exceeds `REPLACE_AFTER`.
const OUTAGE: Duration = Duration::from_secs(45);
/// The manual's time without progress until `Stalled` is set.
const STALLED_AFTER: Duration = Duration::from_mins(10);
/// A move, the replacement, a move after it, and two second attempts.
const MOST_NEWCOMERS: usize = 5;

impl World<'_> {
    /// Is skipped unless the cluster has three members, and volumes if the breakage needs one.
    pub async fn break_member(&mut self, how: Breakage) -> Result<bool> {
        let fits = self.spec["size"] == 3 && (self.has("/storage") || !how.needs_volume());
        if !fits || !self.come_to_rest().await? {
            return Ok(false);
        }
        let faulty: Node = FAULTY.parse()?;
        let has_all_nodes = self.sandbox.kube.nodes().contains(&faulty);
        ensure!(has_all_nodes, "{how:?} needs three nodes; run `cargo xtask kube up --nodes 3`");
        let (pod, _lock) = if how == Breakage::DeadNode {
            let lock = self.reserve_node(faulty).await?;
            (Box::pin(self.place_member_on(faulty)).await?, Some(lock))
        } else {
            let members = self.look().await?.members;
            (fastrand::choice(members).context("the cluster has no member")?, None)
        };
        let victim = self.victim(pod).await?;
        let judged = Box::pin(self.judge_breakage(how, &victim)).await;
        let repaired = self.remove_cause(how, &victim).await;
        judged.and(repaired)?;
        if how.keeps_member() {
            self.await_return(how, &victim).await?;
        }
        if how == Breakage::StrayFile {
            self.open_quiet_nodes().await?;
        }
        self.specify("recovery", Value::Null).await?;
        self.settle().await.map(|()| true)
    }

    /// Returns false, and does not wait, if a fault remains or the cluster is stopped.
    pub async fn come_to_rest(&mut self) -> Result<bool> {
        if !self.faults.is_empty() || self.has("/paused") || self.has("/hibernated") {
            return Ok(false);
        }
        Box::pin(self.settle()).await.map(|()| true)
    }

    async fn judge_breakage(&mut self, how: Breakage, victim: &Victim) -> Result<()> {
        // A cluster that already waits for an approval would pass whatever the operator does.
        let may_stall = how.edits_pod() && !self.look().await?.is_stalled();
        self.note_fault();
        self.inject(how, victim).await?;
        self.judge_writing().await?;
        let deadline = format!("{}s", REPLACE_AFTER.as_secs());
        self.specify("recovery", json!({"replaceAfter": deadline})).await?;
        if fastrand::bool() {
            self.kill(OPERATORS).await?;
        }
        if how.keeps_member() {
            self.judge_patience(how, victim).await
        } else {
            self.await_replacement(how, victim, may_stall).await
        }
    }

    /// The new `replaceAfter` has raised the generation, so a current status is from after the fault.
    async fn await_replacement(
        &mut self,
        how: Breakage,
        victim: &Victim,
        may_stall: bool,
    ) -> Result<()> {
        let limit = if may_stall { STALLED_AFTER + NOTICE } else { LIMIT };
        let start = Instant::now();
        while start.elapsed() < limit {
            let view = self.look().await?;
            if view.is_current() && view.has_all_voters() {
                self.sandbox.say("    the cluster has healed");
                return self.judge_count(&view, victim);
            }
            if may_stall && view.is_current() && view.is_stalled() {
                self.sandbox.say("    the status asks for help");
                return Ok(());
            }
            self.write(1).await?;
            tokio::time::sleep(POLL * 2).await;
        }
        let details = format!("{} is not replaced after {limit:?}", victim.name);
        self.fail(Rule::Heals, &format!("{how:?}"), &details)
    }

    fn judge_count(&mut self, view: &View, victim: &Victim) -> Result<()> {
        let counted = items(&view.status()["records"]["replacements"]);
        let is_reported = view.condition("FrequentReplacements")["status"] == "True";
        if !view.calls_healthy(&victim.name) && counted.iter().all(|it| it["member"] != victim.name)
        {
            return self.fail(
                Rule::Counted,
                "record",
                &format!("{} is not in {counted:?}", victim.name),
            );
        }
        if is_reported != (counted.len() >= 3) {
            return self.fail(
                Rule::Counted,
                "condition",
                &format!("it is {is_reported} for {counted:?}"),
            );
        }
        Ok(())
    }

    async fn judge_patience(&mut self, how: Breakage, victim: &Victim) -> Result<()> {
        let subject = format!("{how:?}");
        let is_reported = |view: &View| view.is_current() && !view.calls_healthy(&victim.name);
        if self.await_view(NOTICE, is_reported).await?.is_none() {
            let details = format!("the status calls {} healthy", victim.name);
            return self.fail(Rule::Explained, &subject, &details);
        }
        let start = Instant::now();
        while start.elapsed() < OUTAGE {
            self.write(1).await?;
            tokio::time::sleep(POLL * 2).await;
            let view = self.look().await?;
            if !view.staying().any(|pod| pod.uid().as_ref() == Some(&victim.uid)) {
                let details = format!("{} has lost its pod", victim.name);
                return self.fail(Rule::Kept, &subject, &details);
            }
        }
        Ok(())
    }

    async fn await_return(&mut self, how: Breakage, victim: &Victim) -> Result<()> {
        let is_back = |view: &View| {
            view.calls_healthy(&victim.name) && view.ready_pods().contains(&victim.uid)
        };
        if self.await_view(LIMIT, is_back).await?.is_none() {
            let details = format!("{} does not return after the repair", victim.name);
            return self.fail(Rule::Kept, &format!("{how:?}"), &details);
        }
        Ok(())
    }

    /// Requested work has a time limit instead. Breaking a member is no request.
    pub fn judge_turnover(&mut self, view: &View) -> Result<()> {
        let is_unrequested = self.is_at_rest() && self.faults.is_empty();
        for name in view.members.iter().map(ResourceExt::name_any) {
            let is_new = self.known_members.insert((self.uid.clone(), name.clone()));
            if is_new && is_unrequested {
                self.newcomers.push(name);
            }
        }
        if self.newcomers.len() > MOST_NEWCOMERS {
            let details = format!("the operator has created {:?}", self.newcomers);
            return self.fail(Rule::Bounded, "members", &details);
        }
        Ok(())
    }
}
