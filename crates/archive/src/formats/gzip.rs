//! Compresses and decompresses gzip, both in parallel.
//!
//! A backup is divided into blocks of [`BLOCK`] bytes, and each block is compressed as its own gzip member;
//! `gunzip` reads all members as one file. [`Compressor`] does that on several processors with bounded memory.
//! [`Decoder`] reads every valid gzip file, and fails if it decompresses to more bytes than the manifest says.
//! [`Unpacker`] does the same, but uses several processors if the members contain their lengths, as those of
//! [`Compressor`] do.
//!
//! flate2 compresses blocks below 64 KiB. libdeflate compresses the others, and decompresses in a restore, because
//! flate2 takes up to twice as long for those.
//!
//! # Passes over the data
//!
//! CPU time is mostly the number of passes over the database. *Raw* bytes are those of the snapshot; *stored* bytes are
//! compressed, and about a fifth as many.
//!
//! | | Backup to S3 | Restore or drill | `verify` |
//! |---|---|---|---|
//! | SHA-256 of the raw bytes | 1, for both etcd's trailer and the manifest | 1 | 1 |
//! | SHA-256 of the stored bytes | 2: the manifest, and S3's checksum of each part. Signatures do not hash the body | 0, or 1 below 1 MiB | 1 |
//! | CRC-32 of the raw bytes, for gzip | 1 | 1 | 1 |
//! | decompression | 0 | 1 by libdeflate | 1 by libdeflate |
//! | copies of the raw bytes | 1 into blocks, after those of the socket and gRPC | 1 into the file | 0 |
//! | copies of the stored bytes | 2 into gzip members and parts, and 1 to the socket | 2 into gzip members, after that of the socket | the same |
//!
//! An S3 store without checksums gets an MD5 instead. Decryption authenticates the stored bytes, so those of an
//! encrypted backup are not hashed when it is read. Buffers are reused, so the kernel clears few new pages except those
//! of the restored file. On a CPU without SHA instructions, aws-lc does the hashing (`crates/snapshot/src/hasher.rs`).

mod compressor;
mod decoder;
mod header;
mod inflation;
mod members;
mod packer;
mod sparse;
mod unpacker;
mod workers;

pub use compressor::Compressor;
pub use decoder::{CHUNK, Decoder};
pub(crate) use inflation::Threads;
pub use packer::BLOCK;
pub(crate) use unpacker::Buffers;
pub use unpacker::Unpacker;

#[cfg(test)]
mod tests;
