//! Makes the changes, and checks what has become of the Kubernetes objects among them.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use archive_reader::Keyspace;
use etcd::MemberClient;

use super::args::PutBackArgs;
use super::conflicts::Conflicts;
use super::report::Outcome;
use super::review::Reviewed;
use super::{settle, writing};

pub(super) async fn run(
    args: &PutBackArgs,
    keyspace: Arc<Keyspace>,
    client: &MemberClient,
    Reviewed { differences, objects, survivors, .. }: &mut Reviewed,
    is_quiet: bool,
) -> anyhow::Result<Outcome> {
    let mut done = writing::write(keyspace, client, differences, objects, is_quiet).await?;
    let failed = "the keys were written, but checking them has failed; run it without --yes to see what differs now";
    let conflicts = Conflicts::find(client, objects, &mut done.changed, args.no_delete)
        .await
        .context(failed)?;
    done.changed = conflicts.without_expected(done.changed).context(failed)?;
    let mut settled = None;
    if args.settle && objects.count() > 0 {
        let not_back = conflicts.not_back(&mut done.refused).context(failed)?;
        let quiet = Duration::from_secs(args.settle_seconds);
        let checking = settle::check(client, [objects, survivors], &not_back, quiet, is_quiet);
        settled = Some(Box::pin(checking).await.context(failed)?);
    }
    Ok(Outcome { done, is_final: true, settled })
}
