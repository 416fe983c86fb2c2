//! Measures how fast a database is rebuilt: `rebuild FOLDER [REVISIONS]`, each with a value of 1 kB. A third of them
//! is in the snapshot, the rest comes from the log.

use std::{env, error::Error, fs::File, path::Path, time::Instant};

use snapshot::{
    Database,
    build::{Builder, Change, Entry, Options, rebuild},
};

const PAGE_SIZE: u32 = 4096;
/// The number of keys. Each key is written again after this number of revisions.
const KEYS: u64 = 50_000;

fn main() -> Result<(), Box<dyn Error>> {
    let folder = env::args().nth(1).ok_or("name a folder with room for the databases")?;
    let revisions = env::args().nth(2).map_or(Ok(300_000), |text| text.parse())?;
    let [before, after] = ["before.db", "after.db"].map(|name| Path::new(&folder).join(name));
    let taken = revisions / 3;
    let start = Instant::now();
    let size = write(&before, taken)?;
    report("written", taken, size, start);
    for keep_revisions in [true, false] {
        let (start, options) = (Instant::now(), Options { keep_revisions });
        let database = Database::open(File::open(&before)?, size)?;
        let log = || (taken + 1..=revisions).map(|revision| Ok(Entry::Change(change(revision))));
        let rebuilt = rebuild(&database, log, revisions, options, new(&after)?)?;
        report("rebuilt", revisions, rebuilt.checked.size, start);
    }
    Ok(())
}

fn report(what: &str, revisions: u64, size: u64, start: Instant) {
    let seconds = start.elapsed().as_secs_f64();
    #[expect(clippy::cast_precision_loss, reason = "only shown")]
    let rate = revisions as f64 / seconds;
    println!("{what}: {revisions} revisions, {} MB, {seconds:.2} s, {rate:.0}/s", size / 1_000_000);
}

fn new(path: &Path) -> Result<File, Box<dyn Error>> {
    Ok(File::options().read(true).write(true).create(true).truncate(true).open(path)?)
}

/// A database with the revisions up to this one.
fn write(path: &Path, last: u64) -> Result<u64, Box<dyn Error>> {
    let mut builder = Builder::new(new(path)?, PAGE_SIZE)?;
    builder.bucket(b"key")?;
    for revision in 1..=last {
        let key = [&revision.to_be_bytes()[..], b"_", &[0; 8]].concat();
        builder.row(&key, &change(revision).value)?;
    }
    for name in ["lease", "meta"] {
        builder.bucket(name.as_bytes())?;
    }
    Ok(builder.finish()?.size)
}

/// A put of 1 kB.
fn change(revision: u64) -> Change {
    let (round, key) = ((revision - 1) / KEYS, (revision - 1) % KEYS);
    let mut value = Vec::with_capacity(1100);
    value.extend(format!("\n\x20/registry/pods/default/{key:09}").bytes());
    for (tag, number) in [(0x10, revision - round * KEYS), (0x18, revision), (0x20, round + 1)] {
        value.push(tag);
        varint(&mut value, number);
    }
    value.extend([0x2a, 0xe8, 0x07]);
    value.extend([revision.to_le_bytes(); 125].as_flattened());
    Change { revision, sub: 0, deletes: false, value: value.into() }
}

fn varint(into: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        into.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    into.push(number.to_le_bytes()[0]);
}
