//! The command line: it parses arguments, calls the layers below and prints their results.

pub(crate) mod commands;
mod parse;

pub(crate) use parse::parse;
