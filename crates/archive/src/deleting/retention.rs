//! Decides which backups are kept, and why.
//!
//! A pure function of the backups, the policy and the time. A backup is kept as long as at least one rule keeps it.
//! Independently of the policy these are kept: the newest backup, the newest one that is not damaged, those that a
//! client reads, and those that the store locks. A second run deletes nothing more. `archive_reader::Inventory` adds
//! what a change log needs, and what cannot be read.
//!
//! After a restore the cluster has another archive. So all archives with one name may be judged together: the rules
//! count over all of them. The newest backup of each is kept, unless the archive was restored into a later one.
//!
//! The time of a backup is the start in its ID, which stays the same if an archive is copied. A time in the future
//! comes from a clock that was ahead: such backups count as the oldest, so that they do not push out others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp, civil::Date, tz::TimeZone};

use crate::{formats::layout::BackupId, listing::catalogue::Listed};

pub use crate::formats::layout::PIN;

/// The clocks of computers differ by this much at most.
const SKEW: SignedDuration = SignedDuration::from_mins(5);
/// The number of backups that are kept without a policy.
pub const DEFAULT_MAX_BACKUPS: u32 = 5;

/// How many backups are kept. An absent rule keeps none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// The number of newest backups to keep; 0 means all. Absent: [`DEFAULT_MAX_BACKUPS`] if all other rules are absent
    /// too.
    pub max_backups: Option<u32>,
    /// The number of newest backups to keep.
    pub keep_last: Option<u32>,
    /// The newest of each hour, for the last this many hours that have one.
    pub keep_hourly: Option<u32>,
    /// The newest of each day (UTC), for the last this many days that have one.
    pub keep_daily: Option<u32>,
    /// The newest of each week (from Monday, UTC), for the last this many weeks that have one.
    pub keep_weekly: Option<u32>,
    /// The newest of each month (UTC), for the last this many months that have one.
    pub keep_monthly: Option<u32>,
    /// Whether the backup from before most keys vanished is left to the other rules.
    pub skips_hold: bool,
    /// Whether the user has written no rule. Requested backups are then held, and older ones give way on a volume.
    pub is_default: bool,
    /// Whether only the backups that `serve --standalone` has taken may be deleted.
    pub spares_others: bool,
}

/// The facts about a backup that retention needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Its ID.
    pub id: BackupId,
    /// Whether the backup is known to be damaged, see [`Listed::flaw`]. A damaged backup does not displace a good one.
    pub is_damaged: bool,
    /// Whether a change of users has caused it. Such backups may be frequent, so they displace only each other.
    pub is_for_users: bool,
    /// Whether its archive was restored into a later one, so that it is not the last copy of its data.
    pub has_successor: bool,
    /// The end of the lock in its manifest. Other locks are noticed when the deletion fails.
    pub locked_until: Option<Timestamp>,
}

/// The pinned backups: those that a client has read within [`PIN`] or that are kept indefinitely. `now` is the store's
/// current time.
pub fn pinned(backups: &[Listed], now: Timestamp) -> BTreeSet<BackupId> {
    let pinned = backups.iter().filter(|one| one.is_kept || one.is_read(now));
    pinned.map(|one| one.id).collect()
}

/// The decision about a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The backup.
    pub id: BackupId,
    /// Whether it is kept.
    pub fate: Fate,
    /// The reason, for users.
    pub why: String,
}

/// Whether a backup is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// A rule keeps it.
    Keep,
    /// No rule keeps it.
    Delete,
    /// No rule keeps it, but the store still locks it.
    Later,
}

/// Judges all backups of several archives. `A` identifies the archive, and `newest` is the archive with the newest
/// backup of the cluster's name. The caller orders the backups, because clocks do not show how archives follow each other.
pub fn judge<A: Copy + Ord>(
    newest_first: &[(A, Candidate)],
    newest: Option<A>,
    policy: &Policy,
    pinned: &BTreeSet<BackupId>,
    now: Timestamp,
) -> Vec<(A, Verdict)> {
    let backups = ranked(newest_first, now);
    let kept = kept(&backups, newest, policy, pinned, now);
    let verdict = |(archive, one): &(A, Candidate)| {
        let (fate, why) = match kept.get(&(*archive, one.id)) {
            Some(reasons) => (Fate::Keep, reasons.join(", ")),
            None => deletion(one, now),
        };
        (*archive, Verdict { id: one.id, fate, why })
    };
    backups.iter().map(verdict).collect()
}

/// Each archive keeps its places in the order, and fills them by [`rank`].
fn ranked<A: Copy + Ord>(newest_first: &[(A, Candidate)], now: Timestamp) -> Vec<(A, Candidate)> {
    let mut of_each: BTreeMap<A, Vec<Candidate>> = BTreeMap::new();
    for (archive, one) in newest_first {
        of_each.entry(*archive).or_default().push(*one);
    }
    for own in of_each.values_mut() {
        own.sort_by_key(|one| rank(one.id, now));
    }
    let places = newest_first.iter().map(|(archive, _)| *archive);
    let mut ranked: Vec<_> =
        places.filter_map(|archive| Some((archive, of_each.get_mut(&archive)?.pop()?))).collect();
    ranked.sort_by_key(|(_, one)| is_ahead(one.id, now));
    ranked
}

fn deletion(one: &Candidate, now: Timestamp) -> (Fate, String) {
    match one.locked_until.filter(|until| *until > now) {
        Some(until) => (Fate::Later, format!("locked by the store until {until}")),
        None => (Fate::Delete, "no rule keeps it".to_owned()),
    }
}

/// The backups to keep, with the reasons. `backups` are newest first.
fn kept<A: Copy + Ord>(
    backups: &[(A, Candidate)],
    newest: Option<A>,
    policy: &Policy,
    pinned: &BTreeSet<BackupId>,
    now: Timestamp,
) -> BTreeMap<(A, BackupId), Vec<String>> {
    let mut kept: BTreeMap<(A, BackupId), Vec<String>> = BTreeMap::new();
    let mut keep = |(archive, one): &(A, Candidate), why: String| {
        let reasons = kept.entry((*archive, one.id)).or_default();
        if !reasons.contains(&why) {
            reasons.push(why);
        }
    };
    let good: Vec<_> = backups.iter().filter(|(_, one)| !one.is_damaged).copied().collect();
    for (one, why) in newest_of_each(backups, &good, newest) {
        keep(one, why);
    }
    let [regular, good_regular] = [backups, &good]
        .map(|all| all.iter().filter(|(_, one)| !one.is_for_users).copied().collect::<Vec<_>>());
    for newest_first in [backups, &good, &regular, &good_regular] {
        // Periods are spans of the clock, whatever the order of the archives is.
        let mut by_time = newest_first.to_vec();
        by_time.sort_by_key(|(_, one)| Reverse(rank(one.id, now)));
        for rule in policy.rules() {
            let order = if rule.period.is_some() { &by_time } else { newest_first };
            rule.choose(order).for_each(|(one, why)| keep(one, why));
        }
    }
    let named = backups.iter().filter(|(_, one)| pinned.contains(&one.id));
    named.for_each(|one| keep(one, "kept by a user or for a restore".to_owned()));
    kept
}

/// The newest backups of each archive and its newest good ones, each with one reason. Both the revision and the time
/// count: the clock may have gone back, and revisions may go back after a restore.
fn newest_of_each<'a, A: Copy + Ord>(
    all: &'a [(A, Candidate)],
    good: &'a [(A, Candidate)],
    newest: Option<A>,
) -> Vec<(&'a (A, Candidate), String)> {
    let archives: BTreeSet<A> =
        all.iter().filter(|(_, one)| !one.has_successor).map(|(archive, _)| *archive).collect();
    let mut found = BTreeMap::new();
    for archive in archives {
        let own = |list: &'a [(A, Candidate)]| list.iter().filter(move |(of, _)| *of == archive);
        let by_revision = |list| own(list).max_by_key(|(_, one)| one.id);
        let by_time = |list| own(list).max_by_key(|(_, one)| sort_key(one.id));
        let of_uid = if Some(archive) == newest { "" } else { " of its UID" };
        for (one, why) in [
            (by_revision(all), "the newest"),
            (by_revision(good), "the newest good one"),
            (own(all).next(), "the last one taken"),
            (own(good).next(), "the last good one taken"),
            (by_time(all), "dated last"),
            (by_time(good), "dated last of the good ones"),
        ] {
            let Some(one) = one else { continue };
            found.entry((archive, one.1.id)).or_insert_with(|| (one, format!("{why}{of_uid}")));
        }
    }
    found.into_values().collect()
}

/// The sort key: by time, but backups from the future count as the oldest.
pub(crate) fn rank(id: BackupId, now: Timestamp) -> (bool, (Timestamp, u64)) {
    (!is_ahead(id, now), sort_key(id))
}

fn is_ahead(id: BackupId, now: Timestamp) -> bool {
    id.start().duration_since(now) > SKEW
}

/// The sort key: by time, then by revision.
fn sort_key(id: BackupId) -> (Timestamp, u64) {
    (id.start(), id.revision())
}

impl Policy {
    /// The policy of a Cluster that has none.
    pub fn of_cluster() -> Self {
        let (keep_last, keep_daily) = (Some(DEFAULT_MAX_BACKUPS), Some(14));
        Self { keep_last, keep_daily, is_default: true, ..Self::default() }
    }

    fn rules(&self) -> Vec<Rule> {
        let spans = [
            ("hour", self.keep_hourly, hour as fn(Timestamp) -> Period),
            ("day", self.keep_daily, day),
            ("week", self.keep_weekly, week),
            ("month", self.keep_monthly, month),
        ];
        let is_empty =
            self.keep_last.is_none() && spans.iter().all(|(_, number, _)| number.is_none());
        let default = is_empty.then_some(DEFAULT_MAX_BACKUPS);
        let most = match self.max_backups.or(default) {
            Some(0) => Some(Rule { span: "backup", number: usize::MAX, period: None }),
            Some(number) => Some(Rule::new("backup", number, None)),
            None => None,
        };
        let last = self.keep_last.map(|number| Rule::new("backup", number, None));
        let periods = spans
            .into_iter()
            .filter_map(|(span, number, of)| Some(Rule::new(span, number?, Some(of))));
        most.into_iter().chain(last).chain(periods).collect()
    }
}

/// Year, and the number of the hour, day, week or month in it.
type Period = (i16, i32);

/// Keeps the newest backup of each of the last `number` periods that have one.
struct Rule {
    span: &'static str,
    number: usize,
    /// Absent: each backup counts as a period.
    period: Option<fn(Timestamp) -> Period>,
}

impl Rule {
    fn new(span: &'static str, number: u32, period: Option<fn(Timestamp) -> Period>) -> Self {
        Self { span, number: usize::try_from(number).unwrap_or(usize::MAX), period }
    }

    fn choose<'a, A>(
        &'a self,
        newest_first: &'a [(A, Candidate)],
    ) -> impl Iterator<Item = (&'a (A, Candidate), String)> {
        let mut last = None;
        let begins_a_period = move |(_, one): &&(A, Candidate)| {
            let Some(period) = self.period else { return true };
            let this = Some(period(one.id.start()));
            std::mem::replace(&mut last, this) != this
        };
        newest_first.iter().filter(begins_a_period).take(self.number).map(|one| (one, self.why()))
    }

    fn why(&self) -> String {
        let Self { span, number, .. } = self;
        match (self.period, *number) {
            (None, usize::MAX) => "all are kept".to_owned(),
            (None, number) => format!("one of the last {number}"),
            (Some(_), number) => format!("the newest of its {span}, of {number} {span}s"),
        }
    }
}

fn date(time: Timestamp) -> Date {
    time.to_zoned(TimeZone::UTC).date()
}

fn hour(time: Timestamp) -> Period {
    let zoned = time.to_zoned(TimeZone::UTC);
    let (year, day) = day(time);
    (year, day * 24 + i32::from(zoned.hour()))
}

fn day(time: Timestamp) -> Period {
    let date = date(time);
    (date.year(), i32::from(date.day_of_year()))
}

fn week(time: Timestamp) -> Period {
    let week = date(time).iso_week_date();
    (week.year(), i32::from(week.week()))
}

fn month(time: Timestamp) -> Period {
    let date = date(time);
    (date.year(), i32::from(date.month()))
}

#[cfg(test)]
mod tests;
