//! Lays out the help of a binary, from clap's definitions and the binary's `src/help.txt`.
//!
//! `-h` is one screen with the flags that most people need. `--help` has every flag with its doc comment, and then
//! examples and rules. clap alone cannot group commands, and wraps examples so that they cannot be pasted.
//!
//! `help.txt` consists of sections:
//!
//! - `=== NAME`, for the binary and for each command, has the screen of `-h`, a line `---`, and the end of `--help`.
//! - `=== NAME?` answers someone who guesses that command.
//! - `=== *` has the headings of `--help` in their order. A flag goes below the heading that it has on the command's
//!   screen, or else here, or else below `Advanced`.
//!
//! After a change, run `cargo xtask manifests` to update docs/commands.md.

mod check;
mod guide;
mod layout;
mod names;
mod parse;

pub use check::faults;
pub use names::with_attached_names;
pub use parse::{parse, parse_with_tips};
