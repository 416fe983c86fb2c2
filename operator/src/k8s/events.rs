//! Writes Events. A refused Event never stops a reconcile.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use kube::{Client, Resource, ResourceExt};

use crate::clock;
use crate::error::Error;
use crate::k8s::{is_namespace_ending, is_not_found, with_timeout};

/// An Event that is repeated within this time increases the count of the first one. Later it is a new Event.
const REPEATED_WITHIN: SignedDuration = SignedDuration::from_mins(6);
/// Only so many notes are remembered, because a recorder takes about 8 kB and a fleet writes thousands in that time.
const MOST_RECORDERS: usize = 128;

/// Writes Events with this replica as their reporter.
pub struct EventRecorder {
    client: Client,
    reporter: Reporter,
    recorders: Mutex<HashMap<EventKey, (Timestamp, Recorder)>>,
}

/// The object's UID and the Event's note. A recorder counts Events that differ only in their note as one and shows
/// the first note, so each note has a recorder of its own.
type EventKey = (Option<String>, Option<String>);

impl EventRecorder {
    pub fn new(client: &Client, replica: &str) -> Self {
        let reporter =
            Reporter { controller: "etcd-operator".into(), instance: Some(replica.to_owned()) };
        Self { client: client.clone(), reporter, recorders: Mutex::default() }
    }

    pub async fn publish<K>(&self, object: &K, events: &[ClusterEvent])
    where
        K: Resource<DynamicType = ()> + Sync,
    {
        let reference = object.object_ref(&());
        let namespace = object.namespace().unwrap_or_default();
        for event in events {
            match self.write(&event.event(&namespace), &reference).await {
                Ok(()) => {}
                // Kubernetes deletes the Events of a namespace together with it.
                Err(error) if is_namespace_ending(&error) => return,
                Err(error) => {
                    let (error, reason) = (error.message(), event.reason);
                    tracing::warn!(
                        error,
                        reason,
                        name = object.name_any(),
                        "an Event could not be written"
                    );
                }
            }
        }
    }

    async fn write(&self, event: &Event, reference: &ObjectReference) -> Result<(), Error> {
        let recorder = self.recorder(event, reference, false);
        match with_timeout("writing an Event", recorder.publish(event, reference)).await {
            // The recorder increases the count of an Event that was deleted, so it needs to be created again.
            Err(error) if is_not_found(&error) => {
                let recorder = self.recorder(event, reference, true);
                with_timeout("writing an Event", recorder.publish(event, reference)).await
            }
            outcome => outcome,
        }
    }

    /// The recorder of this note. With `is_new` it has no memory of earlier Events.
    fn recorder(&self, event: &Event, reference: &ObjectReference, is_new: bool) -> Recorder {
        let now = clock::now();
        let key = (reference.uid.clone(), event.note.clone());
        let mut all = self.recorders.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|other, (used, _)| {
            now.duration_since(*used) < REPEATED_WITHIN && !(is_new && *other == key)
        });
        if all.len() >= MOST_RECORDERS && !all.contains_key(&key) {
            let oldest = all.iter().min_by_key(|(_, (used, _))| *used).map(|(key, _)| key.clone());
            all.retain(|other, _| Some(other) != oldest.as_ref());
        }
        let fresh = || (now, Recorder::new(self.client.clone(), self.reporter.clone()));
        let (used, recorder) = all.entry(key).or_insert_with(fresh);
        *used = now;
        recorder.clone()
    }
}

/// An Event before it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEvent {
    pub warning: bool,
    /// The reason, in camel case. Users and scripts depend on it.
    pub reason: &'static str,
    pub note: String,
    pub pod: Option<String>,
}

impl ClusterEvent {
    pub fn normal(reason: &'static str, note: impl Into<String>) -> Self {
        Self { warning: false, reason, note: note.into(), pod: None }
    }

    pub fn warning(reason: &'static str, note: impl Into<String>) -> Self {
        Self { warning: true, ..Self::normal(reason, note) }
    }

    /// The Event in the form that the recorder needs.
    pub fn event(&self, namespace: &str) -> Event {
        let secondary = self.pod.as_ref().map(|pod| ObjectReference {
            api_version: Some("v1".into()),
            kind: Some("Pod".into()),
            name: Some(pod.clone()),
            namespace: Some(namespace.to_owned()),
            ..ObjectReference::default()
        });
        Event {
            type_: if self.warning { EventType::Warning } else { EventType::Normal },
            reason: self.reason.into(),
            note: self.note.get(..self.note.floor_char_boundary(LONGEST_NOTE)).map(str::to_owned),
            action: self.reason.into(),
            secondary,
        }
    }
}

/// The API server refuses a longer note, in bytes.
pub const LONGEST_NOTE: usize = 1024;

#[cfg(test)]
mod tests {
    use api::resources::Cluster;
    use serde_json::{Value, json};

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;

    const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/shop/events";

    fn cluster() -> Cluster {
        serde_json::from_value(json!({"spec": {"size": 3},
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}}))
        .unwrap()
    }

    async fn written(api_server: &FakeApiServer, notes: &[&str]) -> Vec<(Value, Value)> {
        let (client, _server) = api_server.serve();
        let recorder = EventRecorder::new(&client, "one");
        for note in notes {
            let note = (*note).to_owned();
            let healing = ClusterEvent { warning: true, reason: "Healing", note, pod: None };
            recorder.publish(&cluster(), &[healing]).await;
        }
        let all = api_server.list(EVENTS).into_iter();
        all.map(|event| (event["note"].clone(), event["series"]["count"].clone())).collect()
    }

    #[tokio::test]
    async fn a_repeated_event_is_counted_and_another_note_is_a_new_event() {
        let (first, second) = ("orders-0001 is being deleted", "orders-0000 is being deleted");
        let events = written(&FakeApiServer::default(), &[first, second, second]).await;
        assert_eq!(events, [(json!(first), Value::Null), (json!(second), json!(2))]);
    }

    #[tokio::test]
    async fn only_the_latest_notes_are_remembered() {
        let notes: Vec<String> = (0..=MOST_RECORDERS).map(|it| format!("note {it}")).collect();
        let notes: Vec<&str> = notes.iter().map(String::as_str).collect();
        let again = [&notes[..], &["note 1", "note 0"]].concat();
        let events = written(&FakeApiServer::default(), &again).await;
        let counts = |note: &str| {
            events.iter().filter(|it| it.0 == note).map(|it| it.1.clone()).collect::<Vec<_>>()
        };
        assert_eq!(counts("note 0"), [Value::Null, Value::Null]);
        assert_eq!(counts("note 1"), [json!(2)]);
    }

    #[tokio::test]
    async fn a_deleted_event_is_written_again() {
        let api_server = FakeApiServer::default();
        let (client, _server) = api_server.serve();
        let recorder = EventRecorder::new(&client, "one");
        let note = "orders-0001 is being deleted".to_owned();
        let healing = ClusterEvent { warning: true, reason: "Healing", note, pod: None };
        recorder.publish(&cluster(), std::slice::from_ref(&healing)).await;
        let name = api_server.list(EVENTS)[0]["metadata"]["name"].as_str().unwrap().to_owned();
        api_server.refuse(
            &format!("PATCH {EVENTS}/{name}"),
            http::StatusCode::NOT_FOUND,
            "not found",
        );
        recorder.publish(&cluster(), &[healing]).await;
        assert_eq!(api_server.list(EVENTS).len(), 2);
    }
}
