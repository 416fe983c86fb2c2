//! Groups backups for work that waits mostly for the store's answers.

use std::sync::Arc;

use archive_reader::Backup;

const PARALLEL: usize = 12;
/// A larger database keeps the CPU and the network busy by itself, and its buffers take more memory.
const SMALL: u64 = 8 << 20;

/// Takes the next backups that may be handled at the same time: several small ones that are `independent`, or else one.
pub(crate) fn next_batch<'a>(
    rest: &mut &'a [Arc<Backup>],
    is_independent: impl Fn(&Backup) -> bool,
) -> &'a [Arc<Backup>] {
    let small = rest
        .iter()
        .take(PARALLEL)
        .take_while(|it| it.stored.raw_size <= SMALL && is_independent(it));
    rest.split_off(..small.count().max(1)).unwrap_or_default()
}
