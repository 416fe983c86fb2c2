//! Parses a command line, or answers it with help.

use std::ffi::OsString;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error, FromArgMatches, ValueHint};

use crate::guide::Guide;
use crate::layout;

/// Like `Parser::parse_from`, with the help in `guide`, which is the text of a `help.txt`.
pub fn parse<T: FromArgMatches>(
    define: impl Fn() -> Command,
    guide: &'static str,
    words: impl IntoIterator<Item = OsString>,
) -> T {
    parse_with_tips(define, guide, words, |_| None)
}

/// Like [`parse`]. `tip` says what to do instead of passing an unknown flag.
pub fn parse_with_tips<T: FromArgMatches>(
    define: impl Fn() -> Command,
    guide: &'static str,
    words: impl IntoIterator<Item = OsString>,
    tip: fn(&str) -> Option<&'static str>,
) -> T {
    let words: Vec<_> = words.into_iter().collect();
    let mut command = with_home(define());
    match command.try_get_matches_from_mut(&words) {
        Ok(matches) => {
            T::from_arg_matches(&matches).unwrap_or_else(|error| error.format(&mut command).exit())
        }
        Err(error) => explain(with_tip(error, tip), define(), Guide(guide), &words).exit(),
    }
}

/// Expands `~/` in every `PathBuf` argument. One with a parser of its own must set another hint than clap's default.
fn with_home(command: Command) -> Command {
    let parser = PathBufValueParser::new().map(credentials::at_home).try_map(|path| {
        if path.starts_with("~") { Err("HOME is not set; pass the full path") } else { Ok(path) }
    });
    let expanding = command.mut_args(|arg| match arg.get_value_hint() {
        ValueHint::AnyPath => arg.value_parser(parser.clone()),
        _ => arg,
    });
    expanding.mut_subcommands(with_home)
}

fn with_tip(mut error: Error, tip: fn(&str) -> Option<&'static str>) -> Error {
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(text) =
            error.get(ContextKind::InvalidArg).and_then(|flag| tip(&flag.to_string()))
    {
        // The usage would show the flag that clap has guessed.
        error.remove(ContextKind::Usage);
        error.remove(ContextKind::SuggestedArg);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![text.into()]));
    }
    error
}

/// The layout is applied only here, so it cannot change what a command line means.
fn explain(error: Error, command: Command, guide: Guide, words: &[OsString]) -> Error {
    let laid_out = match error.kind() {
        ErrorKind::DisplayHelp if words.iter().all(|word| word != "-h") => {
            layout::long(command, guide)
        }
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            layout::short(command, guide)
        }
        ErrorKind::InvalidSubcommand => {
            return answer_guess(&error, ContextKind::InvalidSubcommand, guide).unwrap_or(error);
        }
        ErrorKind::UnknownArgument if !command.has_subcommands() => {
            return answer_guess(&error, ContextKind::InvalidArg, guide).unwrap_or(error);
        }
        _ => return error,
    };
    laid_out.try_get_matches_from(words).err().unwrap_or(error)
}

fn answer_guess(error: &Error, word: ContextKind, guide: Guide) -> Option<Error> {
    let guess = error.get(word)?.to_string();
    let answer = guide.answer(&guess)?;
    Some(Error::raw(error.kind(), format!("unrecognized subcommand '{guess}'\n\n{answer}\n")))
}
