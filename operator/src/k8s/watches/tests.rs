use kube::runtime::reflector::ObjectRef;
use serde_json::json;

use super::*;

fn node(name: &str, version: &str) -> Node {
    serde_json::from_value(json!({"metadata": {"name": name, "resourceVersion": version}})).unwrap()
}

/// The names that each event triggers, and whether the store has the object at that moment.
fn triggers(writer: &mut Writer<Node>, events: Vec<Event<Node>>) -> Vec<(String, bool)> {
    let store = writer.as_reader();
    let mut all = Vec::new();
    for event in events {
        for object in apply(writer, event) {
            let is_stored = store.get(&ObjectRef::from_obj(object.as_ref())).is_some();
            all.push((object.name_any(), is_stored));
        }
    }
    all.sort();
    all
}

fn list(objects: &[(&str, &str)]) -> Vec<Event<Node>> {
    let pages = objects.iter().map(|(name, version)| Event::InitApply(node(name, version)));
    [Event::Init].into_iter().chain(pages).chain([Event::InitDone]).collect()
}

/// The controller runs between two pages of a list, and drops a trigger whose object is not in the store.
#[test]
fn what_has_changed_during_a_gap_in_the_watch_triggers_once_the_store_shows_it() {
    let mut writer = Writer::default();
    let first = triggers(&mut writer, list(&[("changed", "1"), ("gone", "2"), ("same", "3")]));
    assert_eq!(first, ["changed", "gone", "same"].map(|name| (name.to_owned(), true)));

    let second = triggers(&mut writer, list(&[("added", "4"), ("changed", "5"), ("same", "3")]));
    let expected = [("added", true), ("changed", true), ("gone", false)];
    assert_eq!(second, expected.map(|(name, is_stored)| (name.to_owned(), is_stored)));
}

#[test]
fn a_list_that_breaks_off_loses_no_trigger() {
    let mut writer = Writer::default();
    let mut events = vec![Event::Init, Event::InitApply(node("added", "1"))];
    events.extend(list(&[("added", "1")]));
    assert_eq!(triggers(&mut writer, events), [("added".to_owned(), true)]);
}
