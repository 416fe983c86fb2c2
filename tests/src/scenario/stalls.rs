//! Checks that no Cluster of a namespace is `Stalled`, not even for the moment in which Helm would give up.
//!
//! A watch delivers every version of a status, however late it is read, and resumes after an error. So the result does
//! not depend on the machine's speed.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use api::names::condition::STALLED;
use api::resources::Cluster;
use futures::StreamExt;
use futures::future::LocalBoxFuture;
use futures::stream::BoxStream;
use kube::api::ListParams;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, ResourceExt};

use super::wait::{TIMEOUT, request, within};

/// Runs `steps`, and fails as soon as one of these Clusters is `Stalled`.
pub(super) async fn forbid<T>(
    clusters: Api<Cluster>,
    mut steps: LocalBoxFuture<'_, Result<T>>,
) -> Result<T> {
    let events = watcher(clusters.clone(), watcher::Config::default()).default_backoff().boxed();
    let mut watch = StatusWatch { events, has_started: false, checked: BTreeMap::new() };
    within("the watch of the Clusters starts", TIMEOUT, watch.check_until(|it| it.has_started))
        .await??;
    let outcome = tokio::select! {
        outcome = &mut steps => outcome?,
        Err(stalled) = watch.check_until(|_| false) => return Err(stalled),
    };
    let last = Box::pin(request(clusters.list(&ListParams::default()))).await?.items;
    let catching_up = watch.check_until(|it| last.iter().all(|cluster| it.has_checked(cluster)));
    within("the watch has delivered the last status", TIMEOUT, catching_up).await??;
    Ok(outcome)
}

struct StatusWatch {
    events: BoxStream<'static, watcher::Result<Event<Cluster>>>,
    has_started: bool,
    /// The last resource version of each Cluster.
    checked: BTreeMap<String, u64>,
}

impl StatusWatch {
    async fn check_until(&mut self, is_done: impl Fn(&Self) -> bool) -> Result<()> {
        while !is_done(self) {
            match self.events.next().await.context("the watch of the Clusters has ended")? {
                Ok(Event::InitApply(it) | Event::Apply(it) | Event::Delete(it)) => {
                    self.check(&it)?;
                }
                Ok(Event::InitDone) => self.has_started = true,
                Ok(Event::Init) => {}
                Err(error) => eprintln!("resuming the watch of the Clusters: {error}"),
            }
        }
        Ok(())
    }

    fn check(&mut self, cluster: &Cluster) -> Result<()> {
        let name = cluster.name_any();
        let mut conditions = cluster.status.iter().flat_map(|status| &status.conditions);
        if let Some(stalled) = conditions.find(|it| it.type_ == STALLED) {
            bail!("{name} was Stalled with {}: {}", stalled.reason, stalled.message);
        }
        self.checked.insert(name, version(cluster));
        Ok(())
    }

    fn has_checked(&self, cluster: &Cluster) -> bool {
        self.checked.get(&cluster.name_any()).is_some_and(|checked| *checked >= version(cluster))
    }
}

fn version(cluster: &Cluster) -> u64 {
    cluster.resource_version().and_then(|it| it.parse().ok()).unwrap_or_default()
}
