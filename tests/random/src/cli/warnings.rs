//! What a command has warned of. A warning excuses a wrong or incomplete result only if it is about that result, and a
//! flag has accepted it.

use super::{
    advice::{ALLOW_INEXACT, LENIENT},
    program::Output,
    world::World,
};
use crate::rules::Rule;

#[derive(Clone, Copy, Debug)]
pub enum Concern {
    /// The result is not the requested moment.
    Inexact,
    /// The store may have later data than the result.
    LaterData,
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
            Self::MissingChanges => &["are missing", "may be missing"],
            Self::MissingFiles => &["lacks some attachments"],
            Self::Damage => &["damaged", "cannot be read", "was not verified", "pieces are lost"],
            Self::NotCopied => &["not copied", "not repaired", "neither store has", "is skipped"],
            Self::Unencrypted => &["unencrypted", "not encrypted"],
            Self::RaisedAlarm => &["etcdctl alarm disarm"],
            Self::Corruption => &["alarm CORRUPT"],
            Self::ClientsMustRestart => &["must be restarted"],
            Self::IgnoredUid => &["ETCD_BACKUP_UID"],
            Self::OtherDeletion => &["older version", "timeline that was undone", "are not stored"],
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

    /// Whether the command has warned of this, after the user has passed the flag that accepts it.
    pub fn accepts(&self, concern: Concern) -> bool {
        let flags: &[&str] = match concern {
            Concern::Inexact | Concern::MissingFiles => &[ALLOW_INEXACT],
            Concern::MissingChanges | Concern::OtherDeletion | Concern::UnknownOwners => {
                &[ALLOW_INEXACT, LENIENT]
            }
            _ => &[LENIENT],
        };
        // `--strict=false` does not accept an inexact result.
        let is_unaccepted = !self.call.has(ALLOW_INEXACT)
            && ["inexact", "logRefused"].iter().any(|it| self.is_set(it));
        flags.iter().any(|it| self.call.has(it)) && self.warns_of(concern) && !is_unaccepted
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

    /// Like [`Self::judge_warning`], for a doubt that must stop the command until a flag accepts it.
    pub fn judge_doubt(
        &mut self,
        rule: Rule,
        concern: Concern,
        output: &Output,
        is_due: bool,
        is_needless: bool,
    ) {
        if output.warns_of(concern) && !output.was_refused() && !output.call.has(LENIENT) {
            self.violate(rule, &format!("unrefused+{}", output.command), output);
        }
        self.judge_warning(rule, concern, output, is_due, is_needless);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::cli::program::Call;

    fn names_later_data(stderr: &str, json: Value) -> bool {
        Output { stderr: stderr.to_owned(), json, ..Output::default() }.warns_of(Concern::LaterData)
    }

    #[test]
    fn a_warning_excuses_nothing_without_its_flag() {
        let accepts = |flag: &str, concern| {
            let json = json!({"warningCodes": ["Inexact"], "inexact": "changes are missing"});
            Output { call: Call::sidecar("fetch").flag(flag), json, ..Output::default() }
                .accepts(concern)
        };
        assert!(accepts(ALLOW_INEXACT, Concern::Inexact));
        assert!(!accepts("--force", Concern::Inexact));
        assert!(!accepts(LENIENT, Concern::Inexact) && !accepts(LENIENT, Concern::LaterData));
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
