//! Collects the differing keys that have a lease, or had one at the moment. Locks, leader elections and service
//! registrations are such keys.

use archive_reader::{Code, Warning};

use super::difference::Difference;
use super::findings::Examples;

#[derive(Default)]
pub(super) struct Leases {
    /// The keys that `--skip-leased` leaves alone.
    pub skipped: Examples,
    /// Those of them that the command line names one by one.
    pub named: Examples,
    /// The keys that `--skip-leased=false` changes, except for Kubernetes' Events.
    changed: Examples,
}

impl Leases {
    pub fn skip(&mut self, key: &[u8], is_named: bool) {
        self.skipped.add(key);
        if is_named {
            self.named.add(key);
        }
    }

    pub fn change(&mut self, Difference { key, is_object, .. }: &Difference, has_objects: bool) {
        let is_in_kubernetes = has_objects || *is_object;
        if !(is_in_kubernetes && key.split(|byte| *byte == b'/').any(|part| part == b"events")) {
            self.changed.add(key);
        }
    }

    pub fn warning(&self) -> Option<Warning> {
        let text = format!(
            "this changes keys with leases, so a client may lose its lock, and a former holder may lead forever: {}",
            self.changed
        );
        (!self.changed.is_empty()).then(|| Warning::new(Code::LeasedKeys, text))
    }
}
