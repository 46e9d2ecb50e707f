//! Answers the queries of rules from objects that a test has made up.

use crate::{
    Query,
    finding::Acknowledgement,
    object::Object,
    snapshot::{Answer, Snapshot},
};
use jiff::Timestamp;
use serde_json::Value;

pub(crate) const FOR_EVER: Acknowledgement = Acknowledgement {
    until: None,
    reason: String::new(),
};

/// The time at which the seconds of a test begin.
pub(crate) const NOW: i64 = 1_800_000_000;

pub(crate) fn at(second: i64) -> Timestamp {
    Timestamp::from_second(NOW + second).unwrap()
}

/// Asks until each query has its answer.
pub(crate) fn resolve<T>(
    mut known: Snapshot,
    ask: impl Fn(&Snapshot) -> Result<T, Vec<Query>>,
    answer: impl Fn(&Query) -> Answer,
) -> T {
    loop {
        match ask(&known) {
            Ok(result) => return result,
            Err(queries) => {
                for query in queries {
                    known.insert(query.clone(), answer(&query));
                }
            }
        }
    }
}

/// The objects of the kind and name that a query asks for, in any namespace.
pub(crate) fn matching<'a>(
    objects: impl IntoIterator<Item = &'a Value>,
    query: &Query,
) -> Vec<Object> {
    let found = objects.into_iter().filter(|it| match query {
        Query::List { kind, .. } => it["kind"] == *kind,
        Query::Object { kind, name, .. } => it["kind"] == *kind && it["metadata"]["name"] == *name,
        _ => false,
    });
    found.map(Object::from).collect()
}

/// Adds the list of a kind in a namespace, or in all if it is empty.
pub(crate) fn insert_list(known: &mut Snapshot, namespace: &str, objects: &[Value]) {
    let text = |field: &str| objects[0][field].as_str().unwrap().to_owned();
    let query = Query::List {
        api_version: text("apiVersion"),
        kind: text("kind"),
        namespace: namespace.to_owned(),
        labels: String::new(),
        fields: String::new(),
    };
    let all = objects.iter().map(Object::from).collect();
    known.insert(query, Answer::Objects(all));
}
