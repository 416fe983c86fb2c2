//! Waits until a Cluster serves, and answers its question as a user would.

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::Value;

use super::{Loss, Run, plan::Wish};
use crate::{
    kubernetes::{
        objects::{items, text},
        settle::{LIMIT, POLL},
        view::View,
        world::Fault,
    },
    rules::Rule,
};

const START_EMPTY: &str = "start-empty";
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
            if open.is_empty() || is_store_down || answer.is_none() {
                unasked = Instant::now();
            }
            let names: Vec<_> = open.iter().map(|it| text(&it["name"])).collect();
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

/// The choices of the questions that no annotation answers.
fn open_choices(view: &View) -> Vec<&Value> {
    let annotations = &view.cluster["metadata"]["annotations"];
    let is_made = |choice: &Value| {
        let wanted = choice["annotations"].as_object();
        wanted.is_some_and(|all| all.iter().all(|(key, value)| annotations[key] == *value))
    };
    let questions = items(&view.status()["records"]["questions"]).iter();
    questions
        .map(|it| items(&it["choices"]))
        .filter(|it| !it.iter().any(is_made))
        .flatten()
        .collect()
}

/// Prefers the data of the Cluster with this UID, and volumes to backups. None means waiting.
fn choose<'a>(choices: &[&'a Value], wish: Wish, uid: &str) -> Option<&'a Value> {
    let rank = |choice: &Value| {
        let name = text(&choice["name"]);
        let mut values = choice["annotations"].as_object()?.values();
        let is_of_other = !values.any(|it| text(it).contains(uid));
        match name {
            START_EMPTY if wish == Wish::Empty => Some((false, 0)),
            "take-over" => Some((is_of_other, 1)),
            _ => name.starts_with("restore-from-").then_some((is_of_other, 2)),
        }
    };
    let ranked = choices.iter().filter_map(|&it| Some((rank(it)?, it)));
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, choice)| choice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_user_takes_the_last_data_and_starts_empty_only_on_purpose() {
        let choice = |name, uid| json!({"name": name, "annotations": {"key": uid}});
        let (empty, volumes) = (choice(START_EMPTY, "new"), choice("take-over", "last"));
        let (older, last) =
            (choice("restore-from-o", "new/old"), choice("restore-from-l", "new/last"));
        let stale = choice("take-over", "old");
        for (choices, wish, expected) in [
            (vec![&empty, &last, &volumes], Wish::Data, Some(&volumes)),
            (vec![&stale, &older, &last], Wish::Data, Some(&last)),
            (vec![&empty], Wish::Data, None),
            (vec![&volumes, &empty], Wish::Empty, Some(&empty)),
            (vec![&last], Wish::Empty, Some(&last)),
        ] {
            assert_eq!(choose(&choices, wish, "last"), expected, "{choices:?}");
        }
    }
}
