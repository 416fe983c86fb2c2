//! Makes a database the beginning of a new cluster, as `etcdutl snapshot restore` does for etcd 3.5 to 3.7.
//!
//! ```text
//! member/snap/db          the database, with the new members
//! member/snap/1-N.snap    raft's snapshot at index N, after the entries that add the members
//! member/wal/0-0.wal      these entries, and a record of the snapshot
//! ```
//!
//! Raft's log begins after the snapshot, so each member that joins later gets the whole database from the leader.
//! Sources: etcd's `etcdutl/snapshot/v3_snapshot.go` and `server/etcdserver/api/membership`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
};

use serde_json::{Value, json};
use sha1::{Digest as _, Sha1};

use super::{
    appender::Appender,
    bump::continue_at,
    error::Result,
    merge::META,
    raft::{self, TERM},
};
use crate::database::Database;

const MEMBERS: &[u8] = b"members";
const REMOVED: &[u8] = b"members_removed";

/// The members of a cluster that begins with restored data, as one of them sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewCluster {
    /// The ID of the member that gets the data directory.
    own: u64,
    /// By ID.
    members: BTreeMap<u64, Founder>,
    /// The index of raft's snapshot.
    index: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Founder {
    name: String,
    peer_urls: BTreeSet<String>,
}

impl NewCluster {
    /// The size of the first WAL file. It has zeros behind its records.
    pub const WAL_SIZE: u64 = 64_000_000;

    /// `members` has the peer URLs of each name, and `token` is etcd's `--initial-cluster-token`. `None` if `name` is
    /// not a member, or if two members have the same URLs.
    pub fn new(
        name: &str,
        members: &BTreeMap<String, BTreeSet<String>>,
        token: &str,
    ) -> Option<Self> {
        let id = |urls: &BTreeSet<String>| id_of(urls.iter().map(String::as_str).chain([token]));
        let founders = members.iter().map(|(name, urls)| {
            (id(urls), Founder { name: name.clone(), peer_urls: urls.clone() })
        });
        // Each member is added by one entry.
        let index = u64::try_from(members.len()).ok()?;
        let cluster = Self { own: id(members.get(name)?), members: founders.collect(), index };
        (cluster.members.len() == members.len()).then_some(cluster)
    }

    /// Lets raft's log continue after `index`, unless the entries that add the members go beyond it. All members need the
    /// same index, and etcdutl cannot set it.
    #[must_use]
    pub fn with_raft_index(self, index: u64) -> Self {
        Self { index: self.index.max(index), ..self }
    }

    /// Replaces the members and raft's position in a database, and cuts off its trailing digest. With `revision`, which
    /// must be higher than any in the database, etcd continues there and compacts all earlier ones. The caller syncs the
    /// file.
    pub fn adopt(&self, file: &File, revision: Option<u64>) -> Result<()> {
        let old = Database::open(file, file.metadata()?.len())?;
        let mut new = Appender::new(&old, file.try_clone()?)?;
        new.clear(MEMBERS);
        new.clear(REMOVED);
        for (id, member) in &self.members {
            new.put(MEMBERS, format!("{id:x}").as_bytes(), member.json(*id).as_bytes());
        }
        // With the old index, etcd would skip that many entries of the new log.
        new.put(META, b"consistent_index", &self.index.to_be_bytes());
        new.put(META, b"term", &TERM.to_be_bytes());
        if let Some(revision) = revision {
            continue_at(&mut new, revision)?;
        }
        new.finish().map(drop)
    }

    /// The cluster ID.
    pub fn id(&self) -> u64 {
        id_of(self.members.keys().map(|id| id.to_be_bytes()))
    }

    /// The IDs of its members.
    pub fn member_ids(&self) -> BTreeSet<u64> {
        self.members.keys().copied().collect()
    }

    /// The name and the records of the file in `member/wal`.
    pub fn wal(&self) -> (String, Vec<u8>) {
        let members = self.members.iter().map(|(id, member)| (*id, member.json(*id))).collect();
        (format!("{:016x}-{:016x}.wal", 0, 0), raft::wal(self.own, self.id(), &members, self.index))
    }

    /// The name and the content of the file in `member/snap`.
    pub fn snap(&self) -> (String, Vec<u8>) {
        let voters: Vec<_> = self.members.keys().copied().collect();
        let name = format!("{TERM:016x}-{:016x}.snap", self.index);
        (name, raft::snap(&voters, self.index, self.v2_store().to_string().as_bytes()))
    }

    /// etcd 3.5 takes its members from here. 3.6 only parses it, and 3.7 does not read it.
    fn v2_store(&self) -> Value {
        let members = self.members.iter().map(|(id, member)| {
            let path = format!("/0/members/{id:x}");
            let file = |name: &str, field: String| {
                json!({"Path": format!("{path}/{name}"), "Value": format!("{{{field}}}"), "Children": null})
            };
            let files = json!({
                "raftAttributes": file("raftAttributes", member.urls_field()),
                "attributes": file("attributes", member.name_field()),
            });
            (format!("{id:x}"), folder(&path, &files))
        });
        let members = folder("/0/members", &members.collect());
        let top =
            json!({"0": folder("/0", &json!({"members": members})), "1": folder("/1", &json!({}))});
        json!({"Root": folder("/", &top), "CurrentIndex": self.members.len(), "CurrentVersion": 2})
    }
}

impl Founder {
    /// The fields have the same order as in etcd.
    fn json(&self, id: u64) -> String {
        format!(r#"{{"id":{id},{},{}}}"#, self.urls_field(), self.name_field())
    }

    fn urls_field(&self) -> String {
        format!(r#""peerURLs":{}"#, as_go_writes(&json!(self.peer_urls)))
    }

    fn name_field(&self) -> String {
        format!(r#""name":{}"#, as_go_writes(&json!(self.name)))
    }
}

fn folder(path: &str, children: &Value) -> Value {
    json!({"Path": path, "Value": "", "Children": children})
}

/// Go's `encoding/json` escapes five more characters.
fn as_go_writes(value: &Value) -> String {
    let escape = |text: String, it: char| text.replace(it, &format!("\\u{:04x}", u32::from(it)));
    ['<', '>', '&', '\u{2028}', '\u{2029}'].into_iter().fold(value.to_string(), escape)
}

/// The first eight bytes of the SHA-1 of all parts.
fn id_of(parts: impl Iterator<Item = impl AsRef<[u8]>>) -> u64 {
    let hash = parts.fold(Sha1::new(), Sha1::chain_update).finalize();
    hash.first_chunk().copied().map_or(0, u64::from_be_bytes)
}
