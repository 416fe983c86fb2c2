//! `get` of a Secret that may be encrypted at rest.

use anyhow::Result;
use base64::{Engine, engine::general_purpose::STANDARD};

use super::{
    advice::Taste, at_rest, marker::MARKER, objects::Kind, selection::Target, world::World,
};
use crate::{
    plan::{AtRest, Request, from_end},
    rules::Rule,
};

impl World {
    pub async fn get_secret(
        &mut self,
        request: Request,
        index: u8,
        at_rest: AtRest,
    ) -> Result<bool> {
        let Some(selection) = self.select(request)? else { return Ok(false) };
        let expected = match &selection.target {
            Target::Latest | Target::Time(_) => selection.contents.latest().unwrap_or_default(),
            Target::Revision(state) => *state,
            Target::Backup(backup) => backup.state,
        };
        let objects = self.objects(expected);
        let secrets: Vec<_> = objects.values().filter(|it| it.kind == Kind::Secret).collect();
        let Some(&secret) = from_end(&secrets, index) else { return Ok(false) };
        let call = selection.pass(self, self.on_store("get", request.store));
        let call = call.flag(&secret.reference()).with_some("-n", secret.namespace);
        let call = at_rest::pass(call.with("--output", "json"), at_rest, &self.folder)?;
        let output = self.insist(&call, Taste::SameData).await?;

        let password = STANDARD.encode(secret.password.as_deref().unwrap_or_default());
        let mut hidden = at_rest::secrets();
        hidden.extend([MARKER.to_owned(), password.clone()]);
        if hidden.iter().any(|it| output.stderr.contains(it)) {
            self.violate(Rule::Access, "get", format!("a key or a value is shown: {output}"));
        }
        if secret.encryption.is_some() && !at_rest.decrypts() {
            if output.is_ok() {
                self.violate(Rule::Exact, "get", format!("it lacks the key, but {output}"));
            }
            return Ok(true);
        }
        // Only this line has the revision that was read.
        let mut lines = output.stderr.lines();
        let said = lines.find_map(|it| it.strip_prefix("using revision ")).unwrap_or_default();
        let revision = said.split([' ', ',']).next().and_then(|it| it.parse::<i64>().ok());
        let metadata = &output.json["metadata"];
        let is_right = metadata["uid"] == secret.uid && output.json["data"]["password"] == password;
        let version = metadata["resourceVersion"].as_str().and_then(|it| it.parse::<i64>().ok());
        let states = self.ledger.find(|state| {
            let entry = state.data.get(&secret.key());
            is_right
                && Some(state.revision) == revision
                && entry.is_some_and(|it| Some(it.modified) == version)
        });
        self.judge(&selection, &output, &states);
        Ok(true)
    }
}
