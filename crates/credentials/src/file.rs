//! The files `credentials` and `config` of `~/.aws`.
//!
//! The AWS SDK parses the text that this module has cleaned, and not the files themselves. Its parser appends an
//! indented line to the value above it, so an indented `endpoint_url` would be lost and backups would go to Amazon. It
//! also keeps quotes, and refuses `NAME: VALUE` and indented profiles, all of which users have in their Secrets. The
//! operator checks those Secrets with this module too, and does not contain the SDK.

use std::fmt;

use crate::error::Unusable;
use crate::text::{decode, line, word};

/// The value of this setting is a command line, so its quotes stay.
const COMMAND: &str = "credential_process";
/// Settings that the SDK copies into HTTP headers.
const WORDS: [&str; 4] = ["aws_access_key_id", "aws_session_token", "region", "endpoint_url"];
const COMMENT: [char; 2] = ['#', ';'];

/// A file of `~/.aws`.
#[derive(Clone, Default)]
pub struct AwsFile {
    name: String,
    sections: Vec<Section>,
}

#[derive(Clone)]
struct Section {
    name: String,
    settings: Vec<Setting>,
}

#[derive(Clone)]
struct Setting {
    /// The name of the file and the number of the line, for error messages.
    place: String,
    indent: usize,
    name: String,
    /// An error is only reported if the profile is used.
    value: Result<String, Unusable>,
    /// The lines below a setting without a value, such as `s3 =`.
    nested: Vec<String>,
}

impl AwsFile {
    /// Parses the file. `name` is its name in error messages.
    pub fn read(name: &str, bytes: &[u8]) -> Result<Self, Unusable> {
        let mut file = Self { name: name.to_owned(), sections: Vec::new() };
        let text =
            decode(bytes).map_err(|why| Unusable(format!("{name} cannot be read: {why}")))?;
        for (index, line) in text.lines().enumerate() {
            let text = without_comment(line).trim();
            if !text.is_empty() {
                let place = format!("{name}, line {}", index.saturating_add(1));
                let indent = line.len().saturating_sub(line.trim_start().len());
                file.take(place, indent, text)?;
            }
        }
        Ok(file)
    }

    fn take(&mut self, place: String, indent: usize, text: &str) -> Result<(), Unusable> {
        if self.sections.is_empty() && text.starts_with('{') {
            let hint = "write aws_access_key_id = … and aws_secret_access_key = … under [default]";
            return Err(Unusable(format!(
                "{place} is JSON, but this file needs the INI format; {hint}"
            )));
        }
        if self.sections.is_empty() && (text.starts_with("//") || text.starts_with("/*")) {
            return Err(Unusable(format!(
                "{place} is an invalid comment; this file needs the INI format, so use #"
            )));
        }
        if let Some(rest) = text.strip_prefix('[') {
            let unclosed = || Unusable(format!("{place}: the profile name has no closing ]"));
            let (name, _) = rest.split_once(']').ok_or_else(unclosed)?;
            let name = name.split_whitespace().collect::<Vec<_>>().join(" ");
            self.sections.push(Section { name, settings: Vec::new() });
            return Ok(());
        }
        let Some(Section { settings, .. }) = self.sections.last_mut() else {
            let hint = "put [default] on its own line above aws_access_key_id = …";
            return Err(Unusable(format!("{place} is outside any profile; {hint}")));
        };
        let (name, value) = text
            .split_once(['=', ':'])
            .map(|(name, value)| (name.trim().to_ascii_lowercase(), value.trim()))
            .filter(|(name, _)| !name.is_empty())
            .ok_or_else(|| {
                Unusable(format!("{place} is not a setting; use the form NAME = VALUE"))
            })?;
        match settings.last_mut() {
            Some(above) if indent > above.indent && above.value.as_deref() == Ok("") => {
                above.nested.push(setting_line(&name, value));
            }
            _ => {
                let value = read_value(&format!("{place}: {name}"), &name, value);
                settings.push(Setting { place, indent, name, value, nested: Vec::new() });
            }
        }
        Ok(())
    }

    /// The names in brackets, such as `default` and `profile backups`.
    pub fn sections(&self) -> impl Iterator<Item = &str> {
        self.sections.iter().map(|section| section.name.as_str())
    }

    /// The value of a setting; `None` if it is absent or empty. If the setting is repeated, the last value is used.
    pub fn get(&self, section: &str, name: &str) -> Result<Option<&str>, Unusable> {
        let Some(setting) = self.setting(section, name) else { return Ok(None) };
        let value = setting.value.as_deref().map_err(Unusable::clone)?;
        Ok(Some(value).filter(|value| !value.is_empty()))
    }

    fn setting(&self, section: &str, name: &str) -> Option<&Setting> {
        let of_section = self.sections.iter().filter(|one| one.name == section);
        of_section.flat_map(|one| &one.settings).rfind(|setting| setting.name == name)
    }

    /// Fails if a section has only one half of a key, or an unusable one.
    pub fn check_key_pair(&self, section: &str) -> Result<(), Unusable> {
        const NAMES: [&str; 2] = ["aws_access_key_id", "aws_secret_access_key"];
        let [id, secret] = NAMES.map(|name| self.get(section, name));
        match (id?, secret?) {
            (None, None) => Ok(()),
            (Some(_), Some(_)) => self.get(section, "aws_session_token").map(drop),
            (id, _) => {
                let [there, missing] = if id.is_some() { NAMES } else { [NAMES[1], NAMES[0]] };
                let place = self.setting(section, there).map_or(&self.name, |one| &one.place);
                let problem = format!("{there} is set but {missing} is not; set both");
                Err(Unusable(format!("{place}: {problem} under [{section}]")))
            }
        }
    }

    /// Looks for the mistake in a profile of the file `credentials` that has given no keys. Fails if the heading is
    /// `[profile NAME]`, as in the file `config`, or if the name of a setting contains `key`. The error names the line.
    pub fn check_keys_of(&self, profile: &str) -> Result<(), Unusable> {
        let headed = format!("profile {profile}");
        if let Some(section) = self.sections.iter().find(|section| section.name == headed) {
            let place = section.settings.first().map_or(&self.name, |setting| &setting.place);
            return Err(Unusable(format!(
                "{place} is under [{headed}]; use [{profile}] in this file"
            )));
        }
        let mut settings =
            self.sections.iter().filter(|one| one.name == profile).flat_map(|one| &one.settings);
        let is_key = |setting: &&Setting| setting.name.contains("key");
        settings.find(is_key).map_or(Ok(()), |Setting { place, name, .. }| {
            let hint = "set aws_access_key_id = … and aws_secret_access_key = …";
            Err(Unusable(format!("{place}: {name} is not an AWS setting; {hint}")))
        })
    }

    /// The same file with only the sections of these names.
    #[must_use]
    pub fn only(&self, is_wanted: impl Fn(&str) -> bool) -> Self {
        let sections = self.sections.iter().filter(|section| is_wanted(&section.name));
        Self { name: self.name.clone(), sections: sections.cloned().collect() }
    }

    /// The cleaned text for tools of AWS. It contains the secrets.
    pub fn to_text(&self) -> String {
        let mut lines = Vec::new();
        for section in &self.sections {
            lines.push(format!("[{}]\n", section.name));
            for Setting { name, value, nested, .. } in &section.settings {
                if let Ok(value) = value {
                    lines.push(setting_line(name, value));
                    lines.extend(nested.iter().map(|line| format!("  {line}")));
                }
            }
        }
        lines.concat()
    }
}

/// Writes no space before a value that begins with a comment character: after a space the value would be a comment.
fn setting_line(name: &str, value: &str) -> String {
    let space = if value.starts_with(COMMENT) { "" } else { " " };
    format!("{name} ={space}{value}\n")
}

fn read_value(place: &str, name: &str, value: &str) -> Result<String, Unusable> {
    match name {
        COMMAND => Ok(value.to_owned()),
        name if WORDS.contains(&name) => word(place, value),
        _ => line(place, value),
    }
}

/// A comment begins at the start of a line or after a space: a key may contain the comment character.
fn without_comment(line: &str) -> &str {
    let before = |(index, c): (usize, char)| {
        let before = line.get(..index).filter(|_| COMMENT.contains(&c))?;
        (before.is_empty() || before.ends_with(char::is_whitespace)).then_some(before)
    };
    line.char_indices().find_map(before).unwrap_or(line)
}

impl fmt::Debug for AwsFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AwsFile({}, {:?})", self.name, self.sections().collect::<Vec<_>>())
    }
}

#[cfg(test)]
mod tests;
