//! Waits until a Cluster serves, and answers its question as a user would.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::{Loss, Run};
use crate::{
    kubernetes::{
        objects::text,
        plan::Wish,
        questions::{START_EMPTY, choose, open_choices},
        settle::{LIMIT, POLL},
        world::Fault,
    },
    rules::Rule,
};

/// A Cluster that does not wait for its store serves by then.
const OUTAGE: Duration = Duration::from_secs(25);
/// The status may lag this long behind an answer, or behind the repair of a store.
const LAG: Duration = Duration::from_secs(45);

/// Who waits for the Cluster.
#[derive(Clone, Copy)]
pub enum User<'a> {
    /// Expects no question.
    Installing,
    Absent,
    /// Answers once. The UID is that of the Cluster which had the data last.
    Answering(Wish, &'a str),
}

impl Run<'_, '_> {
    /// Returns when the cluster runs and has accepted a write. Repairs a bucket that still hangs.
    pub async fn await_service(&mut self, user: User<'_>) -> Result<()> {
        let start = Instant::now();
        let mut answer = None;
        let mut unasked = start;
        loop {
            if start.elapsed() > OUTAGE {
                self.repair_store().await;
            }
            let view = self.world.read_view().await?;
            self.judge_strangers(&view).await?;
            if let Some(mut client) = self.connect().await?
                && self.write(&mut client).await
                && view.is_running()
            {
                self.repair_store().await;
                return Ok(());
            }
            let is_store_down = self.world.faults.contains(&Fault::Hang);
            let open = open_choices(&view);
            let names: Vec<_> = open.iter().map(|it| text(&it["name"])).collect();
            // Nobody gives this answer, so `Recovers` fails unless its wait ends by itself.
            let only_waits = names.iter().all(|name| *name == "source-stopped");
            if only_waits || is_store_down || answer.is_none() {
                unasked = Instant::now();
            }
            match user {
                User::Installing if !open.is_empty() => {
                    let details = format!("a first installation offers {names:?}");
                    return self.world.fail(Rule::Asked, "first", &details);
                }
                User::Answering(wish, uid) if answer.is_none() => {
                    if let Some(choice) = choose(&open, wish, uid) {
                        if choice["name"] == START_EMPTY {
                            self.may_lose = Loss::Everything;
                        }
                        self.world.answer(choice).await?;
                        answer = Some(choice["name"].clone());
                    }
                }
                User::Answering(..) if unasked.elapsed() > LAG => {
                    let details = format!("after {answer:?}, the Cluster offers {names:?}");
                    return self.world.fail(Rule::Asked, "again", &details);
                }
                _ => {}
            }
            if start.elapsed() > LIMIT {
                let details = format!("the cluster does not serve, and offers {names:?}");
                return self.world.fail(Rule::Recovers, &self.subject, &details);
            }
            tokio::time::sleep(POLL / 2).await;
        }
    }
}
