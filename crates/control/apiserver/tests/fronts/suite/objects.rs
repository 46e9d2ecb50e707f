//! One collection, as a client of either front sees it.

use super::front::{Change, Collection, Front, Query, Reply, Shown, Watching};
use serde_json::{Value, json};
use std::sync::Arc;

/// A name is `web`, or `web/scale` with a subresource.
pub struct Objects {
    pub front: Arc<dyn Front>,
    pub collection: Collection,
}

impl Objects {
    /// Creates an object, which must succeed.
    pub async fn made(&self, body: Value) -> Value {
        self.create(&body).await.unwrap()
    }

    /// Gets an object, which must exist.
    pub async fn stored(&self, name: &str) -> Value {
        self.get(name).await.unwrap()
    }

    /// Lists a page, which must succeed.
    pub async fn listed(&self, query: &Query) -> Shown {
        self.list(query).await.unwrap()
    }

    pub async fn create(&self, body: &Value) -> Reply {
        self.create_at("", body).await
    }

    pub async fn create_at(&self, name: &str, body: &Value) -> Reply {
        self.front.create(&self.collection, name, body, false).await
    }

    pub async fn create_dry_run(&self, body: &Value) -> Reply {
        self.front.create(&self.collection, "", body, true).await
    }

    pub async fn get(&self, name: &str) -> Reply {
        self.front.get(&self.collection, name).await
    }

    pub async fn list(&self, query: &Query) -> Reply<Shown> {
        self.front.list(&self.collection, query).await
    }

    pub async fn update(&self, name: &str, body: &Value) -> Reply {
        self.front.update(&self.collection, name, body).await
    }

    pub async fn patch(&self, name: &str, change: &Change) -> Reply {
        self.front.patch(&self.collection, name, change).await
    }

    pub async fn delete(&self, name: &str) -> Reply<()> {
        self.delete_with(name, &json!({})).await
    }

    pub async fn delete_with(&self, name: &str, options: &Value) -> Reply<()> {
        self.front.delete(&self.collection, name, options).await
    }

    pub async fn delete_all(&self, labels: &str) -> Reply<usize> {
        self.front.delete_all(&self.collection, labels).await
    }

    pub async fn watch(&self, query: &Query, from: u64) -> Watching {
        self.front.watch(&self.collection, query, from).await
    }
}
