//! What the servers of `MinIO` and Azurite share: the child process, and plain HTTP requests to it.

use std::{
    io::{Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use aws_lc_rs::hmac;
use jiff::Timestamp;
use tempfile::TempDir;

use crate::{programs, waiting::TIMEOUT};

/// A server with its data in a folder of its own. Dropping it kills the process.
pub(crate) struct StoreProcess {
    pub(crate) address: SocketAddr,
    child: Child,
    _folder: TempDir,
}

/// The answer to a request.
#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    /// The headers, in lower case.
    pub head: String,
    pub body: String,
}

impl StoreProcess {
    /// `configure` gets the address and the folder. The process inherits only `PATH` and Go's tuning, so
    /// no proxy or credentials.
    pub(crate) fn start(
        program: &Path,
        configure: impl FnOnce(&mut Command, SocketAddr, &Path),
    ) -> Self {
        let [.., high, low] = std::process::id().to_be_bytes();
        let free = TcpListener::bind((Ipv4Addr::new(127, high, low, 251), 0));
        let (address, folder) = (free.unwrap().local_addr().unwrap(), tempfile::tempdir().unwrap());
        let mut command = Command::new(program);
        command.env_clear().env("HOME", folder.path()).current_dir(folder.path());
        for name in ["PATH", "GOMAXPROCS", "GOGC"] {
            command.envs(std::env::var_os(name).map(|value| (name, value)));
        }
        configure(&mut command, address, folder.path());
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
        Self { address, child, _folder: folder }
    }

    /// `request` is the method and the target. `None` if the server does not answer.
    pub(crate) fn ask(&self, request: &str, headers: &[String], body: &[u8]) -> Option<Reply> {
        let mut stream = TcpStream::connect_timeout(&self.address, TIMEOUT).ok()?;
        stream.set_read_timeout(Some(TIMEOUT)).ok()?;
        // With HTTP/1.0 the answer has no chunks, and ends with the connection.
        let own = format!(
            "{request} HTTP/1.0\r\nHost: {}\r\nContent-Length: {}",
            self.address,
            body.len()
        );
        let head = [&[own], headers].concat().join("\r\n");
        stream.write_all(&[head.as_bytes(), b"\r\n\r\n", body].concat()).ok()?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).ok()?;
        let answer = String::from_utf8_lossy(&answer);
        let (head, body) = answer.split_once("\r\n\r\n")?;
        let status = head.split(' ').nth(1)?.parse().ok()?;
        Some(Reply { status, head: head.to_lowercase(), body: body.to_owned() })
    }
}

impl Drop for StoreProcess {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

/// The path of a file in the cache. Panics if it is missing: a test that cannot run must not pass.
pub(crate) fn installed(file: &str, installer: &str) -> PathBuf {
    let path = programs::cache().join(file);
    assert!(
        path.is_file(),
        "{} is missing: run `{installer}` once, which installs it",
        path.display()
    );
    path
}

pub(crate) fn sign(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

#[expect(clippy::disallowed_methods, reason = "a server refuses a signature with another time")]
pub(crate) fn now() -> Timestamp {
    Timestamp::now()
}
