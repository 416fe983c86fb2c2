//! Repeats a warning for as long as the log has a problem, and detects a log that lags or stalls without an error.

use std::time::Duration;

use api::decisions::recoverability::SLOW_STORE;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::{
    jump::Jumps,
    lag,
    pack::IDLE,
    state::{Stage, State},
};
use crate::clock::Clock;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The pause between two warnings doubles from the first to the longest.
const FIRST_PAUSE: Duration = Duration::from_secs(30);
const LONGEST_PAUSE: Duration = Duration::from_mins(15);
/// How much later than expected a piece may be stored.
const TOLERANCE: Duration = Duration::from_secs(15);

/// When the warning is repeated.
#[derive(Clone, Copy)]
struct Reminder {
    due: Instant,
    pause: Duration,
}

impl Reminder {
    fn after(last: Option<Self>) -> Self {
        let pause = last.map_or(FIRST_PAUSE, |last| LONGEST_PAUSE.min(last.pause * 2));
        Self { due: Instant::now() + pause, pause }
    }
}

/// The last problem of the store.
struct Outage {
    problem: String,
    /// It had ended by this time.
    until: Instant,
}

/// Why a change has waited for longer than `allowed`.
fn cause_of_lag(state: &State, allowed: Duration, outage: Option<&Outage>) -> String {
    let Some(oldest) = state.lag().oldest_queued().filter(|it| it.elapsed() > allowed) else {
        return "the change log is catching up on changes from before it connected to etcd"
            .to_owned();
    };
    match outage {
        Some(Outage { problem, until }) if oldest <= *until => {
            format!("the change log is catching up after this problem: {problem}")
        }
        _ => SLOW_STORE.to_owned(),
    }
}

/// Never returns.
pub(super) async fn run(state: State, max_loss: Duration, clock: Clock) {
    let (mut working_since, mut reminder) = (clock.now(), None::<Reminder>);
    let (mut jumps, mut outage) = (Jumps::default(), None);
    jumps.see(working_since);
    loop {
        sleep(CHECK_INTERVAL).await;
        let (now, until) = (clock.now(), state.status().until);
        let has_jumped = jumps.see(now).is_some();
        if let Some(problem) = state.problem_of(Stage::Store) {
            outage = Some(Outage { problem, until: Instant::now() + CHECK_INTERVAL });
        }
        let waited = state.lag().age(max_loss.saturating_add(TOLERANCE));
        let allowed = lag::allowed(max_loss);
        if waited > allowed {
            state.fails(Stage::Lag, cause_of_lag(&state, allowed, outage.as_ref()));
        } else {
            state.works(Stage::Lag);
        }
        if has_jumped
            || [Stage::Watch, Stage::Store, Stage::Lag].into_iter().any(|it| state.is_failing(it))
        {
            working_since = now;
        }
        // Even an idle log stores a piece with the time.
        let age = now.duration_since(until.unwrap_or(Timestamp::MIN).max(working_since));
        let limit = IDLE.saturating_add(max_loss).saturating_add(TOLERANCE);
        if Duration::try_from(age).is_ok_and(|age| age > limit) {
            let problem =
                "the change log is not keeping up with etcd; check this process's CPU and network";
            state.fails(Stage::Progress, problem.to_owned());
        } else {
            state.works(Stage::Progress);
        }
        match state.status().problem {
            Some(problem) if reminder.is_none_or(|it| it.due <= Instant::now()) => {
                let stored_until =
                    until.map(|until| tracing::field::display(format!("{until:.0}")));
                tracing::warn!(stored_until, "new changes are not protected: {problem}");
                reminder = Some(Reminder::after(reminder));
            }
            None if reminder.take().is_some() => tracing::warn!("the change log works again"),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use archive::formats::log::RunId;

    use super::*;

    #[test]
    fn a_lasting_failure_is_logged_once_and_then_rarely() {
        let state = State::default();
        let is_logged = |cause| state.is_new_cause(Stage::Watch, cause);
        assert_eq!(["refused", "refused", "no leader"].map(is_logged), [true, false, true]);
        state.works(Stage::Watch);
        assert!(is_logged("no leader"));

        let mut last = None;
        for seconds in [30, 60, 120, 240, 480, 900, 900] {
            let next = Reminder::after(last);
            assert_eq!(next.pause.as_secs(), seconds);
            last = Some(next);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_log_that_stalls_without_an_error_has_a_problem_until_it_advances() {
        let (state, start) = (State::default(), Instant::now());
        let clock = Clock::new(move || Timestamp::UNIX_EPOCH + start.elapsed());
        drop(tokio::spawn(run(state.clone(), Duration::from_secs(2), clock.clone())));
        let problem_after = async |seconds| {
            sleep(Duration::from_secs(seconds)).await;
            state.status().problem
        };
        assert_eq!(problem_after(71).await, None, "an idle log stores a piece once a minute");
        assert!(problem_after(15).await.unwrap().contains("is not keeping up"));
        state.stored(RunId::new(clock.now(), 7), 5, clock.now(), 100);
        assert_eq!(problem_after(10).await, None);

        state.fails(Stage::Watch, "no leader".to_owned());
        assert_eq!(problem_after(600).await.unwrap(), "no leader");
        state.works(Stage::Watch);
        assert_eq!(problem_after(60).await, None, "the next piece is not due yet");
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_jumps_ahead_is_not_blamed_on_the_cpu() {
        let (state, start) = (State::default(), Instant::now());
        let clock = Clock::new(move || {
            let hours = if start.elapsed() > Duration::from_secs(7) { 2 } else { 0 };
            Timestamp::UNIX_EPOCH + start.elapsed() + Duration::from_hours(hours)
        });
        drop(tokio::spawn(run(state.clone(), Duration::from_secs(2), clock)));
        sleep(Duration::from_secs(30)).await;
        assert_eq!(state.status().problem, None);
    }

    /// Returns the state, and a function that stores the next piece.
    fn reporting() -> (State, impl Fn(u64)) {
        let (state, start) = (State::default(), Instant::now());
        let clock = Clock::new(move || Timestamp::UNIX_EPOCH + start.elapsed());
        drop(tokio::spawn(run(state.clone(), Duration::from_secs(2), clock.clone())));
        (state.clone(), move |revision| {
            state.works(Stage::Store);
            state.stored(RunId::new(clock.now(), 7), revision, clock.now(), 100);
        })
    }

    #[tokio::test(start_paused = true)]
    async fn uploads_that_succeed_do_not_hide_that_changes_wait_for_too_long() {
        let (state, store) = reporting();
        sleep(Duration::from_secs(59)).await;
        state.lag().pieces.extend([Some(Instant::now()); 20]);
        for revision in 1..=20 {
            sleep(Duration::from_secs(10)).await;
            store(revision);
            assert_eq!(state.status().problem.is_some(), (4..20).contains(&revision), "{revision}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_lag_is_blamed_on_an_outage_only_for_the_changes_of_that_outage() {
        let (state, store) = reporting();
        let queue_a_change = || state.lag().pieces.push_back(Some(Instant::now()));
        state.fails(Stage::Store, "refused".to_owned());
        queue_a_change();
        queue_a_change();
        sleep(Duration::from_secs(61)).await;
        assert_eq!(state.status().problem.unwrap(), "refused");
        store(1);
        for _ in 0..2 {
            let problem = state.status().problem.unwrap();
            assert!(problem.ends_with("catching up after this problem: refused"), "{problem}");
            sleep(Duration::from_secs(10)).await;
        }
        queue_a_change();
        store(2);
        sleep(Duration::from_secs(40)).await;
        assert_eq!(state.status().problem.unwrap(), SLOW_STORE);
    }

    #[tokio::test(start_paused = true)]
    async fn changes_from_before_a_restart_keep_their_age() {
        let (state, store) = reporting();
        let (found, age) = (Instant::now(), Duration::from_mins(4));
        state.lag().backlog = Some(lag::Backlog { revision: 3, found, age });
        for (revision, lags) in [(1, false), (2, true), (3, false)] {
            sleep(Duration::from_secs(11)).await;
            store(revision);
            let names_cause = state.status().problem.map(|it| it.contains("before it connected"));
            assert_eq!(names_cause, lags.then_some(true), "{revision}");
        }
    }
}
