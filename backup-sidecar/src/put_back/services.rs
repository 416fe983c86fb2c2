//! Finds Services whose IP or node port now belongs to another. The API server checks that only in its own writes.

use std::collections::HashMap;

use archive_reader::{Selection, show_key};
use serde_json::Value;

use super::kubernetes::list;
use super::live::unreadable;
use super::objects::Object;
use super::prerequisites::Prerequisites;

pub(super) struct Addresses {
    /// The keys that this command resets or deletes, so that they give up their addresses.
    reset: Selection,
    /// The key of the Service that has each address. Read when the first Service is checked.
    taken: Option<HashMap<String, Vec<u8>>>,
}

impl Addresses {
    pub fn new(reset: Selection) -> Self {
        Self { reset, taken: None }
    }

    pub async fn conflict(
        &mut self,
        object: &Object,
        prerequisites: &Prerequisites<'_>,
    ) -> anyhow::Result<Option<String>> {
        if !object.is(|it| it.identity.is("", "Service")) {
            return Ok(None);
        }
        if self.taken.is_none() {
            self.taken = Some(self.read(prerequisites).await?);
        }
        let wanted = addresses(&prerequisites.kubernetes.json(object.key(), &object.edit.value));
        Ok(wanted.into_iter().find_map(|address| {
            let other = self.taken.as_ref()?.get(&address).filter(|key| *key != object.key())?;
            Some(format!("its {address} now belongs to {}; use `get --for-apply`", show_key(other)))
        }))
    }

    async fn read(
        &self,
        prerequisites: &Prerequisites<'_>,
    ) -> anyhow::Result<HashMap<String, Vec<u8>>> {
        let mut taken = HashMap::new();
        for prefix in prerequisites.kubernetes.starts("services") {
            let visit = |found: etcd::KeyValue| {
                if !self.reset.contains(&found.key) {
                    let own = addresses(&prerequisites.kubernetes.json(&found.key, &found.value));
                    taken.extend(own.into_iter().map(|address| (address, found.key.clone())));
                }
            };
            let reading =
                prerequisites.client.visit_prefix_at(&prefix, prerequisites.revision, visit);
            reading.await.map_err(unreadable)?;
        }
        Ok(taken)
    }
}

fn addresses(service: &Value) -> Vec<String> {
    let ips = list(service, "/spec/clusterIPs").iter().chain(service.pointer("/spec/clusterIP"));
    let ips = ips.filter_map(Value::as_str).filter(|ip| !matches!(*ip, "" | "None"));
    let ports = node_ports(service).into_iter().map(|port| format!("node port {port}"));
    ips.map(|ip| format!("IP {ip}")).chain(ports).collect()
}

pub(super) fn node_ports(service: &Value) -> Vec<u64> {
    let ports = list(service, "/spec/ports").iter().filter_map(|port| port.get("nodePort"));
    let ports = ports.chain(service.pointer("/spec/healthCheckNodePort"));
    ports.filter_map(Value::as_u64).filter(|port| *port != 0).collect()
}
