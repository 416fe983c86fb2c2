//! The parts of the screen that a Cluster and an installation share.

use api::names::reason::Reason;
use api::resources::status::DrillStatus;
use api::sidecar_protocol::standalone::UNRELATED_ETCD;
use jiff::Timestamp;

use crate::output::{plain, span};

pub(super) const LOG_NOT_STARTED: &str = "only the backups, until the change log has started";

pub(super) const NOT_PROVEN: &str = "not proven; see above";

/// Whether a problem with this reason puts the restorable range in doubt.
pub(super) fn refutes_range(reason: &str) -> bool {
    [
        Reason::NotRecoverable.name(),
        Reason::HistoryDiverged.name(),
        UNRELATED_ETCD,
        Reason::LogConflict.name(),
        Reason::BackupsLost.name(),
    ]
    .contains(&reason)
}

/// A name and a value.
pub(super) type Fact = (&'static str, String);

/// Two columns, and an empty line.
pub(super) fn facts(rows: &[Fact]) -> Vec<String> {
    let lines = rows.iter().map(|(name, fact)| format!("{name:<13}{}", plain(fact)));
    lines.chain([String::new()]).collect()
}

/// The lines of a table with aligned columns.
pub(super) fn table<const N: usize>(
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> Vec<String> {
    let rows: Vec<_> =
        [head.map(plain)].into_iter().chain(rows.map(|row| row.map(|it| plain(&it)))).collect();
    let widths: Vec<_> = (0..N)
        .map(|column| {
            rows.iter().filter_map(|row| row.get(column)).map(String::len).max().unwrap_or(0)
        })
        .collect();
    let line = |row: &[String; N]| {
        let cells: Vec<_> =
            row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        cells.join("   ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// The age of the newest backup, from its time in RFC 3339.
pub(super) fn age(time: &str, now: Timestamp) -> String {
    let age = time.parse().map(|time| format!("{} ago", span(now.duration_since(time))));
    age.unwrap_or_else(|_: jiff::Error| time.to_owned())
}

/// What a change log can restore. `holes` are only the last few.
pub(super) fn range(
    since: Timestamp,
    until: &str,
    holes: impl Iterator<Item = (Timestamp, Timestamp)>,
    now: Timestamp,
) -> String {
    let age = span(now.duration_since(since));
    let unbroken = format!("any moment from {since:.0} ({age} ago) to {until}");
    let holes: Vec<_> = holes.map(|(from, to)| format!("from {from:.0} to {to:.0}")).collect();
    if holes.is_empty() {
        return unbroken;
    }
    format!("{unbroken}; earlier times have gaps, most recently {}", holes.join(", and "))
}

/// The state of the copy. It reports no lag during its first round of copying.
pub(super) fn copy(backups: usize, behind_since: Option<Timestamp>, now: Timestamp) -> String {
    let lag = match behind_since {
        Some(since) => format!("{} behind", span(now.duration_since(since))),
        None if backups == 0 => "waiting for the first backup".into(),
        None => "up to date".into(),
    };
    format!("{backups} stored, {lag}")
}

pub(super) fn drill(row: &DrillStatus, now: Timestamp) -> String {
    let age = row.time.as_ref().map(|time| format!(" {} ago", span(now.duration_since(time.0))));
    format!(
        "{}{} from the {} store: {}",
        row.result,
        age.unwrap_or_default(),
        row.store,
        row.message
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_copy_is_not_up_to_date() {
        let at = |second| Timestamp::from_second(second).unwrap();
        assert_eq!(copy(0, None, at(50)), "0 stored, waiting for the first backup");
        assert_eq!(copy(0, Some(at(20)), at(50)), "0 stored, 30s behind");
        assert_eq!(copy(2, None, at(50)), "2 stored, up to date");
    }

    #[test]
    fn gaps_are_shown_as_part_of_the_earlier_history() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let shown = |holes: &[_]| range(at(20), "now", holes.iter().copied(), at(50));
        let unbroken = "any moment from 1970-01-01T00:00:20Z (30s ago) to now";
        assert_eq!(shown(&[]), unbroken);
        let gap = "from 1970-01-01T00:00:10Z to 1970-01-01T00:00:20Z";
        let expected = format!("{unbroken}; earlier times have gaps, most recently {gap}");
        assert_eq!(shown(&[(at(10), at(20))]), expected);
    }
}
