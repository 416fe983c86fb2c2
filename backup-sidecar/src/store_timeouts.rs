//! The timeouts for calls to the store: a minute, or the time in `ETCD_BACKUP_PATIENCE`.
//!
//! The variable is for slow lines, and for tests, which need short timeouts.

use api::duration::Duration;
use archive::store::Timeouts;

use crate::error::Usage;

const VARIABLE: &str = "ETCD_BACKUP_PATIENCE";
/// Deadlines are calculated from the timeout, and must not overflow.
const LONGEST: std::time::Duration = std::time::Duration::from_hours(24);

pub(crate) fn from_env() -> Result<Timeouts, Usage> {
    match std::env::var_os(VARIABLE) {
        None => Ok(Timeouts::default()),
        Some(text) => parse(&text.to_string_lossy()),
    }
}

/// The proportions stay the same, so that several attempts fit into one call.
fn parse(text: &str) -> Result<Timeouts, Usage> {
    let call: Duration = text.parse().map_err(|error| Usage(format!("{VARIABLE}: {error}")))?;
    let call = std::time::Duration::from(call);
    if call > LONGEST {
        return Err(Usage(format!("{VARIABLE} must be 24h or less, such as 90s")));
    }
    Ok(Timeouts { call, idle: call, attempt: call * 5 / 12 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_a_minute() {
        assert_eq!(parse("60s").unwrap(), Timeouts::default());
        assert_eq!(parse("2m").unwrap().idle, Timeouts::default().idle * 2);
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for text in ["", "5", "0s", "soon", "2000000000000000h"] {
            let refused = parse(text).unwrap_err().to_string();
            assert!(refused.contains(VARIABLE) && refused.contains("90s"), "{refused}");
        }
    }
}
