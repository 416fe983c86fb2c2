//! Reading and writing keys through one member.

use etcd_client::{
    Compare, CompareOp, GetOptions, GetResponse, PutOptions, Txn, TxnOp, TxnOpResponse,
};

use crate::{
    client::MemberClient,
    error::{Error, note_unknown_outcome},
};

/// The largest answer with one key. By default etcd refuses values over 1.5 MiB, but users can raise that limit.
pub(crate) const MAX_ANSWER_SIZE: usize = 128 << 20;

/// A key with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyValue {
    /// The key.
    pub key: Vec<u8>,
    /// The value.
    pub value: Vec<u8>,
    /// The revision that created the key.
    pub create_revision: i64,
    /// The revision that last changed it.
    pub mod_revision: i64,
    /// How often the key was written since its creation.
    pub version: i64,
    /// The lease of the key; 0 without one.
    pub lease: i64,
}

impl MemberClient {
    /// Writes a key and returns the new revision. The write is committed when this returns.
    pub async fn put(&self, key: &[u8], value: &[u8]) -> Result<i64, Error> {
        self.put_leased(key, value, 0).await
    }

    /// Like [`Self::put`], with a lease; 0 means none.
    pub async fn put_leased(&self, key: &[u8], value: &[u8], lease: i64) -> Result<i64, Error> {
        let (mut client, options) = (self.etcd.kv_client(), PutOptions::new().with_lease(lease));
        let answer = self
            .call("put", self.timeouts.kv, client.put(key, value, Some(options)))
            .await
            .map_err(note_unknown_outcome)?;
        Ok(answer.header().map_or(0, etcd_client::ResponseHeader::revision))
    }

    /// Reads a key linearizably; `None` if it does not exist.
    pub async fn get(&self, key: &[u8]) -> Result<Option<KeyValue>, Error> {
        self.get_at(key, 0).await
    }

    /// Like [`Self::get`], at an earlier revision that is not compacted. 0 means the current revision.
    pub async fn get_at(&self, key: &[u8], revision: i64) -> Result<Option<KeyValue>, Error> {
        let options = GetOptions::new().with_revision(revision);
        Ok(take_keys(&mut self.read_keys(key, options, MAX_ANSWER_SIZE).await?).pop())
    }

    /// Deletes a key. Returns whether the key existed.
    pub async fn delete(&self, key: &[u8]) -> Result<bool, Error> {
        let mut client = self.etcd.kv_client();
        let answer = self
            .call("delete", self.timeouts.kv, client.delete(key, None))
            .await
            .map_err(note_unknown_outcome)?;
        Ok(answer.deleted() > 0)
    }

    /// Begins a transaction: its changes happen together or not at all.
    pub fn transaction(&self) -> Transaction<'_> {
        Transaction { member: self, seen: Vec::new(), changes: Vec::new() }
    }

    pub(crate) async fn read_keys(
        &self,
        key: &[u8],
        options: GetOptions,
        largest: usize,
    ) -> Result<GetResponse, Error> {
        let mut client = self.etcd.kv_client().max_decoding_message_size(largest);
        self.call("get", self.timeouts.kv, client.get(key, Some(options))).await
    }
}

/// Like [`MemberClient::get_at`], but the member does not ask the leader, and may leave out the value.
pub async fn read_locally(
    member: &MemberClient,
    key: &[u8],
    revision: i64,
    with_value: bool,
) -> Result<Option<KeyValue>, Error> {
    let options = GetOptions::new().with_revision(revision).with_serializable();
    let options = if with_value { options } else { options.with_keys_only() };
    Ok(take_keys(&mut member.read_keys(key, options, MAX_ANSWER_SIZE).await?).pop())
}

/// The number of all keys at a revision. The member counts them in its index, and does not ask the leader.
pub async fn count_locally(member: &MemberClient, revision: i64) -> Result<u64, Error> {
    let options = GetOptions::new().with_revision(revision).with_serializable();
    let options = options.with_all_keys().with_count_only();
    Ok(member.read_keys(b"", options, MAX_ANSWER_SIZE).await?.count().unsigned_abs())
}

pub(crate) fn take_keys(answer: &mut GetResponse) -> Vec<KeyValue> {
    let keys = answer.take_kvs().into_iter().map(|kv| {
        let (create_revision, mod_revision) = (kv.create_revision(), kv.mod_revision());
        let (version, lease) = (kv.version(), kv.lease());
        let (key, value) = kv.into_key_value();
        KeyValue { key, value, create_revision, mod_revision, version, lease }
    });
    keys.collect()
}

/// Changes of different keys that happen together, if none of the keys was changed since it was read. By default etcd
/// accepts at most 128 changes and 1.5 MiB in one transaction.
pub struct Transaction<'a> {
    member: &'a MemberClient,
    /// Each key with its `mod_revision` at the time of the read.
    seen: Vec<(Vec<u8>, i64)>,
    changes: Vec<TxnOp>,
}

impl Transaction<'_> {
    /// Writes a key without a lease. `seen` is its `mod_revision` when it was read; 0 if it did not exist.
    pub fn put(&mut self, key: &[u8], value: &[u8], seen: i64) {
        self.put_leased(key, value, 0, seen);
    }

    /// Like [`Self::put`], with a lease; 0 means none.
    pub fn put_leased(&mut self, key: &[u8], value: &[u8], lease: i64, seen: i64) {
        self.seen.push((key.to_vec(), seen));
        self.changes.push(TxnOp::put(key, value, Some(PutOptions::new().with_lease(lease))));
    }

    /// Deletes a key.
    pub fn delete(&mut self, key: &[u8], seen: i64) {
        self.seen.push((key.to_vec(), seen));
        self.changes.push(TxnOp::delete(key, None));
    }

    /// Commits the transaction. Returns the keys that were changed since they were read. If there are any such keys,
    /// etcd has applied none of the changes.
    pub async fn commit(self) -> Result<Vec<Vec<u8>>, Error> {
        let Self { member, seen, changes } = self;
        let same = |(key, seen): &(Vec<u8>, i64)| {
            Compare::mod_revision(key.clone(), CompareOp::Equal, *seen)
        };
        let read = |(key, _): &(Vec<u8>, i64)| {
            TxnOp::get(key.clone(), Some(GetOptions::new().with_keys_only()))
        };
        let transaction = Txn::new()
            .when(seen.iter().map(same).collect::<Vec<_>>())
            .and_then(changes)
            .or_else(seen.iter().map(read).collect::<Vec<_>>());
        let mut client = member.etcd.kv_client();
        let calling = client.txn(transaction);
        let answer =
            member.call("txn", member.timeouts.kv, calling).await.map_err(note_unknown_outcome)?;
        if answer.succeeded() {
            return Ok(Vec::new());
        }
        let present = answer.op_responses().into_iter().map(|response| match response {
            TxnOpResponse::Get(found) => {
                found.kvs().first().map_or(0, etcd_client::KeyValue::mod_revision)
            }
            _ => 0,
        });
        let changed = seen.into_iter().zip(present).filter(|((_, seen), now)| seen != now);
        let changed: Vec<_> = changed.map(|((key, _), _)| key).collect();
        if changed.is_empty() {
            let message = "the transaction was refused, and no key was changed".into();
            return Err(Error::Other { code: "Internal".into(), message });
        }
        Ok(changed)
    }
}
