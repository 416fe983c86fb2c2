//! The Secret `<cluster>-users`: the names and passwords of the declared users, and the state of rotations.
//!
//! It is written before etcd and the users' own Secrets, which follow from it. So one write decides a change, and a backup
//! has all of it or none.

use std::collections::{BTreeMap, BTreeSet};

use api::names::annotations::{ROTATE_USER, TAKE_USERS};
use api::names::objects;
use api::sidecar_protocol::attachments::USERS;
use etcd::User;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use serde::{Deserialize, Serialize};

use crate::certificates::secrets::{OPAQUE, SecretStore, new_password, text};
use crate::error::Error;

/// After this many names, every new user gets a suffix, so that the Secret stops growing.
const MAX_USED: usize = 1000;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    /// The name in etcd, and in the user's certificate.
    pub username: String,
    pub password: String,
}

impl Login {
    pub fn user(&self) -> User {
        User::new(&self.username, &self.password)
    }
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Logins {
    /// Random, and new with each write. The sidecar reports which one it has.
    pub version: String,
    /// By the name in the spec.
    pub users: BTreeMap<String, Login>,
    /// Names that were removed. etcd revokes no certificate, so they are never a user's name in etcd again.
    used: BTreeSet<String>,
    /// Users that were made by hand and then taken over. Backups from before have them without the mark.
    taken: BTreeSet<String>,
    /// Removed users whose Secrets may still exist.
    pub leaving: BTreeSet<String>,
    /// The annotations that request a rotation, each with the last value for which it has begun.
    pub requests: BTreeMap<String, String>,
    /// What a rotation without a user has yet to replace in other Secrets.
    pub leaked: BTreeSet<Leaked>,
    /// Whether one of those rotations still has to change a Secret or a member.
    pub is_rotating: bool,
    /// UIDs of the members' pods that may have a watch of a client who has lost its access.
    pub restarts: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Leaked {
    ClientCa,
    ConnectionPassword,
}

/// The names of etcd's users.
#[derive(Default)]
pub struct Usernames {
    /// Those that the operator has created for `spec.auth.users`.
    pub marked: BTreeSet<String>,
    pub by_hand: BTreeSet<String>,
}

impl Logins {
    /// Counts a user that was taken over as marked if a restore has brought it back. In an etcd that `is_serving`, somebody
    /// has created it again.
    pub fn recognize_taken(&mut self, in_etcd: &mut Usernames, is_serving: bool) {
        if is_serving {
            let is_current =
                |name: &String| self.users.get(name).is_some_and(|it| it.username == *name);
            self.taken.retain(|name| !in_etcd.by_hand.contains(name) || is_current(name));
        }
        in_etcd.marked.extend(in_etcd.by_hand.extract_if(.., |name| self.taken.contains(name)));
    }

    /// Gives each of the `declared` names a login, and a new one if an annotation asks for it. Returns the names that get
    /// none, because a user of that name was made by hand.
    pub fn follow(
        &mut self,
        declared: &[&str],
        annotations: &BTreeMap<String, String>,
        in_etcd: &Usernames,
    ) -> Result<Vec<String>, Error> {
        for (name, _) in self.users.extract_if(.., |name, _| !declared.contains(&name.as_str())) {
            if self.used.len() < MAX_USED {
                self.used.insert(name.clone());
            }
            self.leaving.insert(name);
        }
        self.leaving.retain(|name| !declared.contains(&name.as_str()));
        let is_needed =
            |key: &str| key.strip_prefix(ROTATE_USER).is_none_or(|name| declared.contains(&name));
        self.requests.retain(|key, _| annotations.contains_key(key) || is_needed(key));
        let mut clashes = Vec::new();
        for &name in declared {
            let key = format!("{ROTATE_USER}{name}");
            let request =
                annotations.get(&key).filter(|value| self.requests.get(&key) != Some(value));
            let is_known = self.users.contains_key(name);
            let username = if !is_known && in_etcd.by_hand.contains(name) {
                if annotations
                    .get(TAKE_USERS)
                    .is_none_or(|all| all.split(',').all(|one| one != name))
                {
                    clashes.push(name.to_owned());
                    continue;
                }
                self.taken.insert(name.to_owned());
                name.to_owned()
            } else if let Some(request) = request {
                self.requests.insert(key, request.clone());
                self.is_rotating = true;
                with_suffix(name)?
            } else if is_known {
                continue;
            } else if self.used.contains(name) || self.used.len() >= MAX_USED {
                with_suffix(name)?
            } else {
                // If this Secret was lost, etcd still knows which name the user had last.
                let is_its = |marked: &&String| marked.split('.').next() == Some(name);
                in_etcd.marked.iter().find(is_its).cloned().unwrap_or_else(|| name.to_owned())
            };
            self.users.insert(name.to_owned(), Login { username, password: new_password()? });
        }
        Ok(clashes)
    }
}

/// A counter could repeat a leaked name after a rebuild. A certificate's common name has at most 64 characters.
fn with_suffix(name: &str) -> Result<String, Error> {
    Ok(format!("{name}.{:.8}", new_password()?))
}

/// The Secret, as it was read or written last.
pub struct StoredLogins<'a> {
    store: SecretStore<'a>,
    name: String,
    there: Option<Secret>,
    pub logins: Logins,
}

impl<'a> StoredLogins<'a> {
    /// Unless it `is_needed`, somebody else may have a Secret of that name.
    pub async fn read(
        store: SecretStore<'a>,
        cluster: &str,
        is_needed: bool,
    ) -> Result<Self, Error> {
        let name = objects::users(cluster);
        let there = match store.owned(&name).await {
            Err(Error::Clash { .. }) if !is_needed => None,
            there => there?,
        };
        let read =
            there.as_ref().map(|it| serde_json::from_str(&text(it, USERS).unwrap_or_default()));
        let logins = read.transpose().map_err(|_| Error::Unusable {
            kind: "Secret",
            name: name.clone(),
            why: format!("{USERS} is damaged; restore it, or delete the Secret to give all declared users new passwords"),
        })?;
        Ok(Self { store, name, there, logins: logins.unwrap_or_default() })
    }

    pub fn exists(&self) -> bool {
        self.there.is_some()
    }

    /// Writes these logins if they differ.
    pub async fn write(&mut self, logins: Logins) -> Result<(), Error> {
        if logins == self.logins {
            return Ok(());
        }
        let logins = Logins { version: new_password()?, ..logins };
        let data =
            [(USERS.to_owned(), ByteString(serde_json::json!(logins).to_string().into_bytes()))];
        self.there =
            Some(self.store.write(&self.name, OPAQUE, data.into(), self.there.as_ref()).await?);
        self.logins = logins;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn follow(
        logins: &mut Logins,
        declared: &[&str],
        annotations: &[(&str, &str)],
        in_etcd: &Usernames,
    ) -> Vec<String> {
        let annotations =
            annotations.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        logins.follow(declared, &annotations.collect(), in_etcd).unwrap()
    }

    #[test]
    fn no_name_or_password_returns_after_a_rotation_or_a_removal() {
        let (mut logins, none) = (Logins::default(), &Usernames::default());
        let mut seen = BTreeSet::new();
        let rotate = "rotate.etcd.coreos.com/blue";
        let steps: [(&[&str], &[_], bool); 8] = [
            (&["blue"], &[], true),
            (&["blue", "red"], &[], false),
            (&["blue"], &[(rotate, "1")], true),
            (&["blue"], &[], false),
            (&["blue"], &[(rotate, "1")], false),
            (&["blue"], &[(rotate, "2")], true),
            (&[], &[(rotate, "2")], false),
            (&["blue"], &[(rotate, "2")], true),
        ];
        for (step, (declared, annotations, is_new)) in steps.into_iter().enumerate() {
            assert!(follow(&mut logins, declared, annotations, none).is_empty());
            assert!(logins.users.keys().eq(declared));
            if let Some(Login { username, password }) = logins.users.get("blue").cloned() {
                assert_eq!(username == "blue", step < 2, "{username}");
                assert_eq!(
                    [seen.insert(username), seen.insert(password)],
                    [is_new; 2],
                    "step {step}"
                );
            }
        }
        assert!(logins.leaving.iter().eq(["red"]));
    }

    #[test]
    fn a_user_that_was_made_by_hand_is_taken_only_with_consent() {
        let in_etcd = Usernames {
            by_hand: ["blue".into(), "red".into()].into(),
            marked: ["green.0a1b2c3d".into()].into(),
        };
        let mut logins = Logins::default();
        let declared = ["blue", "red", "green"];
        assert_eq!(follow(&mut logins, &declared, &[], &in_etcd), ["blue", "red"]);
        assert_eq!(
            follow(&mut logins, &declared, &[(TAKE_USERS, "blue,redder")], &in_etcd),
            ["red"]
        );
        assert_eq!(
            follow(&mut logins, &declared, &[], &in_etcd),
            ["red"],
            "a restore brings back the old blue"
        );
        assert!(logins.users.values().map(|it| &it.username).eq(["blue", "green.0a1b2c3d"]));
        follow(&mut logins, &[], &[], &Usernames::default());
        for (is_serving, is_deleted) in [(false, true), (true, false), (false, false)] {
            let mut in_etcd = Usernames { by_hand: ["blue".into()].into(), ..Usernames::default() };
            logins.recognize_taken(&mut in_etcd, is_serving);
            assert_eq!(in_etcd.marked.contains("blue"), is_deleted);
        }
    }
}
