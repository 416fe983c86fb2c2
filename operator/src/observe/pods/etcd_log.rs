//! Why etcd ended, from the end of its log. The kubelet copies that end into the status of a
//! container that failed.

use serde_json::Value;

/// A message repeats at most this many characters of the log.
const LONGEST: usize = 300;

/// The last line with an error. etcd writes JSON, and Go's runtime `panic: …`.
pub fn last_error(log: &str) -> Option<String> {
    let why = log.lines().rev().find_map(|line| entry(line).or_else(|| panicked(line)))?;
    Some(why.chars().take(LONGEST).collect())
}

/// The message and the error of a log entry. An entry without an error counts only if etcd ended
/// with it.
fn entry(line: &str) -> Option<String> {
    let entry: Value = serde_json::from_str(line).ok()?;
    let text = |key: &str| entry.get(key).and_then(Value::as_str);
    let message = text("msg")?;
    match (text("error"), text("level")) {
        (Some(error), _) => Some(format!("{message}: {error}")),
        (None, Some("fatal" | "panic")) => Some(message.to_owned()),
        _ => None,
    }
}

fn panicked(line: &str) -> Option<String> {
    line.starts_with("panic: ").then(|| line.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_line_with_an_error_is_returned() {
        let running = r#"{"level":"info","msg":"Running: ","args":["etcd"]}"#;
        let flags = r#"{"level":"warn","msg":"failed to verify flags","error":"invalid value"}"#;
        let fatal = r#"{"level":"fatal","msg":"discovery failed"}"#;
        for (log, expected) in [
            (format!("{running}\n{flags}\n"), Some("failed to verify flags: invalid value")),
            (format!("{flags}\n{fatal}\n{running}"), Some("discovery failed")),
            (
                "panic: no space\n\ngoroutine 1 [running]:\nmain.main()".to_owned(),
                Some("panic: no space"),
            ),
            (running.to_owned(), None),
            ("cut off\"}".to_owned(), None),
        ] {
            assert_eq!(last_error(&log).as_deref(), expected, "{log}");
        }
        let long = format!(r#"{{"level":"fatal","msg":"{}"}}"#, "ä".repeat(2 * LONGEST));
        assert_eq!(last_error(&long).unwrap().chars().count(), LONGEST);
    }
}
