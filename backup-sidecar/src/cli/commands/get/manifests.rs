//! `--for-apply`: turns objects into manifests, and says what they lack.

use kube_objects::Object;

use crate::terminal::output;

/// Takes the objects in the order of [`Object::place_for_apply`].
#[derive(Default)]
pub(super) struct Manifests {
    /// The last `ServiceAccount`, which its token Secrets follow.
    account: Option<String>,
}

impl Manifests {
    pub fn prepare(&mut self, key: &str, object: &mut Object) {
        if object.has_owners() {
            output::warn(format!(
                "{key}: ownerReferences are left out, because Kubernetes deletes an object whose owner has a new UID"
            ));
        }
        object.prepare_for_apply();
        match object.token_account() {
            None => self.account = object.account(),
            Some(account) if self.account.as_ref() == Some(&account) => {
                object.remove_token();
                output::warn(format!(
                    "{key}: the token is left out, because a recreated ServiceAccount has a new UID; Kubernetes will \
                     issue a new token, and `put-back` keeps the old one"
                ));
            }
            Some(_) => output::warn(format!(
                "{key}: Kubernetes deletes this token Secret if its ServiceAccount is missing or has a new UID; for a \
                 new token, get the ServiceAccount along with it"
            )),
        }
        if object.needs_server_side_apply() {
            output::warn(format!(
                "{key} is too large for a client-side apply; use `kubectl apply --server-side`"
            ));
        }
    }
}
