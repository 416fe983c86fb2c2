//! Whether an object's Namespace, CRD and owners exist, in the running etcd or among the objects that are written.

use std::collections::HashMap;

use etcd::{KeyValue, MemberClient};
use kube_objects::{Identity, Metadata};

use super::kubernetes::{DEFINITIONS, Id, Kubernetes, NAMESPACES};
use super::live::unreadable;
use super::objects::Object;
use super::terminating::KEEP_VOLUMES;

/// Keys whose state is remembered. With more, some are read twice.
const MAX_SEEN: usize = 100_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Missing,
    Terminating,
    /// With its UID, if that can be read.
    Present(Option<Id>),
}

impl State {
    fn of(metadata: Option<&Metadata>) -> Self {
        match metadata {
            Some(it) if it.is_terminating => Self::Terminating,
            _ => Self::Present(metadata.map(|it| Id::of(&it.identity.uid))),
        }
    }

    fn problem(self) -> Option<&'static str> {
        match self {
            Self::Missing => Some("does not exist"),
            Self::Terminating => Some("is being deleted"),
            Self::Present(_) => None,
        }
    }
}

pub(super) struct Prerequisites<'a> {
    pub client: &'a MemberClient,
    /// The revision of the running etcd; 0 for the current one.
    pub revision: i64,
    pub kubernetes: &'a Kubernetes,
    planned: HashMap<Id, State>,
    seen: HashMap<Id, State>,
    /// The UIDs of the unreadable owners that [`Self::obstacle`] has met, by their keys.
    pub unreadable_owners: HashMap<Id, String>,
}

impl<'a> Prerequisites<'a> {
    pub fn new(client: &'a MemberClient, revision: i64, kubernetes: &'a Kubernetes) -> Self {
        Self {
            client,
            revision,
            kubernetes,
            planned: HashMap::new(),
            seen: HashMap::new(),
            unreadable_owners: HashMap::new(),
        }
    }

    /// Counts the object as written.
    pub fn plan(&mut self, object: &Object) {
        self.planned.insert(object.id(), State::of(object.metadata.as_ref()));
    }

    pub fn cancel(&mut self, object: &Object) {
        self.planned.remove(&object.id());
    }

    pub fn is_planned(&self, key: &[u8]) -> bool {
        self.planned.contains_key(&Id::of(key))
    }

    pub async fn get(&self, key: &[u8]) -> anyhow::Result<Option<KeyValue>> {
        self.client.get_at(key, self.revision).await.map_err(unreadable)
    }

    /// Why Kubernetes would not keep the object, and what to do about it.
    pub async fn obstacle(&mut self, object: &Object) -> anyhow::Result<Option<String>> {
        let Some(place) = self.kubernetes.place(object.key()) else { return Ok(None) };
        let resource = place.resource();
        let definition = Some(&*resource).filter(|it| self.kubernetes.has_definition(it));
        let containers =
            [("namespace", NAMESPACES, place.namespace), ("CRD", DEFINITIONS, definition)];
        for (noun, resource, name) in containers {
            let Some(name) = name else { continue };
            let state = self.state(&self.kubernetes.keys(resource, None, name)).await?;
            if let Some(problem) = state.problem() {
                return Ok(Some(format!("its {noun} {name} {problem}; {}", advice(state, noun))));
            }
        }
        let mut obstacle = None;
        for owner in object.metadata.iter().flat_map(|it| &it.owners) {
            // One owner is enough to keep it.
            let Some(problem) = self.owner_problem(owner, place.namespace).await? else {
                return Ok(None);
            };
            obstacle.get_or_insert(problem);
        }
        Ok(obstacle)
    }

    async fn owner_problem(
        &mut self,
        owner: &Identity,
        namespace: Option<&str>,
    ) -> anyhow::Result<Option<String>> {
        let Identity { group, kind, name, uid, .. } = owner;
        let resource = format!("{kind}.{group}");
        let keys = self.kubernetes.keys(resource.trim_end_matches('.'), namespace, name);
        if keys.is_empty() {
            // The garbage collector cannot look up an unknown type either, or the owner is stored elsewhere.
            return Ok(None);
        }
        let state = self.state(&keys).await?;
        if state == State::Present(None) {
            self.unreadable_owners.extend(keys.iter().map(|key| (Id::of(key), uid.clone())));
        }
        let is_new = matches!(state, State::Present(Some(found)) if found != Id::of(uid));
        let problem = state.problem().or(is_new.then_some("has a new UID"));
        let advice = advice(state, "owner");
        Ok(problem.map(|problem| format!("its owner {kind}/{name} {problem}; {advice}")))
    }

    /// The state of the first of these keys that exists.
    async fn state(&mut self, keys: &[Vec<u8>]) -> anyhow::Result<State> {
        if let Some(state) = keys.iter().find_map(|key| self.planned.get(&Id::of(key))) {
            return Ok(*state);
        }
        for key in keys {
            let state = self.live_state(key).await?;
            if state != State::Missing {
                return Ok(state);
            }
        }
        Ok(State::Missing)
    }

    async fn live_state(&mut self, key: &[u8]) -> anyhow::Result<State> {
        if let Some(state) = self.seen.get(&Id::of(key)) {
            return Ok(*state);
        }
        let state = self.get(key).await?.map_or(State::Missing, |found| {
            State::of(self.kubernetes.metadata(key, &found.value).as_ref())
        });
        if self.seen.len() >= MAX_SEEN {
            self.seen.clear();
        }
        self.seen.insert(Id::of(key), state);
        Ok(state)
    }
}

fn advice(state: State, noun: &str) -> String {
    match state {
        State::Missing => format!("include the {noun}, or use `get --for-apply`"),
        State::Terminating => {
            format!("{KEEP_VOLUMES}. Then wait until it is gone, and include the {noun}")
        }
        State::Present(_) => "use `get --for-apply`".to_owned(),
    }
}
