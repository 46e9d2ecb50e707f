//! The port to the cluster. Objects are Kubernetes' JSON.

use crate::STATUS;
use serde_json::Value;
use std::net::IpAddr;

/// Why a write was refused, or may not have been done.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);

/// The cluster during one term of leadership. Writes fail after the term. Reads see all earlier writes.
#[async_trait::async_trait]
pub trait Store: Send + Sync + 'static {
    /// All Ingresses and Gateways for which [`may_ask`](crate::may_ask) holds.
    fn askers(&self) -> Vec<Value>;

    /// Why one of the askers gets no certificate for a host, such as that another namespace owns it.
    fn refusal(&self, _asker: &Value, _host: &str) -> Option<String> {
        None
    }

    /// One Secret.
    fn secret(&self, namespace: &str, name: &str) -> Option<Value>;

    /// The Secrets of [`NAMESPACE`](crate::NAMESPACE) in which this label is `true`.
    fn labelled(&self, label: &str) -> Vec<Value>;

    /// Whether cert-manager's definitions are installed.
    fn has_cert_manager(&self) -> bool;

    /// The addresses of at most `count` nodes.
    fn nodes(&self, count: usize) -> Vec<IpAddr>;

    /// Replaces the version of an object that its `resourceVersion` names. Without one, creates it.
    async fn put(&self, object: Value) -> Result<(), StoreError>;

    /// Keeps the state of an asker's certificates, by default in its annotation [`STATUS`]. An empty
    /// text removes it.
    async fn tell(&self, mut asker: Value, status: String) -> Result<(), StoreError> {
        let Some(annotations) = asker["metadata"]["annotations"].as_object_mut() else {
            return Ok(());
        };
        if annotations.remove(STATUS).unwrap_or_else(|| "".into()) == status {
            return Ok(());
        }
        if !status.is_empty() {
            annotations.insert(STATUS.to_owned(), status.into());
        }
        self.put(asker).await
    }

    /// Deletes this version of an object.
    async fn remove(&self, object: Value) -> Result<(), StoreError>;

    /// Waits until askers, Secrets or definitions have changed since it last returned. Safe to cancel.
    async fn changed(&self);
}
