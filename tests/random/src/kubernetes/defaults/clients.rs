//! The client that writes with the connection Secret, and the one that has no credentials.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use anyhow::Result;
use etcd_client::Client;
use futures::future::join_all;
use kube::ResourceExt;

use super::{Loss, Run};
use crate::{
    kubernetes::{client, view::View},
    ledger::{Ledger, StateId},
    rules::Rule,
};

const BETWEEN_WRITES: Duration = Duration::from_millis(50);
const BETWEEN_CONNECTIONS: Duration = Duration::from_millis(500);
/// The default of `changeLog.maxLoss`.
const MAX_LOSS: Duration = Duration::from_secs(2);

impl Run<'_, '_> {
    /// Connects, and judges what etcd serves.
    pub async fn connect(&mut self) -> Result<Option<Client>> {
        let before = self.world.ledger.current();
        let Some(client) = self.world.observe().await? else { return Ok(None) };
        let may_lose = std::mem::replace(&mut self.may_lose, Loss::Nothing);
        let ledger = &self.world.ledger;
        if let Some(rule) = broken_rule(ledger, before, may_lose) {
            let [was, is] = [before, ledger.current()].map(|id| client::stamp(&ledger[id].data));
            let details =
                format!("the last write was {was:?}, and is now {is:?}; may lose: {may_lose:?}");
            self.report(rule, &self.subject.clone(), details);
        }
        self.note_state();
        Ok(Some(client))
    }

    /// Returns whether the write was acknowledged.
    pub async fn write(&mut self, client: &mut Client) -> bool {
        let is_written = self.world.write_with(client).await;
        self.note_state();
        is_written
    }

    fn note_state(&mut self) {
        self.seen.push((Instant::now(), self.world.ledger.current()));
    }

    /// Writes until `work` has ended. As an application does, it keeps a connection for as long as that works.
    pub async fn write_during<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut connection = self.connect().await?;
        let has_ended = Cell::new(false);
        let working = async {
            let result = work.await;
            has_ended.set(true);
            result
        };
        // Cancelling the writer would hide a write from the ledger.
        let writing = async {
            while !has_ended.get() {
                if let Some(client) = &mut connection
                    && self.write(client).await
                {
                    tokio::time::sleep(BETWEEN_WRITES).await;
                } else {
                    tokio::time::sleep(BETWEEN_CONNECTIONS).await;
                    connection = self.connect().await?;
                }
            }
            anyhow::Ok(())
        };
        let (result, written) = tokio::join!(working, writing);
        written.and(result)
    }

    /// What the log may lack at this instant.
    pub fn unlogged_at(&self, instant: Instant) -> Loss {
        let logged = self.seen.iter().rev().find(|(time, _)| *time + MAX_LOSS <= instant);
        Loss::After(logged.map_or(0, |(_, state)| *state))
    }

    /// Asks every member, whether or not it is ready.
    pub async fn judge_strangers(&mut self, view: &View) -> Result<()> {
        let secret = self.world.objects.connection().await?;
        let ways =
            [("plain", None)].into_iter().chain(secret.get("ca.crt").map(|it| ("TLS", Some(it))));
        for (way, authority) in ways {
            let asking = view.staying().map(async |pod| {
                client::serves_stranger(pod, authority.map(String::as_str))
                    .await
                    .then(|| pod.name_any())
            });
            if let Some(name) = join_all(asking).await.into_iter().flatten().next() {
                self.report(Rule::Closed, way, format!("{name} serves keys without credentials"));
            }
        }
        Ok(())
    }
}

/// Judges the ledger's present state, which the client has read after the state `before`.
fn broken_rule(ledger: &Ledger, before: StateId, may_lose: Loss) -> Option<Rule> {
    let needed = match may_lose {
        Loss::Nothing => before,
        Loss::After(state) => state,
        Loss::Everything => return None,
    };
    let present = ledger.current();
    if ledger[present].data.is_empty() && !ledger[before].data.is_empty() {
        return Some(Rule::NeverEmpty);
    }
    (!ledger.lineage(present).contains(&needed)).then_some(Rule::Kept)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Data, Entry, Origin, State, Time};

    #[test]
    fn a_state_must_descend_from_every_write_that_may_not_be_lost() {
        use Origin::{Continued, Empty, Written};
        for (key, origin, may_lose, expected) in [
            ("c", Continued(3), Loss::Nothing, None),
            ("unanswered", Written(3), Loss::Nothing, None),
            ("b", Continued(2), Loss::Nothing, Some(Rule::Kept)),
            ("unanswered", Written(2), Loss::Nothing, Some(Rule::Kept)),
            ("b", Continued(2), Loss::After(2), None),
            ("a", Continued(1), Loss::After(2), Some(Rule::Kept)),
            ("", Continued(0), Loss::After(0), Some(Rule::NeverEmpty)),
            ("", Continued(0), Loss::Everything, None),
        ] {
            let mut ledger = Ledger::default();
            let past = [("", Empty), ("a", Written(0)), ("b", Written(1)), ("c", Written(2))];
            for (revision, (key, origin)) in (1..).zip(past.into_iter().chain([(key, origin)])) {
                let mut data = Data::from([(key.to_owned(), Entry::default())]);
                data.remove("");
                let since = Time::default();
                ledger.record(State { revision, data, earliest: since, since, origin });
            }
            assert_eq!(broken_rule(&ledger, 3, may_lose), expected, "{origin:?}, {may_lose:?}");
        }
    }
}
