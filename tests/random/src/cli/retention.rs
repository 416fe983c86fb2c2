//! Checks after every operation that the stores have lost nothing that was promised.

use std::collections::BTreeSet;

use super::{
    contents::{Contents, Object},
    follower::KEEP_HOURS,
    world::World,
};
use crate::{
    ledger::StateId,
    plan::{Feature, Operation, Which},
    rules::Rule,
};

/// The stores before an operation.
pub struct Before {
    pub contents: [Contents; 2],
    had_follower: bool,
}

/// What may be deleted during an operation.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Licence {
    Nothing,
    Backups,
    BackupsAndLog,
}

impl World {
    pub fn before(&self) -> Before {
        let contents = self.stores.each_ref().map(|it| it.contents.clone());
        Before { contents, had_follower: self.follower.is_some() }
    }

    pub fn check_retention(&mut self, operation: &Operation, before: &Before) {
        use Operation::{Damage, Empty, SwapStores};
        if matches!(operation, Damage { .. } | Empty { .. } | SwapStores) {
            return;
        }
        self.check_encryption(&before.contents[0].files);
        let has_follower = before.had_follower
            || matches!(operation, Operation::Follow { .. } | Operation::Race { .. });
        for which in [Which::First, Which::Second] {
            let is_standalone = self.config.has(Feature::Standalone);
            let is_tended =
                which == Which::First || self.config.has(Feature::Serve) || is_standalone;
            let own = match *operation {
                Operation::Prune { store, .. } if store == which => Licence::Backups,
                Operation::Copy { expire_log: true, .. } if which == Which::Second => {
                    Licence::BackupsAndLog
                }
                Operation::Copy { last: Some(_), .. } if which == Which::Second => Licence::Backups,
                _ => Licence::Nothing,
            };
            let licence = if has_follower && is_tended { Licence::BackupsAndLog } else { own };
            let is_follower = own == Licence::Nothing && licence != own;
            let subject = if is_follower { "follower".into() } else { operation.name() };
            if let Some(loss) = self.loss(which, &before.contents[which as usize], licence) {
                let rule =
                    if licence == Licence::Nothing { Rule::Unchanged } else { Rule::Retained };
                self.violate(rule, &subject, format!("the {which:?} store lost {loss}"));
            } else if is_standalone
                && is_follower
                && let Some(loss) = self.undone_loss(which, &before.contents[which as usize])
            {
                self.violate(Rule::Retained, "undone", format!("the {which:?} store lost {loss}"));
            }
        }
    }

    /// An archive that `serve --standalone` has left keeps a backup, and its last state for as long as a log is kept.
    fn undone_loss(&self, which: Which, before: &Contents) -> Option<String> {
        let store = self.store(which);
        // Unencrypted data ages out once there is an encrypted backup.
        if store.is_tampered || before.mixes_keys() || store.contents.mixes_keys() {
            return None;
        }
        let border = self.clock.now().right - KEEP_HOURS * 3_600_000;
        before.backups().iter().find_map(|backup| {
            let is_own = |it: &Object| it.uid == backup.uid;
            let last = before.objects.iter().rfind(|it| is_own(it))?.state;
            let replaced = self.ledger.replaced(last)?;
            let had = before.reach_with(&self.ledger, is_own).all;
            let has = store.contents.reach_with(&self.ledger, is_own).all;
            let is_in_use = store.contents.objects.iter().any(|it| is_own(it) && it.state > last);
            let is_recent = self.clock.can_tell_age() && replaced.right > border && !is_in_use;
            let last = self.ledger.original(last);
            if has.is_empty() {
                return Some(format!("the last backup of {}", backup.uid));
            }
            let is_lost = is_recent && had.contains(&last) && !has.contains(&last);
            is_lost.then(|| format!("state {last}, the last of {}", backup.uid))
        })
    }

    fn loss(&self, which: Which, before: &Contents, licence: Licence) -> Option<String> {
        let store = self.store(which);
        let had = before.full_reach(&self.ledger, &self.keyring.all());
        let has = store.contents.full_reach(&self.ledger, &self.keyring.all());
        let mut lost = had.all.difference(&has.all).copied();
        let name =
            |state: StateId| format!("state {state}, revision {}", self.ledger[state].revision);
        if licence == Licence::Nothing {
            return lost.next().map(name);
        }
        let is_kept = |path: &String| self.kept.contains(&(store.path.clone(), path.clone()));
        let mut gone = before.objects.iter().filter(|it| !store.contents.files.contains(&it.path));
        if let Some(kept) = gone.find(|it| it.is_intact && is_kept(&it.path)) {
            return Some(format!("the kept backup {}", kept.path));
        }
        // Retention may rely on a backup that it does not know to be damaged.
        if store.is_unverified {
            return None;
        }
        let restorable = |contents: &Contents, all: &BTreeSet<StateId>| {
            let states = contents.objects.iter().map(|it| it.state);
            states.filter(|it| all.contains(&self.ledger.original(*it))).max()
        };
        let newest = restorable(before, &had.all)?;
        let is_replaced = restorable(&store.contents, &has.all) > Some(newest);
        if !has.all.contains(&self.ledger.original(newest)) && !is_replaced {
            return Some(format!("its newest {}", name(newest)));
        }
        // Unencrypted data ages out once there is an encrypted backup.
        let is_encrypted = store.contents.backups().iter().any(|it| it.key.is_some());
        let logged = if is_encrypted {
            before.reach(&self.ledger, &self.keyring.all()).logged
        } else {
            had.logged.clone()
        };
        let border = self.clock.now().right - KEEP_HOURS * 3_600_000;
        let is_promised = |state: &StateId| {
            let is_recent =
                self.clock.can_tell_age() && self.ledger[*state].earliest.right > border;
            logged.contains(state) && (licence == Licence::Backups || is_recent)
        };
        lost.find(is_promised).map(|state| format!("{} of the change log", name(state)))
    }
}
