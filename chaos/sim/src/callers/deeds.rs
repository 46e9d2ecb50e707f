//! Deeds as calls of a member's verb layer.

use super::story::{Fresh, PageAsk, Shown, Told, What};
use super::{COLOUR, GROUP, NAMESPACE, RESOURCE};
use bytes::Bytes;
use pontoon_api::decode::Document;
use pontoon_api::{Kind, Revision, kinds};
use pontoon_apiserver::VerbError;
use pontoon_apiserver::authenticate::administrator;
use pontoon_apiserver::request::{
    Caller, DeleteOptions, Freshness, ListOptions, PatchBody, Target, WriteOptions, Written,
};
use pontoon_apiserver::selection::Selection;
use pontoon_apiserver::verbs::Verbs;
use pontoon_consensus::Consensus;
use pontoon_state::{Key, Outcome, Precondition, Replica as _, Transaction};
use serde_json::{Value, json};

/// What a deed writes, as found in an object.
pub fn mark(id: u64) -> String {
    format!("w-{id:08}-")
}

/// Who asks.
pub fn caller() -> Caller {
    Caller {
        identity: administrator("simulated"),
        request: None,
    }
}

/// A kind by its names.
pub fn kind(api_version: &str, name: &str) -> &'static dyn Kind {
    kinds::by_kind(api_version, name).expect("the simulation uses built-in kinds")
}

/// An object of the callers, or all of them.
pub fn target(name: &str) -> Target {
    Target::new(kind("v1", "ConfigMap"), NAMESPACE, name)
}

/// All of the callers' objects, or the red ones.
pub fn selection(red: bool) -> Selection {
    let labels = if red { COLOUR } else { "" };
    Selection::parse(kind("v1", "ConfigMap"), labels, "").unwrap_or_default()
}

/// A body as a front reads it.
pub fn document(value: Value) -> Document {
    Document {
        value,
        duplicates: Vec::new(),
    }
}

const fn colour(red: bool) -> &'static str {
    if red { "red" } else { "blue" }
}

/// Does it, and says what a client is told.
pub async fn run(verbs: &Verbs, replica: &Consensus, id: u64, what: &What) -> Told {
    let told = match what {
        What::Namespace => namespace(verbs).await,
        What::Create(name, red) => create(verbs, id, name, *red).await,
        What::Update(base, red) => update(verbs, id, base, *red).await,
        What::Patch(name) => patch(verbs, id, name).await,
        What::Delete(name, base) => delete(verbs, name, *base).await,
        What::Get(name, fresh) => get(verbs, name, *fresh).await,
        What::Page(ask) => page(verbs, ask).await,
        What::Apply(reds) => Box::pin(apply(verbs, id, reds)).await,
        What::Clear => Ok(clear(replica).await),
    };
    told.unwrap_or_else(|error| failed(&error))
}

/// What a client makes of an error.
fn failed(error: &VerbError) -> Told {
    match error {
        VerbError::NotFound { .. } => Told::NotThere,
        VerbError::Unavailable(_) | VerbError::FutureRevision { .. } => Told::NotDone,
        VerbError::Timeout(_) => Told::Unknown,
        VerbError::Expired { .. } => Told::Expired,
        VerbError::AlreadyExists { .. }
        | VerbError::Deleting { .. }
        | VerbError::Conflict { .. }
        | VerbError::Forbidden { .. } => Told::Refused,
        other => Told::Nonsense(other.to_string()),
    }
}

fn shown(json: &Bytes) -> Result<Shown, Told> {
    let text = || Told::Nonsense(String::from_utf8_lossy(json).into_owned());
    Shown::of(json).ok_or_else(text)
}

fn wrote(written: &Written) -> Told {
    shown(&written.json).map_or_else(|nonsense| nonsense, Told::Wrote)
}

async fn namespace(verbs: &Verbs) -> Result<Told, VerbError> {
    let target = Target::new(kind("v1", "Namespace"), "", "");
    let body = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
    let options = WriteOptions::default();
    let caller = caller();
    let written = verbs
        .create(&caller, &target, document(body), &options)
        .await?;
    Ok(wrote(&written))
}

async fn create(verbs: &Verbs, id: u64, name: &str, red: bool) -> Result<Told, VerbError> {
    let body = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": name, "labels": {"colour": colour(red)}},
        "data": {"by": mark(id), format!("p{id}"): "made"},
    });
    let options = WriteOptions::default();
    let caller = caller();
    let written = verbs
        .create(&caller, &target(""), document(body), &options)
        .await?;
    Ok(wrote(&written))
}

async fn update(verbs: &Verbs, id: u64, base: &Shown, red: bool) -> Result<Told, VerbError> {
    let Ok(mut body) = serde_json::from_slice::<Value>(&base.json) else {
        return Ok(Told::Nonsense("an object that is not JSON".into()));
    };
    body["data"]["by"] = mark(id).into();
    body["data"][format!("p{id}")] = "updated".into();
    body["metadata"]["labels"]["colour"] = colour(red).into();
    let options = WriteOptions::default();
    let caller = caller();
    let written = verbs
        .update(&caller, &target(&base.name), document(body), &options)
        .await?;
    Ok(wrote(&written))
}

async fn patch(verbs: &Verbs, id: u64, name: &str) -> Result<Told, VerbError> {
    let patch = json!({"data": {"by": mark(id), format!("p{id}"): "patched"}});
    let (body, options) = (PatchBody::Merge(patch), WriteOptions::default());
    let caller = caller();
    let written = verbs
        .patch(&caller, &target(name), body, Vec::new(), &options)
        .await?;
    Ok(wrote(&written))
}

async fn delete(verbs: &Verbs, name: &str, base: Option<u64>) -> Result<Told, VerbError> {
    let options = DeleteOptions {
        revision: base.map(|revision| revision.to_string()),
        ..DeleteOptions::default()
    };
    let deleted = verbs.delete(&caller(), &target(name), &options).await?;
    Ok(shown(&deleted.json).map_or_else(|nonsense| nonsense, Told::Removed))
}

async fn apply(verbs: &Verbs, id: u64, reds: &[bool]) -> Result<Told, VerbError> {
    let documents = GROUP.iter().zip(reds).map(|(name, red)| {
        document(json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": name, "labels": {"colour": colour(*red)}},
            "data": {"deed": id.to_string()},
        }))
    });
    let documents: Vec<Document> = documents.collect();
    let (caller, options) = (caller(), WriteOptions::default());
    let (applied, _) = verbs.apply(&caller, documents, NAMESPACE, &options).await?;
    let all: Result<Vec<Shown>, Told> = applied.iter().map(|one| shown(&one.json)).collect();
    Ok(all.map_or_else(|nonsense| nonsense, Told::Together))
}

/// No public verb removes several objects in one transaction, so this asks the store, as controllers do.
async fn clear(replica: &Consensus) -> Told {
    let mut removal = Transaction::default();
    for name in GROUP {
        let key = Key::new(RESOURCE, NAMESPACE, name);
        removal = removal.require(Precondition::Live(key.clone())).delete(key);
    }
    match replica.propose(removal).await {
        Ok(Outcome::Committed { .. }) => Told::Together(Vec::new()),
        Ok(Outcome::Refused(_)) => Told::Refused,
        Err(_) => Told::Unknown,
    }
}

async fn get(verbs: &Verbs, name: &str, fresh: Fresh) -> Result<Told, VerbError> {
    let freshness = match fresh {
        Fresh::Newest => Freshness::Newest,
        Fresh::AtLeast(revision) => Freshness::NotOlderThan(Revision(revision)),
        Fresh::Any => Freshness::Any,
    };
    let found = verbs.get(&caller(), &target(name), freshness).await?;
    Ok(shown(&found.json).map_or_else(|nonsense| nonsense, Told::Got))
}

async fn page(verbs: &Verbs, ask: &PageAsk) -> Result<Told, VerbError> {
    let options = ListOptions {
        freshness: Freshness::Newest,
        selection: selection(ask.red),
        limit: Some(ask.limit),
        token: ask.token.clone(),
        bytes: 1 << 20,
    };
    let listed = verbs.list(&caller(), &target(""), &options).await?;
    let shown: Result<Vec<Shown>, Told> = listed
        .objects
        .iter()
        .map(|object| shown(&object.json))
        .collect();
    Ok(shown.map_or_else(
        |nonsense| nonsense,
        |shown| Told::Page {
            revision: listed.revision.0,
            shown,
            token: listed.token.clone(),
            left: listed.remaining,
        },
    ))
}
