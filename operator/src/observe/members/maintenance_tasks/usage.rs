//! Measures what a compaction would leave. etcd's size in use cannot tell, because it includes the old revisions.

use etcd::{Error, KeyValue, MemberClient, read_locally};
use jiff::Timestamp;
use planner::Usage;

const PAGE: u64 = 4096;
/// What bbolt and etcd store besides a key and its value: a header, the revision and the key's counters.
const OVERHEAD: u64 = 56;

/// Reads all keys at `revision`, unless their size is `known`. Each request has its own timeout.
pub async fn measure(
    etcd: MemberClient,
    revision: i64,
    known: Option<Usage>,
    at: Timestamp,
) -> Result<Usage, Error> {
    // etcd's status lacks the compacted revision, so this searches for it.
    let (mut oldest, mut readable) = (1, revision);
    while oldest < readable {
        let middle = i64::midpoint(oldest, readable);
        match read_locally(&etcd, b"/", middle, false).await {
            Err(Error::Compacted) => oldest = middle + 1,
            answer => readable = answer.map(|_| middle)?,
        }
    }
    if let Some(known) = known {
        return Ok(Usage { oldest, ..known });
    }
    // A defragmentation fills a leaf to 90 % of a page, but with at least two keys.
    let (mut closed, mut leaf, mut keys) = (0, 0_u64, 0);
    let add = |it: KeyValue| {
        let size = u64::try_from(it.key.len() + it.value.len()).unwrap_or_default() + OVERHEAD;
        if keys >= 2 && leaf + size > PAGE * 9 / 10 {
            (closed, leaf, keys) = (closed + leaf.next_multiple_of(PAGE), 0, 0);
        }
        (leaf, keys) = (leaf + size, keys + 1);
    };
    etcd.visit_prefix_at(b"", revision, add).await?;
    Ok(Usage { oldest, revision, live: closed + leaf, at })
}
