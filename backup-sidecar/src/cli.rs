//! The command line: it parses arguments, calls the layers below and prints their results.

mod args;
pub(crate) mod commands;
mod config;
mod output;
mod parse;
mod progress;
mod signals;
mod user;

pub(crate) use parse::parse;
