//! What people type or save. The first byte selects the parser. Store URLs are parsed and never opened.

// The sidecar is a binary, so its parser can only be included.
#[cfg(not(test))]
#[path = "../../../../backup-sidecar/src/server/api/range.rs"]
mod range;

use std::fmt::{Debug, Display};
use std::path::{Component, Path};
use std::str::FromStr;

use api::resources::{duration::Duration, quantity};
use archive::base::{digest::Digest, key::Key};
use archive::choosing::moment::Moment;
use archive::formats::layout::BackupId;
use archive::formats::log::{PieceName, RunId, UsersChanged};
use archive::stores::location::Location;
use credentials::AwsFile;
use encryption::Keys;
use jiff::{SignedDuration, Timestamp};
use schedule::{Cron, Due, Last, Schedule};

/// Stands for a password. Must not appear in any error.
const SECRET: &str = "hunter2";

pub(super) fn run(input: &[u8]) {
    let Some((kind, bytes)) = input.split_first() else { return };
    match (kind, str::from_utf8(bytes)) {
        (b'c', _) => aws_file(bytes),
        (b'k', _) => key_file(bytes),
        (b'w', _) => value(&credentials::decode(bytes).unwrap_or_default()),
        (b'u', Ok(text)) => store_url(text),
        (b'p', Ok(text)) => url_with_password(text),
        (b's', Ok(text)) => drop(cron(text)),
        (b'n', Ok(text)) => name(text),
        (b'd', Ok(text)) => drop(round_trip::<Duration>(text)),
        (b'q', Ok(text)) => amount(text),
        #[cfg(not(test))]
        (b'r', Ok(text)) => range_header(text),
        // The package that replays the seeds does not depend on the planner.
        #[cfg(not(test))]
        (b'v', Ok(text)) => drop(round_trip::<planner::version::Version>(text)),
        _ => {}
    }
}

/// A parsed value is printed as a text that means the same.
fn round_trip<T: FromStr + Display + Debug + PartialEq>(text: &str) -> Option<T> {
    let value = text.parse::<T>().ok()?;
    assert_eq!(value.to_string().parse::<T>().ok().as_ref(), Some(&value), "printed as {value}");
    Some(value)
}

/// The SDK gets `to_text`, so that text must have the same profiles and keys.
fn aws_file(bytes: &[u8]) {
    let Ok(file) = AwsFile::read("file", bytes) else { return };
    // The mark allows a section whose name begins with NUL.
    let again = AwsFile::read("file", format!("\u{FEFF}{}", file.to_text()).as_bytes()).unwrap();
    assert!(again.sections().eq(file.sections()), "{file:?} became {again:?}");
    for section in file.sections() {
        if file.check_key_pair(section).is_ok() {
            assert_eq!(again.check_key_pair(section), Ok(()), "in {:?}", file.to_text());
        }
        let keys = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
        for name in
            keys.into_iter().chain(["region", "endpoint_url", "credential_process", "role_arn"])
        {
            if let Ok(value) = file.get(section, name) {
                assert_eq!(again.get(section, name), Ok(value), "in {:?}", file.to_text());
            }
        }
        drop(file.check_keys_of(section));
    }
}

/// The same bytes are also read as an age file, which cannot be authentic without our key.
fn key_file(bytes: &[u8]) {
    if let Ok(keys) = Keys::parse("file", bytes) {
        assert!(keys.current().is_some());
    }
    let keys = Keys::parse("file", Keys::generate().as_bytes()).unwrap();
    assert!(keys.decrypt("path", bytes).is_err());
}

fn value(text: &str) {
    if let Ok(line) = credentials::line("it", text) {
        assert!(!line.contains(['\n', '\r', '\0']));
        assert_eq!(credentials::line("it", &line), Ok(line));
    }
    if let Ok(word) = credentials::word("it", text) {
        assert!(word.bytes().all(|byte| byte.is_ascii_graphic()), "{word:?} breaks an HTTP header");
    }
}

fn store_url(text: &str) {
    match text.parse() {
        // A folder is printed only for people, and may then lose a final quote.
        Ok(Location::Files(folder)) => assert!(folder.is_absolute()),
        Ok(location) => {
            assert!(location.lock().is_none_or(|lock| lock.is_positive()));
            round_trip::<Location>(text);
        }
        Err(error) => assert_eq!(error.reason(), "BadInput"),
    }
}

/// The input is `USER:PASSWORD`, with any characters. Errors and accepted URLs go into logs and into the status.
fn url_with_password(text: &str) {
    let Some((user, password)) = text.split_once(':').filter(|_| !text.contains(SECRET)) else {
        return;
    };
    let user = user.replace(|c: char| !c.is_ascii_alphanumeric(), "");
    for start in ["s3://", "az://", "s3://bucket?endpoint=https://"] {
        let url = format!("{start}{user}:{SECRET}{password}{SECRET}@host/folder");
        let shown = url.parse::<Location>().map_or_else(|it| it.to_string(), |it| it.to_string());
        assert!(!shown.contains(SECRET), "the password is shown: {shown}");
    }
}

/// The input is a schedule, a time zone and a time, one per line.
fn cron(text: &str) -> Option<()> {
    let mut lines = text.lines();
    let cron = Cron::new(lines.next()?, lines.next()?).ok()?;
    let now: Timestamp = lines.next()?.parse().ok()?;
    let next = cron.next_after(now);
    // The crate `cron` knows the years 1970 to 2100.
    if (86_400..3_700_000_000).contains(&now.as_second()) {
        let next = next.expect("an accepted schedule never runs");
        assert!(next > now, "{next} is not after {now}");
        assert_eq!(cron.next_after(next - SignedDuration::from_secs(1)), Some(next));
        let due = Schedule::Cron(cron).due(Some(Last { started: now, finished: now }), now);
        assert_eq!(due, Due::At(next));
    }
    Some(())
}

fn name(text: &str) {
    round_trip::<BackupId>(text);
    round_trip::<RunId>(text);
    round_trip::<PieceName>(text);
    round_trip::<Digest>(text);
    if let Some(key) = round_trip::<Key>(text) {
        let is_plain = |part| matches!(part, Component::Normal(_));
        assert!(Path::new(key.as_str()).components().all(is_plain), "{key} leaves its folder");
    }
    if let Some(changed) = UsersChanged::of_order(text) {
        assert_eq!(UsersChanged::of_order(&changed.order(Timestamp::UNIX_EPOCH)), Some(changed));
    }
    if let Ok(moment @ Moment::Time(_)) = text.parse() {
        assert_eq!(moment.to_string().parse(), Ok(moment));
    }
}

fn amount(text: &str) {
    if let (Some(bytes), Some(thousandths)) = (quantity::bytes(text), quantity::thousandths(text)) {
        assert_eq!(bytes, thousandths / 1000);
        assert_eq!(quantity::bytes(&bytes.to_string()), Some(bytes));
    }
}

#[cfg(not(test))]
fn range_header(text: &str) {
    for size in [0, 1, 1000, u64::MAX] {
        let span = range::Range::of(Some(text), size).span();
        assert!(span.end.is_none_or(|end| span.start < end && end <= size), "{span:?} of {size}");
    }
}
