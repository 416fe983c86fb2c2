//! Warns of objects that are written, but may not work as they did.

use std::collections::BTreeMap;

use archive_reader::{printable, show_key};
use serde_json::Value;

use super::kubernetes::{CLAIMS, VOLUMES, text};
use super::objects::Object;
use super::prerequisites::Prerequisites;
use super::services;
use crate::terminal::output::{self, counted};

/// Warnings about each type. A deleted namespace can have thousands of objects.
pub(super) const SHOWN: u64 = 10;

#[derive(Default)]
pub(super) struct Cautions {
    /// The number of warnings, by type.
    counts: BTreeMap<String, u64>,
    /// The number of objects whose metadata cannot be read, by the reason.
    opaque: BTreeMap<String, u64>,
    /// The first object that is not below `--etcd-prefix`.
    misplaced: Option<String>,
}

impl Cautions {
    pub async fn see(
        &mut self,
        object: &Object,
        prerequisites: &Prerequisites<'_>,
    ) -> anyhow::Result<()> {
        let (key, value) = (object.key(), &object.edit.value);
        let kubernetes = prerequisites.kubernetes;
        let resource = kubernetes.resource(key);
        if self.misplaced.is_none() && !kubernetes.prefixes().iter().any(|it| key.starts_with(it)) {
            self.misplaced = Some(show_key(key).into_owned());
        }
        if object.metadata.is_none() && kubernetes.metadata_by_key(key).is_none() {
            let why = kubernetes.at_rest.decrypt(key, value).err();
            let why =
                why.map_or_else(|| "the value cannot be read".to_owned(), |it| it.to_string());
            *self.opaque.entry(why).or_default() += 1;
        }
        let json = || kubernetes.json(key, value);
        let caution = match &*resource {
            CLAIMS => of_claim(&json(), prerequisites).await?,
            "jobs" => of_job(&json()),
            "services" if object.edit.difference.present == 0 => of_service(&json()),
            _ => None,
        };
        if let Some(caution) = caution {
            let count = self.counts.entry(resource.into_owned()).or_default();
            *count += 1;
            if *count <= SHOWN {
                output::warn(format!("{}: {}", show_key(key), printable(caution.as_bytes())));
            }
        }
        Ok(())
    }

    pub fn finish(self) {
        for (resource, count) in self.counts.into_iter().filter(|(_, count)| *count > SHOWN) {
            output::warn(format!("there are such warnings for {} more {resource}", count - SHOWN));
        }
        for (why, count) in self.opaque {
            let objects = counted(count, "object");
            output::warn(format!("{objects} with unknown owners will be written last: {why}"));
        }
        if let Some(key) = self.misplaced {
            output::warn(format!(
                "{key} is a Kubernetes object outside --etcd-prefix, so it is not checked whether such objects can \
                 last; pass the API server's prefix"
            ));
        }
    }
}

async fn of_claim(
    claim: &Value,
    prerequisites: &Prerequisites<'_>,
) -> anyhow::Result<Option<String>> {
    let name = text(claim, "/spec/volumeName");
    let keys = prerequisites.kubernetes.keys(VOLUMES, None, name);
    if name.is_empty() || keys.iter().any(|key| prerequisites.is_planned(key)) {
        return Ok(None);
    }
    for key in keys {
        let Some(found) = prerequisites.get(&key).await? else { continue };
        let volume = prerequisites.kubernetes.json(&key, &found.value);
        let bound_to = text(&volume, "/spec/claimRef/uid");
        let problem = if !bound_to.is_empty() && bound_to != text(claim, "/metadata/uid") {
            Some("is now bound to another claim")
        } else {
            volume.pointer("/metadata/deletionTimestamp").map(|_| "is being deleted")
        };
        return Ok(problem.map(|problem| format!("its volume {name} {problem}")));
    }
    Ok(Some(format!("its volume {name} was deleted; its files are not in etcd")))
}

fn of_job(job: &Value) -> Option<String> {
    let conditions = job.pointer("/status/conditions").and_then(Value::as_array);
    let is_finished = conditions.into_iter().flatten().any(|it| {
        matches!(text(it, "/type"), "Complete" | "Failed") && text(it, "/status") == "True"
    });
    (!is_finished)
        .then(|| "the Job had not finished at that moment, so it may run again".to_owned())
}

fn of_service(service: &Value) -> Option<String> {
    let port = *services::node_ports(service).first()?;
    Some(format!(
        "the API server can give its node port {port} to another Service until it repairs its allocations, which it \
         does every 3 minutes; create no Service with a node port until then"
    ))
}
