//! A sample that misses a key below its limit would make an etcd contradict its own backup.

use proptest::prelude::*;
use snapshot::{rank, sampling_checker, take_key_sample};

use crate::support::{
    cases::{config, revisions, written},
    history::History,
    live,
};

#[test]
fn ranks_are_those_that_stored_limits_rely_on() {
    assert_eq!(rank(b"/schema/version", 7), 4_382);
    assert_eq!(rank(&[b'k'; 257], 7), u64::MAX);
}

proptest! {
    #![proptest_config(config(200))]

    #[test]
    fn every_key_below_the_limit_is_sampled(revisions in revisions(), capacity in 1..200_usize, seed: u64) {
        // The first revision alone usually fits into an inline bucket.
        for revisions in [&revisions[..1], &revisions] {
            let bytes = written(&History::new(revisions, 0), seed);
            let mut checker = sampling_checker(200);
            checker.push(&bytes).unwrap();
            let sample = take_key_sample(&mut checker).narrowed(capacity);
            prop_assert!(sample.keys().count() <= capacity && sample.limit() > 0);
            for (name, record) in live(&bytes) {
                let is_sampled = sample.keys().any(|(it, size)| it == name && size > record.value.len());
                prop_assert!(is_sampled || rank(&name, record.create_revision) >= sample.limit());
            }
        }
    }
}
