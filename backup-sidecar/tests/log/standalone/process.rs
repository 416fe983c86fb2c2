//! A running `serve --standalone`, and its health port.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};

use api::sidecar_protocol::standalone::{STATUS_PATH, StandaloneStatus};
use testbed::until;

use crate::{
    client::{self, Answer},
    scene::{Follow, Scene},
};

pub const WITH_LOG: &str = r#"{"maxBackups": 1, "changeLog": {"maxLoss": "200ms"}}"#;
pub const WITHOUT_LOG: &str = r#"{"changeLog": {"enabled": false}}"#;

/// Gives each process its own files.
static STARTS: AtomicU32 = AtomicU32::new(0);

pub struct Standalone {
    pub process: Follow,
    health: SocketAddr,
}

impl Standalone {
    /// Starts it with the first member as its only endpoint.
    pub async fn spawn(scene: &Scene, policy: &str, more: &[&str]) -> Self {
        let number = STARTS.fetch_add(1, Ordering::Relaxed);
        let file = scene.archive.scratch(&format!("policy-{number}.json"));
        std::fs::write(&file, policy).unwrap();
        let words = [
            "serve",
            "--standalone",
            "--cluster=kv",
            "--health-listen=127.0.0.1:0",
            "--endpoints",
            &scene.cluster.members[0].place.client_url,
            "--policy",
            file.to_str().unwrap(),
        ];
        let process = scene.launch(&[&words, more].concat(), &format!("serve-{number}.log"));
        let health = until("the health port is open", async || {
            let said = process.said();
            said.split_once("health=")?.1.split_once('\n')?.0.trim().parse().ok()
        })
        .await;
        Self { process, health }
    }

    /// Starts it and waits until it is ready.
    pub async fn start(scene: &Scene, policy: &str, more: &[&str]) -> Self {
        let started = Self::spawn(scene, policy, more).await;
        started.wait("it is ready", |status| status.ready).await;
        started
    }

    pub async fn get(&self, path: &str) -> Answer {
        client::ask_plainly(self.health, path).await.unwrap()
    }

    pub async fn status(&self) -> StandaloneStatus {
        self.get(STATUS_PATH).await.json()
    }

    pub async fn uid(&self) -> String {
        self.status().await.uid.unwrap()
    }

    pub async fn wait(
        &self,
        what: &str,
        is_meant: impl Fn(&StandaloneStatus) -> bool,
    ) -> StandaloneStatus {
        until(what, async || Some(self.status().await).filter(&is_meant)).await
    }

    /// Waits for a problem, and returns its message.
    pub async fn reports(&self, reason: &str) -> String {
        until(reason, async || {
            let mut problems = self.status().await.problems.into_iter();
            problems.find(|problem| problem.reason == reason).map(|problem| problem.message)
        })
        .await
    }

    pub async fn stop(self) {
        self.process.stop().await;
    }
}
