//! Parses moments, durations and stores as people type them. Every command and route uses these parsers.

use archive::choosing::moment::Moment;
use archive::stores::Timeouts;
use archive::stores::location::{Location, StoreUrl};
use archive::{Error, Result};
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp, civil, tz::TimeZone};

use crate::base::time::now;
use crate::planning::restore_plan::Target;

/// The timeout for calls to the store, for slow connections and for tests.
const PATIENCE: &str = "ETCD_BACKUP_PATIENCE";
/// Deadlines are calculated from the timeout, and must not overflow.
const LONGEST_PATIENCE: SignedDuration = SignedDuration::from_hours(24);

/// A revision, a time, `latest` or a backup's ID.
pub fn moment(text: &str) -> Result<Target> {
    moment_at(text, now(), &TimeZone::system())
}

fn moment_at(text: &str, now: Timestamp, zone: &TimeZone) -> Result<Target> {
    let text = text.trim();
    if let Ok(id) = text.parse() {
        return Ok(Target::new(Some(id), None));
    }
    let lower = text.to_lowercase();
    let moment = match &*lower {
        "now" => Some(Moment::Latest),
        _ => lower.parse().ok().or_else(|| time(&lower, now).map(Moment::Time)),
    };
    let invalid = || {
        Error::BadInput(without_zone(text, now, zone).unwrap_or_else(|| {
            format!(
                "{text:?} is neither a revision nor a time; use a value such as 812345, 2026-11-24T03:00:00Z, '10m \
                 ago', latest or a backup ID"
            )
        }))
    };
    Ok(Target::new(None, Some(moment.ok_or_else(invalid)?)))
}

/// `text` is in lower case.
fn time(text: &str, now: Timestamp) -> Option<Timestamp> {
    let ago = if text == "yesterday" { Some("1d") } else { text.strip_suffix("ago") };
    if let Some(ago) = ago.or_else(|| text.strip_prefix('-')) {
        return now.checked_sub(duration(ago).ok()?).ok();
    }
    if let Some(seconds) = text.strip_prefix('@') {
        return Timestamp::from_second(seconds.parse().ok()?).ok();
    }
    // `date` prints `… UTC` or `… +0000`, and Go prints `… +0000 UTC`.
    let utc = text.strip_suffix("utc").or_else(|| text.strip_suffix("gmt")).map(str::trim_end);
    let joined = utc.unwrap_or(text).replace(" +", "+").replace(" -", "-").replace(" z", "z");
    joined.parse().ok().or_else(|| {
        let time = clock_time(utc?, now, &TimeZone::UTC)?;
        Some(time.to_zoned(TimeZone::UTC).ok()?.timestamp())
    })
}

/// A date, a time of today, or both.
fn clock_time(text: &str, now: Timestamp, zone: &TimeZone) -> Option<civil::DateTime> {
    let today = now.to_zoned(zone.clone()).date();
    let of_today = || Some(today.to_datetime(text.parse().ok().filter(|_| text.contains(':'))?));
    text.parse().ok().or_else(of_today)
}

/// The refusal of a time without a zone. Guessing the zone could restore data that is hours off.
fn without_zone(text: &str, now: Timestamp, local: &TimeZone) -> Option<String> {
    let reading = |zone: &TimeZone| clock_time(text, now, zone)?.to_zoned(zone.clone()).ok();
    let (utc, local) = (reading(&TimeZone::UTC)?.timestamp(), reading(local)?);
    let local = local.timestamp().display_with_offset(local.offset());
    Some(format!("{text:?} has no time zone; use {utc} for UTC, or {local} for local time"))
}

/// A length of time greater than zero. A day has 24 hours.
pub fn duration(text: &str) -> Result<SignedDuration> {
    let span = text.trim().to_lowercase().parse::<Span>();
    let duration = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    duration.ok().filter(SignedDuration::is_positive).ok_or_else(|| {
        Error::BadInput(format!(
            "invalid duration {text:?}; use a positive value such as 90s, 5m, 1h30m, 7d or 1w"
        ))
    })
}

/// The URL of a store, or the path of a folder. The error does not repeat a URL that may contain a secret.
pub fn store(text: &str) -> Result<StoreUrl> {
    let text = text.trim();
    let path = credentials::at_home(text);
    // Anything else may be a mistyped URL or a bucket's name.
    let is_path =
        path.has_root() || text.starts_with('.') || (!text.contains(':') && path.is_dir());
    if !is_path {
        if !text.contains(':') && path.is_file() {
            return Err(Error::BadInput(format!(
                "{text:?} is a file, not a store; to read a snapshot, pass it as --file, and to store it, use `import`"
            )));
        }
        return text.parse();
    }
    let absolute = std::path::absolute(&path);
    absolute
        .map(|path| Location::Files(path).into())
        .map_err(|error| Error::BadInput(format!("{text}: {error}")))
}

/// The timeouts for calls to the store: a minute, or the time in `ETCD_BACKUP_PATIENCE`.
pub fn store_timeouts() -> Result<Timeouts> {
    timeouts(&std::env::var_os(PATIENCE).unwrap_or_default().to_string_lossy())
}

/// The proportions stay the same, so that several attempts fit into one call.
fn timeouts(text: &str) -> Result<Timeouts> {
    if text.is_empty() {
        return Ok(Timeouts::default());
    }
    let call = duration(text).map_err(|error| Error::BadInput(format!("{PATIENCE}: {error}")))?;
    if call > LONGEST_PATIENCE {
        return Err(Error::BadInput(format!("{PATIENCE} must be 24h or less, such as 90s")));
    }
    let call = call.unsigned_abs();
    Ok(Timeouts { call, idle: call, attempt: call * 5 / 12 })
}

#[cfg(test)]
mod tests {
    use jiff::tz::offset;

    use super::*;

    fn parsed(text: &str) -> Result<String, String> {
        let now = "2026-12-26T12:00:00Z".parse().unwrap();
        let target = moment_at(text, now, &TimeZone::fixed(offset(1)));
        let Target { backup, moment, .. } = target.map_err(|error| error.to_string())?;
        Ok(moment.map_or_else(|| format!("backup {}", backup.unwrap()), |it| it.to_string()))
    }

    #[test]
    fn ordinary_spellings_of_one_time_mean_the_same() {
        for text in [
            "2026-12-26T11:50:00Z",
            "2026-12-26t11:50:00z",
            "2026-12-26T12:50:00+01:00",
            "2026-12-26 11:50:00+00",
            "2026-12-26 11:50:00 UTC",
            "2026-12-26 11:50 utc",
            "2026-12-26 11:50:00 +0000",
            "2026-12-26 06:50:00 -0500",
            "2026-12-26 11:50:00 +0000 UTC",
            "20261226T115000Z",
            "11:50 UTC",
            "@1798285800",
            "10m ago",
            " 10 Minutes ago ",
            "-10m",
        ] {
            assert_eq!(parsed(text).as_deref(), Ok("2026-12-26T11:50:00Z"), "{text}");
        }
        for (text, meant) in [
            ("yesterday", "2026-12-25T12:00:00Z"),
            ("1w ago", "2026-12-19T12:00:00Z"),
            ("812345", "revision 812345"),
            ("now", "the latest revision"),
            ("LATEST", "the latest revision"),
            ("0000000000000004-20261226T182128Z", "backup 0000000000000004-20261226T182128Z"),
        ] {
            assert_eq!(parsed(text).as_deref(), Ok(meant));
        }
    }

    #[test]
    fn a_time_without_a_zone_is_refused_with_both_readings() {
        for text in ["2026-12-26 11:50:00", "2026-12-26T11:50", "11:50"] {
            let refused = parsed(text).unwrap_err();
            let readings =
                "use 2026-12-26T11:50:00Z for UTC, or 2026-12-26T11:50:00+01:00 for local time";
            assert!(refused.ends_with(readings), "{refused}");
        }
        assert!(parsed("2026-12-26").unwrap_err().contains("2026-12-26T00:00:00Z for UTC"));
        for text in ["", "soon", "10m", "-5", "--10m", "1 month ago", "9999999w ago", "@x", "utc"] {
            assert!(parsed(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_have_days_and_weeks() {
        for (text, hours) in [("7d", 168), ("1w", 168), ("1 day", 24), ("24H", 24), ("1d12h", 36)] {
            assert_eq!(duration(text), Ok(SignedDuration::from_hours(hours)), "{text}");
        }
    }

    #[test]
    fn a_path_is_a_store_and_a_mistyped_url_is_not() {
        assert_eq!(store("/back ups/a#b"), Ok(Location::Files("/back ups/a#b".into()).into()));
        let here = std::env::current_dir().unwrap();
        assert_eq!(store("src"), Ok(Location::Files(here.join("src")).into()));
        assert!(
            matches!(store("~/x").unwrap().location(), Location::Files(path) if path.is_absolute())
        );
        for text in ["bucket/prefix", "s3:bucket", "https://example.com/bucket"] {
            assert!(store(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_patience_is_a_minute_unless_it_is_set_to_a_time() {
        assert_eq!(timeouts("").unwrap(), Timeouts::default());
        assert_eq!(timeouts("60s").unwrap(), Timeouts::default());
        assert_eq!(timeouts("2m").unwrap().idle, Timeouts::default().idle * 2);
        for text in ["5", "0s", "soon", "2d", "2000000000000000h"] {
            let refused = timeouts(text).unwrap_err().to_string();
            assert!(refused.contains(PATIENCE) && refused.contains("90s"), "{refused}");
        }
    }
}
