//! Whether a cluster's buckets are behind Services of this Kubernetes.

use api::decisions::rebuild::{Address, Site, is_copied, why_restore_is_unproven};
use api::resources::{Cluster, status::ClusterStatus};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Service;
use kube::api::ListParams;
use kube::{Api, Client};

use crate::error::Error;
use crate::k8s::{is_refused, with_timeout};
use crate::pace::Pace;

/// No watch sees the Services of other owners.
const CACHED_FOR: SignedDuration = SignedDuration::from_mins(10);

/// The sites of the first store and the copy, if they are buckets.
pub type Sites = [Option<Site>; 2];

/// The last lookup.
#[derive(Default)]
pub struct BucketSites(Option<Lookup>);

struct Lookup {
    addresses: [Option<Address>; 2],
    sites: Sites,
    at: Timestamp,
    /// Whether each store was working. Before that, its Service may not have existed yet.
    in_use: [bool; 2],
}

impl BucketSites {
    /// `None` until Kubernetes has answered.
    pub async fn find(
        &mut self,
        client: &Client,
        cluster: &Cluster,
        status: &ClusterStatus,
        now: Timestamp,
    ) -> Option<Sites> {
        let namespace = cluster.metadata.namespace.as_deref()?;
        let addresses = Address::of_stores(cluster.spec.backup.as_ref()?, namespace);
        let in_use = [why_restore_is_unproven(status).is_none(), is_copied(status)];
        self.0.take_if(|last| last.addresses != addresses);
        let is_old = |last: &Lookup| {
            last.in_use != in_use || now.duration_since(last.at) >= Pace::now().stretch(CACHED_FOR)
        };
        let [first, copy] = addresses.each_ref().map(Option::as_ref);
        if self.0.as_ref().is_none_or(is_old)
            && let Ok(first) = Box::pin(site(client, namespace, first)).await
            && let Ok(copy) = Box::pin(site(client, namespace, copy)).await
        {
            self.0 = Some(Lookup { addresses, sites: [first, copy], at: now, in_use });
        }
        self.0.as_ref().map(|last| last.sites)
    }
}

async fn site(
    client: &Client,
    namespace: &str,
    address: Option<&Address>,
) -> Result<Option<Site>, Error> {
    let selectors = match address {
        None => return Ok(None),
        Some(Address::Known(site)) => return Ok(Some(*site)),
        Some(Address::MaybeService(selectors)) => selectors,
    };
    // Without a selector, a Service may lead anywhere.
    let leads_to_pods = |it: &Service| {
        it.spec.as_ref().and_then(|it| it.selector.as_ref()).is_some_and(|it| !it.is_empty())
    };
    for params in selectors.iter().map(|fields| ListParams::default().fields(fields)) {
        // The operator's role may cover only one namespace, and an older Kubernetes cannot select by IP address.
        for services in [Api::all(client.clone()), Api::namespaced(client.clone(), namespace)] {
            match Box::pin(with_timeout("looking for a bucket's Service", services.list(&params)))
                .await
            {
                Ok(found) if found.iter().any(leads_to_pods) => return Ok(Some(Site::Inside)),
                Ok(_) => break,
                Err(error) if is_refused(&error) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(Some(Site::Unknown))
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use serde_json::json;

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::observe::state::fixture::state;

    #[tokio::test]
    async fn a_bucket_is_inside_only_if_a_service_with_a_selector_leads_to_it() {
        let backup =
            json!({"storageType": "S3", "s3": {"bucket": "b", "endpoint": "http://minio.shop"}});
        let spec = json!({"size": 1, "backup": backup});
        let cluster = state(&spec, &json!({})).cluster;
        let server = FakeApiServer::default();
        let (client, _task) = server.serve();
        let first = async |sites: &mut BucketSites, days: i64| {
            let now = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * days);
            Box::pin(sites.find(&client, &cluster, &ClusterStatus::default(), now))
                .await
                .and_then(|[first, _]| first)
        };
        server.refuse("GET /api/v1/services", StatusCode::FORBIDDEN, "no right");
        let mut sites = BucketSites::default();
        assert_eq!(first(&mut sites, 0).await, Some(Site::Unknown));

        let mut service =
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "minio"}});
        server.put("/api/v1/namespaces/shop/services/minio", service.clone());
        assert_eq!(first(&mut sites, 1).await, Some(Site::Unknown));

        service["spec"] = json!({"selector": {"app": "minio"}});
        server.put("/api/v1/namespaces/shop/services/minio", service);
        assert_eq!(first(&mut sites, 1).await, Some(Site::Unknown), "it is cached");
        assert_eq!(first(&mut sites, 2).await, Some(Site::Inside));

        server.refuse("GET /api/v1/services", StatusCode::INTERNAL_SERVER_ERROR, "down");
        assert_eq!(first(&mut sites, 3).await, Some(Site::Inside));
        assert_eq!(first(&mut BucketSites::default(), 3).await, None);
    }
}
