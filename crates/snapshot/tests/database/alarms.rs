//! Alarms are read from a database, and are removed without any other change to the database.

use snapshot::{Alarm, AlarmKind, Database, FileReader, Patch};

use crate::support::writer::{Buckets, Random, Writer};

/// The key of an alarm: the member's ID and the alarm type.
fn key(member: u8, kind: u8) -> Vec<u8> {
    vec![0x08, member, 0x10, kind]
}

/// A database with alarms of these members, of both kinds in turns.
fn with_alarms(members: u8, random: &mut Random) -> Vec<u8> {
    let alarms = (1..=members).map(|member| (key(member, 1 + member % 2), Vec::new()));
    let other = |name: &[u8]| (name.to_vec(), vec![(name.to_vec(), b"value".to_vec())]);
    let mut buckets: Buckets = [other(b"auth"), other(b"lease")].into();
    buckets.insert(b"alarm".to_vec(), alarms.collect());
    buckets.insert(b"key".to_vec(), Vec::new());
    buckets.insert(b"meta".to_vec(), Vec::new());
    Writer::new(1024, 3).write(&buckets, random)
}

fn open(bytes: &[u8]) -> Database<&[u8]> {
    Database::open(bytes, bytes.len().try_into().unwrap()).unwrap()
}

#[test]
fn alarms_that_are_over_are_gone_and_all_else_is_as_it_was() {
    // A few alarms are stored inline in the root's page. Many alarms get a page of their own.
    for members in [1, 2, 5, 20] {
        let mut bytes = with_alarms(members, &mut Random(u64::from(members)));
        let (before, all) = (open(&bytes).contents().unwrap(), open(&bytes).alarms().unwrap());
        assert_eq!(all.len(), usize::from(members));
        assert_eq!(all[0], Alarm { member: 1, kind: AlarmKind::Corrupt });
        let is_over = |alarm: &Alarm| alarm.kind == AlarmKind::NoSpace;
        let left: Vec<_> = all.iter().filter(|alarm| !is_over(alarm)).copied().collect();
        let patch = open(&bytes).without_alarms(is_over).unwrap();
        assert_eq!(patch.is_some(), left.len() < all.len());

        if let Some(Patch { offset, bytes: new }) = patch {
            let offset = usize::try_from(offset).unwrap();
            bytes[offset..offset + new.len()].copy_from_slice(&new);
        }

        assert_eq!(open(&bytes).alarms().unwrap(), left);
        let mut after = open(&bytes).contents().unwrap();
        after.buckets.insert("alarm".to_owned(), members.into());
        assert_eq!(after, before);
    }
}

#[test]
fn one_pass_over_a_file_finds_the_same_alarms() {
    for members in [0, 1, 20, 100] {
        let bytes = with_alarms(members, &mut Random(u64::from(members)));
        let found = FileReader::open(&bytes[..]).unwrap().check().unwrap();
        assert_eq!(found.alarms, open(&bytes).alarms().unwrap());
    }
}

#[test]
fn more_alarms_than_a_page_holds_are_left_alone() {
    let bytes = with_alarms(100, &mut Random(7));
    assert_eq!(open(&bytes).alarms().unwrap().len(), 100);
    assert_eq!(open(&bytes).without_alarms(|_| true).unwrap(), None);
}
