//! Puts values of 1 kB at a given rate.
//!
//! xtask is not optimised, and its gRPC client would take the CPUs from etcd long before 5,000 puts a second. So
//! this module writes the two HTTP/2 frames of a put itself (RFC 9113), many on one connection.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

/// Further puts update these keys.
const KEYS: u32 = 100_000;
const VALUE: usize = 1024;
/// Random characters in a value: gzip leaves about a quarter, as of a control plane's data.
const NOISE: usize = 300;
const MOST_PENDING: usize = 256;
const LIMIT: Duration = Duration::from_mins(1);

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GO_AWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
/// The flag that ends a stream, or acknowledges settings and pings.
const END: u8 = 1;
const END_HEADERS: u8 = 4;
/// Method, scheme, path, authority and content type, by the static table of RFC 7541.
const REQUEST: &[u8] =
    b"\x83\x86\x04\x14/etcdserverpb.KV/Put\x01\x04etcd\x0f\x10\x10application/grpc";

/// An acknowledged put.
pub(in crate::bench) struct Put {
    pub(in crate::bench) revision: u64,
    pub(in crate::bench) sent: Instant,
    pub(in crate::bench) acknowledged: Instant,
}

/// A connection to one member.
pub(in crate::bench) struct Load {
    socket: TcpStream,
    input: Vec<u8>,
    output: Vec<u8>,
    /// Bytes that etcd allows to be sent.
    window: usize,
    /// When the put of each open stream was sent.
    pending: BTreeMap<u32, Instant>,
    sent: u32,
    noise: Vec<u8>,
}

impl Load {
    pub(in crate::bench) async fn connect(url: &str) -> Result<Self> {
        let socket =
            timeout(LIMIT, TcpStream::connect(url.trim_start_matches("http://"))).await??;
        socket.set_nodelay(true)?;
        let noise: String = std::iter::repeat_with(fastrand::alphanumeric).take(1 << 20).collect();
        let mut load = Self {
            socket,
            input: Vec::with_capacity(1 << 16),
            output: b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
            window: 65_535,
            pending: BTreeMap::new(),
            sent: 0,
            noise: noise.into_bytes(),
        };
        load.frame(SETTINGS, 0, 0, &[])?;
        load.frame(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes())?;
        Ok(load)
    }

    /// Sends `rate` puts a second while `goes_on` is true for their number, and waits for all answers.
    pub(in crate::bench) async fn run(
        &mut self,
        rate: u32,
        goes_on: impl Fn(u32) -> bool,
    ) -> Result<Vec<Put>> {
        let (start, mut count, mut puts) = (Instant::now(), 0, Vec::new());
        while goes_on(count) || !self.pending.is_empty() {
            let due = start + Duration::from_secs(count.into()) / rate;
            let may_send =
                goes_on(count) && self.pending.len() < MOST_PENDING && self.window > 2 * VALUE;
            if may_send && due <= Instant::now() {
                self.put()?;
                count += 1;
                continue;
            }
            timeout(LIMIT, self.socket.write_all(&self.output)).await??;
            self.output.clear();
            let until = if may_send { due } else { Instant::now() + LIMIT };
            match timeout_at(until, self.socket.read_buf(&mut self.input)).await {
                Ok(read) => ensure!(read? > 0, "etcd has closed the connection"),
                Err(_) => ensure!(may_send, "etcd does not answer puts"),
            }
            self.receive(&mut puts)?;
        }
        Ok(puts)
    }

    fn put(&mut self) -> Result<()> {
        let (stream, key) = (self.sent * 2 + 1, format!("/bench/{:06}", self.sent % KEYS));
        let from = fastrand::usize(..self.noise.len() - NOISE);
        let noise = self.noise.get(from..from + NOISE).unwrap_or_default();
        // A PutRequest: field 1 of 13 bytes, field 2 of 1,024.
        let request =
            [b"\x0a\x0d", key.as_bytes(), b"\x12\x80\x08", noise, &[b'v'; VALUE - NOISE]].concat();
        let message = [&[0][..], &u32::try_from(request.len())?.to_be_bytes(), &request].concat();
        self.frame(HEADERS, END_HEADERS, stream, REQUEST)?;
        self.frame(DATA, END, stream, &message)?;
        self.pending.insert(stream, Instant::now());
        self.window -= message.len();
        self.sent += 1;
        Ok(())
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u32, body: &[u8]) -> Result<()> {
        let [high, low] = u16::try_from(body.len())?.to_be_bytes();
        for part in [&[0, high, low, kind, flags][..], &stream.to_be_bytes(), body] {
            self.output.extend_from_slice(part);
        }
        Ok(())
    }

    /// Takes the whole frames from the input.
    fn receive(&mut self, puts: &mut Vec<Put>) -> Result<()> {
        let input = self.input.clone();
        let mut rest = input.as_slice();
        while let Some((&[_, high, low, kind, flags, stream @ ..], after)) =
            rest.split_first_chunk::<9>()
            && let Some((body, after)) =
                after.split_at_checked(u16::from_be_bytes([high, low]).into())
        {
            let (stream, ends) = (u32::from_be_bytes(stream), flags & END != 0);
            match kind {
                DATA => {
                    let answer = self.pending.remove(&stream).zip(revision(body));
                    let (sent, revision) = answer.context("etcd's answer is not that of a put")?;
                    puts.push(Put { revision, sent, acknowledged: Instant::now() });
                }
                HEADERS if ends && self.pending.contains_key(&stream) => {
                    bail!("etcd refuses a put")
                }
                RESET if self.pending.contains_key(&stream) => bail!("etcd has cancelled a put"),
                GO_AWAY => bail!("etcd ends the connection"),
                SETTINGS if !ends => self.frame(SETTINGS, END, 0, &[])?,
                PING if !ends => self.frame(PING, END, 0, body)?,
                WINDOW_UPDATE if stream == 0 => {
                    self.window += usize::try_from(u32::from_be_bytes(body.try_into()?))?;
                }
                _ => {}
            }
            rest = after;
        }
        rest.clone_into(&mut self.input);
        Ok(())
    }
}

/// Reads the revision from a `PutResponse`. After gRPC's prefix (5 bytes) and the tag and length of the header (2
/// bytes), tags and varints alternate: cluster ID, member ID, revision.
fn revision(answer: &[u8]) -> Option<u64> {
    let number = answer.get(7..)?.split_inclusive(|byte| *byte < 0x80).nth(5)?;
    Some(number.iter().rev().fold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f)))
}

/// The 99th percentile, in milliseconds.
pub(in crate::bench) fn latency(puts: &[Put]) -> f64 {
    p99(puts.iter().map(|put| put.acknowledged - put.sent).collect()) * 1000.0
}

/// In seconds.
pub(in crate::bench) fn p99(mut times: Vec<Duration>) -> f64 {
    times.sort_unstable();
    times.get(times.len().saturating_sub(1) * 99 / 100).map_or(f64::NAN, Duration::as_secs_f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revision_is_the_third_number_of_the_header() {
        let answer = [0, 0, 0, 0, 12, 0x0a, 10, 8, 0x81, 1, 0x10, 7, 0x18, 0xac, 2, 0x20, 2];
        assert_eq!(revision(&answer), Some(300));
        assert_eq!(revision(&answer[..12]), None);
    }
}
