//! The query parameters of operations, as Kubernetes' documents list them.

use pontoon_api::Verb;
use serde_json::{Value, json};

const WRITING: &str = "dryRun fieldManager fieldValidation";
const DELETING: &str = "dryRun gracePeriodSeconds orphanDependents propagationPolicy";
const SELECTING: &str = "continue fieldSelector labelSelector limit resourceVersion resourceVersionMatch sendInitialEvents timeoutSeconds";
const STREAMS: &str = "container stderr stdin stdout tty";
const LOG: &str = "container follow insecureSkipTLSVerifyBackend limitBytes previous sinceSeconds tailLines timestamps";

/// Those of a verb, on the object or on this subresource. `None` if there are none.
pub(super) fn of(verb: Verb, subresource: &str) -> Option<Value> {
    let names: &[&str] = match (verb, subresource) {
        (_, "attach") => &[STREAMS],
        (_, "exec") => &[STREAMS, "command"],
        (_, "portforward") => &["ports"],
        (_, "proxy") | (Verb::Watch, _) => return None,
        (_, "log") => &[LOG, "pretty"],
        (Verb::Create | Verb::Update, _) => &[WRITING, "pretty"],
        (Verb::Patch, _) => &[WRITING, "force pretty"],
        (Verb::Delete, _) => &[DELETING, "pretty"],
        (Verb::DeleteCollection, _) => &[DELETING, SELECTING, "pretty"],
        (Verb::List, _) => &[SELECTING, "allowWatchBookmarks pretty watch"],
        (Verb::Get, _) => &["pretty"],
    };
    let names = names.iter().flat_map(|it| it.split(' '));
    let parameter = |name| json!({"name": name, "in": "query", "schema": {"type": type_of(name), "uniqueItems": true}});
    Some(names.map(parameter).collect())
}

fn type_of(name: &str) -> &'static str {
    match name {
        "gracePeriodSeconds" | "limit" | "limitBytes" | "ports" | "sinceSeconds" | "tailLines"
        | "timeoutSeconds" => "integer",
        "allowWatchBookmarks"
        | "follow"
        | "force"
        | "insecureSkipTLSVerifyBackend"
        | "orphanDependents"
        | "previous"
        | "sendInitialEvents"
        | "stderr"
        | "stdin"
        | "stdout"
        | "timestamps"
        | "tty"
        | "watch" => "boolean",
        _ => "string",
    }
}
