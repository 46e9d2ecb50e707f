//! ServiceAccount: who a pod is.

use super::typed::Definition;
use crate::kind::{Behaviour, Descriptor, Subresource, Verb};
use k8s_openapi::api::core::v1::{ObjectReference, ServiceAccount};

pub(super) struct ServiceAccounts;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["sa"],
    subresources: &[Subresource::of(
        "token",
        "TokenRequest",
        "authentication.k8s.io",
        "v1",
        &[Verb::Create],
    )],
    ..Descriptor::of::<ServiceAccount>("serviceaccount")
};

impl Definition for ServiceAccounts {
    type Object = ServiceAccount;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour {
        answers_deleted: true,
        ..Behaviour::ORIGINAL
    };

    /// Only the name of a secret counts.
    fn default(object: &mut ServiceAccount) {
        for secret in object.secrets.iter_mut().flatten() {
            *secret = ObjectReference {
                name: secret.name.take(),
                ..Default::default()
            };
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    #[test]
    fn pull_secrets_get_no_warning() {
        let fields = serde_json::json!({"imagePullSecrets": [{"name": "s"}]});
        let account = crate::kinds::tests::create("serviceaccounts", fields);
        assert!(account.unwrap().warnings.is_empty());
    }
}
