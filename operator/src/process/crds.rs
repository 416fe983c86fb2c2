//! Waits until the CRDs are of the operator's release or newer, and until the operator may use them.
//!
//! Older CRDs would drop fields from the status, which is the operator's only memory. A replica that waits here has not
//! asked for the Lease and is not ready. So a rolling update keeps the replicas of the release before, which go on working.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use api::names::release;
use api::resources::{Backup, Cluster, EtcdRestore};
use hyper::Request;
use hyper::header::ACCEPT;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, Client, Resource};
use semver::Version;
use serde::Deserialize;

use crate::error::Error;
use crate::k8s::{is_not_found, with_timeout};
use crate::metrics::Metrics;

/// Time between two checks.
const PAUSE: Duration = Duration::from_secs(2);

/// The `OpenAPI` document of our API group.
#[derive(Default, Deserialize)]
struct Document {
    components: Components,
}

#[derive(Default, Deserialize)]
struct Components {
    schemas: BTreeMap<String, Schema>,
}

#[derive(Deserialize)]
struct Schema {
    #[serde(default)]
    title: String,
}

/// Logs and counts each failed check.
pub async fn wait(client: &Client, namespace: Option<&str>, metrics: &Metrics) {
    while let Err(error) = check(client, namespace).await {
        tracing::warn!("waiting for the CRDs and the RBAC: {}", error.message());
        metrics.failed(error.reason());
        tokio::time::sleep(PAUSE).await;
    }
}

async fn check(client: &Client, namespace: Option<&str>) -> Result<(), Error> {
    let document = match with_timeout("reading the schemas of the CRDs", document(client)).await {
        Err(error) if is_not_found(&error) => Document::default(),
        document => document?,
    };
    for kind in [Cluster::kind(&()), Backup::kind(&()), EtcdRestore::kind(&())] {
        document.check(&kind)?;
    }
    for (what, resource) in [
        ("listing Clusters", ApiResource::erase::<Cluster>(&())),
        ("listing Backups", ApiResource::erase::<Backup>(&())),
    ] {
        let objects: Api<DynamicObject> = match namespace {
            Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
            None => Api::all_with(client.clone(), &resource),
        };
        with_timeout(what, objects.list(&ListParams::default().limit(1))).await?;
    }
    Ok(())
}

/// Kubernetes' role `system:discovery` lets every authenticated client read this.
async fn document(client: &Client) -> kube::Result<Document> {
    let path = format!("/openapi/v3/apis/{}", Cluster::api_version(&()));
    let request = Request::get(path).header(ACCEPT, "application/json").body(Vec::new());
    client.request(request.map_err(kube::Error::HttpError)?).await
}

impl Document {
    fn check(&self, kind: &str) -> Result<(), Error> {
        let titles = || self.components.schemas.values().map(|schema| schema.title.as_str());
        let installed = titles().find_map(|title| release::in_schema_title(title, kind));
        let version = |text| Version::parse(text).ok();
        if installed.and_then(version) >= version(release::CURRENT) {
            return Ok(());
        }
        // Up to release 0.1.2, the title is the kind alone.
        let found = if installed.is_some() || titles().any(|title| title == kind) {
            format!("of release {}", release::name(installed))
        } else {
            "missing".to_owned()
        };
        Err(Error::OldDefinition { kind: kind.to_owned(), found })
    }
}
