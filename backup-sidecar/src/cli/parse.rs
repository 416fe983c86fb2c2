//! Parses the command line.

use clap::{Command, CommandFactory, FromArgMatches};

/// Like `Parser::parse`, but an empty variable counts as unset: templates and env files leave them so.
pub(crate) fn parse<T: CommandFactory + FromArgMatches>() -> T {
    let mut command = without_empty_variables(T::command());
    T::from_arg_matches(&command.get_matches_mut())
        .unwrap_or_else(|error| error.format(&mut command).exit())
}

fn without_empty_variables(command: Command) -> Command {
    let command = command.mut_args(|arg| {
        let value = arg.get_env().and_then(std::env::var_os);
        if value.is_some_and(|value| value.is_empty()) { arg.env(None) } else { arg }
    });
    command.mut_subcommands(without_empty_variables)
}
