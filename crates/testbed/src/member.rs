//! One etcd process.

use std::{
    fs::File,
    net::{IpAddr, Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU8, Ordering},
    time::Instant,
};

use crate::{
    programs::Version,
    waiting::{DEADLINE, TIMEOUT},
};

static MEMBERS: AtomicU8 = AtomicU8::new(1);

/// The addresses of a member, chosen before its start.
#[derive(Debug, Clone)]
pub struct Place {
    pub name: String,
    pub client_url: String,
    /// The URL that the member announces to other members.
    pub peer_url: String,
    /// The URL on which the member listens for other members. It equals `peer_url`, unless a test puts a proxy between
    /// the members.
    pub peer_listener: String,
}

impl Place {
    pub fn new(name: &str) -> Self {
        // Process IDs of one test run are close together, so their two low bytes differ. The first of these bytes may
        // be 0, as in 127.0.0.1.
        let [.., high, low] = std::process::id().to_be_bytes();
        let number = MEMBERS.fetch_add(1, Ordering::Relaxed);
        let address = IpAddr::from(Ipv4Addr::new(127, high, low, number));
        let [client_url, peer_url] = free_urls(address);
        Self { name: name.to_owned(), client_url, peer_listener: peer_url.clone(), peer_url }
    }
}

/// Two free ports of an address, as URLs.
fn free_urls(address: IpAddr) -> [String; 2] {
    let listeners = [0, 0].map(|port| TcpListener::bind((address, port)).unwrap());
    listeners.map(|listener| format!("http://{}", listener.local_addr().unwrap()))
}

/// A running (or killed) etcd; dropping it kills the process and waits for its end.
pub struct Process {
    pub place: Place,
    version: Version,
    folder: PathBuf,
    flags: Vec<String>,
    verifies: bool,
    child: Option<Child>,
}

impl Process {
    /// Starts etcd with its data and log below `folder`.
    pub fn start(version: Version, place: &Place, folder: &Path, flags: &[&str]) -> Self {
        Self::begin(version, place, folder, flags, false)
    }

    /// Like [`Self::start`], with etcd's own consistency checks, which end it if its WAL and database disagree.
    pub fn start_verifying(version: Version, place: &Place, folder: &Path, flags: &[&str]) -> Self {
        Self::begin(version, place, folder, flags, true)
    }

    fn begin(
        version: Version,
        place: &Place,
        folder: &Path,
        flags: &[&str],
        verifies: bool,
    ) -> Self {
        let (place, flags) = (place.clone(), flags.iter().map(ToString::to_string).collect());
        let mut process =
            Self { place, version, folder: folder.to_owned(), flags, verifies, child: None };
        process.restart();
        process
    }

    /// Restarts etcd with its data. Kills the process first if it runs.
    pub fn restart(&mut self) {
        self.kill();
        let log = self.folder.join(format!("{}.log", self.place.name));
        let log = File::options().create(true).append(true).open(log).unwrap();
        let mut etcd = Command::new(self.version.program("etcd"));
        // nextest runs many tests on one disk. A killed etcd still loses nothing. Benchmarks must keep the default.
        if std::env::var_os("NEXTEST").is_some() {
            etcd.arg("--unsafe-no-fsync");
        }
        let child = etcd
            .args(["--name", &self.place.name])
            .arg("--data-dir")
            .arg(self.data_dir())
            .args(["--listen-client-urls", &self.place.client_url])
            .args(["--advertise-client-urls", &self.place.client_url])
            .args(["--listen-peer-urls", &self.place.peer_listener])
            .args(["--initial-advertise-peer-urls", &self.place.peer_url])
            // The cheapest password hash. The default makes each login slow on purpose.
            .arg("--bcrypt-cost=4")
            .args(&self.flags)
            .envs(self.verifies.then_some(("ETCD_VERIFY", "all")))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .unwrap();
        self.child = Some(child);
    }

    pub fn data_dir(&self) -> PathBuf {
        self.folder.join(&self.place.name)
    }

    /// The process ID; `None` after a kill.
    pub fn id(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sends SIGKILL and waits for the process to end.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    /// Sends a signal by name, `STOP` or `CONT`.
    pub fn signal(&self, name: &str) {
        let id = self.child.as_ref().expect("the member runs").id();
        send_signal(id, name);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Sends a signal by name to one process. After `STOP` it waits for all threads, which a busy machine stops one by one.
pub fn send_signal(id: u32, name: &str) {
    // The shell has `kill` built in. Small container images lack the program.
    let sent =
        Command::new("/bin/sh").arg("-c").arg(format!("kill -{name} {id}")).status().unwrap();
    assert!(sent.success(), "no process {id} to send SIG{name} to");
    let begun = Instant::now();
    while name == "STOP" && !is_stopped(id) {
        assert!(begun.elapsed() < TIMEOUT, "{DEADLINE}: process {id} does not stop");
        std::thread::yield_now();
    }
}

/// Whether all threads are stopped or have ended. A thread's state follows the command's name in `stat`.
fn is_stopped(id: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{id}/task")).into_iter().flatten().flatten();
    let mut stats = threads.filter_map(|it| std::fs::read_to_string(it.path().join("stat")).ok());
    stats.all(|stat| stat.rsplit(") ").next().is_some_and(|rest| rest.starts_with(['T', 'Z'])))
}

/// A line of `/proc/ID/status` in MiB, such as `VmRSS:`, or `VmHWM:` for the maximum since the start. `None` after the
/// end of the process.
pub fn memory(id: u32, line: &str) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    let kib = status.lines().find_map(|text| text.strip_prefix(line))?;
    let kib: f64 = kib.trim().strip_suffix(" kB")?.trim().parse().ok()?;
    Some(kib / 1024.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_has_memory() {
        assert!(memory(std::process::id(), "VmRSS:").unwrap() > 1.0);
        assert!(memory(std::process::id(), "VmNone:").is_none());
    }
}
