//! Whether the API server can still decrypt what is written. The evidence is how it stores the present objects.

use std::collections::{BTreeMap, BTreeSet};

use archive_reader::Warning;
use encryption::{DecryptError, KeyLabel};

use super::live::unreadable;
use super::objects::Object;
use super::prerequisites::Prerequisites;
use super::unlistable::Suspects;
use crate::terminal::output;

#[derive(Default)]
pub(super) struct Decryption(BTreeMap<Storage, Written>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Storage {
    Encrypted(KeyLabel),
    /// Plain values of this type. Once it is encrypted, they need the provider `identity`.
    Plain(String),
}

#[derive(Default)]
struct Written {
    suspects: Suspects,
    /// The last revision at which the API server used the key, by type.
    types: BTreeMap<String, u64>,
    configured: Configured,
}

/// What `--encryption-config` says about a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Configured {
    #[default]
    Unknown,
    Listed,
    Missing,
    Plain,
    Kms,
}

/// What the present objects of a type say about a key. The greatest finding counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Present {
    Nothing,
    /// Newer objects have another key, and the only configuration decrypts them. So it is taken for the current one.
    Rotated,
    MovedToKms,
    /// Newer objects have another key, or none.
    Replaced,
    InUse,
}

#[derive(Debug, PartialEq, Eq)]
enum Readability {
    Readable,
    Unproven,
    Unreadable,
}

/// `is_used_elsewhere` says whether present objects of another type have the key.
fn judge(configured: Configured, present: Present, is_used_elsewhere: bool) -> Readability {
    use Configured::{Kms, Listed, Missing, Plain};
    use Present::{InUse, MovedToKms, Nothing, Rotated};
    match (configured, present) {
        (_, InUse) | (Listed, Rotated) | (Plain | Kms, Nothing) | (Plain, MovedToKms) => {
            Readability::Readable
        }
        (_, Nothing) if is_used_elsewhere => Readability::Readable,
        _ if is_used_elsewhere || configured == Kms => Readability::Unproven,
        (_, Nothing) if configured != Missing => Readability::Unproven,
        _ => Readability::Unreadable,
    }
}

impl Decryption {
    pub fn see(&mut self, object: &Object, prerequisites: &Prerequisites<'_>) {
        let (key, value) = (object.key(), &object.edit.value);
        let resource = prerequisites.kubernetes.resource(key).into_owned();
        let label = KeyLabel::of(value);
        let configured = match prerequisites.kubernetes.at_rest.decrypt(key, value) {
            _ if label.is_none() => Configured::Plain,
            Ok(_) => Configured::Listed,
            Err(DecryptError::UnknownKey(_)) => Configured::Missing,
            Err(DecryptError::Kms(_)) => Configured::Kms,
            Err(_) => Configured::Unknown,
        };
        let written = self
            .0
            .entry(label.map_or_else(|| Storage::Plain(resource.clone()), Storage::Encrypted))
            .or_default();
        written.configured = configured;
        written.suspects.add(object);
        let [revision, _] = object.edit.difference.row;
        let last = written.types.entry(resource).or_default();
        *last = revision.max(*last);
    }

    /// Returns one warning for each key that is probably gone, and prints one for each key without evidence.
    pub async fn finish(
        self,
        prerequisites: &Prerequisites<'_>,
        has_one_config: bool,
    ) -> anyhow::Result<Vec<Warning>> {
        let mut warnings = Vec::new();
        for (storage, Written { suspects, types, configured }) in &self.0 {
            let label = match storage {
                Storage::Encrypted(label) => Some(label),
                Storage::Plain(_) => None,
            };
            let mut found = Vec::new();
            for (resource, last) in types {
                let starts = prerequisites.kubernetes.starts(resource);
                if !starts.is_empty() {
                    found.push((
                        resource.as_str(),
                        present(prerequisites, &starts, label, *last, has_one_config).await?,
                    ));
                }
            }
            let is_used = found.iter().any(|(_, present)| *present == Present::InUse);
            let types_with = |verdict: Readability| -> BTreeSet<&str> {
                let matching = found
                    .iter()
                    .filter(|(_, present)| judge(*configured, *present, is_used) == verdict);
                matching.map(|(resource, _)| *resource).collect()
            };
            let (mut failing, unproven) =
                (types_with(Readability::Unreadable), types_with(Readability::Unproven));
            if !failing.is_empty() {
                failing.extend(unproven);
                let (problem, remedy) = explain(label);
                warnings.push(suspects.warning(&problem, &failing, remedy, prerequisites.revision));
            } else if let Some(label) = label.filter(|_| !unproven.is_empty()) {
                output::warn(format!(
                    "none of the present {} is encrypted with the {label}; check that the API server still has that \
                     key, because one value that it cannot decrypt can break listing the whole type",
                    Vec::from_iter(unproven).join(", ")
                ));
            }
        }
        Ok(warnings)
    }
}

/// The problem, and its remedy.
fn explain(label: Option<&KeyLabel>) -> (String, &'static str) {
    match label {
        Some(label) => (
            format!(
                "no present object uses the {label}, and the API server has probably dropped it"
            ),
            "Add the key to the API server's configuration, and pass only that file as --encryption-config, or use \
             `get --for-apply` with the old key",
        ),
        None => (
            "these objects are not encrypted, unlike all present ones of their type".to_owned(),
            "Check that the API server still has the provider `identity`, or use `get --for-apply`",
        ),
    }
}

/// Reads the objects with these prefixes until one has the key. `last` is the revision of its last known use.
async fn present(
    prerequisites: &Prerequisites<'_>,
    starts: &[Vec<u8>],
    label: Option<&KeyLabel>,
    last: u64,
    has_one_config: bool,
) -> anyhow::Result<Present> {
    let is_other_history = prerequisites.revision.cast_unsigned() < last;
    let mut greatest = Present::Nothing;
    for prefix in starts {
        let mut pages = prerequisites.client.pages(prefix, prerequisites.revision);
        while let Some(page) = pages.next().await.map_err(unreadable)? {
            for found in page {
                let own_label = KeyLabel::of(&found.value);
                let is_older = found.mod_revision.cast_unsigned() < last && !is_other_history;
                greatest = greatest.max(
                    match prerequisites.kubernetes.at_rest.decrypt(&found.key, &found.value) {
                        // A new key may have the name of the old one.
                        Err(DecryptError::WrongKey(_)) => Present::Replaced,
                        _ if own_label.as_ref() == label => return Ok(Present::InUse),
                        _ if is_older => Present::Nothing,
                        Err(DecryptError::Kms(_)) => Present::MovedToKms,
                        Ok(_) if has_one_config && own_label.is_some() => Present::Rotated,
                        _ => Present::Replaced,
                    },
                );
            }
        }
    }
    Ok(greatest)
}

#[cfg(test)]
mod tests {
    use super::Configured::*;
    use super::Present::*;
    use super::Readability::*;
    use super::judge;

    #[test]
    fn only_evidence_makes_a_key_count_as_dropped() {
        for (situation, configured, present, is_used_elsewhere, verdict) in [
            ("an outdated configuration", Missing, InUse, false, Readable),
            ("the only Secret was deleted", Unknown, Nothing, false, Unproven),
            ("one key for all types", Unknown, Nothing, true, Readable),
            ("the new configuration lacks it", Missing, Nothing, false, Unreadable),
            ("a finished rotation", Unknown, Replaced, false, Unreadable),
            ("the old configuration was passed", Listed, Replaced, false, Unreadable),
            ("a rotation that kept the key", Listed, Rotated, false, Readable),
            ("a rotation under way", Unknown, Replaced, true, Unproven),
            ("encryption was enabled", Plain, Replaced, false, Unreadable),
            ("KMS", Kms, Nothing, false, Readable),
            ("another KMS plugin", Kms, MovedToKms, false, Unproven),
        ] {
            assert_eq!(judge(configured, present, is_used_elsewhere), verdict, "{situation}");
        }
    }
}
