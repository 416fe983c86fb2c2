//! Reads text configuration, and parses credentials from the files of `~/.aws`, variables and the keys of a Secret.
//!
//! Only [`TextFile`] reads files. An [`Unusable`] is one sentence with the variable, or with the file and the line. It never
//! contains a value, because most values are secret.

mod error;
mod file;
mod text;
mod text_file;
mod yaml;

pub use error::Unusable;
pub use file::AwsFile;
pub use text::{argument, decode, line, word};
pub use text_file::{TextFile, at_home};
pub use yaml::{YamlError, parse_yaml};
