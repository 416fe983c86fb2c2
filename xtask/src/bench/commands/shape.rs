//! The table: the shapes of the data, and the commands that are timed on each.

use clap::ValueEnum;

/// Keys in one transaction. etcd allows 128, and 1.5 MiB.
pub(super) const BATCH: u32 = 25;
/// All keys begin with it.
pub(super) const ROOT: &str = "/shop/";

/// An etcd and its archive.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub keys: u32,
    pub key_bytes: usize,
    pub value_bytes: u32,
    /// Whether values are random bytes. Otherwise they compress to about a quarter, as Kubernetes' objects do.
    pub is_random: bool,
    pub prefixes: u32,
    pub leases: u32,
    pub users: u32,
    pub backups: u32,
    /// Of the change log. Without any, there is none.
    pub revisions: u32,
    pub pieces: u32,
    pub runs: u32,
    /// The delay of each request to the bucket. Without one, the store is a folder.
    pub latency_ms: Option<u32>,
    /// Whether commands go through the plugin.
    pub is_on_kubernetes: bool,
}

const SMALL: Shape = Shape {
    keys: 1_000,
    key_bytes: 0,
    value_bytes: 900,
    is_random: false,
    prefixes: 10,
    leases: 0,
    users: 0,
    backups: 1,
    revisions: 0,
    pieces: 0,
    runs: 1,
    latency_ms: None,
    is_on_kubernetes: false,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Job {
    Once,
    Restore,
    Fetch,
    Drill,
    Import,
    Verify,
    Copy,
    List,
    Prune,
    Show,
    Keys,
    Get,
    Usage,
    Users,
    Diff,
    History,
    Summary,
    /// The history page, until it has counted all changes.
    Page,
    /// `put-back` without `--yes`, with each prefix on its command line.
    Preview,
    /// `put-back --revert` of the deletion of all keys.
    Revert,
    /// From the deletion of all keys until `follow` has stored the next write.
    NextWrite,
    /// The slowest answer to a probe while `serve --standalone` starts.
    Probe,
}

pub(super) struct Axis {
    pub name: &'static str,
    pub usual: Shape,
    /// The number that is multiplied by ten.
    pub size: fn(&mut Shape) -> &mut u32,
    /// In this order, because the last ones change etcd or the store.
    pub jobs: &'static [Job],
}

pub(super) const AXES: [Axis; 14] = {
    use Job::{
        Copy, Diff, Drill, Fetch, Get, History, Import, Keys, List, NextWrite, Once, Page, Preview,
        Probe, Prune, Restore, Revert, Show, Summary, Usage, Users, Verify,
    };
    const OF_BYTES: &[Job] = &[Once, Restore, Fetch, Drill, Import, Verify, Keys, Preview];
    const OF_LOG: &[Job] =
        &[Restore, Fetch, Verify, List, Prune, Show, Get, Diff, History, Summary, Page, Probe];
    const OF_BUCKET: &[Job] = &[Restore, Verify, Copy, List, Prune, Probe];
    const LOGGED: Shape = Shape { revisions: 30_000, pieces: 100, ..SMALL };
    [
        Axis {
            name: "keys",
            usual: Shape { keys: 50_000, value_bytes: 200, ..SMALL },
            size: |it| &mut it.keys,
            jobs: &[Once, Restore, Keys, Get, Usage, Diff, History, Summary, Preview],
        },
        Axis {
            name: "deletions",
            usual: Shape { keys: 10_000, ..SMALL },
            size: |it| &mut it.keys,
            jobs: &[Revert],
        },
        Axis {
            name: "long-keys",
            usual: Shape { keys: 20_000, key_bytes: 200, value_bytes: 10, ..SMALL },
            size: |it| &mut it.keys,
            jobs: &[NextWrite],
        },
        Axis {
            name: "bytes",
            usual: Shape { keys: 20_000, value_bytes: 3_000, latency_ms: Some(0), ..SMALL },
            size: |it| &mut it.value_bytes,
            jobs: OF_BYTES,
        },
        Axis {
            name: "random-bytes",
            usual: Shape { keys: 20_000, value_bytes: 3_000, is_random: true, ..SMALL },
            size: |it| &mut it.value_bytes,
            jobs: OF_BYTES,
        },
        Axis { name: "revisions", usual: LOGGED, size: |it| &mut it.revisions, jobs: OF_LOG },
        Axis {
            name: "pieces",
            usual: Shape { pieces: 300, ..LOGGED },
            size: |it| &mut it.pieces,
            jobs: OF_LOG,
        },
        Axis {
            name: "runs",
            usual: Shape { pieces: 3_000, runs: 300, backups: 30, ..LOGGED },
            size: |it| &mut it.runs,
            jobs: OF_LOG,
        },
        Axis {
            name: "backups",
            usual: Shape { keys: 100, backups: 30, latency_ms: Some(30), ..SMALL },
            size: |it| &mut it.backups,
            jobs: OF_BUCKET,
        },
        Axis {
            name: "latency",
            usual: Shape {
                revisions: 3_000,
                pieces: 300,
                runs: 30,
                backups: 5,
                latency_ms: Some(3),
                ..SMALL
            },
            size: |it| it.latency_ms.get_or_insert_default(),
            jobs: &[Restore, Verify, Copy, List, Prune, Get, Summary, Probe],
        },
        Axis {
            name: "prefixes",
            usual: Shape { keys: 100_000, value_bytes: 100, prefixes: 2_000, ..SMALL },
            size: |it| &mut it.prefixes,
            jobs: &[Usage, Summary, Preview],
        },
        Axis {
            name: "leases",
            usual: Shape { keys: 20_000, leases: 2_000, ..SMALL },
            size: |it| &mut it.leases,
            jobs: &[Once, Restore, Preview],
        },
        Axis {
            name: "users",
            usual: Shape { users: 25, ..SMALL },
            size: |it| &mut it.users,
            jobs: &[Once, Restore, Users],
        },
        Axis {
            name: "plugin",
            usual: Shape { keys: 30_000, is_on_kubernetes: true, ..SMALL },
            size: |it| &mut it.keys,
            jobs: &[Keys, Get, Usage, Diff, History, Summary, Preview, Once, Drill],
        },
    ]
};

impl Shape {
    pub fn prefix(number: u32) -> String {
        format!("{ROOT}{number}/")
    }

    /// The keys are not written in their order, so that they must be sorted.
    pub fn key(&self, number: u32) -> String {
        format!("{}{number:0width$}", Self::prefix(number % self.prefixes), width = self.key_bytes)
    }
}

/// Cuts values from random bytes, which is fast without optimization. gzip looks back only 32 KiB.
pub(super) struct Values {
    bytes: Vec<u8>,
    length: usize,
    random: fastrand::Rng,
}

impl Values {
    pub fn new(shape: &Shape) -> Self {
        let (mut bytes, mut random) = (vec![0; 8 << 20], fastrand::Rng::with_seed(1));
        random.fill(&mut bytes);
        for (line, text) in bytes
            .chunks_mut(96)
            .filter(|_| !shape.is_random)
            .map(|it| it.split_at_mut(it.len() / 4))
        {
            for byte in line {
                *byte = b'0' + *byte % 64;
            }
            text.iter_mut().zip(br#"","imagePullPolicy":"IfNotPresent","terminationGracePeriodSeconds":30,"id":""#).for_each(|(byte, it)| *byte = *it);
        }
        Self { bytes, length: shape.value_bytes.try_into().unwrap_or_default(), random }
    }

    pub fn next(&mut self) -> Vec<u8> {
        let start = self.random.usize(..self.bytes.len() - self.length);
        self.bytes.get(start..start + self.length).unwrap_or_default().to_vec()
    }
}
