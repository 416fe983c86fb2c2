//! A real S3 server: `SeaweedFS`, with its data in a folder of its own.
//!
//! Signatures, `If-None-Match: *` and object lock are enforced as Amazon's are.

use std::{
    io::{BufRead, BufReader, Write},
    net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::PathBuf,
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU16, Ordering},
    time::Duration,
};

use tempfile::TempDir;

use crate::{member::send_signal, store_process::installed, waiting::until};

/// The version of `SeaweedFS` from conda-forge, and of the demo's image. Without micromamba, the tests compile the
/// later one in `tests/programs/seaweedfs`.
pub const VERSION: &str = "4.18";
pub const ACCESS_KEY: &str = "testbed";
pub const SECRET_KEY: &str = "testbed-secret";

/// The flags of every start: small, only S3, without telemetry.
pub const FLAGS: [&str; 7] = [
    "-s3",
    "-s3.iam=false",
    "-s3.port.iceberg=0",
    "-volume.max=60",
    "-master.volumeSizeLimitMB=256",
    "-master.telemetry=false",
    "-master.volumePreallocate=false",
];

/// The contents of the file for `-s3.config`, which gives [`ACCESS_KEY`] all permissions.
pub fn identities() -> String {
    format!(
        r#"{{"identities": [{{"name": "testbed", "actions": ["Admin", "Read", "Write", "List", "Tagging"],
            "credentials": [{{"accessKey": "{ACCESS_KEY}", "secretKey": "{SECRET_KEY}"}}]}}]}}"#
    )
}

/// The servers use ports below those that the system gives to outgoing connections.
const FIRST_PORT: u16 = 20_000;
const BLOCKS: u16 = 1200;
const PORTS: u16 = 10;
static SERVERS: AtomicU16 = AtomicU16::new(0);

/// A running (or killed) server; dropping it kills the process and waits for its end.
pub struct Server {
    address: IpAddr,
    /// The first port of the server. `SeaweedFS` names sockets in the folder for temporary files after its ports, so no
    /// other server on the machine may use the same ports. This listener reserves the block of ports.
    ports: TcpListener,
    folder: TempDir,
    child: Option<Child>,
}

impl Server {
    /// Starts a server and waits until it answers.
    pub async fn start() -> Self {
        let [.., high, low] = std::process::id().to_be_bytes();
        Self::start_on(Ipv4Addr::new(127, high, low, 250)).await
    }

    /// Starts a server on an address of this machine that pods can reach.
    // Generic because one release took an `Ipv4Addr` and the next an `IpAddr`.
    pub async fn start_on(address: impl Into<IpAddr>) -> Self {
        Self::start_in(address.into(), tempfile::tempdir().unwrap()).await
    }

    /// Starts a server with its data in memory, so that a measurement does not depend on this machine's disk.
    pub async fn start_in_memory() -> Self {
        let [.., high, low] = std::process::id().to_be_bytes();
        let folder = tempfile::tempdir_in("/dev/shm").unwrap();
        Self::start_in(Ipv4Addr::new(127, high, low, 250).into(), folder).await
    }

    async fn start_in(address: IpAddr, folder: TempDir) -> Self {
        std::fs::write(folder.path().join("identities.json"), identities()).unwrap();
        std::fs::create_dir(folder.path().join("data")).unwrap();
        let mut server = Self { address, ports: free_block(), folder, child: None };
        server.restart().await;
        server
    }

    /// Restarts the server with its data. Kills the process first if it runs.
    pub async fn restart(&mut self) {
        self.kill();
        let log = self.folder.path().join("log");
        let log = std::fs::File::options().create(true).append(true).open(log).unwrap();
        let [master, volume, filer, s3] = [1, 3, 5, 7].map(|offset| self.port(offset));
        let flag = |name: &str, value: &dyn std::fmt::Display| format!("-{name}={value}");
        let tuning = std::env::vars_os().filter(|(name, _)| name == "GOMAXPROCS" || name == "GOGC");
        let child = Command::new(installed("seaweedfs/weed", "cargo xtask test"))
            // The server reads variables as flags, and makes an administrator of `AWS_ACCESS_KEY_ID`.
            .env_clear()
            .envs(tuning)
            // Later versions would all listen on the same port. It is a variable because 4.18 refuses the flag.
            .env("S3_PORT_LANCE", "0")
            .args(["-logtostderr=true", "server"])
            .args(FLAGS)
            .args([flag("ip", &self.address), flag("ip.bind", &self.address)])
            .arg(flag("dir", &self.folder.path().join("data").display()))
            .arg(flag("s3.config", &self.folder.path().join("identities.json").display()))
            .args([flag("master.port", &master), flag("master.port.grpc", &(master + 1))])
            .args([flag("volume.port", &volume), flag("volume.port.grpc", &(volume + 1))])
            .args([flag("filer.port", &filer), flag("filer.port.grpc", &(filer + 1))])
            .args([flag("s3.port", &s3), flag("s3.port.grpc", &(s3 + 1))])
            // Without `peers=none`, the first write after each start waits five seconds.
            .args(["-master.peers=none", "-master.electionTimeout=1s"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .unwrap();
        self.child = Some(child);
        until("the S3 server answers", async || {
            self.ask(7, "GET /healthz").filter(|status| is_good(*status))
        })
        .await;
        // The server's parts connect a moment later. Only then can a bucket be created.
        self.create_bucket("ready").await;
    }

    /// `http://ADDRESS:PORT`.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.socket(7))
    }

    /// `ADDRESS:PORT` of the file server behind S3, which needs no credentials. It lists a folder such as
    /// `/buckets/NAME/` in JSON.
    pub fn files(&self) -> String {
        self.socket(5).to_string()
    }

    /// Creates an empty bucket if it does not exist.
    pub async fn create_bucket(&self, name: &str) {
        let make = format!("POST /buckets/{name}/");
        let is_there = |status: &u16| is_good(*status) || *status == 409;
        until("a bucket is made", async || self.ask(5, &make).filter(is_there)).await;
    }

    /// Whether there is such a bucket.
    pub fn has_bucket(&self, name: &str) -> bool {
        self.ask(5, &format!("GET /buckets/{name}/")).is_some_and(is_good)
    }

    /// Removes a bucket and its objects, as a person might by mistake.
    pub async fn remove_bucket(&self, name: &str) {
        let remove = format!("DELETE /buckets/{name}?recursive=true");
        until("a bucket is removed", async || {
            self.ask(5, &remove).filter(|status| is_good(*status))
        })
        .await;
    }

    /// The environment variables with the credentials for S3's tools.
    pub fn environment(&self) -> [(&'static str, &'static str); 4] {
        [
            ("AWS_ACCESS_KEY_ID", ACCESS_KEY),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY),
            ("AWS_REGION", "us-east-1"),
            // No metadata service answers here, and the tools would wait for the timeout.
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]
    }

    /// Sends SIGKILL and waits for the process to end.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    /// The process ID; `None` after a kill.
    pub fn id(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sends a signal by name, `STOP` or `CONT`.
    pub fn signal(&self, name: &str) {
        send_signal(self.child.as_ref().expect("the server runs").id(), name);
    }

    fn port(&self, offset: u16) -> u16 {
        self.ports.local_addr().unwrap().port() + offset
    }

    fn socket(&self, offset: u16) -> SocketAddr {
        (self.address, self.port(offset)).into()
    }

    /// The status of the response to one small request.
    fn ask(&self, offset: u16, request: &str) -> Option<u16> {
        let limit = Duration::from_secs(5);
        let mut stream = TcpStream::connect_timeout(&self.socket(offset), limit).ok()?;
        stream.set_read_timeout(Some(limit)).ok()?;
        let head = "HTTP/1.1\r\nHost: testbed\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
        stream.write_all(format!("{request} {head}").as_bytes()).ok()?;
        let mut answer = String::new();
        // 4.18 does not always close the connection.
        BufReader::new(stream).read_line(&mut answer).ok()?;
        answer.split_whitespace().nth(1)?.parse().ok()
    }
}

fn is_good(status: u16) -> bool {
    (200..300).contains(&status)
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        remove_sockets(self.port(0));
    }
}

/// Removes the sockets that a killed server has left for this block of ports. Returns false if one belongs to another
/// user, in which case no server can start on the block.
fn remove_sockets(block: u16) -> bool {
    let sockets = [
        ("master-grpc", 2),
        ("volume-grpc", 4),
        ("filer", 5),
        ("filer-grpc", 6),
        ("s3", 7),
        ("s3-grpc", 8),
    ];
    sockets.iter().all(|(part, offset)| {
        let socket = PathBuf::from(format!("/tmp/seaweedfs-{part}-{}.sock", block + offset));
        std::fs::remove_file(&socket).is_ok() || !socket.exists()
    })
}

/// Each test process begins with the block of ports for its ID, and tries the next ones if it is taken.
fn free_block() -> TcpListener {
    let [.., high, low] = std::process::id().to_be_bytes();
    let own = u16::from_be_bytes([high, low]);
    let mut blocks = (0..BLOCKS).map(|_| {
        let number = own.wrapping_add(SERVERS.fetch_add(1, Ordering::Relaxed)) % BLOCKS;
        FIRST_PORT + number * PORTS
    });
    let listening = blocks.find_map(|port| {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
        remove_sockets(port).then_some(listener)
    });
    listening.expect("a free block of ports")
}
