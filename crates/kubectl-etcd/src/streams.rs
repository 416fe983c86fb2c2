//! Kubernetes' protocols for exec and port forwarding. Both send WebSocket messages whose first byte is a channel.
//!
//! kube's clients for them leave a connection silent for a minute or more, so load balancers close it.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::stream::BoxStream;
use futures::{SinkExt, StreamExt};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::client::Connection;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio_tungstenite::tungstenite::{self, Bytes, Message};

/// As often as kubectl.
const PING: Duration = Duration::from_secs(5);
/// Five minutes. A server does not answer while the command leaves its input unread.
const MAX_UNANSWERED_PINGS: u32 = 60;
const BUFFER: usize = 64 << 10;
const BROKEN: &str = "the connection to the pod broke, so the output is incomplete; try again";

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
/// Closes the channel in the next byte. Only `v5.channel.k8s.io` has it.
const CLOSE: u8 = 255;
/// The data of the first forwarded port. The next channel has its errors.
const PORT: u8 = 0;
/// Ctrl-D.
const END_OF_TRANSMISSION: u8 = 4;

pub(crate) type Reader = Pin<Box<dyn AsyncRead + Send>>;

pub(crate) enum Input {
    None,
    File(Reader),
    /// What the user types. The command gets a terminal, which merges its standard error into its standard output.
    Terminal,
    /// These bytes. The input then stays open as long as the connection.
    Open(Vec<u8>),
}

/// Copies a command's input and output until it has exited.
pub(crate) async fn exec(
    connection: Connection,
    input: Input,
    stdout: &mut (impl AsyncWrite + Unpin),
    stderr: &mut (impl AsyncWrite + Unpin),
) -> Result<Status> {
    let can_close = connection.supports_stream_close();
    let (sender, mut receiver) = open(connection);
    let feeding = async {
        feed(input, &sender, can_close).await?;
        std::future::pending().await
    };
    let printing = async {
        loop {
            match receiver.next().await.context(BROKEN)?.context(BROKEN)? {
                (STDOUT, data) => write(stdout, &data).await?,
                (STDERR, data) => write(stderr, &data).await?,
                (STATUS, data) => return serde_json::from_slice(&data).context(BROKEN),
                _ => {}
            }
        }
    };
    tokio::select! {
        failed = feeding => failed,
        status = printing => status,
    }
}

/// The exit code in the result of [`exec`], if the command has run.
pub(crate) fn exit_code(status: &Status) -> Option<u8> {
    if status.status.as_deref() == Some("Success") {
        return Some(0);
    }
    let causes = status.details.as_ref()?.causes.as_ref()?;
    let cause = causes.iter().find(|cause| cause.reason.as_deref() == Some("ExitCode"))?;
    cause.message.as_ref()?.parse().ok().filter(|code| *code != 0)
}

/// Relays a local connection to the one port of a port forwarding, until either side closes.
pub(crate) async fn forward(
    connection: Connection,
    local: impl AsyncRead + AsyncWrite,
) -> Result<()> {
    let (sender, mut receiver) = open(connection);
    let (mut from_local, mut to_local) = tokio::io::split(local);
    let answering = async {
        // Each channel begins with the number of the port.
        let mut header = 2;
        while let Some((channel, data)) = receiver.next().await? {
            if channel == PORT {
                write(&mut to_local, data.get(header..).unwrap_or_default()).await?;
                header = header.saturating_sub(data.len());
            }
        }
        Ok(())
    };
    tokio::select! {
        asked = send_all(&mut from_local, PORT, &sender) => Ok(asked?),
        answered = answering => answered,
    }
}

async fn feed(input: Input, sender: &mpsc::Sender<Vec<u8>>, can_close: bool) -> Result<()> {
    let mut reader: Reader = match input {
        Input::None => return Ok(()),
        Input::Open(bytes) => return Ok(send_all(&mut bytes.as_slice(), STDIN, sender).await?),
        Input::Terminal => Box::pin(tokio::io::stdin()),
        Input::File(reader) if can_close => reader,
        Input::File(_) => bail!(
            "cannot send the input to the pod, because the API server or a proxy before it does not support \
             v5.channel.k8s.io; connect without that proxy, or run the program on this machine"
        ),
    };
    send_all(&mut reader, STDIN, sender).await.context("cannot read the input")?;
    let end = if can_close { [CLOSE, STDIN] } else { [STDIN, END_OF_TRANSMISSION] };
    drop(sender.send(end.to_vec()).await);
    Ok(())
}

/// A closed connection is no error here: the receiver learns why it was closed.
async fn send_all(
    from: &mut (impl AsyncRead + Unpin),
    channel: u8,
    sender: &mpsc::Sender<Vec<u8>>,
) -> std::io::Result<()> {
    loop {
        let mut message = Vec::with_capacity(BUFFER);
        message.push(channel);
        if from.read_buf(&mut message).await? == 0 || sender.send(message).await.is_err() {
            return Ok(());
        }
    }
}

async fn write(to: &mut (impl AsyncWrite + Unpin), data: &[u8]) -> std::io::Result<()> {
    to.write_all(data).await?;
    to.flush().await
}

/// Dropping it closes the connection.
struct Receiver {
    messages: BoxStream<'static, Result<Message, tungstenite::Error>>,
    ping: Arc<Notify>,
    sending: JoinHandle<()>,
}

fn open(connection: Connection) -> (mpsc::Sender<Vec<u8>>, Receiver) {
    let (mut sink, messages) = connection.into_stream().split();
    let (sender, mut queue) = mpsc::channel::<Vec<u8>>(1);
    let ping = Arc::new(Notify::new());
    let ping_is_due = Arc::clone(&ping);
    let sending = tokio::spawn(async move {
        loop {
            let message = tokio::select! {
                biased;
                () = ping_is_due.notified() => Message::Ping(Bytes::new()),
                Some(data) = queue.recv() => Message::binary(data),
            };
            if sink.send(message).await.is_err() {
                return;
            }
        }
    });
    (sender, Receiver { messages: messages.boxed(), ping, sending })
}

impl Receiver {
    /// A channel and its next data, or `None` once the server has closed the connection.
    ///
    /// It pings only while it waits for the server. While a pager holds up the output, the server may have closed its
    /// socket already, and a ping would make it discard the rest.
    async fn next(&mut self) -> Result<Option<(u8, Bytes)>> {
        let mut unanswered = 0;
        while unanswered < MAX_UNANSWERED_PINGS {
            let Ok(message) = tokio::time::timeout(PING, self.messages.next()).await else {
                self.ping.notify_one();
                unanswered += 1;
                continue;
            };
            unanswered = 0;
            match message.transpose()? {
                None | Some(Message::Close(_)) => return Ok(None),
                Some(Message::Binary(data)) => {
                    if let [channel, _, ..] = *data {
                        return Ok(Some((channel, data.slice(1..))));
                    }
                }
                Some(_) => {}
            }
        }
        bail!("Kubernetes has not answered for 5 minutes")
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.sending.abort();
    }
}
