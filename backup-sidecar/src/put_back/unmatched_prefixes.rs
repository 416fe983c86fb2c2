//! Finds the prefixes on the command line that no key has.

use std::ffi::OsString;

use archive_reader::show_key;

use crate::reading::selection;

pub(super) struct UnmatchedPrefixes {
    /// As they are shown, in the order of the command line. `None` once a key has matched.
    shown: Vec<Option<String>>,
    /// The prefixes that a later key may have, the last first, each with its place in `shown`.
    ahead: Vec<(Vec<u8>, usize)>,
}

impl UnmatchedPrefixes {
    pub fn new(prefixes: &[OsString]) -> Self {
        let mut ahead = Vec::new();
        for (place, prefix) in prefixes.iter().enumerate() {
            let readings = selection::prefixes(std::slice::from_ref(prefix));
            ahead.extend(readings.parts().map(|(start, _)| (start.to_vec(), place)));
        }
        ahead.sort_unstable_by(|one, other| other.cmp(one));
        let shown = prefixes.iter().map(|it| Some(show_key(it.as_encoded_bytes()).into_owned()));
        Self { shown: shown.collect(), ahead }
    }

    /// The keys must come in order. Then only the first key from a prefix on decides about it.
    pub fn see(&mut self, key: &[u8]) {
        while let Some((prefix, place)) = self.ahead.pop_if(|(prefix, _)| **prefix <= *key) {
            if let Some(shown) = self.shown.get_mut(place).filter(|_| key.starts_with(&prefix)) {
                *shown = None;
            }
        }
    }

    pub fn finish(self) -> Vec<String> {
        self.shown.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_and_escaped_prefixes_are_each_judged() {
        let prefixes = ["/z", "/a/b", "/a", "/a/a", "", r"\x2fc", "/a/b/c/d"].map(OsString::from);
        let mut unmatched = UnmatchedPrefixes::new(&prefixes);
        for key in ["/a/b/c", "/b", "/c"] {
            unmatched.see(key.as_bytes());
        }
        assert_eq!(unmatched.finish(), ["/z", "/a/a", "/a/b/c/d"]);
    }
}
