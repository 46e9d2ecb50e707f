//! Query parameters (and DeleteOptions bodies) to options of verbs.

use super::query::Query;
use crate::error::VerbError;
use crate::request::{
    DeleteOptions, FieldValidation, Freshness, ListOptions, Target, WatchOptions, WatchStart,
    WriteOptions,
};
use crate::selection::Selection;
use crate::verbs::manager;
use pontoon_api::deletion::Propagation;
use pontoon_api::validation::{Errors, Path};
use pontoon_api::{FieldError, FieldErrorKind, Revision};
use pontoon_objects::fields::Mode;
use serde::Serialize;
use serde_json::{Value, json};
use std::time::Duration;

/// 422 for options of `kind` when there is anything wrong with them: everything at once.
fn judge(kind: &str, errors: Errors) -> Result<(), VerbError> {
    if errors.is_empty() {
        return Ok(());
    }
    Err(VerbError::Invalid {
        group: "meta.k8s.io".into(),
        kind: kind.into(),
        name: String::new(),
        errors,
    })
}

/// Kubernetes names the choices of options in an order of its own.
fn unsupported(field: &str, value: impl Serialize, known: &[&str]) -> FieldError {
    let known: Vec<String> = known.iter().map(|value| format!("{value:?}")).collect();
    FieldError {
        field: field.into(),
        kind: FieldErrorKind::NotSupported,
        message: format!(
            "Unsupported value: {}: supported values: {}",
            json!(value),
            known.join(", ")
        ),
    }
}

fn revision(query: &Query) -> Result<Option<Revision>, VerbError> {
    let read = |text: &str| {
        text.parse().map_err(|_| {
            VerbError::BadRequest(format!(
                "Invalid value: \"{text}\": strconv.ParseUint: parsing \"{text}\": invalid syntax"
            ))
        })
    };
    query.get("resourceVersion").map(read).transpose()
}

/// Options of get.
pub(super) fn get(query: &Query) -> Result<Freshness, VerbError> {
    Ok(match revision(query)? {
        None => Freshness::Newest,
        Some(Revision(0)) => Freshness::Any,
        Some(revision) => Freshness::NotOlderThan(revision),
    })
}

fn selection(query: &Query, target: &Target) -> Result<Selection, VerbError> {
    let labels = query.get("labelSelector").unwrap_or("");
    let mut fields = query.get("fieldSelector").unwrap_or("").to_owned();
    // A watch of one object is a watch of its collection by name.
    if !target.name.is_empty() {
        fields = format!(
            "metadata.name={}{}{fields}",
            target.name,
            if fields.is_empty() { "" } else { "," }
        );
    }
    Selection::parse(&*target.kind, labels, &fields)
}

/// What is wrong with how a list says which revision it wants.
fn check_list(query: &Query) -> Errors {
    let mut errors = Errors::new();
    let field = Path::new("resourceVersionMatch");
    let mut forbid = |field: &Path<'_>, why: &str| errors.push(FieldError::forbidden(field, why));
    let matching = query.get("resourceVersionMatch");
    if matching.is_some() {
        if query.get("resourceVersion").is_none() {
            let why = "resourceVersionMatch is forbidden unless resourceVersion is provided";
            forbid(&field, why);
        }
        if query.get("continue").is_some() {
            let why = "resourceVersionMatch is forbidden when continue is provided";
            forbid(&field, why);
        }
    }
    if matching == Some("Exact") && query.get("resourceVersion") == Some("0") {
        let why = "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"";
        forbid(&field, why);
    }
    if query.optional_flag("sendInitialEvents").is_some() {
        let why = "sendInitialEvents is forbidden for list";
        forbid(&Path::new("sendInitialEvents"), why);
    }
    if let Some(other) = matching.filter(|text| !["Exact", "NotOlderThan"].contains(text)) {
        let known = ["Exact", "NotOlderThan", ""];
        errors.push(unsupported("resourceVersionMatch", other, &known));
    }
    errors
}

/// Options of list, also of deletecollection.
pub(super) fn list(query: &Query, target: &Target) -> Result<ListOptions, VerbError> {
    judge("ListOptions", check_list(query))?;
    let limit = query
        .number("limit")?
        .filter(|limit| *limit > 0)
        .and_then(|limit| usize::try_from(limit).ok());
    let token = query.get("continue").map(str::to_owned);
    let at = revision(query)?;
    if token.is_some() && at.is_some_and(|at| at.0 != 0) {
        return Err(VerbError::BadRequest(
            "specifying resource version is not allowed when using continue".into(),
        ));
    }
    let freshness = match (query.get("resourceVersionMatch"), at) {
        (_, None) => Freshness::Newest,
        (_, Some(Revision(0))) => Freshness::Any,
        (Some("Exact"), Some(at)) => Freshness::Exact(at),
        // Kubernetes' older rule: a page of a named revision is of exactly that one.
        (None, Some(at)) if limit.is_some() => Freshness::Exact(at),
        (_, Some(at)) => Freshness::NotOlderThan(at),
    };
    Ok(ListOptions {
        freshness,
        selection: selection(query, target)?,
        limit,
        token,
        bytes: usize::MAX,
    })
}

/// What is wrong with how a watch says where it begins.
fn check_watch(query: &Query) -> Errors {
    let mut errors = Errors::new();
    let field = Path::new("resourceVersionMatch");
    let initial = query.optional_flag("sendInitialEvents").is_some();
    let matching = query.get("resourceVersionMatch");
    if initial && matching != Some("NotOlderThan") {
        let why = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan";
        errors.push(FieldError::forbidden(&field, why));
    }
    let Some(matching) = matching else {
        return errors;
    };
    if !initial {
        let why =
            "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided";
        errors.push(FieldError::forbidden(&field, why));
    }
    if matching != "NotOlderThan" {
        let known = ["NotOlderThan"];
        errors.push(unsupported("resourceVersionMatch", matching, &known));
    }
    if query.get("continue").is_some() {
        let why = "resourceVersionMatch is forbidden when continue is provided";
        errors.push(FieldError::forbidden(&field, why));
    }
    errors
}

/// Options of watch.
pub(super) fn watch(query: &Query, target: &Target) -> Result<WatchOptions, VerbError> {
    judge("ListOptions", check_watch(query))?;
    let at = revision(query)?;
    let initial = query.optional_flag("sendInitialEvents");
    let least = get(query)?;
    let start = match (initial, at) {
        (Some(true), _) => WatchStart::Present(least),
        (_, Some(at)) if at.0 > 0 => WatchStart::After(at),
        (Some(false), _) => WatchStart::Newest(least),
        (None, _) => WatchStart::Present(least),
    };
    let seconds = query
        .number("timeoutSeconds")?
        .filter(|seconds| *seconds > 0);
    Ok(WatchOptions {
        start,
        selection: selection(query, target)?,
        bookmarks: query.flag("allowWatchBookmarks"),
        // Also for who says nothing of initial events and gets them (`SetListOptionsDefaults`).
        mark_initial: matches!(start, WatchStart::Present(_)),
        timeout: seconds
            .and_then(|seconds| u64::try_from(seconds).ok())
            .map(Duration::from_secs),
    })
}

/// Options of a write; `kind` is that of the options, for messages.
pub(super) fn write(query: &Query, kind: &str) -> Result<WriteOptions, VerbError> {
    let mut errors = Errors::new();
    if kind == "PatchOptions" && query.optional_flag("force").is_some() {
        let why = "may not be specified for non-apply patch";
        errors.push(FieldError::forbidden(&Path::new("force"), why));
    }
    of_every_write(query, kind, errors)
}

/// Options of a server-side apply.
pub(super) fn apply(query: &Query) -> Result<(WriteOptions, Mode), VerbError> {
    let mut errors = Errors::new();
    if query.get("fieldManager").is_none_or(str::is_empty) {
        errors.push(FieldError::required(
            &Path::new("fieldManager"),
            "is required for apply patch",
        ));
    }
    let mode = if query.flag("force") {
        Mode::Force
    } else {
        Mode::Careful
    };
    Ok((of_every_write(query, "PatchOptions", errors)?, mode))
}

/// The field manager of a write. The options of the write refuse a name that is not valid.
pub(super) fn manager(query: &Query, headers: &http::HeaderMap) -> String {
    match query.get("fieldManager") {
        Some(name) if !name.is_empty() && manager::mistakes(name).is_empty() => name.to_owned(),
        _ => manager::of_user_agent(super::header_text(headers, http::header::USER_AGENT)),
    }
}

fn of_every_write(
    query: &Query,
    kind: &str,
    mut errors: Errors,
) -> Result<WriteOptions, VerbError> {
    errors.extend(manager::mistakes(query.get("fieldManager").unwrap_or("")));
    let dry_run = dry_run(query.all("dryRun"), &mut errors);
    let validation = validation(query.get("fieldValidation"), &mut errors);
    judge(kind, errors)?;
    Ok(WriteOptions {
        dry_run,
        validation,
    })
}

fn dry_run<'a>(values: impl Iterator<Item = &'a str>, errors: &mut Errors) -> bool {
    let values: Vec<&str> = values.filter(|value| !value.is_empty()).collect();
    if values.iter().any(|value| *value != "All") {
        errors.push(unsupported("dryRun", &values, &["All"]));
    }
    !values.is_empty()
}

fn validation(text: Option<&str>, errors: &mut Errors) -> FieldValidation {
    match text {
        None => FieldValidation::default(),
        Some("Strict") => FieldValidation::Strict,
        Some("Warn") => FieldValidation::Warn,
        Some("Ignore") => FieldValidation::Ignore,
        Some(other) => {
            let known = ["", "Ignore", "Strict", "Warn"];
            errors.push(unsupported("fieldValidation", other, &known));
            FieldValidation::default()
        }
    }
}

/// Options of delete: from a DeleteOptions body, else from the query.
pub(super) fn delete(query: &Query, body: Option<&Value>) -> Result<DeleteOptions, VerbError> {
    const KIND: &str = "DeleteOptions";
    let nothing = Value::Null;
    let body = body.unwrap_or(&nothing);
    if !body.is_object() && !body.is_null() {
        return Err(VerbError::BadRequest(
            "the body of a deletion must be DeleteOptions".into(),
        ));
    }
    if !body["kind"].is_null() && body["kind"] != KIND {
        return Err(VerbError::BadRequest(format!(
            "the body of a deletion must be DeleteOptions, not {}",
            body["kind"]
        )));
    }
    let grace = match &body["gracePeriodSeconds"] {
        Value::Null => query.number("gracePeriodSeconds")?,
        seconds => Some(seconds.as_i64().ok_or_else(|| {
            VerbError::BadRequest("gracePeriodSeconds must be an integer".into())
        })?),
    };
    let mut errors = Errors::new();
    let policy = body["propagationPolicy"].as_str();
    let orphan = body["orphanDependents"].as_bool();
    let propagation = if policy.is_none() && orphan.is_none() {
        let orphan = query.optional_flag("orphanDependents");
        propagation(query.get("propagationPolicy"), orphan, &mut errors)
    } else {
        propagation(policy, orphan, &mut errors)
    };
    let dry = body["dryRun"].as_array().into_iter().flatten();
    let dry = dry.filter_map(Value::as_str).chain(query.all("dryRun"));
    let dry_run = dry_run(dry, &mut errors);
    judge(KIND, errors)?;
    let text = |value: &Value| value.as_str().map(str::to_owned);
    Ok(DeleteOptions {
        grace,
        propagation,
        uid: text(&body["preconditions"]["uid"]),
        revision: text(&body["preconditions"]["resourceVersion"]),
        dry_run,
    })
}

/// `orphanDependents` is the older way to say the same.
fn propagation(
    policy: Option<&str>,
    orphan: Option<bool>,
    errors: &mut Errors,
) -> Option<Propagation> {
    let Some(policy) = policy else {
        return orphan.map(|orphan| {
            if orphan {
                Propagation::Orphan
            } else {
                Propagation::Background
            }
        });
    };
    if orphan.is_some() {
        let detail = "orphanDependents and deletionPropagation cannot be both set";
        let field = Path::new("propagationPolicy");
        errors.push(FieldError::invalid(&field, policy, detail));
    }
    let parsed = Propagation::parse(policy);
    if parsed.is_none() {
        let known = ["Foreground", "Background", "Orphan", "nil"];
        errors.push(unsupported("propagationPolicy", policy, &known));
    }
    parsed
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn delete_options_come_from_the_body_before_the_query() {
        let query = Query::parse("gracePeriodSeconds=5&propagationPolicy=Orphan").unwrap();
        let options = delete(&query, None).unwrap();
        assert_eq!(
            (options.grace, options.propagation),
            (Some(5), Some(Propagation::Orphan))
        );
        let body = json!({"gracePeriodSeconds": 0, "propagationPolicy": "Foreground", "preconditions": {"uid": "u"}, "dryRun": ["All"]});
        let options = delete(&query, Some(&body)).unwrap();
        assert_eq!(
            (options.grace, options.propagation),
            (Some(0), Some(Propagation::Foreground))
        );
        assert_eq!((options.uid.as_deref(), options.dry_run), (Some("u"), true));
        let orphans = delete(&Query::default(), Some(&json!({"orphanDependents": true}))).unwrap();
        assert_eq!(orphans.propagation, Some(Propagation::Orphan));
    }

    #[test]
    fn delete_options_that_make_no_sense_are_refused() {
        for body in [
            json!([]),
            json!({"kind": "Pod"}),
            json!({"gracePeriodSeconds": "soon"}),
            json!({"propagationPolicy": "Sideways"}),
            json!({"dryRun": ["Some"]}),
            json!({"orphanDependents": false, "propagationPolicy": "Background"}),
        ] {
            assert!(delete(&Query::default(), Some(&body)).is_err(), "{body}");
        }
    }
}
