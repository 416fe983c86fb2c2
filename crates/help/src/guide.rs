//! Reads a `help.txt`.

#[derive(Clone, Copy)]
pub(crate) struct Guide(pub &'static str);

pub(crate) struct Page {
    pub screen: &'static str,
    pub details: &'static str,
}

impl Guide {
    pub fn page(self, command: &str) -> Option<Page> {
        let (screen, details) = self.section(command)?.split_once("\n---")?;
        Some(Page { screen: screen.trim(), details: details.trim() })
    }

    pub fn answer(self, guess: &str) -> Option<&'static str> {
        self.section(&format!("{guess}?"))
    }

    pub fn common_flags(self) -> &'static str {
        self.section("*").unwrap_or_default()
    }

    fn section(self, name: &str) -> Option<&'static str> {
        let mut sections = self.0.split("=== ").filter_map(|section| section.split_once('\n'));
        sections.find(|(title, _)| title.trim() == name).map(|(_, text)| text.trim_end())
    }
}

pub(crate) fn heading(line: &str) -> Option<&str> {
    line.strip_suffix(':').filter(|_| !line.starts_with(' '))
}

/// The long flags in the first column of a list, without their dashes, each after its heading.
pub(crate) fn listed_flags(list: &str) -> Vec<(&str, &str)> {
    let (mut current, mut flags) = ("", Vec::new());
    for line in list.lines() {
        current = heading(line).unwrap_or(current);
        let column = line.strip_prefix("  ").and_then(|row| row.split("  ").next());
        let words = column.unwrap_or_default().split([' ', ',', '=', '[']);
        flags.extend(words.filter_map(|word| word.strip_prefix("--")).map(|flag| (current, flag)));
    }
    flags
}
