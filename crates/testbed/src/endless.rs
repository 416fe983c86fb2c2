//! A proxy that makes a snapshot endless.
//!
//! A member that cannot read all of its database from its disk sends messages without a byte for ever. This proxy
//! passes on HTTP/2 frame by frame (RFC 9113) and does the same in the middle of one snapshot.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    time::sleep,
};

/// The number of messages before the endless part. Other responses have only one message.
const WHOLE: usize = 5;
const FRAME_HEADER: usize = 9;
const MESSAGE_HEADER: usize = 5;
/// A `SnapshotResponse` without a blob that announces 64 KiB of remaining bytes.
const EMPTY: [u8; 9] = [0, 0, 0, 0, 4, 0x10, 0x80, 0x80, 0x04];

/// Starts a proxy for each member and returns the proxies' URLs. The first snapshot through any of them never ends;
/// later ones are complete.
pub async fn endless(members: &[&str]) -> Vec<String> {
    let (is_taken, mut urls) = (Arc::new(AtomicBool::new(false)), Vec::new());
    for member in members {
        let member: SocketAddr = member.trim_start_matches("http://").parse().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        urls.push(format!("http://{}", listener.local_addr().unwrap()));
        let is_taken = Arc::clone(&is_taken);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let is_taken = Arc::clone(&is_taken);
                tokio::spawn(async move {
                    let (mut asks, answers) = client.into_split();
                    let (from, mut to) = TcpStream::connect(member).await?.into_split();
                    tokio::spawn(async move { copy(&mut asks, &mut to).await });
                    hand_back(from, answers, &is_taken).await
                });
            }
        });
    }
    urls
}

/// The position in a stream of messages.
#[derive(Default)]
struct Messages {
    whole: usize,
    /// The missing bytes of the current message. A frame never has parts of two messages.
    missing: usize,
}

impl Messages {
    fn take(&mut self, data: &[u8]) {
        if self.missing == 0 {
            let Some(length) = data.get(1..MESSAGE_HEADER) else { return };
            let length = u32::from_be_bytes(length.try_into().unwrap());
            self.missing = MESSAGE_HEADER + usize::try_from(length).unwrap();
        }
        self.missing = self.missing.saturating_sub(data.len());
        self.whole += usize::from(self.missing == 0);
    }
}

async fn hand_back(
    mut member: OwnedReadHalf,
    mut client: OwnedWriteHalf,
    is_taken: &AtomicBool,
) -> std::io::Result<()> {
    let mut streams: HashMap<[u8; 4], Messages> = HashMap::new();
    loop {
        let mut frame = vec![0; FRAME_HEADER];
        member.read_exact(&mut frame).await?;
        let length = u32::from_be_bytes([0, frame[0], frame[1], frame[2]]);
        let (kind, stream) = (frame[3], [frame[5], frame[6], frame[7], frame[8]]);
        frame.resize(FRAME_HEADER + usize::try_from(length).unwrap(), 0);
        member.read_exact(&mut frame[FRAME_HEADER..]).await?;
        client.write_all(&frame).await?;
        if kind != 0 {
            continue;
        }
        let messages = streams.entry(stream).or_default();
        messages.take(&frame[FRAME_HEADER..]);
        let is_amid = messages.whole >= WHOLE && messages.missing == 0;
        if is_amid && !is_taken.swap(true, Ordering::Relaxed) {
            let header = [&[0, 0, 9, 0, 0][..], &stream].concat();
            loop {
                client.write_all(&[&header[..], &EMPTY].concat()).await?;
                sleep(Duration::from_millis(1)).await;
            }
        }
    }
}
