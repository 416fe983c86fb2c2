//! Judges the members' TLS and storage by their pods and ports, and not by what the operator has recorded.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Apart` | Plain and secure members never exist at the same time |
//! | `AsSpecified` | The members of a `Ready` cluster have the TLS mode and the storage class of its spec, unless it is paused |
//! | `Closed` | Once a cluster is secure, no member serves plain clients until the tester approves. An approval counts once |
//!
//! The pods are judged whenever the tester reads the status, and the ports whenever work has ended. Pods that are being
//! deleted do not count.

use ::tests::{
    localkube::layout::STORAGE_CLASS,
    scenario::{Poll, TIMEOUT, until},
};
use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::Value;

use super::{
    client,
    known_modes::{Modes, PlainAccess},
    objects::{CLAIM, is_on, items},
    view::View,
    world::World,
};
use crate::rules::Rule;

/// What a member serves.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Tls {
    Plain,
    Both,
    Secure,
}

impl Tls {
    pub fn of_spec(spec: &Value) -> Self {
        match spec.get("TLS").filter(|_| is_on(spec, "/TLS")) {
            None => Self::Plain,
            Some(tls) if tls["plainClients"] == "Allow" => Self::Both,
            Some(_) => Self::Secure,
        }
    }

    /// None if etcd's arguments fit no mode.
    fn of_pod(pod: &Pod) -> Option<Self> {
        let etcd = pod.spec.as_ref()?.containers.iter().find(|it| it.name == "etcd")?;
        let has = |flag: &str, part: &str| {
            etcd.args.iter().flatten().any(|it| it.starts_with(flag) && it.contains(part))
        };
        let schemes = |flag: &str| (has(flag, "http://"), has(flag, "https://"));
        let (clients, peers) = (schemes("--listen-client-urls="), schemes("--listen-peer-urls="));
        match (clients, peers, has("--peer-cert-file=", "/")) {
            ((true, false), (true, false), false) => Some(Self::Plain),
            ((true, true), (true, false), true) => Some(Self::Both),
            ((false, true), (false, true), true) => Some(Self::Secure),
            _ => None,
        }
    }
}

/// The name of a member's PVC.
pub fn claim_of(pod: &Pod) -> Option<&str> {
    let mut volumes = pod.spec.as_ref()?.volumes.iter().flatten();
    volumes.find_map(|it| Some(it.persistent_volume_claim.as_ref()?.claim_name.as_str()))
}

/// The storage class that a Cluster's spec names.
pub fn class_of(spec: &Value) -> Option<&str> {
    spec["storage"]["volumeClaimTemplate"]["spec"]["storageClassName"].as_str()
}

impl World<'_> {
    pub async fn judge_modes(&mut self, view: &View) -> Result<()> {
        if self.modes.uid != self.uid {
            self.modes = Modes { uid: self.uid.clone(), ..Modes::default() };
        }
        let pods: Vec<_> = view.staying().map(|pod| (pod.name_any(), Tls::of_pod(pod))).collect();
        let has = |mode: Option<Tls>| pods.iter().any(|it| it.1 == mode);
        let details = format!("the members are {pods:?}");
        if has(None) {
            return self.fail(Rule::AsSpecified, "arguments", &details);
        }
        if has(Some(Tls::Plain)) && has(Some(Tls::Secure)) {
            return self.fail(Rule::Apart, "members", &details);
        }
        if has(Some(Tls::Plain)) || has(Some(Tls::Both)) {
            if self.modes.plain_access == PlainAccess::Closed {
                return self.fail(Rule::Closed, "members", &details);
            }
            self.modes.plain_access = PlainAccess::Open;
        }
        if !view.is_ready() {
            return Ok(());
        }
        let spec = &view.cluster["spec"];
        let wanted = Tls::of_spec(spec);
        if pods.iter().any(|it| it.1 != Some(wanted)) {
            return self.fail(Rule::AsSpecified, "TLS", &format!("{details}, and not {wanted:?}"));
        }
        if wanted == Tls::Secure {
            self.modes.plain_access = PlainAccess::Closed;
        }
        // The pod of a member that was just removed may still exist.
        let rows = items(&view.status()["memberStatuses"]);
        for pod in view.staying().filter(|pod| rows.iter().any(|it| it["name"] == pod.name_any())) {
            self.judge_storage(pod, spec).await?;
        }
        Ok(())
    }

    async fn judge_storage(&mut self, pod: &Pod, spec: &Value) -> Result<()> {
        let wanted = is_on(spec, "/storage").then(|| class_of(spec).unwrap_or(STORAGE_CLASS));
        let mut claim = Value::Null;
        if let Some(name) = claim_of(pod) {
            claim = self.objects.get(CLAIM, name).await?;
            // A cluster stays ready while it replaces a lost volume.
            if claim.is_null() && wanted.is_some() {
                return Ok(());
            }
        }
        let class = claim["spec"]["storageClassName"].as_str();
        if class != wanted {
            let details = format!("{} has the class {class:?}, and not {wanted:?}", pod.name_any());
            return self.fail(Rule::AsSpecified, "storage", &details);
        }
        Ok(())
    }

    /// Sends a plain request to every member.
    pub async fn judge_ports(&mut self) -> Result<()> {
        let view = self.look().await?;
        let is_closed = self.modes.plain_access == PlainAccess::Closed;
        if !is_closed && !view.is_ready() {
            return Ok(());
        }
        let asking = until("plain requests", TIMEOUT, async || {
            for pod in self.objects.members(&self.uid).await? {
                let name = pod.name_any();
                match (client::answers_plain_request(&pod).await?, is_closed) {
                    (true, true) => return Ok(Poll::Failed(format!("{name} answers"))),
                    (false, false) => return Ok(Poll::Pending(format!("{name} does not answer"))),
                    _ => {}
                }
            }
            Ok(Poll::Ready(()))
        });
        let rule = if is_closed { Rule::Closed } else { Rule::AsSpecified };
        match asking.await {
            Ok(()) => Ok(()),
            Err(error) => self.fail(rule, "port", &format!("{error:#}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_mode_needs_all_of_its_arguments() {
        let certificate = "--peer-cert-file=/tls.crt";
        for (clients, peers, other, expected) in [
            ("http://a", "http://a", "", Some(Tls::Plain)),
            ("http://a,https://a", "http://a", certificate, Some(Tls::Both)),
            ("https://a", "https://a", certificate, Some(Tls::Secure)),
            ("http://a,https://a", "http://a", "", None),
            ("https://a", "http://a", certificate, None),
        ] {
            let clients = format!("--listen-client-urls={clients}");
            let peers = format!("--listen-peer-urls={peers}");
            let etcd = json!({"name": "etcd", "args": [clients, peers, other]});
            let pod: Pod = serde_json::from_value(json!({"spec": {"containers": [etcd]}})).unwrap();
            assert_eq!(Tls::of_pod(&pod), expected, "{etcd}");
        }
    }
}
