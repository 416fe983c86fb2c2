//! Finds the commands in the runbook.

use anyhow::{Context, Result};

/// The rest of the page is not about Clusters.
const END: &str = "\n## Without the operator\n";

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
    pub(super) fn read() -> Result<Self> {
        let page = super::read("docs/runbook.md")?;
        let (page, _) = page.split_once(END).context("the runbook's last section was renamed")?;
        let (mut blocks, mut inline) = (Vec::new(), Vec::new());
        for section in page.split("\n##") {
            let heading = section.lines().next().unwrap_or_default().trim_start_matches(['#', ' ']);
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
            .with_context(|| format!("the runbook has no `{part}` below {heading:?}"))
    }
}

/// A block without its language, and without the output that a `console` block shows.
fn commands(block: &str) -> String {
    let prompt = if block.starts_with("console\n") { "$ " } else { "" };
    let lines = block.trim_end().lines().skip(1);
    lines.filter_map(|line| line.trim_start().strip_prefix(prompt)).collect::<Vec<_>>().join("\n")
}
