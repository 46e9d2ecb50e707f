//! Secrets as JSON.

use crate::{NAMESPACE, Store};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// A Secret without data that has this label.
pub(crate) fn blank(namespace: &str, name: &str, label: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"namespace": namespace, "name": name, "labels": {label: "true"}},
    })
}

/// One of this crate's own Secrets, as it is stored or else blank.
pub(crate) fn own(store: &dyn Store, name: &str, label: &str) -> Value {
    let stored = store.secret(NAMESPACE, name);
    let stored = stored.filter(|secret| has_label(secret, label));
    stored.unwrap_or_else(|| blank(NAMESPACE, name, label))
}

pub(crate) fn has_label(secret: &Value, label: &str) -> bool {
    secret["metadata"]["labels"][label] == "true"
}

pub(crate) fn get(secret: &Value, key: &str) -> Option<String> {
    String::from_utf8(BASE64_STANDARD.decode(secret["data"][key].as_str()?).ok()?).ok()
}

pub(crate) fn set(secret: &mut Value, key: &str, text: &str) {
    secret["data"][key] = BASE64_STANDARD.encode(text).into();
}

/// A string of `metadata`, or nothing.
pub(crate) fn meta<'a>(object: &'a Value, member: &str) -> &'a str {
    object["metadata"][member].as_str().unwrap_or_default()
}

/// A digest that fits into a name.
pub(crate) fn digest(parts: &Value) -> String {
    hex::encode(&Sha256::digest(parts.to_string())[..16])
}
