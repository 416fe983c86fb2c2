//! What a command has warned of. A warning excuses a result only if it is about that result.

use super::{program::Output, world::World};
use crate::rules::Rule;

#[derive(Clone, Copy, Debug)]
pub enum Concern {
    /// The result is not the requested moment.
    Inexact,
    /// The store may have later data than the result.
    LaterData,
    /// The result may be of another etcd than the user means.
    OtherEtcd,
    /// Clients may have seen a higher revision.
    LowRevision,
    /// `history` lacks changes.
    MissingChanges,
    MissingFiles,
    /// A stored object is damaged or unreadable.
    Damage,
    NotCopied,
    Unencrypted,
    /// The restored etcd refuses writes until the user disarms it.
    RaisedAlarm,
    Corruption,
    ClientsMustRestart,
    IgnoredUid,
    /// `put-back --deleted` may not have found the last deletion.
    OtherDeletion,
    UnknownOwners,
    VanishedKeys,
    /// A lock or a leader key goes to another holder.
    LeasedKeys,
    SameClusterId,
    UnreadableObject,
    PartlyUndone,
}

impl Concern {
    /// Its entries in `warningCodes`. Some concerns have none.
    fn codes(self) -> &'static [&'static str] {
        match self {
            Self::Inexact => &["Inexact", "WrongClock", "SkippedBackup"],
            Self::LaterData => &[
                "Inexact",
                "LaterData",
                "IncompleteData",
                "SkippedBackup",
                "SeveralHistories",
                "Unchecked",
            ],
            Self::OtherEtcd => &["UnrelatedEtcd", "SeveralHistories"],
            Self::LowRevision => &["LowRevision", "Unchecked"],
            Self::LeasedKeys => &["LeasedKeys"],
            Self::SameClusterId => &["SameClusterId"],
            Self::UnreadableObject => &["UnreadableObject"],
            Self::PartlyUndone => &["PartlyUndone"],
            _ => &[],
        }
    }

    /// How it is worded, for the commands that have no code for it.
    fn phrases(self) -> &'static [&'static str] {
        match self {
            Self::Inexact => &[
                "changes after revision",
                "so the state at",
                "no change log covers",
                "is in the future",
                "written twice",
                "the newer backup",
            ],
            Self::LaterData => &[
                "changes after revision",
                "later backup",
                "later changes",
                "later data",
                "the newer backup",
                "restored or replaced after",
                "under one name",
                "the changes since this backup",
            ],
            Self::OtherEtcd => &["under one name", "select them with --uid"],
            Self::LowRevision => &["may have seen revision", "exceeds all stored"],
            Self::MissingChanges => &["are missing", "may be missing"],
            Self::MissingFiles => &["lacks some attachments"],
            Self::Damage => &["damaged", "cannot be read", "was not verified", "pieces are lost"],
            Self::NotCopied => &["not copied", "not repaired", "neither store has", "is skipped"],
            Self::Unencrypted => &["unencrypted", "not encrypted"],
            Self::RaisedAlarm => &["etcdctl alarm disarm"],
            Self::Corruption => &["alarm CORRUPT"],
            Self::ClientsMustRestart => &["must be restarted"],
            Self::IgnoredUid => &["ETCD_BACKUP_UID"],
            Self::OtherDeletion => &["older version", "history that was undone", "are not stored"],
            Self::VanishedKeys => &["most keys have vanished"],
            Self::UnknownOwners => &["cannot read the owners"],
            Self::LeasedKeys
            | Self::SameClusterId
            | Self::UnreadableObject
            | Self::PartlyUndone => &[],
        }
    }
}

impl Output {
    pub fn warns_of(&self, concern: Concern) -> bool {
        let codes = concern.codes();
        if let Some(given) = self.json["warningCodes"].as_array().filter(|_| !codes.is_empty()) {
            return given.iter().any(|it| codes.iter().any(|code| it == code));
        }
        let is_inexact = ["inexact", "logRefused"].iter().any(|it| self.is_set(it));
        let said = format!("{} {}", self.stderr, self.json["remarks"]);
        is_inexact && codes.contains(&"Inexact")
            || concern.phrases().iter().any(|phrase| said.contains(phrase))
    }

    /// Whether the command has succeeded, and has warned of none of these.
    pub fn conceals(&self, concerns: &[Concern]) -> bool {
        self.is_ok() && !concerns.iter().any(|it| self.warns_of(*it))
    }
}

impl World {
    /// A warning that is neither due nor needless is left to the command.
    pub fn judge_warning(
        &mut self,
        rule: Rule,
        concern: Concern,
        output: &Output,
        is_due: bool,
        is_needless: bool,
    ) {
        let fault = match output.warns_of(concern) {
            false if is_due => "silent",
            true if is_needless => "needless",
            _ => return,
        };
        self.violate(rule, &format!("{fault}+{}", output.command), output);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn names_later_data(stderr: &str, json: Value) -> bool {
        let (command, stdout, stderr) = (String::new(), String::new(), stderr.to_owned());
        Output { command, code: 0, stdout, stderr, json }.warns_of(Concern::LaterData)
    }

    #[test]
    fn only_the_right_code_excuses_a_result() {
        assert!(names_later_data("", json!({"warningCodes": ["Unpinned", "LaterData"]})));
        assert!(!names_later_data("kv has later data", json!({"warningCodes": ["Unpinned"]})));
    }

    #[test]
    fn without_codes_the_wording_decides() {
        assert!(names_later_data("warning: kv has later data", json!([])));
        assert!(!names_later_data("warning: it could not be marked as being read", json!({})));
    }
}
