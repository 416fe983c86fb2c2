//! Compares the keys of a cluster before and after a restore, with everything that etcd says of each: value,
//! create and mod revision, version, lease.

use std::collections::HashMap;

use anyhow::{Context, Result, ensure};
use etcd::{KeyValue, MemberClient};

/// Writes keys of every kind below `prefix`: written once, written several times, deleted, deleted and created
/// again.
pub async fn fill(client: &MemberClient, prefix: &str) -> Result<()> {
    let key = |number: u32| format!("{prefix}{number:04}").into_bytes();
    for number in 0..100_u32 {
        client.put(&key(number), &number.to_be_bytes()).await?;
    }
    for round in 0..3_u32 {
        client.put(&key(7), &round.to_be_bytes()).await?;
    }
    client.delete(&key(8)).await?;
    client.delete(&key(9)).await?;
    client.put(&key(9), b"again").await?;
    Ok(())
}

/// The keys that a backup at this revision has, if they have not changed since.
pub fn until_revision(keys: Vec<KeyValue>, revision: i64) -> Vec<KeyValue> {
    keys.into_iter().filter(|key| key.mod_revision <= revision).collect()
}

/// Checks that the keys are the same: none is missing, changed or new.
pub fn same(before: &[KeyValue], after: &[KeyValue]) -> Result<()> {
    unchanged(before, after)?;
    let were: HashMap<&[u8], &KeyValue> = by_key(before);
    let new = after.iter().find(|key| !were.contains_key(key.key.as_slice()));
    ensure!(new.is_none(), "there is a new key: {}", new.map_or_else(String::new, describe));
    Ok(())
}

/// Checks that no key is missing or changed. There may be new ones.
pub fn unchanged(before: &[KeyValue], after: &[KeyValue]) -> Result<()> {
    let are = by_key(after);
    for was in before {
        let is =
            are.get(was.key.as_slice()).with_context(|| format!("{} is gone", describe(was)))?;
        ensure!(was == *is, "{} became {}", describe(was), describe(is));
    }
    Ok(())
}

/// Checks that etcd knows the lease of each of these keys. At least one must have a lease.
pub async fn have_leases(client: &MemberClient, keys: &[KeyValue]) -> Result<()> {
    let leased: Vec<&KeyValue> = keys.iter().filter(|key| key.lease != 0).collect();
    ensure!(!leased.is_empty(), "no key has a lease");
    for key in leased {
        let granted = client.granted_ttl(key.lease).await?;
        ensure!(granted.is_some(), "the lease of {} is gone", describe(key));
    }
    Ok(())
}

fn by_key(keys: &[KeyValue]) -> HashMap<&[u8], &KeyValue> {
    keys.iter().map(|key| (key.key.as_slice(), key)).collect()
}

fn describe(key: &KeyValue) -> String {
    format!(
        "{} = {:?} (created at {}, changed at {}, version {}, lease {:x})",
        String::from_utf8_lossy(&key.key),
        String::from_utf8_lossy(&key.value),
        key.create_revision,
        key.mod_revision,
        key.version,
        key.lease
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> KeyValue {
        let value = b"red".to_vec();
        let key = name.as_bytes().to_vec();
        KeyValue { key, value, create_revision: 4, mod_revision: 6, version: 2, lease: 255 }
    }

    #[test]
    fn each_thing_that_etcd_says_of_a_key_counts() {
        let was = [key("fig"), key("plum")];
        same(&was, &was).unwrap();
        let changes: [fn(&mut KeyValue); 5] = [
            |key| key.value = b"blue".to_vec(),
            |key| key.create_revision = 5,
            |key| key.mod_revision = 7,
            |key| key.version = 1,
            |key| key.lease = 0,
        ];
        for change in changes {
            let mut is = was.clone();
            change(&mut is[1]);
            let error = unchanged(&was, &is).unwrap_err().to_string();
            assert!(error.starts_with("plum = ") && error.contains(" became plum = "), "{error}");
            same(&was, &is).unwrap_err();
        }
    }

    #[test]
    fn a_key_that_is_missing_and_one_too_many_are_named() {
        let error = unchanged(&[key("fig"), key("plum")], &[key("fig")]).unwrap_err().to_string();
        assert!(error.starts_with("plum = ") && error.ends_with(" is gone"), "{error}");
        let (few, many) = ([key("fig")], [key("fig"), key("plum")]);
        unchanged(&few, &many).unwrap();
        let error = same(&few, &many).unwrap_err().to_string();
        assert!(error.starts_with("there is a new key: plum = "), "{error}");
    }
}
