//! What happens to a healthy installation. None of it may cause an alarm.

use std::{path::Path, time::Instant};

use anyhow::{Context, Result};
use etcd_client::{Txn, TxnOp};
use serde_json::json;
use testbed::{TIMEOUT, member::send_signal};

use super::{
    host::{TOKEN, at_rest_key},
    plan::{Feature, Signal},
    watch::POLL,
    world::{World, now},
};
use crate::{cli::at_rest, ledger::Origin, rules::Rule};

pub const SECRET: &str = "/registry/secrets/shop/login";

impl World {
    /// Each write adds a key, so no two states are equal.
    pub async fn write(&mut self, count: u8) -> Result<bool> {
        if self.is_lost() {
            return Ok(false);
        }
        let mut client = self.client().await?;
        for _ in 0..count {
            let began = now();
            let key = self.name("/key");
            let mut changes =
                vec![TxnOp::put(key.as_str(), "value", None), TxnOp::put("/last", key, None)];
            if self.has_secrets {
                changes.push(TxnOp::put(SECRET, self.secret()?, None));
            }
            client.txn(Txn::new().and_then(changes)).await?;
            self.record(&mut client, began, Origin::Written(self.ledger.current())).await?;
        }
        Ok(true)
    }

    fn secret(&self) -> Result<Vec<u8>> {
        let metadata = json!({"name": "login", "namespace": "shop", "uid": "login"});
        let plain = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata}).to_string();
        at_rest::encrypt("aesgcm", &at_rest_key(self.at_rest), SECRET, plain.as_bytes())
    }

    /// Like an API server, this leaves watchers the time to catch up.
    pub async fn compact(&mut self) -> Result<bool> {
        // etcd refuses to compact the same revision twice.
        if !self.write(1).await? {
            return Ok(false);
        }
        let state = self.ledger.current();
        self.await_window(state).await?;
        self.client().await?.compact(self.ledger[state].revision, None).await?;
        Ok(true)
    }

    pub async fn restart_leader(&mut self) -> Result<bool> {
        if self.stray.is_some() {
            return Ok(false);
        }
        let mut client = self.client().await?;
        let id = client.status().await?.leader();
        let list = client.member_list().await?;
        let Some(leader) = list.members().iter().find(|it| it.id() == id) else { return Ok(false) };
        let mut members = self.production.members.iter_mut();
        members.find(|it| it.place.name == leader.name()).context("unknown leader")?.restart();
        self.client().await?;
        self.note_outage();
        Ok(true)
    }

    pub fn launch(&mut self, binaries: &Path) -> Result<()> {
        self.host.write_policy(&self.config, binaries)?;
        let call = self.host.serve(&self.production.places[0]);
        self.service = Some(self.host.spawn(binaries, &call)?);
        self.watch.backups_due += 1;
        self.watch.log_began = self.ledger.current();
        Ok(())
    }

    /// Starts the service, and waits until it is ready or has said why it is not.
    pub async fn start(&mut self, binaries: &Path) -> Result<()> {
        self.launch(binaries)?;
        let start = Instant::now();
        while self.look().await["ready"] != true {
            if self.has_exited()? || start.elapsed() > TIMEOUT {
                if !self.watch.has_fault {
                    self.violate(Rule::Available, "service", "it does not become ready");
                }
                break;
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    pub async fn stop(&mut self, signal: Signal) -> Result<()> {
        let Some(mut service) = self.service.take() else { return Ok(()) };
        if let Some(id) = service.id() {
            send_signal(id, &format!("{signal:?}").to_uppercase());
        }
        let status = tokio::time::timeout(TIMEOUT * 2, service.wait()).await;
        println!("the service ended with {}", status.context("the service does not exit")??);
        Ok(())
    }

    pub async fn restart(&mut self, signal: Signal) -> Result<bool> {
        self.stop(signal).await?;
        self.start(&self.host.binaries.clone()).await.map(|()| true)
    }

    pub async fn back_up(&mut self) -> Result<bool> {
        self.watch.backups_due += 1;
        let output = self.host.call(&self.host.writer("once", &self.production.places[0])).await?;
        if !output.is_ok() && !self.watch.has_fault {
            self.violate(Rule::Available, "once", output);
        }
        Ok(true)
    }

    pub fn renew_file(&mut self) -> Result<bool> {
        if !self.has(Feature::Attachments) {
            return Ok(false);
        }
        self.watch.backups_due += 1;
        let content = self.name(TOKEN);
        self.host.attach(TOKEN, content).map(|()| true)
    }

    pub async fn rotate_at_rest(&mut self, is_attached: bool) -> Result<bool> {
        if !self.has(Feature::Attachments) || self.is_lost() {
            return Ok(false);
        }
        self.at_rest += 1;
        if is_attached {
            self.watch.backups_due += 1;
            self.host.attach_at_rest(self.at_rest)?;
        } else {
            self.note_fault();
        }
        self.write(1).await
    }
}
