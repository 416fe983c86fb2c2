use std::collections::BTreeMap;
use std::sync::Arc;

use encryption::Keys;
use jiff::SignedDuration;

use super::*;
use crate::deleting::abandoned;
use crate::fixture;
use crate::formats::attachments::Name;
use crate::formats::keyed::Keyed;
use crate::stores::objects::Objects;
use crate::writing::attempt::Attempt;

fn new_keys() -> Keys {
    Keys::parse("the key file", Keys::generate().as_bytes()).unwrap()
}

fn files(all: &[(&str, &[u8])]) -> Files {
    let mut files = Files::default();
    for (name, content) in all {
        files.insert(name.parse().unwrap(), Bytes::copy_from_slice(content));
    }
    files
}

/// Stores the files in a backup that is not committed.
async fn attach(files: &Files, keys: &Keys) -> Result<(Keyed, Manifest)> {
    let store = Keyed::new(Arc::new(Objects::memory()), keys.clone());
    let time = fixture::at("10:00:00");
    let attempt = Attempt::begin(Arc::new(store.clone()), fixture::archive(), time).await?;
    let mut manifest = fixture::manifest(7, &time.to_string());
    attempt.attach(&mut manifest, files).await?;
    Ok((store, manifest))
}

#[tokio::test]
async fn files_come_back_with_the_key_and_only_with_it() {
    let long = format!("{}/{}", "a".repeat(50), "b".repeat(49));
    let mut all = files(&[("etcd/ca.key", b"plum"), ("empty", b""), (&long, &[0; 512])]);
    all.leave_out(&"token".parse().unwrap(), "it is gone");
    assert!(!format!("{all:?}").contains("plum"));
    let (store, manifest) = attach(&all, &new_keys()).await.unwrap();
    assert_eq!(read(&store, &manifest).await.unwrap(), Some(all.clone()));
    let problem = manifest.attachments.valid().unwrap().problem();
    assert_eq!(problem.unwrap(), "cannot attach token: it is gone");

    for keys in [new_keys(), Keys::default()] {
        let other = Keyed::new(store.inner().clone(), keys);
        assert_eq!(read(&other, &manifest).await.unwrap_err().reason(), "KeyMissing");
    }
    assert_eq!(attach(&all, &Keys::default()).await.unwrap_err().reason(), "BadInput");
    let (_, plain) = attach(&Files::default(), &Keys::default()).await.unwrap();
    assert_eq!(plain.attachments.valid(), None);
}

#[tokio::test]
async fn the_files_of_another_backup_are_refused_even_with_their_digest() {
    let (store, manifest) = attach(&files(&[("token", b"plum")]), &new_keys()).await.unwrap();
    let attached = manifest.attachments.valid().cloned().unwrap();
    let stored = read_stored(&store, &fixture::archive(), manifest.id, &attached).await.unwrap();
    let other = Manifest { id: BackupId::new(8, fixture::at("11:00:00")), ..manifest };
    assert_eq!(read(&store, &other).await.unwrap_err().reason(), "NotFound");
    let key = fixture::archive().object(other.id, ATTACHMENTS).unwrap();
    store.put_if_absent(&key, stored, None).await.unwrap();
    let error = read(&store, &other).await.unwrap_err();
    assert!(error.is_not_authentic(), "{error}");
}

#[tokio::test]
async fn only_a_new_or_changed_file_or_another_key_makes_a_difference() {
    let keys = new_keys();
    let stored = files(&[("a", b"plum"), ("b", b"plum")]);
    let attached = attach(&stored, &keys).await.unwrap().1.attachments.valid().cloned().unwrap();
    assert_ne!(attached.files["a"], attached.files["b"], "equal content must not show");
    let differ = |all: &[(&str, &[u8])]| files(all).differ_from(Some(&attached), &keys);
    assert!(!differ(&[("a", b"plum"), ("b", b"plum")]));
    assert!(!differ(&[("a", b"plum")]));
    assert!(differ(&[("a", b"fig"), ("b", b"plum")]));
    assert!(differ(&[("c", b"plum")]));
    assert!(stored.differ_from(None, &keys));
    assert!(stored.differ_from(Some(&attached), &new_keys()));
    assert!(!Files::default().differ_from(None, &keys));
}

#[tokio::test]
async fn what_does_not_fit_is_left_out_and_the_largest_set_can_be_read() {
    let largest = vec![7; (1 << 20) - 4096 - 512];
    let all = files(&[("large", &largest), ("more", b"")]);
    assert_eq!(all.problem().unwrap(), "cannot attach more: the attachments would exceed 1 MiB");
    let (store, manifest) = attach(&all, &new_keys()).await.unwrap();
    let back = read(&store, &manifest).await.unwrap().unwrap();
    assert_eq!(back.names().collect::<Vec<_>>(), ["large"]);
}

#[tokio::test]
async fn the_files_of_an_abandoned_backup_are_removed() {
    let (store, manifest) = attach(&files(&[("token", b"plum")]), &new_keys()).await.unwrap();
    let later = manifest.started + SignedDuration::from_hours(100 * 365 * 24);
    let found = abandoned::find(&store, &fixture::archive().folder().unwrap(), later).await;
    assert!(found.unwrap().objects().any(|key| key.as_str().ends_with(ATTACHMENTS)));
}

#[test]
fn no_name_leads_out_of_its_folder() {
    let long = "a".repeat(101);
    for text in ["", "/a", "a/", "a//b", ".", "..", "../a", "a/../b", "a\\b", "a b", "ä", &long] {
        assert!(text.parse::<Name>().is_err(), "{text}");
    }
    let name = |text: &str| text.parse::<Name>().unwrap();
    assert!(name("a").conflicts_with(&name("a")) && name("a/b").conflicts_with(&name("a")));
    assert!(!name("a").conflicts_with(&name("a.b")) && !name("a/b").conflicts_with(&name("a/c")));
}

#[test]
fn a_tar_file_with_a_link_or_an_outside_name_is_refused() {
    use tar::EntryType::{Regular, Symlink};
    for (name, kind) in [("../a", Regular), ("/a", Regular), ("a", Symlink)] {
        let mut header = tar::Header::new_ustar();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_size(0);
        header.set_cksum();
        let error = Files::unpack(header.as_bytes(), BTreeMap::new()).unwrap_err().to_string();
        assert!(error.contains("invalid name") || error.contains("regular file"), "{error}");
    }
}
