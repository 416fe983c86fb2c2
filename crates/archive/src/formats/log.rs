//! The stored format of the [change log](crate#the-change-log).
//!
//! ```text
//! <prefix>/v1/<namespace>/<cluster>/<uid>/log/<UTC start>-<8 random hex digits>/
//!     run.json                                               written first: cluster, writer, preceding run
//!     000000000001e241-000000000001e2b0-20261122T164911Z.gz  first and last revision, time of the last mark
//! ```
//!
//! Each object is written once. An empty piece has `first = last + 1`. Where pieces overlap, the one that reaches
//! furthest is read.
//!
//! A piece is gzip of one protobuf message, which `gunzip -c PIECE | protoc --decode_raw` shows:
//!
//! ```proto
//! message Piece  { Head head = 1; repeated Entry entries = 2; Tail tail = 3; bytes sha256 = 4; }
//! message Head   { uint32 format = 1; string run = 2; fixed64 etcd_cluster = 3; uint64 first = 4; bytes chain = 5; }
//! message Entry  { oneof it { Change change = 1; Mark mark = 2; Lease lease = 3; Auth auth = 4; } }
//! message Change { uint64 revision = 1; repeated Row rows = 2; bool more = 3; }
//! message Row    { bool deletes = 1; bytes value = 2; }
//! message Mark   { int64 asked_ms = 1; int64 answered_ms = 2; uint64 revision = 3; }
//! message Lease  { int64 id = 1; int64 ttl = 2; }
//! message Auth   { uint64 revision = 1; bool enabled = 2; }
//! message Tail   { uint64 last = 1; uint64 rows = 2; bytes chain = 3; }
//! ```
//!
//! - The fields of `Piece` are in this order. `sha256` covers all bytes before its own tag, and nothing follows it.
//! - Revisions are dense, because every revision of etcd has a change. A large revision has several `Change`s in a row;
//!   all but the last have `more`. A revision is never cut between two pieces.
//! - A `value` is the exact value from etcd's database. For a deletion, the value is a `KeyValue` with only the key.
//! - A mark comes after the changes up to its revision. After the clock has jumped ahead, the first mark's `asked_ms`
//!   is still by the earlier clock. After it has gone back, a new piece begins, unless the run is from an earlier release.
//! - `chain(r) = SHA-256(chain(r-1), r, rows of r)`, where `r` has 8 bytes. Each row is a byte (1 for a deletion), the
//!   length of the value in 8 bytes, and the value. Numbers are big-endian. The chain starts with the SHA-256 of the
//!   run's name, or with the chain at the place that the run continues from. `Head` has the chain before the first
//!   change, and `Tail` has the chain after the last.
//! - The reader skips unknown fields and rejects an unknown `format`.

mod chain;
mod constants;
pub mod damage;
mod entry;
mod error;
mod listed;
mod name;
pub mod path;
mod piece;
mod reader;
mod run;
mod source;
mod stored;
mod users;
mod wire;
mod writer;

pub use chain::Position;
pub use constants::{CLOCK_TOLERANCE, FORMAT, MAX_PIECE_SIZE};
pub use entry::{Auth, Change, Entry, Lease, Mark, Row};
pub use error::{Error, Result};
pub use listed::{Listed, Run};
pub(crate) use name::INFO;
pub use name::{PieceName, RunId, folder};
pub(crate) use path::{Coverage, lineage};
pub use path::{Step, origin, origins, path, tip};
pub use piece::PieceReader;
pub(crate) use piece::{not_authentic, read_again};
pub use reader::{Opened, Reader};
pub(crate) use run::{MAX_INFO_SIZE, OTHER_HISTORY};
pub use run::{Place, RunInfo};
pub use stored::{read_piece, write_piece};
pub use users::UsersChanged;
pub use writer::{Piece, Writer, compress};

#[cfg(test)]
mod tests;
