//! Timers that a test can shorten, one per process.
//!
//! In a build with debug assertions, the timer that `ETCD_FAULT_TIMER` names lasts one second. A release build ignores
//! the variable, so a test must also have the patience for the default.
//!
//! Only a timer that may fire at any moment belongs here. A shortened time limit would fail on a slow machine.

use std::time::Duration;

const VARIABLE: &str = "ETCD_FAULT_TIMER";
const SHORT: Duration = Duration::from_secs(1);

/// A timer of the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// How long the change log of a lost cluster must be silent before a new cluster restores it.
    SourceSilence,
    /// The time between two reads of the Secrets that the operator has written for a cluster.
    SecretReread,
    /// The time between two lists of the Services in the namespace of a running cluster.
    ServiceList,
}

impl Timer {
    /// Returns `default`, unless a test has shortened this timer.
    pub fn length<D: TryFrom<Duration>>(self, default: D) -> D {
        if cfg!(debug_assertions) {
            self.length_with(std::env::var(VARIABLE).ok().as_deref(), default)
        } else {
            default
        }
    }

    /// The name and the value of the variable that shortens this timer.
    pub fn shortened(self) -> (&'static str, String) {
        (VARIABLE, self.name().to_owned())
    }

    fn length_with<D: TryFrom<Duration>>(self, variable: Option<&str>, default: D) -> D {
        if variable == Some(self.name()) { D::try_from(SHORT).unwrap_or(default) } else { default }
    }

    fn name(self) -> &'static str {
        match self {
            Self::SourceSilence => "source-silence",
            Self::SecretReread => "secret-reread",
            Self::ServiceList => "service-list",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [Timer; 3] = [Timer::SourceSilence, Timer::SecretReread, Timer::ServiceList];
    const DEFAULT: Duration = Duration::from_mins(3);

    #[test]
    fn each_timer_keeps_its_default_without_the_variable() {
        for timer in ALL {
            assert_eq!(timer.length(DEFAULT), DEFAULT, "{timer:?}");
            for value in [None, Some(""), Some("unknown")] {
                assert_eq!(timer.length_with(value, DEFAULT), DEFAULT, "{timer:?} with {value:?}");
            }
        }
    }

    #[test]
    fn the_variable_shortens_only_the_timer_that_it_names() {
        for named in ALL {
            let (_, value) = named.shortened();
            for timer in ALL {
                let expected = if timer == named { SHORT } else { DEFAULT };
                assert_eq!(
                    timer.length_with(Some(&value), DEFAULT),
                    expected,
                    "{timer:?}: {value}"
                );
            }
        }
    }
}
