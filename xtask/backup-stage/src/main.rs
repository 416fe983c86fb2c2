//! Runs one stage of a backup alone, for the benchmark.
//!
//! `backup-stage stream ETCD-URL [MB/S]` | `backup-stage check FILE` | `backup-stage gzip FILE` | `backup-stage upload FILE STORE-URL`
//!
//! `backup-stage hash FILE` and `backup-stage inflate FILE` do only what no restore can avoid.
//!
//! `backup-stage hashes` prints how many MB a second each library hashes.

use std::fs::File;
use std::hint::black_box;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use archive::formats::gzip::Compressor;
use archive::stores::location::Location;
use aws_lc_rs::digest;
use bytes::Bytes;
use etcd::{Endpoint, MemberClient, Timeouts, Window};
use sha2::{Digest, Sha256};
use snapshot::Hasher;
use tokio::{io::AsyncReadExt, time::Instant};

/// The size of the pieces in which a backup moves data.
const PIECE: usize = archive::formats::gzip::BLOCK;

#[tokio::main]
async fn main() -> Result<()> {
    telemetry::install_crypto_provider()?;
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match args.as_slice() {
        ["stream", url] => Box::pin(stream(url, None)).await,
        ["stream", url, rate] => Box::pin(stream(url, Some(rate.parse()?))).await,
        ["check", file] => check(Path::new(file)).await,
        ["gzip", file] => gzip(Path::new(file)).await,
        ["upload", file, store] => upload(Path::new(file), store).await,
        ["hash", file] => hash(Path::new(file)),
        ["inflate", file] => inflate(Path::new(file)),
        ["hashes"] => {
            hash_speed("sha2", Sha256::digest);
            hash_speed("aws-lc", |bytes| digest::digest(&digest::SHA256, bytes));
            Ok(())
        }
        _ => bail!(
            "give one of: stream URL, check FILE, gzip FILE, upload FILE STORE, hash FILE, inflate FILE, hashes"
        ),
    }
}

/// Reads a snapshot from etcd and drops it, at most `rate` MB a second.
async fn stream(url: &str, rate: Option<u64>) -> Result<()> {
    let endpoint = Endpoint { url: url.to_owned(), server_name: None };
    let window = if rate.is_some() { Window::Small } else { Window::Large };
    let client = MemberClient::open(&endpoint, None, None, window, &Timeouts::default()).await?;
    let mut stream = client.snapshot(Duration::from_secs(30)).await?;
    let (start, mut bytes) = (Instant::now(), 0_u64);
    while let Some(piece) = stream.next().await? {
        bytes += u64::try_from(piece.len())?;
        if let Some(rate) = rate {
            tokio::time::sleep_until(start + Duration::from_micros(bytes / rate.max(1))).await;
        }
    }
    Ok(())
}

/// Computes the digest and checks the structure.
async fn check(file: &Path) -> Result<()> {
    let mut checker = snapshot::Checker::new();
    pieces(file, async |piece| Ok(checker.push(&piece)?)).await?;
    println!("revision {}", checker.finish()?.contents.revision);
    Ok(())
}

/// Compresses, and computes the digest of the result.
async fn gzip(file: &Path) -> Result<()> {
    let processors = std::thread::available_parallelism()?.get();
    let (mut compressor, mut digest) = (Compressor::new(processors), Hasher::new());
    pieces(file, async |piece| {
        compressor.push(piece).await?.iter().for_each(|member| digest.update(member));
        Ok(())
    })
    .await?;
    compressor.finish().await?.iter().for_each(|member| digest.update(member));
    Ok(())
}

/// Uploads a file into the store.
async fn upload(file: &Path, store: &str) -> Result<()> {
    let store = store.parse::<Location>()?.open(archive::stores::Timeouts::default()).await?;
    let key = format!("v1/bench/{:016x}", fastrand::u64(..)).parse()?;
    let mut upload = store.begin_upload(&key, None).await?;
    pieces(file, async |piece| Ok(upload.write(piece).await?)).await?;
    upload.finish().await?;
    store.delete(&key).await?;
    Ok(())
}

fn hash(file: &Path) -> Result<()> {
    let mut file = File::open(file).context("opening the file")?;
    let (mut hasher, mut piece) = (Hasher::new(), vec![0; PIECE]);
    while let length @ 1.. = file.read(&mut piece)? {
        hasher.update(piece.get(..length).unwrap_or_default());
    }
    black_box(hasher.finish());
    Ok(())
}

/// Decompresses a backup with libdeflate alone, so that a waste in our own reader does not raise the baseline.
fn inflate(file: &Path) -> Result<()> {
    /// Where the header of each gzip member has that member's length.
    const LENGTH_AT: usize = 16;
    let stored = std::fs::read(file).context("reading the file")?;
    let (mut decompressor, mut raw) = (libdeflater::Decompressor::new(), vec![0; PIECE]);
    let mut rest = stored.as_slice();
    while let Some(length) = rest.get(LENGTH_AT..).and_then(<[u8]>::first_chunk) {
        let length = usize::try_from(u32::from_le_bytes(*length))?;
        let member = rest.split_off(..length).context("a gzip member is truncated")?;
        decompressor.gzip_decompress(member, &mut raw)?;
    }
    Ok(())
}

/// Prints the MB a second of the fastest round, which other programs have disturbed least.
fn hash_speed<T>(library: &str, hash: impl Fn(&'static [u8]) -> T) {
    static MEGABYTE: [u8; 1_000_000] = [0; _];
    let round = |_| {
        let start = Instant::now();
        black_box(hash(black_box(&MEGABYTE)));
        start.elapsed()
    };
    let fastest = (0..100).map(round).min().unwrap_or_default();
    println!("{library} {:.0}", fastest.as_secs_f64().recip());
}

async fn pieces(file: &Path, mut take: impl AsyncFnMut(Bytes) -> Result<()>) -> Result<()> {
    let mut file = tokio::fs::File::open(file).await.context("opening the file")?;
    loop {
        let mut piece = vec![0; PIECE];
        let length = file.read(&mut piece).await.context("reading the file")?;
        if length == 0 {
            return Ok(());
        }
        piece.truncate(length);
        take(piece.into()).await?;
    }
}
