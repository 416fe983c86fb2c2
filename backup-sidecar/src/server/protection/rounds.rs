//! Decides when the copy needs a round. A round lists both stores, and S3 bills a listing like a write.

use std::time::Duration;

use archive::formats::log::{RunId, Step};
use tokio::time::Instant;

use crate::change_log::LastPiece;
use crate::scheduler::SharedState;

/// The pauses between the rounds after the last new data. The first round finds the pieces that a merge has hidden from
/// the one before. The second copies the merged piece, and the third locks those that no merge has replaced.
const PAUSES: [Duration; 3] = [Duration::ZERO, Duration::from_mins(10), Duration::from_mins(20)];
/// The pause after those. Such a round applies retention, and finds what other processes have changed.
const LONGEST_PAUSE: Duration = Duration::from_hours(1);

/// What this process knows to be in the first store.
#[derive(Clone, Debug)]
pub(super) struct Stored {
    backups: u64,
    newest: Option<String>,
    pub(super) piece: Option<LastPiece>,
}

impl Stored {
    pub(super) fn now(shared: &SharedState) -> Self {
        let status = shared.status.current();
        Self {
            backups: status.backups,
            newest: status.recent_backup.map(|recent| recent.id),
            piece: shared.log.writer().and_then(|log| log.state.last_piece()),
        }
    }

    /// An idle log stores a piece each minute, which changes none of this.
    pub(super) fn data(&self) -> (u64, Option<&str>, Option<(RunId, u64)>) {
        let end = self.piece.map(|LastPiece { step, .. }| (step.run, step.piece.last));
        (self.backups, self.newest.as_deref(), end)
    }
}

/// What the copy needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    /// Only this piece without changes.
    Piece(Step),
    Round,
}

pub(super) struct Rounds {
    /// What the copy has. `None` if that is not known.
    copied: Option<Stored>,
    /// How many of [`PAUSES`] have begun.
    pauses: usize,
    next: Instant,
}

impl Rounds {
    pub(super) fn new() -> Self {
        Self { copied: None, pauses: 0, next: Instant::now() }
    }

    pub(super) fn need(&self, stored: &Stored) -> Need {
        let Some(copied) = &self.copied else { return Need::Round };
        if copied.data() != stored.data() || Instant::now() >= self.next {
            return Need::Round;
        }
        match copied.piece.zip(stored.piece) {
            Some((last, new)) if new.number == last.number + 1 => Need::Piece(new.step),
            Some((last, new)) if new != last => Need::Round,
            _ => Need::Nothing,
        }
    }

    /// Notes that the copy has all of this without a round.
    pub(super) fn skipped(&mut self, stored: Stored) {
        self.copied = Some(stored);
    }

    /// `copied` is what was stored when the round began, or `None` if the round may have left something out.
    pub(super) fn ended(&mut self, copied: Option<Stored>) {
        let now = Instant::now();
        if self.copied.as_ref().map(Stored::data) != copied.as_ref().map(Stored::data) {
            (self.pauses, self.next) = (0, now);
        }
        if now >= self.next {
            self.next = now + PAUSES.get(self.pauses).copied().unwrap_or(LONGEST_PAUSE);
            self.pauses = self.pauses.saturating_add(1);
        }
        self.copied = copied;
    }
}
