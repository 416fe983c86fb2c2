//! `serve --standalone`.

mod failures;
mod process;
mod restores;
