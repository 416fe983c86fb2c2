//! Holds a program at a fault point, so that a test can act in the middle of its work.

use testbed::within;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::{TcpListener, TcpStream},
};

/// The address that a program contacts at each fault point.
pub struct FaultPoints(TcpListener);

/// A program that waits at a fault point.
pub struct Held(TcpStream);

impl FaultPoints {
    pub async fn listen() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    /// The value of [`fault::VARIABLE`] for the program.
    pub fn address(&self) -> String {
        format!("tcp://{}", self.0.local_addr().unwrap())
    }

    /// Lets the program run until it first reaches this point. It stops at no later point.
    pub async fn hold_at(self, point: &str) -> Held {
        loop {
            let (stream, _) = within(point, self.0.accept()).await.unwrap();
            let (mut stream, mut line) = (BufReader::new(stream), String::new());
            stream.read_line(&mut line).await.unwrap();
            if line.split(' ').next() == Some(point) {
                return Held(stream.into_inner());
            }
        }
    }
}

impl Held {
    /// The program continues when the connection is closed without an answer.
    pub fn release(self) {
        drop(self.0);
    }
}
