//! etcd's snapshot: the checker, the reader, the removal of alarms, and rebuilding or appending with a change log.
//!
//! ```text
//! piece size | target revision | options | change log, 61 bytes | database without its SHA-256
//! ```

use std::io::Write;

use sha2::{Digest, Sha256};
use snapshot::build::{self, Change, Entry, Options};
use snapshot::{Checked, Checker, Contents, Database, Error, FileReader, Flaw, Record};

pub(super) fn run(input: &[u8]) {
    let Some((&[piece, target, options, ref log @ ..], database)) = input.split_first_chunk::<64>()
    else {
        return;
    };
    let bytes = sealed(database);
    let checked = check(&bytes, usize::from(piece) * 17 + 1);
    let at_once = check(&bytes, bytes.len());
    assert_eq!(checked.as_ref().ok(), at_once.as_ref().ok(), "the size of the pieces matters");
    read_as_file(&bytes, at_once.as_ref().ok());
    let Ok(database) = open(&bytes) else {
        return assert!(checked.is_err(), "only the reader refuses the meta pages");
    };
    remove_alarms(&database, &bytes);
    match (checked, database.contents()) {
        (Ok(checked), Ok(read)) => {
            // The checker counts keys by their versions, and the structure does not show a changed version.
            let found = Contents { live_keys: read.live_keys, ..checked.contents };
            assert_eq!(found, read, "checker and reader disagree");
            let status = database.status().unwrap();
            let records = live(&database);
            let keys = records.iter().filter(|it| !it.key.is_empty()).count();
            assert_eq!(u64::try_from(keys).ok(), read.live_keys);
            assert_eq!(u64::try_from(records.len()), Ok(status.live_keys));
            let target = (read.revision + u64::from(target % 8)).saturating_sub(3);
            let first = read.revision + 1 - u64::from(options >> 1 & 1);
            let options = Options { keep_revisions: options & 1 == 1 };
            rebuild(&bytes, &changes(log, first), target, options);
        }
        // The reader checks whole keys and values, and the checker only numbers.
        (Ok(_), Err(error)) => assert!(
            is_order(&error)
                || matches!(error, Error::Entry { .. } | Error::Page { flaw: Flaw::Record(_), .. }),
            "only the reader refuses: {error}"
        ),
        // The reader needs only one meta page, and ignores what follows the database. It orders keys as bytes, and the
        // checker orders them as revisions.
        (Err(error), Ok(_)) => assert!(
            is_order(&error)
                || matches!(
                    error,
                    Error::Meta { .. } | Error::Size { .. } | Error::Misplaced { .. }
                ),
            "only the checker refuses: {error}"
        ),
        (Err(_), Err(_)) => {}
    }
}

/// In an inline bucket, keys out of order are a flaw of the bucket.
fn is_order(error: &Error) -> bool {
    matches!(error, Error::Page { flaw: Flaw::Order(_) | Flaw::Bucket(_), .. })
}

/// Corrects the checksums of the meta pages and appends the SHA-256. Otherwise nearly every input would fail on them.
fn sealed(database: &[u8]) -> Vec<u8> {
    let mut bytes = database.to_vec();
    let page_size = bytes.get(24..28).map_or(0, |it| u32::from_le_bytes(it.try_into().unwrap()));
    for page in [0, usize::try_from(page_size).unwrap()] {
        if let Some(meta) = bytes.get_mut(page + 16..page + 80) {
            let fnv1a = meta[..56].iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, &byte| {
                (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
            });
            meta[56..].copy_from_slice(&fnv1a.to_le_bytes());
        }
    }
    let digest = Sha256::digest(&bytes);
    bytes.extend_from_slice(&digest);
    bytes
}

fn check(bytes: &[u8], piece: usize) -> Result<Checked, Error> {
    let mut checker = Checker::new();
    bytes.chunks(piece).try_for_each(|piece| checker.push(piece))?;
    assert!(checker.memory() < bytes.len() * 64 + (8 << 20), "the checker needs too much memory");
    checker.finish()
}

/// A good snapshot stays the same as a file, with or without its digest.
fn read_as_file(bytes: &[u8], checked: Option<&Checked>) {
    for file in [bytes, &bytes[..bytes.len() - 32]] {
        let found = FileReader::open(file).and_then(FileReader::check).ok();
        assert!(checked.is_none() || found.as_ref().map(|it| &it.checked) == checked);
        for transaction in [snapshot::Transaction::Newest, snapshot::Transaction::Previous] {
            drop(FileReader::recover(file, transaction).and_then(FileReader::check));
        }
    }
}

fn open(bytes: &[u8]) -> Result<Database<&[u8]>, Error> {
    Database::open(bytes, bytes.len().try_into().unwrap())
}

fn live<S: snapshot::ReadAt>(database: &Database<S>) -> Vec<Record> {
    let mut records = Vec::new();
    database.live(|record| records.push(record)).unwrap();
    records
}

/// The patch removes the chosen alarms and changes no key.
fn remove_alarms(database: &Database<&[u8]>, bytes: &[u8]) {
    let is_over = |alarm: &snapshot::Alarm| alarm.kind == snapshot::AlarmKind::NoSpace;
    let Ok(Some(patch)) = database.without_alarms(is_over) else { return };
    let mut patched = bytes.to_vec();
    patched[patch.offset.try_into().unwrap()..][..patch.bytes.len()].copy_from_slice(&patch.bytes);
    if database.contents().is_ok() {
        let (patched, mut left) = (open(&patched).unwrap(), database.alarms().unwrap());
        left.retain(|alarm| !is_over(alarm));
        assert_eq!(patched.alarms().unwrap(), left);
        assert_eq!(live(&patched), live(database));
    }
}

/// Each row begins with a byte: its length, whether it deletes, and whether the next row has the same revision.
fn changes(mut log: &[u8], first: u64) -> Vec<Change> {
    let (mut changes, mut revision, mut sub) = (Vec::new(), first, 0);
    while let Some((&head @ 1.., rest)) = log.split_first()
        && let Some((value, rest)) = rest.split_at_checked(usize::from(head & 0x3f))
    {
        changes.push(Change {
            revision,
            sub,
            deletes: head & 0x40 != 0,
            value: value.to_vec().into(),
        });
        (revision, sub) = if head & 0x80 == 0 { (revision + 1, 0) } else { (revision, sub + 1) };
        log = rest;
    }
    changes
}

/// A rebuilt or continued database has the keys that replaying all records up to the target gives.
fn rebuild(bytes: &[u8], log: &[Change], target: u64, options: Options) {
    let database = &open(bytes).unwrap();
    let file = tempfile::tempfile().unwrap();
    let entries = || log.iter().cloned().map(|change| Ok(Entry::Change(change)));
    let Ok(rebuilt) = build::rebuild(database, entries, target, options, file.try_clone().unwrap())
    else {
        return;
    };
    let (mut records, last) = (Vec::new(), database.contents().unwrap().revision);
    database.records(|record| records.push(record)).unwrap();
    let later = log.iter().filter(|change| (last + 1..=target).contains(&change.revision));
    records.extend(later.map(|change| change.record().unwrap()));
    let mut expected: Vec<Record> = Vec::new();
    for record in records.into_iter().filter(|record| record.mod_revision <= target) {
        expected.retain(|earlier| earlier.key != record.key);
        expected.extend(Some(record).filter(|record| !record.is_deletion));
    }
    assert_eq!(live(&Database::open(file, rebuilt.checked.size).unwrap()), expected);

    let mut own = tempfile::tempfile().unwrap();
    own.write_all(bytes).unwrap();
    if let Ok(Some(appended)) =
        build::append(database, entries, target, u64::MAX, own.try_clone().unwrap())
    {
        assert_eq!(live(&Database::open(own, appended.size).unwrap()), expected);
    }
}
