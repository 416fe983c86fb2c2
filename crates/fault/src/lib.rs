//! Fault points: named places at which tests abort a program in the middle of its work, as a power failure does.
//!
//! A program calls [`point`] at these places. In a build with debug assertions, [`VARIABLE`] decides what happens
//! there:
//!
//! | value | at a point |
//! |---|---|
//! | `after-data` | the program aborts at the point with this name |
//! | `slow:mid-put-back` | the program pauses for a second at the point with this name |
//! | `tcp://10.250.0.10:4711` | the program sends the name to this address and waits for the answer `go` or `die` |
//!
//! A release build ignores the variable.

#[cfg(debug_assertions)]
mod armed;
mod points;
mod timer;
mod variable;

pub use points::Program;
pub use timer::Timer;
pub use variable::VARIABLE;

/// Aborts the program here if a test has requested it.
#[cfg(debug_assertions)]
pub fn point(name: &str) {
    debug_assert!(points::is_listed(name), "{name} is not listed in crates/fault/src/points.rs");
    armed::point(name);
}

/// Does nothing in a release build.
#[cfg(not(debug_assertions))]
pub fn point(_name: &str) {}

/// The name and the value of [`VARIABLE`] for other programs, so that they ask the same address. `None` if the variable
/// holds no address.
#[cfg(debug_assertions)]
pub fn environment() -> Option<(&'static str, String)> {
    armed::asks_at().map(|address| (VARIABLE, format!("{}{address}", armed::ASK)))
}

/// Does nothing in a release build.
#[cfg(not(debug_assertions))]
pub fn environment() -> Option<(&'static str, String)> {
    None
}
