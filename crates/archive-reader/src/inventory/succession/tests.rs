//! Leased keys. The other situations are in the crate's `tests/succession.rs`.

use std::ops::Range;

use proptest::prelude::*;

use super::*;

/// An etcd that compacts after each change.
#[derive(Clone, Default)]
struct Etcd {
    keys: BTreeMap<String, Record>,
    changes: u64,
}

impl Etcd {
    fn write(mut self, prefix: &str, numbers: Range<u32>, lease: i64) -> Self {
        for number in numbers {
            self.changes += 1;
            let (key, mod_revision) = (format!("{prefix}/{number}"), self.changes + 1);
            let create_revision = self.keys.get(&key).map_or(mod_revision, |it| it.create_revision);
            let record = Record {
                key: key.clone().into(),
                value: mod_revision.to_be_bytes().into(),
                create_revision,
                mod_revision,
                lease,
                ..Record::default()
            };
            self.keys.insert(key, record);
        }
        self
    }

    fn put(self, prefix: &str, count: u32) -> Self {
        self.write(prefix, 0..count, 0)
    }

    fn lease(self, prefix: &str, count: u32) -> Self {
        self.write(prefix, 0..count, 1)
    }

    fn delete(mut self, prefix: &str) -> Self {
        self.changes += 1;
        self.keys.retain(|key, _| !key.starts_with(prefix));
        self
    }

    fn sample(&self) -> Sample {
        let mut records: Vec<_> = self.keys.values().collect();
        records.sort_by_key(|record| record.mod_revision);
        let mut sample = Sample { etcd_revision: self.changes + 1, ..Sample::default() };
        for record in records {
            sample.add(record);
            sample.keys += 1;
            sample.leased_keys += u64::from(record.lease != 0);
        }
        sample
    }
}

fn empty() -> Etcd {
    Etcd::default()
}

fn compare(earlier: &Etcd, newcomer: &Etcd) -> Likeness {
    Thresholds::default().compare(&earlier.sample(), &newcomer.sample(), false, false)
}

#[test]
fn expired_keys_are_not_lost() {
    let earlier = empty().put("config", 3).lease("old", 20);
    let likeness = compare(&earlier, &earlier.clone().delete("old").lease("new", 20));
    assert_eq!((likeness.verdict, likeness.has_lost_values), (Verdict::Restored, false));
}

#[test]
fn leased_keys_do_not_crowd_the_others_out_of_the_sample() {
    let earlier = empty().lease("old", 10_001).put("config", 3);
    let expired = earlier.clone().delete("old");
    assert_eq!(compare(&earlier, &expired).with_other_members().verdict, Verdict::Restored);
    let emptied = expired.delete("config");
    assert_eq!(compare(&earlier, &emptied).with_other_members().verdict, Verdict::Unrelated);
}

#[test]
fn a_log_that_has_run_past_the_new_backup_raises_no_alarm_after_a_change_of_members() {
    let newcomer = empty().put("config", 3).lease("old", 20);
    let logged = newcomer.clone().delete("old").lease("new", 20);
    assert_eq!(compare(&logged, &newcomer).with_other_members().verdict, Verdict::Restored);
}

#[test]
fn an_emptied_etcd_with_the_same_defaults_is_unrelated_if_its_leased_keys_show_it() {
    let defaults = || empty().put("config", 3);
    let earlier = defaults().lease("old", 20);
    for newcomer in [defaults(), defaults().lease("new", 5), defaults().lease("new", 50)] {
        assert_eq!(compare(&earlier, &newcomer).verdict, Verdict::Unrelated);
    }
}

proptest! {
    #[test]
    fn other_members_raise_no_alarm_whatever_has_expired_or_was_updated(
        (unleased, updated) in (0..9_u32).prop_flat_map(|count| (Just(count), 0..=count)),
        leased in 0..40_u32,
        new in 0..40_u32,
    ) {
        let earlier = empty().put("config", unleased).lease("old", leased);
        let newcomer = earlier.clone().delete("old").put("config", updated).lease("new", new);
        let expected = if unleased == 0 { Verdict::Empty } else { Verdict::Restored };
        prop_assert_eq!(compare(&earlier, &newcomer).with_other_members().verdict, expected);
    }

    #[test]
    fn an_emptied_etcd_is_unrelated_however_many_keys_are_leased(
        unleased in 0..9_u32,
        leased in 1..40_u32,
        new in 0..80_u32,
        has_expired: bool,
    ) {
        let earlier = empty().put("config", unleased).lease("old", leased);
        let emptied = empty().lease("new", new);
        let emptied = if has_expired { emptied.delete("new") } else { emptied };
        let likeness = compare(&earlier, &emptied);
        prop_assert_eq!(likeness.verdict, Verdict::Unrelated);
        // Otherwise it equals an etcd whose keys have all expired.
        if unleased > 0 || !has_expired {
            prop_assert_eq!(likeness.with_other_members().verdict, Verdict::Unrelated);
        }
    }
}
