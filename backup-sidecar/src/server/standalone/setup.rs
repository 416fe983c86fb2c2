//! Gathers the evidence about what an operator would control: the key file, the copy, and etcd's v2 API.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use api::sidecar::store_identity;
use etcd::Window;
use tokio::time::{sleep, timeout};
use url::Url;

use super::options::Options;
use crate::checks::Subject;
use crate::scheduler::SharedState;
use crate::server::key_file;

const INTERVAL: Duration = Duration::from_mins(1);
const RETRY: Duration = Duration::from_secs(10);
/// A mount may hang.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn watch(options: &Options, shared: &SharedState) -> Infallible {
    let others = async {
        loop {
            let no_copy = timeout(READ_TIMEOUT, why_no_copy(options)).await;
            if let Ok(why) = &no_copy {
                shared.status.update_evidence(|evidence| evidence.no_copy.clone_from(why));
            }
            let has_v2_keys = Box::pin(has_v2_keys(options)).await;
            if let Some(has_keys) = has_v2_keys {
                shared.status.update_evidence(|evidence| evidence.has_v2_keys = has_keys);
            }
            if no_copy.is_ok() && has_v2_keys.is_some() {
                shared.checks.holds(Subject::Setup);
            }
            sleep(if has_v2_keys.is_some() { INTERVAL } else { RETRY }).await;
        }
    };
    tokio::join!(others, key_file::watch(options.key_file.as_deref(), &options.keys, shared)).0
}

/// Any member can tell, if those at the endpoints are down.
async fn has_v2_keys(options: &Options) -> Option<bool> {
    if let Some(answer) = options.members.has_v2_keys().await {
        return Some(answer);
    }
    let mut others = options.members.clone();
    others.endpoints =
        others.find(None, Window::default()).await.ok()?.into_iter().map(|it| it.url).collect();
    others.has_v2_keys().await
}

async fn why_no_copy(options: &Options) -> Option<String> {
    let Some(copy) = &options.copy_to else {
        let why = "the policy has `copy`, but no store is set for it; pass --copy-to, or set ETCD_BACKUP_COPY";
        return options.policy.copy.is_some().then(|| why.to_owned());
    };
    let (first, copy) = (resolved(&options.store).await?, resolved(copy).await?);
    let why = "the two stores are the same, or one is inside the other; name a separate store for the copy";
    (contains(&first, &copy) || contains(&copy, &first)).then(|| why.to_owned())
}

/// The store's identity, without symbolic links. The copy reports a folder that does not exist.
async fn resolved(store: &str) -> Option<Url> {
    let url = Url::parse(store).ok()?;
    if url.scheme() == "file" {
        let folder = tokio::fs::canonicalize(url.to_file_path().ok()?).await.ok()?;
        return Url::from_file_path(folder).ok();
    }
    // A store with its own variables may have the same name at another endpoint.
    let has_own_variables = url.query_pairs().any(|(name, _)| name == "env");
    Url::parse(&store_identity(store)).ok().filter(|it| !has_own_variables || it.query().is_some())
}

fn contains(outer: &Url, inner: &Url) -> bool {
    (outer.scheme(), outer.host(), outer.query()) == (inner.scheme(), inner.host(), inner.query())
        && Path::new(inner.path()).starts_with(outer.path())
}
