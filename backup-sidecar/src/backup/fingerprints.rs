//! Reads the keys that were sampled from a new backup, and compares them with an earlier backup's fingerprints.

use archive::{
    digest::Digest,
    internal::{Extensions, Fingerprints, LiveKey},
    manifest::Manifest,
    store::Store,
};
use encryption::KeyId;
use etcd::{Error, MemberClient, internal::read_locally};
use futures::future::try_join_all;
use snapshot::internal::KeySample;
use tokio::sync::OnceCell;

/// Larger values are neither read nor compared.
const MAX_VALUE_SIZE: usize = 16 << 10;
/// etcd may load even the values that it does not send.
const PARALLEL_READS: usize = 16;

/// The sample of a snapshot. Only etcd can tell which of its keys exist.
pub(super) struct SampledKeys {
    sample: KeySample,
    live: OnceCell<Result<Vec<LiveKey>, Error>>,
}

impl SampledKeys {
    pub(super) fn new(sample: KeySample) -> Self {
        Self { sample, live: OnceCell::new() }
    }

    /// The keys that exist at the snapshot's revision. Only the first call asks etcd.
    pub(super) async fn live(
        &self,
        client: &MemberClient,
        revision: u64,
    ) -> Result<&[LiveKey], Error> {
        let reading = self.live.get_or_init(|| async move {
            let sampled: Vec<_> = self.sample.keys().collect();
            match read_keys(client, &sampled, revision).await {
                // What has been changed or deleted since is never compared, so the present serves as well.
                Err(Error::Compacted) => read_keys(client, &sampled, 0).await,
                read => read,
            }
        });
        Box::pin(reading).await.as_deref().map_err(Clone::clone)
    }

    /// The sampled keys that were changed or deleted after `revision`, as they were then.
    pub(super) async fn replaced_since(
        &self,
        client: &MemberClient,
        live: &[LiveKey],
        revision: u64,
    ) -> Result<Vec<LiveKey>, Error> {
        let mut changed: Vec<_> = self.sample.keys().collect();
        changed.retain(|(name, _)| {
            !live.iter().any(|it| it.name == *name && it.mod_revision <= revision)
        });
        read_keys(client, &changed, revision).await
    }

    /// The fingerprints of the result of [`Self::live`].
    pub(super) fn fingerprints(&self, store: &dyn Store, live: &[LiveKey]) -> Option<Fingerprints> {
        let key = store.keys().current();
        Fingerprints::of(live, self.sample.limit(), |bytes| hash(store, key, bytes))
    }
}

/// `sampled` has the name and the size of each key.
async fn read_keys(
    client: &MemberClient,
    sampled: &[(&[u8], usize)],
    revision: u64,
) -> Result<Vec<LiveKey>, Error> {
    let mut live = Vec::new();
    for batch in sampled.chunks(PARALLEL_READS) {
        let mut reads = Vec::new();
        for &(name, size) in batch {
            reads.push(read_key(client, name, revision, size <= MAX_VALUE_SIZE));
        }
        let found = try_join_all(reads).await?;
        live.extend(found.into_iter().flatten());
    }
    Ok(live)
}

async fn read_key(
    client: &MemberClient,
    name: &[u8],
    revision: u64,
    with_value: bool,
) -> Result<Option<LiveKey>, Error> {
    let found = read_locally(client, name, revision.cast_signed(), with_value).await?;
    Ok(found.map(|found| LiveKey {
        value: with_value.then(|| Digest::of(&found.value)),
        name: found.key,
        create_revision: found.create_revision.cast_unsigned(),
        mod_revision: found.mod_revision.cast_unsigned(),
    }))
}

/// Whether these keys cannot be from the history of `previous`. False if it has no fingerprints.
pub(super) fn contradict(store: &dyn Store, previous: &Manifest, live: &[LiveKey]) -> bool {
    let Extensions { encryption, fingerprints, .. } = Extensions::of(previous);
    let key = encryption.valid().map(|encryption| encryption.key);
    let Some(stored) = fingerprints.valid() else { return false };
    stored.contradict(previous.revision, live, |bytes| hash(store, key, bytes))
}

/// With a key it is a MAC, so that nobody can test a guess against it.
fn hash(store: &dyn Store, key: Option<KeyId>, bytes: &[u8]) -> Option<Digest> {
    match key {
        Some(key) => store.keys().sign(key, "fingerprints", bytes).map(Digest::from),
        None => Some(Digest::of(bytes)),
    }
}
