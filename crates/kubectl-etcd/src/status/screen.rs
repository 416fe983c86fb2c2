//! The top of the screen, and its last line.

use console::style;

use super::text;
use crate::output::plain;

pub(super) const NO_BACKUP_YET: &str = "NOT PROTECTED: no backup is stored yet";
pub(super) const UNHEALTHY_BACKUPS: &str = "AT RISK: the backups have a problem";
pub(super) const FAILED_DRILL: &str = "AT RISK: the last drill did not pass";

#[derive(Clone, Default)]
pub(super) struct Verdict {
    /// Whether clients are served.
    pub clients: &'static str,
    /// Whether the data is protected, and against what.
    pub data: &'static str,
    /// What the operator says at rest, such as that a defragmentation has failed.
    pub message: Option<String>,
    /// What to do, if more is known than to fix the causes in order.
    pub next: Option<String>,
    /// What a person has to fix, the worst first.
    pub causes: Vec<String>,
    /// What ends by itself.
    pub progress: Vec<String>,
    /// All that fails `--strict`, including what only follows from a cause.
    pub attention: Vec<String>,
}

impl Verdict {
    pub fn next(&self) -> &str {
        self.next.as_deref().unwrap_or(match self.causes.len() {
            0 if self.attention.is_empty() && self.progress.is_empty() => "nothing to do",
            0 => "wait, and check again",
            1 => "fix the problem below",
            _ => "fix the problems below, from the top",
        })
    }

    /// The verdict and the causes, then `details`, which end with an empty line.
    pub fn screen(&self, title: String, details: Vec<String>) -> String {
        let mut facts = vec![("Clients", self.clients.to_owned()), ("Data", self.data.to_owned())];
        facts.extend(self.progress.iter().map(|it| ("In progress", it.clone())));
        facts.extend(self.message.clone().map(|it| ("Message", it)));
        facts.push(("Next", self.next().to_owned()));
        let mut lines = vec![title];
        lines.extend(text::facts(&facts));
        if !self.causes.is_empty() {
            lines.push(style("Needs attention:").red().bold().to_string());
            lines.extend(self.causes.iter().map(|cause| format!("- {}", plain(cause))));
            lines.push(String::new());
        }
        lines.extend(details);
        // Scripts look for the green line at the end, and it must agree with `--strict`.
        let last = match self.causes.len() {
            0 if self.attention.is_empty() => style("Nothing needs attention.".to_owned()).green(),
            0 => style("Not finished yet; check again later.".to_owned()).yellow(),
            1 => style("1 problem needs attention; see above.".to_owned()).red(),
            count => style(format!("{count} problems need attention; see above.")).red(),
        };
        lines.push(last.to_string());
        lines.join("\n")
    }
}
