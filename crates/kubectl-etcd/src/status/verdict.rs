//! The top of the screen, and its last line.

use console::style;

use super::findings::Findings;
use super::text;
use crate::output::plain;

pub(super) const PROTECTED: &str = "protected by backups";
pub(super) const NO_BACKUP_YET: &str = "NOT PROTECTED: no backup is stored yet";
pub(super) const UNHEALTHY_BACKUPS: &str = "AT RISK: the backups have a problem";
pub(super) const FAILED_DRILL: &str = "AT RISK: the last drill did not pass";

pub(super) struct Verdict {
    /// Whether clients are served.
    pub clients: &'static str,
    /// Whether the data is protected.
    pub data: &'static str,
    /// The operator's message. Only it has some problems, such as a failed defragmentation or a frozen source.
    pub message: Option<String>,
    /// What to do about the causes, if more is known than to fix them in order.
    pub next: Option<String>,
}

impl Verdict {
    /// The verdict and the causes, then `details`, which end with an empty line.
    pub fn screen(self, title: String, findings: &Findings, details: Vec<String>) -> String {
        let causes = findings.causes();
        let next = match causes.len() {
            0 if findings.attention.is_empty() && findings.progress.is_none() => {
                "nothing to do".to_owned()
            }
            0 => "wait, and check again".to_owned(),
            1 => self.next.unwrap_or_else(|| "fix the problem below".to_owned()),
            _ => self.next.unwrap_or_else(|| "fix the problems below, from the top".to_owned()),
        };
        let mut facts = vec![("Clients", self.clients.to_owned()), ("Data", self.data.to_owned())];
        facts.extend(findings.in_progress().map(|it| ("In progress", it.to_owned())));
        let is_said = |message: &str| {
            causes.iter().copied().chain(findings.in_progress()).any(|it| it.contains(message))
        };
        facts.extend(self.message.filter(|it| !is_said(it)).map(|it| ("Message", it)));
        facts.push(("Next", next));
        let mut lines = vec![title];
        lines.extend(text::facts(&facts));
        if !causes.is_empty() {
            lines.push(style("Needs attention:").red().bold().to_string());
            lines.extend(causes.iter().map(|cause| format!("- {}", plain(cause))));
            lines.push(String::new());
        }
        lines.extend(details);
        // Scripts look for the green line at the end, and it must agree with `--strict`.
        let last = match causes.len() {
            0 if findings.attention.is_empty() => {
                style("Nothing needs attention.".to_owned()).green()
            }
            0 => style("Not finished yet; check again later.".to_owned()).yellow(),
            1 => style("1 problem needs attention; see above.".to_owned()).red(),
            count => style(format!("{count} problems need attention; see above.")).red(),
        };
        lines.push(last.to_string());
        lines.join("\n")
    }
}
