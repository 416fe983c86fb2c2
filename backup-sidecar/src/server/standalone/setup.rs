//! Checks the setup of `serve --standalone` for mistakes that would spoil a recovery:
//!
//! - The key file differs from the encryption keys that the process uses.
//! - The copy is missing or overlaps the first store.
//! - etcd has keys in its v2 API, which snapshots do not include.
//!
//! The results go into the status as *evidence*, from which [`super::problems`] derives the problems.

use std::path::Path;
use std::time::Duration;

use api::sidecar_protocol::store_identity;
use etcd::Window;
use tokio::time::{sleep, timeout};
use url::Url;

use super::options::Options;
use crate::checks::Subject;
use crate::scheduler::SharedState;
use crate::server::key_file;

const INTERVAL: Duration = Duration::from_mins(1);
/// The interval while etcd does not answer.
const RETRY: Duration = Duration::from_secs(10);
/// The limit for resolving the stores' paths, because a mount may hang.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Repeats the checks for ever.
pub(super) async fn watch(options: &Options, shared: &SharedState) -> ! {
    let copy_and_v2 = async {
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
                // This only says that the evidence is up to date, whatever it shows.
                shared.checks.holds(Subject::Setup);
            }
            sleep(if has_v2_keys.is_some() { INTERVAL } else { RETRY }).await;
        }
    };
    // Neither loop ends. `.0` only gives the expression the return type.
    tokio::join!(copy_and_v2, key_file::watch(options.key_file.as_deref(), &options.keys, shared)).0
}

/// Whether etcd has v2 keys. Any member can tell, so if the configured endpoints do not, this searches for other
/// members and asks them. `None` if no member tells.
async fn has_v2_keys(options: &Options) -> Option<bool> {
    if let Some(answer) = options.members.has_v2_keys().await {
        return Some(answer);
    }
    let mut discovered = options.members.clone();
    let any_cluster_id = None;
    discovered.endpoints = discovered
        .find(any_cluster_id, Window::default())
        .await
        .ok()?
        .into_iter()
        .map(|it| it.url)
        .collect();
    discovered.has_v2_keys().await
}

/// Explains why there is no separate copy although the user wants one. `None` if no such mistake is found.
async fn why_no_copy(options: &Options) -> Option<String> {
    let Some(copy) = &options.copy_to else {
        let why = "the policy has `copy`, but no store is set for it; pass --copy-to, or set ETCD_BACKUP_COPY";
        return options.policy.copy.is_some().then(|| why.to_owned());
    };
    let (first, copy) = (resolved(&options.store).await?, resolved(copy).await?);
    let why = "the two stores are the same, or one is inside the other; name a separate store for the copy";
    (contains(&first, &copy) || contains(&copy, &first)).then(|| why.to_owned())
}

/// Returns a store's URL in a form that can be compared: without symbolic links, and without options except the
/// endpoint. `None` if the location is unknown. A folder that does not exist is reported by the task that copies.
async fn resolved(store: &str) -> Option<Url> {
    let url = Url::parse(store).ok()?;
    if url.scheme() == "file" {
        let folder = tokio::fs::canonicalize(url.to_file_path().ok()?).await.ok()?;
        return Url::from_file_path(folder).ok();
    }
    // With the option `env`, a store has its own environment variables, which may name another endpoint. Its location
    // is then known only if the URL has the endpoint.
    let has_own_variables = url.query_pairs().any(|(name, _)| name == "env");
    // `store_identity` drops every other option, so a remaining query is the endpoint.
    Url::parse(&store_identity(store)).ok().filter(|it| !has_own_variables || it.query().is_some())
}

/// Whether the store `inner` is the same as `outer`, or inside it.
fn contains(outer: &Url, inner: &Url) -> bool {
    (outer.scheme(), outer.host(), outer.query()) == (inner.scheme(), inner.host(), inner.query())
        && Path::new(inner.path()).starts_with(outer.path())
}
