//! Compares what `list` advertises with what can be read.

use std::collections::BTreeSet;

use anyhow::Result;

use super::{
    advice::{ALLOW_INEXACT, Taste},
    contents::Object,
    keyring::Held,
    upkeep::opens_all,
    world::World,
};
use crate::{
    plan::{Keys, Which},
    rules::Rule,
};

/// The revisions that the change log of a UID can restore.
struct Range {
    uid: String,
    first: i64,
    last: i64,
}

impl World {
    pub async fn audit(&mut self, which: Which) -> Result<bool> {
        let before = self.store(which).contents.clone();
        if before.objects.is_empty() {
            return Ok(false);
        }
        let keys = self.keyring.hold(Keys::All)?;
        // The JSON has no ranges.
        let output = self.call(&keys.pass(self.on_store("list", which))).await?;
        let ranges: Vec<_> = output.stdout.lines().filter_map(range).collect();

        let store = self.store(which);
        let is_good = |it: &Object| {
            it.is_intact && keys.opens(it.key.as_ref()) && store.contents.has_intact(&it.path)
        };
        let is_offered = |backup: &Object| {
            let mut lines = output.stdout.lines().filter(|it| it.contains(&backup.uid));
            let line = lines.find(|it| backup.id().is_some_and(|id| it.starts_with(id)));
            line.is_some_and(|it| it.contains(" stored") || it.contains(" verified"))
        };
        let backups = before.backups();
        let hidden = backups.iter().find(|it| is_good(it) && !is_offered(it));
        let is_sound = !store.is_unverified && opens_all(&keys, &before);
        let broken = backups.iter().find(|it| is_sound && !it.is_intact && is_offered(it));
        let is_listed =
            |revision: i64| ranges.iter().any(|it| (it.first..=it.last).contains(&revision));
        let logged = before.reach_with(&self.ledger, is_good).logged;
        let mut revisions = logged.iter().map(|it| self.ledger[*it].revision);
        let unlisted = revisions.find(|it| !store.is_tampered && !is_listed(*it));

        if let Some(hidden) = hidden {
            self.unavailable("list", which, format!("no {}: {output}", hidden.path));
        } else if let Some(revision) = unlisted {
            self.unavailable("ranges", which, format!("no revision {revision}: {output}"));
        }
        if let Some(broken) = broken {
            self.violate(Rule::Advertised, "backup", format!("{} is damaged", broken.path));
        }
        if !self.copy_for_probes(which)? {
            return Ok(true);
        }
        if !self.store(which).is_unverified {
            for range in &ranges {
                self.probe_range(which, &keys, range).await?;
            }
        }
        self.probe_times(which).await?;
        Ok(true)
    }

    /// Reads both ends of a range and its middle.
    async fn probe_range(&mut self, which: Which, keys: &Held, range: &Range) -> Result<()> {
        for revision in BTreeSet::from([range.first, range.first.midpoint(range.last), range.last])
        {
            let call = keys.pass(self.on_store("keys", which)).with("--uid", &range.uid);
            let call = call.with("--at", revision).flag("--json");
            let output = self.probe_insisting(call, Taste::SameData).await?;
            let states = self.states_with_keys(&output);
            let is_right = states.iter().any(|it| self.ledger[*it].revision == revision);
            let needs_backup = self.store(which).contents.mixes_histories(&self.ledger);
            let is_read = output.is_ok() && !output.has_added(ALLOW_INEXACT);
            let is_fine = if is_read { is_right } else { needs_backup };
            if is_fine {
                continue;
            }
            // The follower may have let it expire meanwhile.
            let again = self.call(&keys.pass(self.on_store("list", which))).await?;
            let mut ranges = again.stdout.lines().filter_map(self::range);
            if ranges.any(|it| it.uid == range.uid && (it.first..=it.last).contains(&revision)) {
                let details = format!("revision {revision} of {} is listed: {output}", range.uid);
                let subject = format!("range{}", self.store(which).circumstance());
                self.violate(Rule::Advertised, &subject, details);
                break;
            }
        }
        Ok(())
    }
}

/// Parses `_/kv/UID  FROM  TO  3 to 5`.
fn range(line: &str) -> Option<Range> {
    let words: Vec<_> = line.strip_prefix("_/kv/")?.split_whitespace().collect();
    let [uid, _, _, first, "to", last, ..] = words[..] else { return None };
    Some(Range { uid: uid.to_owned(), first: first.parse().ok()?, last: last.parse().ok()? })
}
