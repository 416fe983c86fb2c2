//! Finds the commands in the runbook, in the page of reasons, and in the rare repairs.

use anyhow::{Context, Result};

/// The rest of the runbook is not about Clusters.
const END: &str = "\n## Without the operator\n";

/// What begins each heading below the title.
const SECTION: &str = "\n##";

/// A heading, and a part of a command below it.
pub(super) type Place = (String, String);

/// A block of commands, or code within a sentence.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Snippet {
    pub(super) heading: String,
    pub(super) text: String,
}

pub(super) struct Page {
    blocks: Vec<Snippet>,
    inline: Vec<Snippet>,
}

impl Page {
    /// Of `docs/rare.md`, only the sections with the headings in `repairs` are read.
    pub(super) fn read(repairs: &[String]) -> Result<Self> {
        let runbook = super::read("docs/runbook.md")?;
        let reasons = super::read("docs/reasons.md")?;
        let rare = super::read("docs/rare.md")?;
        let (runbook, _) =
            runbook.split_once(END).context("the runbook's last section was renamed")?;
        let mut sections: Vec<_> = runbook.split(SECTION).chain(reasons.split(SECTION)).collect();
        for repair in repairs {
            let section = rare.split(SECTION).find(|it| heading_of(it) == repair.as_str());
            sections.push(section.with_context(|| format!("rare.md has no section {repair:?}"))?);
        }

        let (mut blocks, mut inline) = (Vec::new(), Vec::new());
        for section in sections {
            let heading = heading_of(section);
            let snippet = |text: &str| Snippet { heading: heading.into(), text: text.into() };
            let parts = || section.split("```");
            blocks.extend(parts().skip(1).step_by(2).map(|block| snippet(&commands(block))));
            let spans = parts().step_by(2).flat_map(|prose| prose.split('`').skip(1).step_by(2));
            inline.extend(spans.map(snippet));
        }
        Ok(Self { blocks, inline })
    }

    pub(super) fn blocks(&self) -> impl Iterator<Item = &Snippet> {
        self.blocks.iter()
    }

    /// The first match, with blocks before code in sentences.
    pub(super) fn find(&self, (heading, part): &Place) -> Result<&Snippet> {
        self.blocks()
            .chain(&self.inline)
            .find(|it| it.heading == *heading && it.text.contains(part))
            .with_context(|| format!("the manual has no `{part}` below {heading:?}"))
    }
}

fn heading_of(section: &str) -> &str {
    section.lines().next().unwrap_or_default().trim_start_matches(['#', ' '])
}

/// A block without its language, and without the output that a `console` block shows.
fn commands(block: &str) -> String {
    let prompt = if block.starts_with("console\n") { "$ " } else { "" };
    let lines = block.trim_end().lines().skip(1);
    lines.filter_map(|line| line.trim_start().strip_prefix(prompt)).collect::<Vec<_>>().join("\n")
}
