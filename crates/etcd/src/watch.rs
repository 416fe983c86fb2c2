//! A watch over all keys at one member. The watch returns whole revisions in order, or the reason why it ended.
//!
//! This module calls `/etcdserverpb.Watch/Watch` without `etcd-client`, so that a `KeyValue` stays as etcd sent it.
//! etcd stores exactly these bytes in its database (`mvcc/watchable_store_txn.go`, `mvcc/kvstore_txn.go`).
//!
//! A watch that catches up gets up to 1,000 revisions in one answer, whatever their size (`watchBatchMaxRevs` in
//! `mvcc/watcher_group.go`). After an answer that is too large, the watch asks for fragments until it has caught up. It
//! does not always ask for them, because etcd's work for a fragment grows with the square of the number of its events.

use std::fmt;

use bytes::Bytes;
use etcd_client::Channel;
use tokio::{sync::mpsc, task::JoinHandle, time::timeout};
use tonic::{
    Code, Request, Status, Streaming,
    client::Grpc,
    codegen::{http::uri::PathAndQuery, tokio_stream::wrappers::ReceiverStream},
    metadata::MetadataValue,
};
use tonic_prost::ProstCodec;

use crate::{
    client::MemberClient,
    error::{Error, translate},
};

mod answer;
mod end;
mod reads;
mod revision;
mod users;

use answer::{CreateRequest, WatchAnswer, WatchRequest};
use end::MAX_ANSWER_SIZE;
pub use end::WatchEnd;
pub use reads::Moment;
pub use revision::{KeyChange, Revision};
pub use users::AuthState;

/// A watch is closed if it is more than this number of revisions behind. While a watch is behind, etcd reads all unsent
/// revisions ten times a second, under the lock that every write needs
/// (<https://github.com/etcd-io/etcd/issues/22264>).
pub const MAX_BEHIND: u64 = 10_000;
/// With more events in a fragment, or in the fragments of one revision, a snapshot costs etcd less than the remaining fragments.
const MAX_FRAGMENT_EVENTS: usize = 10_000;
/// The range of all keys: from the first possible key to etcd's marker for "no end".
const ALL_KEYS: [&[u8]; 2] = [&[0], &[0]];

/// A watch over all keys. Dropping it ends the call.
pub struct Watch {
    client: Box<MemberClient>,
    connection: Connection,
    /// The last revision of a fragment, which may continue in the next fragment.
    partial: Option<Revision>,
    next: u64,
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Watch({}, from {})", self.client.url, self.next)
    }
}

enum Connection {
    Open(Box<Call>),
    /// A task opens the call, so that it makes progress even if [`Watch::next`] is dropped often.
    Opening(JoinHandle<Result<Call, WatchEnd>>),
    Failed(WatchEnd),
}

/// One gRPC call.
struct Call {
    endpoint: String,
    answers: Streaming<WatchAnswer>,
    /// Dropping this sender ends the call. A member that does not learn of the end would continue to send.
    _requests: mpsc::Sender<WatchRequest>,
    in_fragments: bool,
}

impl MemberClient {
    /// Watches all keys from revision `first` on. The watch also ends when the member sees no leader.
    pub async fn watch(&self, first: u64) -> Result<Watch, WatchEnd> {
        let call = Box::pin(Call::open(self.clone(), first, false)).await?;
        let connection = Connection::Open(Box::new(call));
        Ok(Watch { client: Box::new(self.clone()), connection, partial: None, next: first })
    }
}

impl Watch {
    /// The next revisions, at least one. Waits as long as no key changes, so use [`MemberClient::moment`] to check that
    /// the member still works. No revision is lost if the future is dropped before it completes.
    pub async fn next(&mut self) -> Result<Vec<Revision>, WatchEnd> {
        loop {
            let (answer, in_fragments) = self.answer().await?;
            let present = answer.revision();
            let mut revisions = self.whole_revisions(answer)?;
            // etcd may send earlier revisions again (issue 20286 of etcd).
            revisions.retain(|one| one.revision >= self.next);
            for one in &revisions {
                if one.revision != self.next {
                    return Err(WatchEnd::Missing { expected: self.next, came: one.revision });
                }
                self.next = self.next.saturating_add(1);
            }
            if revisions.is_empty() {
                continue;
            }
            let behind = present.saturating_add(1).saturating_sub(self.next);
            if behind > MAX_BEHIND {
                return Err(WatchEnd::Behind { behind });
            }
            if in_fragments && behind == 0 {
                self.reopen(false);
            }
            return Ok(revisions);
        }
    }

    /// The next answer, and whether its call has asked for fragments.
    async fn answer(&mut self) -> Result<(WatchAnswer, bool), WatchEnd> {
        loop {
            match &mut self.connection {
                Connection::Open(call) => match call.answer().await {
                    Err(WatchEnd::TooLarge) if !call.in_fragments => self.reopen(true),
                    answer => return Ok((answer?, call.in_fragments)),
                },
                Connection::Opening(task) => {
                    self.connection = match task.await {
                        Ok(Ok(call)) => Connection::Open(Box::new(call)),
                        Ok(Err(end)) => Connection::Failed(end),
                        Err(error) => {
                            let message = error.to_string();
                            Connection::Failed(
                                Error::Other { code: "Internal".into(), message }.into(),
                            )
                        }
                    };
                }
                Connection::Failed(end) => return Err(end.clone()),
            }
        }
    }

    fn reopen(&mut self, in_fragments: bool) {
        let opening = Call::open((*self.client).clone(), self.next, in_fragments);
        (self.connection, self.partial) = (Connection::Opening(tokio::spawn(opening)), None);
    }

    /// The revisions that this answer completes.
    fn whole_revisions(&mut self, answer: WatchAnswer) -> Result<Vec<Revision>, WatchEnd> {
        let is_fragment = answer.fragment;
        if is_fragment && answer.events.len() > MAX_FRAGMENT_EVENTS {
            return Err(WatchEnd::TooLarge);
        }
        let mut revisions = answer.revisions(self.partial.take())?;
        // Only the first revision can have parts from earlier answers.
        let size = |one: &Revision| one.changes.iter().map(|it| it.stored.len()).sum::<usize>();
        if revisions.first().is_some_and(|first| size(first) > MAX_ANSWER_SIZE) {
            return Err(WatchEnd::TooLarge);
        }
        self.partial = revisions.pop_if(|_| is_fragment);
        if revisions.is_empty()
            && self.partial.as_ref().is_some_and(|it| it.changes.len() > MAX_FRAGMENT_EVENTS)
        {
            return Err(WatchEnd::TooLarge);
        }
        Ok(revisions)
    }
}

impl Call {
    async fn open(client: MemberClient, first: u64, in_fragments: bool) -> Result<Self, WatchEnd> {
        let limit = client.timeouts.read;
        let opening = async {
            let (requests, sent) = mpsc::channel(1);
            let answers = open(client.channel(), first, in_fragments, &requests, sent).await;
            let answers = answers.map_err(|status| translate(&client.url, &status))?;
            let endpoint = client.url.clone();
            let mut call = Self { endpoint, answers, _requests: requests, in_fragments };
            call.answer().await?;
            Ok(call)
        };
        let opened = timeout(limit, Box::pin(opening)).await;
        opened.unwrap_or_else(|_| Err(client.no_answer("watch", limit).into()))
    }

    /// The next answer of etcd. Fails if the answer ends the watch.
    async fn answer(&mut self) -> Result<WatchAnswer, WatchEnd> {
        let answer = match self.answers.message().await {
            Ok(Some(answer)) => answer,
            Ok(None) => return Err(self.closed("the member closed the watch")),
            // tonic returns this code for an answer above the size limit.
            Err(status) if status.code() == Code::OutOfRange => return Err(WatchEnd::TooLarge),
            Err(status) => return Err(translate(&self.endpoint, &status).into()),
        };
        if answer.compact_revision > 0 {
            return Err(WatchEnd::Compacted { oldest: answer.compact_revision.unsigned_abs() });
        }
        if answer.canceled {
            let why = Status::new(Code::Unknown, answer.cancel_reason);
            return Err(translate(&self.endpoint, &why).into());
        }
        Ok(answer)
    }

    fn closed(&self, detail: &str) -> WatchEnd {
        let (endpoint, detail) = (self.endpoint.clone(), detail.to_owned());
        Error::Unreachable { endpoint, detail }.into()
    }
}

async fn open(
    channel: Channel,
    first: u64,
    fragment: bool,
    requests: &mpsc::Sender<WatchRequest>,
    sent: mpsc::Receiver<WatchRequest>,
) -> Result<Streaming<WatchAnswer>, Status> {
    let mut grpc = Grpc::new(channel).max_decoding_message_size(MAX_ANSWER_SIZE);
    grpc.ready().await.map_err(Status::from_error)?;
    let [key, range_end] = ALL_KEYS.map(Bytes::from_static);
    let start_revision = i64::try_from(first).unwrap_or(i64::MAX);
    let create = CreateRequest { key, range_end, start_revision, fragment };
    let create = WatchRequest { create: Some(create) };
    requests.try_send(create).map_err(|error| Status::internal(error.to_string()))?;
    let mut request = Request::new(ReceiverStream::new(sent));
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
    let codec = ProstCodec::<WatchRequest, WatchAnswer>::default();
    Ok(grpc.streaming(request, path, codec).await?.into_inner())
}
