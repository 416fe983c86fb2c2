//! What describes stored data. The first byte selects the parser.

use std::sync::{Arc, LazyLock};

use archive::Error;
use archive::choosing::compatibility;
use archive::deleting::log;
use archive::deleting::retention::{Fate, Policy};
use archive::formats::layout::ArchivePath;
use archive::formats::log::{RunId, RunInfo};
use archive::formats::manifest::Manifest;
use archive::formats::verification::Verification;
use archive::listing::catalogue;
use archive::stores::{Store, objects::Objects};
use archive_reader::{Reader, Rules, Scope, StoreSource};
use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().enable_time().build().unwrap());

pub(super) fn run(input: &[u8]) {
    match input.split_first() {
        Some((b'm', bytes)) => manifest(bytes),
        Some((b'v', bytes)) => verification(bytes),
        Some((b'r', bytes)) => RUNTIME.block_on(run_json(bytes)),
        Some((b'l', bytes)) => RUNTIME.block_on(listing(&String::from_utf8_lossy(bytes))),
        _ => {}
    }
}

fn manifest(bytes: &[u8]) {
    let Some(read) = valid(Manifest::from_bytes("it", bytes)) else { return };
    let again = Manifest::from_bytes("it", &read.to_bytes().unwrap()).unwrap();
    assert!(again == read || has_fractions(bytes), "{read:?} became {again:?}");
    let reads = |version| compatibility::check(version, &read.source).is_ok();
    assert!(!(reads("3.5.21") && reads("3.7.0")), "data skips a minor version");
    if let Ok(key) = read.archive().and_then(|archive| archive.object(read.id, &read.stored.object))
    {
        let segments: Vec<_> = key.as_str().split('/').collect();
        assert!(segments.len() == 7 && !segments.contains(&".."), "{key} is outside its backup");
    }
}

fn verification(bytes: &[u8]) {
    let Some(read) = valid(Verification::from_bytes("it", bytes)) else { return };
    let again = Verification::from_bytes("it", &read.to_bytes().unwrap()).unwrap();
    assert!(again == read || has_fractions(bytes), "{read:?} became {again:?}");
}

async fn run_json(bytes: &[u8]) {
    let (store, other, archive) = (Objects::memory(), Objects::memory(), archive());
    let run: RunId = "20261122T164906Z-00000001".parse().unwrap();
    let key = run.info(&archive).unwrap();
    store.put_if_absent(&key, Bytes::copy_from_slice(bytes), None).await.unwrap();
    let Some(read) = valid(RunInfo::read(&store, &archive, run).await) else { return };
    read.write(&other, &archive, None).await.unwrap();
    let again = RunInfo::read(&other, &archive, run).await.unwrap();
    assert!(again == read || has_fractions(bytes), "{read:?} became {again:?}");
}

/// Each line is an object of an archive: its name, and after a space its content. No object breaks the listing, and
/// retention keeps the newest backup.
async fn listing(text: &str) {
    let (store, archive) = (Objects::memory(), archive());
    for line in text.lines().take(16) {
        let (name, content) = line.split_once(' ').unwrap_or((line, "{}"));
        if let Ok(key) = format!("{}/{name}", archive.folder().unwrap()).parse() {
            store.put_if_absent(&key, content.to_owned().into(), None).await.unwrap();
        }
    }
    for listed in catalogue::list(&store, &archive).await.unwrap() {
        let committed = catalogue::read(&store, &archive, listed.id).await;
        assert!(!matches!(committed, Err(Error::NotFound(_))), "{} is only listed", listed.id);
    }
    let scope = Scope::new(Some(archive.namespace()), Some(archive.cluster()), Some(archive.uid()));
    let reader = Reader::new(StoreSource::new(Arc::new(store.clone()), "", scope));
    let inventory = reader.inventory().await.unwrap();
    let backups = &inventory.catalog.backups;
    let (now, one) = (Timestamp::MAX, Some(1));
    let policy = Policy { keep_hourly: one, keep_weekly: one, ..Policy::default() };
    let verdicts = inventory.decide(&Rules::new(policy, now)).verdicts;
    let newest = backups.iter().map(|backup| backup.id).max();
    assert!(verdicts.iter().all(|(_, it)| Some(it.id) != newest || it.fate == Fate::Keep));

    let bases: Vec<_> =
        backups.iter().map(|backup| log::Base { is_sound: true, ..backup.base(None) }).collect();
    let runs = archive::listing::log::list(&store, &archive).await.unwrap();
    assert!(log::holes(&runs, &bases).holes.iter().all(|hole| hole.first <= hole.last));
    let expired = log::expired(&runs, &bases, now, SignedDuration::from_hours(24));
    assert!(runs.last().is_none_or(|last| !expired.runs.contains(&last.id)));
    let until = archive::formats::log::tip(&runs).map_or(0, |tip| tip.piece.last);
    for base in &bases {
        let Ok(steps) = archive::formats::log::path(&runs, base.revision, until) else { continue };
        let end = steps.iter().fold(base.revision, |end, step| {
            assert!(step.piece.first - 1 <= end, "the path has a gap after revision {end}");
            step.piece.last
        });
        assert!(end >= until, "the path ends early");
    }
}

/// Callers retry other errors, but skip an object that is damaged or from a later version.
fn valid<T>(read: archive::Result<T>) -> Option<T> {
    match read {
        Ok(read) => Some(read),
        Err(Error::Damaged { .. } | Error::UnknownFormat { .. }) => None,
        Err(error) => panic!("not reported as damage: {error}"),
    }
}

/// `serde_json` may change the last digit of a floating-point number. Only unknown fields can have one.
fn has_fractions(json: &[u8]) -> bool {
    fn within(value: &Value) -> bool {
        match value {
            Value::Array(values) => values.iter().any(within),
            Value::Object(fields) => fields.values().any(within),
            other => other.is_f64(),
        }
    }
    within(&serde_json::from_slice(json).unwrap())
}

fn archive() -> ArchivePath {
    ArchivePath::new("shop", "kv", "1").unwrap()
}
