//! What a client can do, whichever front it speaks to: the behavioural tests are written over this.

use futures::Stream;
use serde_json::Value;
use std::pin::Pin;

/// A collection.
#[derive(Debug, Clone)]
pub struct Collection {
    pub group: &'static str,
    pub resource: &'static str,
    pub namespace: String,
}

impl Collection {
    /// `resource` is `pods`, or `deployments.apps` with a group. The version is `v1`.
    pub fn new(resource: &'static str, namespace: &str) -> Self {
        let (resource, group) = resource.split_once('.').unwrap_or((resource, ""));
        Self {
            group,
            resource,
            namespace: namespace.into(),
        }
    }
}

/// Which objects.
#[derive(Debug, Clone, Default)]
pub struct Query {
    pub labels: &'static str,
    pub fields: &'static str,
    pub limit: u32,
    pub token: String,
    /// Exactly this revision.
    pub at: u64,
}

impl Query {
    pub fn selecting(labels: &'static str, fields: &'static str) -> Self {
        Self {
            labels,
            fields,
            ..Self::default()
        }
    }

    pub fn page(limit: u32, token: &str) -> Self {
        Self {
            limit,
            token: token.into(),
            ..Self::default()
        }
    }

    pub fn at(at: u64) -> Self {
        Self {
            at,
            ..Self::default()
        }
    }
}

/// A page.
#[derive(Debug)]
pub struct Shown {
    pub items: Vec<Value>,
    pub revision: u64,
    pub token: String,
    pub remaining: Option<u64>,
}

impl Shown {
    pub fn names(&self) -> Vec<String> {
        self.items
            .iter()
            .map(|item| item["metadata"]["name"].as_str().unwrap().to_owned())
            .collect()
    }
}

pub type Reply<T = Value> = Result<T, Failure>;

/// An error, as its Status.
#[derive(Debug)]
pub struct Failure {
    pub status: Value,
}

impl Failure {
    pub fn code(&self) -> u64 {
        self.status["code"]
            .as_u64()
            .unwrap_or_else(|| panic!("no code in {}", self.status))
    }

    pub fn reason(&self) -> &str {
        self.status["reason"].as_str().unwrap_or("")
    }

    pub fn message(&self) -> &str {
        self.status["message"].as_str().unwrap_or("")
    }
}

/// The code of a request that must have failed.
#[track_caller]
pub fn code<T: std::fmt::Debug>(reply: Reply<T>) -> u64 {
    reply.unwrap_err().code()
}

/// One event of a watch.
#[derive(Debug)]
pub struct Seen {
    pub kind: String,
    pub object: Value,
    pub revision: u64,
}

pub type Watching = Pin<Box<dyn Stream<Item = Result<Seen, Failure>> + Send>>;

/// A patch.
#[derive(Debug, Clone)]
pub enum Change {
    Json(Value),
    Merge(Value),
    Strategic(Value),
}

/// A front, as its clients see it. A name is `web`, or `web/scale` with a subresource.
#[async_trait::async_trait]
pub trait Front: Send + Sync {
    async fn create(
        &self,
        collection: &Collection,
        name: &str,
        body: &Value,
        dry_run: bool,
    ) -> Reply;
    async fn get(&self, collection: &Collection, name: &str) -> Reply;
    async fn list(&self, collection: &Collection, query: &Query) -> Reply<Shown>;
    async fn update(&self, collection: &Collection, name: &str, body: &Value) -> Reply;
    async fn patch(&self, collection: &Collection, name: &str, change: &Change) -> Reply;
    /// `options` are DeleteOptions.
    async fn delete(&self, collection: &Collection, name: &str, options: &Value) -> Reply<()>;
    async fn delete_all(&self, collection: &Collection, labels: &str) -> Reply<usize>;
    /// From the present (0) with its end marked by a bookmark, or after a revision.
    async fn watch(&self, collection: &Collection, query: &Query, from: u64) -> Watching;
}
