//! Parses the command line.

use clap::builder::{BoolishValueParser, TypedValueParser};
use clap::{Arg, ArgAction, Command, CommandFactory};

use super::commands::Args;
use crate::flags::etcdctl;

const HELP: &str = include_str!("../help.txt");

/// Like `Parser::parse`, but an empty variable counts as unset: templates and env files leave them so.
pub(crate) fn parse() -> Args {
    let define = || with_lenient_variables(Args::command());
    help::parse_with_tips(define, HELP, help::with_attached_names(define), instead_of)
}

fn instead_of(flag: &str) -> Option<&'static str> {
    match flag {
        "--revision" => Some("pass the revision as --at"),
        "--time" => Some(
            "pass the time as --at. Without a change log, --allow-inexact accepts the last backup before it",
        ),
        _ => etcdctl::instead_of(flag),
    }
}

fn with_lenient_variables(command: Command) -> Command {
    command.mut_args(with_lenient_variable).mut_subcommands(with_lenient_variables)
}

fn with_lenient_variable(arg: Arg) -> Arg {
    let Some(value) = arg.get_env().and_then(std::env::var_os) else { return arg };
    if value.is_empty() {
        return arg.env(None);
    }
    if !matches!(arg.get_action(), ArgAction::SetTrue) {
        return arg;
    }
    let boolean = BoolishValueParser::new();
    match boolean.parse_ref(&Command::default(), None, &value) {
        // clap would report a conflict with other flags even though the switch is off.
        Ok(false) => arg.env(None),
        _ => arg.value_parser(boolean),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_fits_on_a_screen_and_its_examples_parse() {
        assert_eq!(help::faults(&Args::command(), HELP), [""; 0]);
    }
}
