//! Refuses a data directory that is not this member's.
//!
//! A new PVC may get a volume that was used before. So the owner that the pod's annotation names is recorded in
//! `<data dir>.owner` while the data directory is still empty, and only data with that record is the member's own.
//!
//! | The volume has | and the pod | Result |
//! |---|---|---|
//! | anything | names no owner, as on the PVC of an earlier release | not checked |
//! | this owner's record | | accepted |
//! | no data | has not served | recorded, and accepted |
//! | no data | has served | left to the rule for lost data |
//! | data without a record | has served | accepted, because an earlier release of the guard records nothing |
//! | any other data | | refused |

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read, Write},
    path::{Path, PathBuf},
};

use anyhow::Context;
use api::init_protocol::data_owner::DataOwner;
use snapshot::Database;

use super::{annotations, config::Config};

/// A record has two names of at most 63 bytes, and a UID.
const MAX_RECORD_SIZE: u64 = 512;

/// How many characters of peer URLs a message has. The kubelet cuts a termination message off at 4096 bytes.
const MAX_URLS_LENGTH: usize = 400;

/// Returns the message for users if the data is somebody else's. Nothing is written in that case.
pub(crate) fn check(config: &Config) -> anyhow::Result<Option<String>> {
    let Some(text) = annotations::data_owner(&config.annotations) else { return Ok(None) };
    let Some(own) = DataOwner::parse(&text) else { return Ok(None) };
    let (data_dir, record) = (&config.data_dir, record_of(&config.data_dir));
    let unreadable = |path: &Path| format!("{} cannot be read; check the volume", path.display());
    let recorded = read(&record).with_context(|| unreadable(&record))?;
    let recorded = DataOwner::parse(recorded.trim_end());
    if recorded == Some(own) {
        return Ok(None);
    }
    let has_served = annotations::has_served(&config.annotations)?;
    if is_empty(data_dir).with_context(|| unreadable(data_dir))? {
        if !has_served {
            let failed = || format!("{} cannot be written; check the volume", record.display());
            write(&record, own).with_context(failed)?;
        }
        return Ok(None);
    }
    let whose = match recorded {
        Some(other) => describe_owner(other, own),
        None if has_served => return Ok(None),
        None => describe_data(data_dir),
    };
    Ok(Some(format!("etcd is not started, because the volume of {} holds {whose}", config.name)))
}

/// Beside the data directory, because a restore needs that to be empty.
fn record_of(data_dir: &Path) -> PathBuf {
    with_suffix(&data_dir.components().collect::<PathBuf>(), ".owner")
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Empty if there is no record, or only one for another user.
fn read(record: &Path) -> io::Result<String> {
    let file = match File::open(record) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {
            return Ok(String::new());
        }
        opened => opened?,
    };
    let mut bytes = Vec::new();
    file.take(MAX_RECORD_SIZE).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The record must be durable before etcd writes anything, or a power failure would make that data look foreign.
fn write(record: &Path, owner: DataOwner<'_>) -> io::Result<()> {
    let unfinished = with_suffix(record, ".unfinished");
    let mut file = File::create(&unfinished)?;
    writeln!(file, "{owner}")?;
    file.sync_all()?;
    fs::rename(&unfinished, record)?;
    let folder = record.parent().filter(|folder| !folder.as_os_str().is_empty());
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}

/// Anything counts as data, also without a write-ahead log: etcd would continue with a database that it finds.
fn is_empty(data_dir: &Path) -> io::Result<bool> {
    if !data_dir.try_exists()? {
        return Ok(true);
    }
    match fs::read_dir(data_dir) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        // etcd creates its directory for its own user only.
        Err(error)
            if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::NotADirectory) =>
        {
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

fn describe_owner(other: DataOwner<'_>, own: DataOwner<'_>) -> String {
    let DataOwner { namespace, member, cluster_uid } = other;
    if cluster_uid == own.cluster_uid {
        return format!("data of {member}, another member of this cluster");
    }
    format!("data of member {member} of another Cluster (namespace {namespace}, UID {cluster_uid})")
}

fn describe_data(data_dir: &Path) -> String {
    let urls = peer_urls(data_dir).unwrap_or_default().join(", ");
    if urls.is_empty() {
        return format!("data of unknown origin in {}", data_dir.display());
    }
    let shown: String = urls.chars().take(MAX_URLS_LENGTH).collect();
    let more = if shown.len() < urls.len() { "..." } else { "" };
    format!("data of an earlier etcd member, whose cluster had the peer URLs {shown}{more}")
}

fn peer_urls(data_dir: &Path) -> anyhow::Result<Vec<String>> {
    let file = File::open(data_dir.join("member").join("snap").join("db"))?;
    let database = Database::open(&file, file.metadata()?.len())?;
    let members = snapshot::members(&database)?;
    let mut urls: Vec<_> = members.into_iter().flat_map(|member| member.peer_urls).collect();
    urls.sort();
    Ok(urls)
}
