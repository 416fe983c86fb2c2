//! Writes the keys, leases and users of a shape into an etcd.

use std::time::Duration;

use anyhow::Result;
use etcd_client::{Client, PutOptions, Txn, TxnOp};
use futures::{StreamExt, TryStreamExt, stream};

use super::shape::{BATCH, Shape, Values};

/// For filling, and for each other step on the largest shape.
pub(super) const LIMIT: Duration = Duration::from_mins(20);

pub(super) async fn fill(mut client: Client, shape: &Shape) -> Result<()> {
    let Shape { keys, leases, users, .. } = *shape;
    let grant = |id: u32| {
        let (mut client, options) =
            (client.clone(), etcd_client::LeaseGrantOptions::new().with_id(id.into()));
        async move { client.lease_grant(36_000, Some(options)).await.map(drop) }
    };
    stream::iter(1..=leases).map(grant).buffer_unordered(64).try_collect::<()>().await?;
    for name in (0..users).map(|number| format!("user-{number}")) {
        client.role_add(&*name).await?;
        client.user_add(&*name, "plum", None).await?;
        client.user_grant_role(&*name, &*name).await?;
    }
    let mut values = Values::new(shape);
    let write = |first: u32| {
        let put = |number: u32| {
            let lease = number.checked_rem(leases).map_or(0, |it| i64::from(it) + 1);
            TxnOp::put(shape.key(number), values.next(), Some(PutOptions::new().with_lease(lease)))
        };
        let (mut client, puts) =
            (client.clone(), (first..keys.min(first + BATCH)).map(put).collect::<Vec<_>>());
        async move { client.txn(Txn::new().and_then(puts)).await.map(drop) }
    };
    // The planted log needs each key's creation revision.
    let writers = if shape.revisions > 0 { 1 } else { 8 };
    let batches = stream::iter((0..keys).step_by(BATCH.try_into()?));
    Ok(batches.map(write).buffer_unordered(writers).try_collect().await?)
}
