//! Changes `spec.auth.users`, and rotates a declared user.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Clients` | At rest, the declared user reads its own prefix and nothing else. A credential that was rotated or removed reads nothing |

use std::collections::BTreeMap;

use anyhow::Result;
use serde_json::json;
use tests::scenario::{Poll, TIMEOUT, until};

use super::{client, world::World};
use crate::rules::Rule;

const SECRET: &str = "kv-user-blue";

impl World<'_> {
    /// Declares the user blue. If it is declared, rotates it or removes it.
    pub async fn change_users(&mut self, removes: bool) -> Result<bool> {
        let is_stopped = self.has("/paused") || self.has("/hibernated");
        if !self.has("/auth") || !self.is_at_rest() || is_stopped || !self.faults.is_empty() {
            return Ok(false);
        }
        let (is_declared, old) = (self.has("/auth/users"), self.objects.secret(SECRET).await?);
        if is_declared && !removes {
            self.sandbox.plugin(&["rotate", &self.objects.cluster, "blue"]).await?;
        } else {
            let users = json!([{"name": "blue", "readWrite": ["blue/"]}]);
            self.spec["auth"].as_object_mut().and_then(|auth| {
                if is_declared { auth.remove("users") } else { auth.insert("users".into(), users) }
            });
            self.apply().await?;
        }
        self.revoked.extend(is_declared.then_some(old));
        self.begin_work();
        self.settle().await?;
        // A rebuild has the users of the newest backup, so the copy must have got that.
        self.await_promise(true).await?;
        Ok(true)
    }

    pub async fn judge_tenants(&mut self) -> Result<()> {
        if self.revoked.is_empty() && !self.has("/auth/users") {
            return Ok(());
        }
        // The TLS mode may have changed since, so only the identity is the old one.
        let connection = self.objects.connection().await?;
        let reads = async |secret: &BTreeMap<String, String>, key: &str| {
            let mut by_password = connection.clone();
            by_password.extend(
                secret
                    .clone()
                    .into_iter()
                    .filter(|(key, _)| key == "username" || key == "password"),
            );
            let mut by_certificate = secret.clone();
            by_certificate.remove("username");
            for secret in [by_password, by_certificate] {
                if let Ok(mut client) =
                    client::connect_with(&self.objects, &self.uid, &secret).await
                    && client.get(key, None).await.is_ok()
                {
                    return true;
                }
            }
            false
        };
        let mut fault = None;
        for old in &self.revoked {
            fault = fault.or(reads(old, "blue/").await.then_some("a revoked credential works"));
        }
        if self.has("/auth/users") && self.faults.is_empty() {
            let works = until("the declared user reads its key", TIMEOUT, async || {
                let secret = self.objects.secret(SECRET).await?;
                Ok(if reads(&secret, "blue/").await {
                    Poll::Ready(secret)
                } else {
                    Poll::Pending("it is refused".into())
                })
            });
            fault = fault.or(match works.await {
                Ok(secret) => {
                    reads(&secret, "/stamp").await.then_some("the declared user reads another key")
                }
                Err(_) => Some("the declared user is refused"),
            });
        }
        fault.map_or(Ok(()), |details| self.fail(Rule::Clients, "tenant", details))
    }
}
