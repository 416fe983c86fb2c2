//! Measures `export` beside `list`, in a folder with many backups.

use std::fs::{self, File, FileTimes};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, UNIX_EPOCH};

use ::tests::command::{command, run};
use ::tests::localkube::workspace;
use anyhow::{Context, Result, ensure};
use archive::base::digest::Digest;
use archive::formats::manifest::Manifest;
use encryption::Keys;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Map, Value, json};
use testbed::{cluster::Cluster, programs::Version};
use tokio::process::Command;

use crate::bench::figure::{Figure, kib};
use crate::bench::{data, programs::Programs};
use crate::cluster::escrow::Escrow;
use crate::servers;

const LIMIT: Duration = Duration::from_mins(5);
const STORE: &str = "store";
const KEY: &str = "key.txt";
const DATABASE: &str = "data.db.gz.age";

pub(super) async fn measure(programs: &Programs, backups: u32, runs: u8) -> Result<Vec<Figure>> {
    // Not below /tmp, which may be in memory.
    let temporary = tempfile::tempdir_in(workspace().join("target"))?;
    let folder = temporary.path();
    let escrow = Escrow::generate()?;
    let manifest = Box::pin(back_up(programs, folder, &escrow)).await?;
    let keys = Keys::read(&folder.join(KEY))?;
    let newest = folder.join(STORE).join(backup_folder(&manifest, manifest.id.start())?);
    for hours in 1..backups {
        backdate(&folder.join(STORE), &manifest, &keys, hours)?;
    }

    // All backups link to this file, so its access time shows whether any database was read.
    let database = newest.join(DATABASE);
    File::open(&database)?.set_times(FileTimes::new().set_accessed(UNIX_EPOCH))?;
    let key_id = keys.current().context("the key file is empty")?.to_string();
    let (mut exports, mut lists) = (Vec::new(), Vec::new());
    for _ in 0..runs {
        lists.push(timed(&mut sidecar(programs, folder, "list")).await?);
        let mut export = sidecar(programs, folder, "export");
        export.args(["--key-id", &key_id, "--escrow-key"]).arg(escrow.file());
        exports.push(timed(&mut export).await?);
    }
    let read = read_bytes(&database)?;
    fs::read(&database)?;
    ensure!(read_bytes(&database)? > 0, "the file system does not record access times");

    let ratios = exports.iter().zip(&lists).map(|(export, list)| export / list).collect();
    let milliseconds = |all: &[f64]| all.iter().map(|seconds| seconds * 1000.0).collect();
    Ok(vec![
        Figure::new("export", "ms", None, milliseconds(&exports))
            .beside("list", milliseconds(&lists)),
        Figure::new("  relative to list", "×", Some(2.0), ratios),
        Figure::new("  database that it reads", "KiB", Some(0.0), vec![kib(read)]),
    ])
}

fn sidecar(programs: &Programs, folder: &Path, what: &str) -> Command {
    let mut sidecar = command(&programs.sidecar);
    sidecar.args([what, "--namespace=shop", "--cluster=kv", "--store"]).arg(folder.join(STORE));
    sidecar.current_dir(folder).envs(programs.environment.clone());
    sidecar
}

async fn timed(program: &mut Command) -> Result<f64> {
    let start = Instant::now();
    run(program, LIMIT).await?;
    Ok(start.elapsed().as_secs_f64())
}

/// The size of the file if anybody has read from it, and otherwise zero.
fn read_bytes(file: &Path) -> Result<u64> {
    let metadata = file.metadata()?;
    Ok(if metadata.accessed()? == UNIX_EPOCH { 0 } else { metadata.len() })
}

/// Takes a backup of a real etcd, with a spec attached as the operator's sidecar does it.
async fn back_up(programs: &Programs, folder: &Path, escrow: &Escrow) -> Result<Manifest> {
    let etcd = servers::started(Box::pin(Cluster::start(Version::V3_6, 1))).await?;
    let url = &etcd.members.first().context("no member")?.place.client_url;
    Box::pin(data::fill(url, 1_000_000)).await?;
    let policy = json!({"pv": {"volumeSizeInMB": 1024}, "encryption": {"escrow": [escrow.public]}});
    fs::write(folder.join("spec.json"), json!({"size": 3, "backup": policy}).to_string())?;
    fs::write(folder.join(KEY), Keys::generate())?;
    fs::create_dir(folder.join(STORE))?;
    let mut once = sidecar(programs, folder, "once");
    once.args(["--json", "--endpoints", url, "--key-file", KEY, "--escrow", &escrow.public]);
    once.arg("--uid=lost")
        .arg(format!("--attach={}=spec.json", api::sidecar_protocol::attachments::SPEC));
    Ok(serde_json::from_str(&run(&mut once, LIMIT).await?)?)
}

/// The folder of the backup that has begun at this time, from the root of the store.
fn backup_folder(manifest: &Manifest, start: Timestamp) -> Result<PathBuf> {
    Ok(manifest.archive()?.backup(start)?.as_str().into())
}

/// Adds an earlier backup with the same files and a signed manifest. Real ones would take a second each.
fn backdate(store: &Path, manifest: &Manifest, keys: &Keys, hours: u32) -> Result<()> {
    let start = manifest.id.start() - SignedDuration::from_hours(hours.into());
    let earlier = backup_folder(manifest, start)?;
    fs::create_dir(store.join(&earlier))?;
    for file in fs::read_dir(store.join(backup_folder(manifest, manifest.id.start())?))? {
        let file = file?;
        let path = earlier.join(file.file_name());
        if !file.file_name().to_string_lossy().starts_with("manifest-") {
            fs::hard_link(file.path(), store.join(path))?;
            continue;
        }
        let mut fields: Map<String, Value> = serde_json::from_slice(&fs::read(file.path())?)?;
        let id = format!("{:016x}-{}", manifest.revision, start.strftime("%Y%m%dT%H%M%SZ"));
        fields.insert("id".to_owned(), json!(id));
        fields.extend(["started", "finished"].map(|name| (name.to_owned(), json!(start))));
        fields.remove("mac");
        let text = serde_json::to_string_pretty(&fields)?;
        let signed = format!("{},\n", text.trim_end_matches('}').trim_end());
        let name = path.to_string_lossy();
        let mac = keys.current().and_then(|key| keys.sign(key, &name, signed.as_bytes()));
        let mac = Digest::from(mac.context("the key file is empty")?);
        fs::write(store.join(&path), format!("{signed}  \"mac\": \"{mac}\"\n}}\n"))?;
    }
    Ok(())
}
