//! The audit log: who asked for what, and what the answer was. Each line is an `Event` of
//! `audit.k8s.io/v1`, at the level that the [`Policy`] gives, or else at `Metadata`.
//!
//! A front opens an entry for a request. Authentication and authorization add to the entry of the
//! running task, so the log has what was really checked.
//!
//! Invariants:
//! - no token and no body of a Secret is written;
//! - a request whose client left before the answer is written too.

mod file;
mod policy;
mod record;

use crate::authenticate::{Identity, user_info};
use crate::limits::{AUDIT_ANNOTATIONS, AUDIT_TEXT_BYTES};
use crate::request::{Target, Verb};
use crate::server::ApiServer;
use bytes::Bytes;
use policy::{Level, Sender};
use pontoon_objects::rbac::{Grant, Request};
use pontoon_world::World;
use record::Record;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;

pub use file::AuditLog;
pub use policy::{Policy, PolicyError};

tokio::task_local! {
    static ENTRY: RefCell<Entry>;
}

/// What is known of one request. It is written when it is dropped.
pub(crate) struct Entry {
    log: AuditLog,
    world: World,
    event: Value,
    sender: Sender,
    /// One for each right that was checked. An apply has many.
    checks: BTreeMap<String, Record>,
}

impl Entry {
    /// `None` when the server keeps no log.
    pub(crate) fn open<B>(
        server: &ApiServer,
        request: &http::Request<B>,
        from: Option<IpAddr>,
    ) -> Option<Self> {
        let log = server.audit.get()?.clone();
        let agent = request.headers().get(http::header::USER_AGENT);
        let event = json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1",
            "stage": "ResponseComplete", "verb": cut(request.method().as_str()).to_lowercase(),
            "requestURI": request.uri().path_and_query().map(|uri| cut(uri.as_str())),
            "user": request.extensions().get().map_or_else(|| json!({}), user_info),
            "sourceIPs": from.as_slice(),
            "userAgent": agent.and_then(|agent| agent.to_str().ok()).map(cut),
        });
        Some(
            Stream {
                log,
                world: server.verbs.world.clone(),
                event,
                sender: (request.extensions().get()).map_or_else(Sender::anonymous, sender),
            }
            .call(),
        )
    }

    /// Does the work of the request. `status` gives the `responseStatus` of its result.
    pub(crate) async fn around<T>(
        self,
        work: impl Future<Output = T>,
        status: fn(&T) -> Value,
    ) -> T {
        let noted = async move {
            let result = work.await;
            note(|entry| entry.event["responseStatus"] = status(&result));
            result
        };
        ENTRY.scope(RefCell::new(self), noted).await
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let mut records: Vec<_> = std::mem::take(&mut self.checks).into_values().collect();
        if records.is_empty() {
            let text = |field: &str| self.event[field].as_str().unwrap_or_default();
            let path = text("requestURI").split('?').next();
            let request = Request {
                verb: text("verb"),
                path: path.filter(|path| !path.is_empty()).unwrap_or("/"),
                ..Request::default()
            };
            let detail = self.log.detail(&self.sender, &request);
            records.push(Record::new(Value::Null, detail));
        }
        records.retain(|record| record.detail.level > Level::None);
        if !records.is_empty() {
            self.event["stageTimestamp"] = format!("{:.6}", self.world.now()).into();
            self.log.write(self.event.take(), records);
        }
    }
}

/// A request that carries many calls. Each gets an entry of its own.
#[derive(Clone)]
pub(crate) struct Stream {
    log: AuditLog,
    world: World,
    event: Value,
    sender: Sender,
}

impl Stream {
    /// The running request, if it has an entry.
    pub(crate) fn current() -> Option<Self> {
        note(|entry| Self {
            log: entry.log.clone(),
            world: entry.world.clone(),
            event: entry.event.clone(),
            sender: entry.sender.clone(),
        })
    }

    pub(crate) fn call(self) -> Entry {
        let (mut event, world) = (self.event, self.world);
        event["auditID"] = world.entropy().uuid().to_string().into();
        event["requestReceivedTimestamp"] = format!("{:.6}", world.now()).into();
        Entry {
            log: self.log,
            world,
            event,
            sender: self.sender,
            checks: BTreeMap::new(),
        }
    }
}

fn note<T>(change: impl FnOnce(&mut Entry) -> T) -> Option<T> {
    ENTRY.try_with(|entry| change(&mut entry.borrow_mut())).ok()
}

fn sender(identity: &Identity) -> Sender {
    Sender {
        user: identity.user.clone(),
        groups: identity.groups.clone(),
    }
}

fn key(request: &Request<'_>) -> String {
    format!("{request:?}")
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(AUDIT_TEXT_BYTES)]
}

/// Notes the `user` or the `impersonatedUser`. The latter replaces the checks that allowed it.
pub(crate) fn user(field: &str, identity: &Identity) {
    note(|entry| {
        entry.event[field] = user_info(identity);
        if field == "user" {
            entry.sender = sender(identity);
        }
        entry.checks.clear();
    });
}

pub(crate) fn refused_token(why: &str) {
    note(|entry| entry.event["annotations"] = json!({"authentication.pontoon/reason": cut(why)}));
}

/// Notes what a step of admission wants to have on record.
pub(crate) fn annotate(key: String, value: String) {
    note(|entry| {
        let annotations = &mut entry.event["annotations"];
        if annotations.as_object().map_or(0, serde_json::Map::len) < AUDIT_ANNOTATIONS {
            annotations[cut(&key)] = cut(&value).into();
        }
    });
}

/// Notes a decision about a right.
pub(crate) fn decided(request: &Request<'_>, decision: &Result<Grant, String>) {
    note(|entry| {
        let (decision, reason) = match decision {
            Ok(grant) => ("allow", grant.to_string()),
            Err(why) => ("forbid", why.clone()),
        };
        let mut check = json!({"verb": cut(request.verb), "annotations": {
            "authorization.k8s.io/decision": decision, "authorization.k8s.io/reason": cut(&reason),
        }});
        let parts = [
            ("apiGroup", request.group),
            ("resource", request.resource),
            ("subresource", request.subresource),
            ("namespace", request.namespace),
            ("name", request.name),
        ];
        for (field, text) in parts.into_iter().filter(|(_, text)| !text.is_empty()) {
            check["objectRef"][field] = cut(text).into();
        }
        let detail = entry.log.detail(&entry.sender, request);
        entry
            .checks
            .insert(key(request), Record::new(check, detail));
    });
}

/// Notes the body of a request whose right was checked, if the policy wants it.
pub(crate) fn sent(verb: Verb, target: &Target, body: &Value) {
    with_record(verb, target, Level::Request, |record, log| {
        record.request = Some(log.keep(body.to_string().into()));
    });
}

/// Notes the object in the answer, if the policy wants it.
pub(crate) fn answered(verb: Verb, target: &Target, json: &Bytes) {
    with_record(verb, target, Level::RequestResponse, |record, log| {
        record.response = Some(log.keep(json.clone()));
    });
}

fn with_record(
    verb: Verb,
    target: &Target,
    least: Level,
    change: impl FnOnce(&mut Record, &AuditLog),
) {
    note(|entry| {
        let record = (entry.checks).get_mut(&key(&Request::of(verb.as_str(), target)));
        if let Some(record) = record.filter(|record| record.detail.level >= least) {
            change(record, &entry.log);
        }
    });
}

/// Notes the name of a created object, which is not known when the right is checked.
pub(crate) fn created(json: &[u8]) {
    note(|entry| {
        let object: Value = serde_json::from_slice(json).unwrap_or_default();
        for check in entry.checks.values_mut() {
            check.fields["objectRef"]["name"] = object["metadata"]["name"].clone();
        }
    });
}

/// The status of an answer of either front.
pub(crate) fn status<B>(response: &http::Response<B>) -> Value {
    match tonic::Status::from_header_map(response.headers()) {
        Some(status) => grpc_status(Some(&status)),
        None => json!({"code": response.status().as_u16()}),
    }
}

/// The status of a call, with the code that REST would give.
pub(crate) fn grpc_status(failure: Option<&tonic::Status>) -> Value {
    use tonic::Code;
    let code = match failure.map_or(Code::Ok, tonic::Status::code) {
        Code::Ok => 200,
        Code::InvalidArgument | Code::FailedPrecondition => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::NotFound => 404,
        Code::Unimplemented => 405,
        Code::AlreadyExists | Code::Aborted => 409,
        Code::OutOfRange => 410,
        Code::ResourceExhausted => 429,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
        _ => 500,
    };
    json!({"code": code})
}
