//! A cluster's name or UID may begin with a dash, and messages print it after its flag and a space.

use std::ffi::OsString;

use clap::Command;

const FLAGS: [&str; 4] = ["--accept-uid", "--cluster", "--namespace", "--uid"];

/// The process's arguments, with `--uid -x` as `--uid=-x`. clap's `allow_hyphen_values` would also take the next flag
/// for the name, if a script's variable is empty.
pub fn with_attached_names(define: impl Fn() -> Command) -> Vec<OsString> {
    let mut words: Vec<OsString> = Vec::new();
    for word in std::env::args_os() {
        let name = word.to_str().filter(|it| it.starts_with('-'));
        match words.last_mut().filter(|last| FLAGS.iter().any(|flag| last == flag)).zip(name) {
            Some((flag, name)) if !is_flag(&mut define(), name) => flag.push(format!("={name}")),
            _ => words.push(word),
        }
    }
    words
}

fn is_flag(command: &mut Command, word: &str) -> bool {
    command.build();
    let args = command.get_subcommands().flat_map(Command::get_arguments);
    let mut flags = args.flat_map(|arg| {
        [arg.get_long().map(|it| format!("--{it}")), arg.get_short().map(|it| format!("-{it}"))]
    });
    word.contains('=') || flags.any(|flag| flag.as_deref() == Some(word))
}
