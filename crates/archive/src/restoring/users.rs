//! Compares a backup's authentication state with the change log's state at a revision. Only backups hold the users.

use std::cmp::Reverse;

use crate::{
    base::retry::retry,
    error::{Error, Result},
    formats::log::{self, Auth, Entry, PieceReader, Step},
    listing::log::source::{self, Source},
};

/// A log records the authentication state every ten seconds, and gets at most one piece every half second.
const SEARCHED_PIECES: usize = 32;

/// How the users of a rebuilt database differ from those at its revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OtherUsers {
    /// Anybody could read the restored data.
    #[error(
        "authentication was enabled after this backup was taken, so the restored data would be unprotected; use a \
         later backup"
    )]
    Opened,
    /// Users or roles differ.
    #[error("users and roles come from the backup, and were different at that revision")]
    Changed,
}

/// The last authentication state in these pieces. Damaged pieces are skipped.
pub async fn last_auth(source: &dyn Source, mut steps: Vec<Step>) -> Result<Option<Auth>> {
    steps
        .sort_unstable_by_key(|step| Reverse((step.piece.last, step.piece.time, step.piece.first)));
    for step in steps.into_iter().take(SEARCHED_PIECES) {
        let bytes = match retry(|| source::whole(source, &step)).await {
            Err(Error::Damaged { .. }) => continue,
            bytes => bytes?,
        };
        if let Ok(Some(auth)) = last_in_piece(step, &bytes) {
            return Ok(Some(auth));
        }
    }
    Ok(None)
}

fn last_in_piece(step: Step, bytes: &[u8]) -> log::Result<Option<Auth>> {
    let (mut reader, mut last) = (PieceReader::open(step.run, step.piece, bytes)?, None);
    while let Some(entry) = reader.next()? {
        if let Entry::Auth(auth) = entry {
            last = Some(auth);
        }
    }
    Ok(last)
}

/// The states of the users around a revision.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Noted {
    /// The last state up to the revision.
    before: Option<Auth>,
    /// The first state after the revision. This state may already have applied at the revision.
    after: Option<Auth>,
    is_past: bool,
}

impl Noted {
    /// Takes the next entry of the log.
    pub(super) fn add(&mut self, entry: &Entry, revision: u64) {
        match entry {
            Entry::Mark(mark) => self.is_past |= mark.revision > revision,
            Entry::Auth(auth) if self.is_past => self.after = self.after.or(Some(*auth)),
            Entry::Auth(auth) => self.before = self.before.max(Some(*auth)),
            Entry::Change(_) | Entry::Lease(_) => {}
        }
    }

    pub(super) fn compare(self, backup: Auth) -> Option<OtherUsers> {
        let [before, after] = [self.before, self.after].map(|it| it.filter(|it| *it > backup));
        if !backup.enabled && before.iter().chain(&after).any(|it| it.enabled) {
            return Some(OtherUsers::Opened);
        }
        before.map(|_| OtherUsers::Changed)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::stream::{self, BoxStream, StreamExt};

    use super::*;
    use crate::formats::log::{Mark, Piece, PieceName, Position, Run, RunId, Writer};

    /// A store that has this piece, and finds every other one damaged.
    struct OnePiece(Piece);

    #[async_trait::async_trait]
    impl Source for OnePiece {
        async fn runs(&self) -> Result<Vec<Run>> {
            Ok(Vec::new())
        }

        async fn piece(&self, step: &Step) -> Result<BoxStream<'static, Result<Bytes>>> {
            if step.piece != self.0.name {
                return Err(Error::damaged("a piece", "it is cut off"));
            }
            Ok(stream::iter([Ok(log::compress(self.0.raw.clone()).await.unwrap())]).boxed())
        }
    }

    #[tokio::test]
    async fn a_piece_that_the_store_finds_damaged_does_not_hide_the_users_of_an_older_one() {
        let time = jiff::Timestamp::UNIX_EPOCH;
        let (run, auth) = (RunId::new(time, 1), Auth { revision: 3, enabled: true });
        let mut writer = Writer::new(run, 1, Position::begin(run, 7), time);
        writer.add(&Entry::Auth(auth)).unwrap();
        let piece = writer.finish().unwrap();
        let names = [piece.name, PieceName { first: 8, last: 9, time }];
        let steps = names.map(|piece| Step { piece, run }).to_vec();
        assert_eq!(last_auth(&OnePiece(piece), steps).await.unwrap(), Some(auth));
    }

    /// The backup has the users of revision 5, without passwords.
    fn compared(before: &[(u64, bool)], after: &[(u64, bool)]) -> Option<OtherUsers> {
        let auth = |&(revision, enabled): &(u64, bool)| Entry::Auth(Auth { revision, enabled });
        let time = jiff::Timestamp::UNIX_EPOCH;
        let mark = Entry::Mark(Mark { asked: time, answered: time, revision: 101 });
        let mut noted = Noted::default();
        for entry in before.iter().map(auth).chain([mark]).chain(after.iter().map(auth)) {
            noted.add(&entry, 100);
        }
        noted.compare(Auth { revision: 5, enabled: false })
    }

    #[test]
    fn only_the_states_next_to_the_revision_count() {
        assert_eq!(compared(&[(5, false)], &[(6, false)]), None);
        assert_eq!(compared(&[(4, true)], &[]), None, "switched off before the backup");
        assert_eq!(compared(&[], &[(5, false), (5, true)]), None, "switched on later");
        assert_eq!(compared(&[(5, true), (6, false)], &[]), Some(OtherUsers::Changed));
        assert_eq!(compared(&[(5, true)], &[]), Some(OtherUsers::Opened));
        assert_eq!(compared(&[(5, false)], &[(5, true)]), Some(OtherUsers::Opened));
    }
}
