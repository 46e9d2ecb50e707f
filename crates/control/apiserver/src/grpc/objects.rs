//! `pontoon.v1.Objects`.

use super::convert::{caller, document, from_json, kind_info, named, object, options, target};
use super::demand::{Call, Demand};
use super::{Answer, Front};
use super::{exchange, keys_only, listeners, sets};
use crate::error::{VerbError, bad_request};
use crate::gates::Holder;
use crate::gates::Take as _;
use crate::planner::{Fate, PodForecast};
use crate::request::{
    Caller, DeleteOptions, Freshness, ListOptions, PatchBody, Target, Verb, WatchOptions,
    WatchStart, Written,
};
use crate::reviews::Question;
use crate::selection::Selection;
use crate::verbs::apply::culprit;
use crate::verbs::managed_by;
use crate::verbs::{Action, Applied, Event, EventKind, Planned, Protocol, Purpose};
use futures::future::BoxFuture;
use futures::{Stream, StreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::decode::Document;
use pontoon_api::deletion::Propagation;
use pontoon_api::{Revision, Scope};
use pontoon_objects::fields::Mode;
use pontoon_wire::MAX_MESSAGE_BYTES;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::objects_server::Objects;
use pontoon_wire::internal::{POD_SAMPLE, WITHOUT_VALUES};
use std::pin::Pin;
use tonic::{Code, Request, Response, Status, Streaming};
use wire::patch_request::Type as PatchType;
use wire::watch_event::Type;

/// JSON on a page of a list with a limit. The other fields of an object only repeat parts of its JSON,
/// so the message stays below the 4 MiB that gRPC libraries accept by default.
const PAGE_BYTES: usize = 2 << 20;

/// JSON on a page of a list without a limit. Its caller may never read the continue token, so a
/// smaller number would silently shorten lists that are complete.
const LIST_BYTES: usize = MAX_MESSAGE_BYTES / 2;

impl Front {
    /// Runs a call of this service on the seats of its flow. The door does that for other services.
    pub(super) async fn in_turn<'a, M: Call + Send, T, F>(
        &'a self,
        caller: &'a Caller,
        message: M,
        work: impl FnOnce(&'a Self, &'a Caller, M) -> F + Send,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, VerbError>> + Send,
    {
        let Demand { ticket, memory } = message.demand(&self.server, caller);
        let holder = ticket.holder();
        // Boxed, so that the futures around it do not each make room for it.
        let seated: BoxFuture<'_, Result<T, VerbError>> = Box::pin(async move {
            let _admitted = ticket.admit()?;
            ticket.expect_decoded(memory).await?;
            ticket
                .run(std::pin::pin!(work(self, caller, message)))
                .await
        });
        let result = self.run(caller, seated).await;
        if result
            .as_ref()
            .is_err_and(|status| status.code() == Code::ResourceExhausted)
        {
            self.server.gates.pause(holder).await;
        }
        result
    }

    /// The object of a call, decoded only for a caller who has the right.
    async fn decode(
        &self,
        caller: &Caller,
        verb: Verb,
        target: &Target,
        json: &[u8],
    ) -> Result<Document, VerbError> {
        self.verbs.permit_verb(caller, verb, target).await?;
        document(json)
    }

    pub(super) async fn read_one(
        &self,
        caller: &Caller,
        mut request: wire::GetRequest,
    ) -> Result<wire::Object, VerbError> {
        if let Some(target) = request.target.take_if(|it| listeners::is_asked(it)) {
            return Box::pin(listeners::get(&self.server, caller, target)).await;
        }
        let target = named(&self.verbs, Purpose::Read, request.target).await?;
        let freshness = freshness(request.at_revision);
        if target.subresource == "scale" {
            return self
                .verbs
                .get_scale(caller, &target, freshness)
                .await
                .map(from_json);
        }
        // The right to a stream, such as `log`, does not open its object.
        let mut parts = target.descriptor().subresources.iter();
        if parts.any(|part| part.name == target.subresource && part.verbs != Verb::STATUS) {
            self.verbs
                .permit_verb(caller, Verb::Get, &target.clone().part(""))
                .await?;
        }
        let found = self.verbs.get(caller, &target, freshness).await?;
        Ok(object(target.descriptor(), &found))
    }

    async fn read_list(
        &self,
        caller: &Caller,
        request: wire::ListRequest,
    ) -> Result<wire::ListResponse, VerbError> {
        let _turn = self.server.gates.turn_to_list(&caller.identity).await;
        let target = target(&self.verbs, Purpose::Read, request.target).await?;
        let options = ListOptions {
            freshness: freshness(request.at_revision),
            selection: match (
                request.label_selector.as_str(),
                request.field_selector.as_str(),
            ) {
                ("", POD_SAMPLE) if target.is_kind::<Pod>() => Selection::pod_sample(),
                (labels, WITHOUT_VALUES) => selection(&target, labels, "")?,
                (labels, fields) => selection(&target, labels, fields)?,
            },
            limit: (request.limit > 0)
                .then(|| usize::try_from(request.limit).unwrap_or(usize::MAX)),
            token: Some(request.continue_token).filter(|token| !token.is_empty()),
            bytes: match request.limit {
                0 => LIST_BYTES,
                _ => PAGE_BYTES,
            },
        };
        let listed = self.verbs.list(caller, &target, &options).await?;
        let all = listed.objects.iter();
        let mut items = Vec::from_iter(all.map(|found| object(target.descriptor(), found)));
        if request.field_selector == WITHOUT_VALUES {
            items.iter_mut().for_each(keys_only::strip);
        }
        Ok(wire::ListResponse {
            items,
            revision: listed.revision.0,
            continue_token: listed.token.unwrap_or_default(),
            remaining: listed.remaining,
        })
    }

    pub(super) async fn write_patch(
        &self,
        caller: &Caller,
        request: wire::PatchRequest,
    ) -> Result<wire::WriteResponse, VerbError> {
        let target = named(&self.verbs, Purpose::Write, request.target).await?;
        let (manager, options) = options(request.options)?;
        let sent = self
            .decode(caller, Verb::Patch, &target, &request.patch)
            .await?;
        let patch = match PatchType::try_from(request.r#type) {
            Ok(PatchType::Json) => PatchBody::Json(sent.value),
            Ok(PatchType::Merge) => PatchBody::Merge(sent.value),
            Ok(PatchType::Strategic) => PatchBody::Strategic(sent.value),
            Ok(how @ (PatchType::Apply | PatchType::ForcedApply)) => {
                if manager.is_empty() {
                    return Err(bad_request("an apply needs options.field_manager"));
                }
                let mode = if how == PatchType::Apply {
                    Mode::Careful
                } else {
                    Mode::Force
                };
                let work = self
                    .verbs
                    .apply_patch(caller, &target, sent, mode, &options);
                return managed_by(manager, Box::pin(work)).await.map(written);
            }
            _ => {
                return Err(VerbError::UnsupportedMediaType(
                    "JSON, MERGE, STRATEGIC, APPLY, FORCED_APPLY".into(),
                ));
            }
        };
        let work = self
            .verbs
            .patch(caller, &target, patch, sent.duplicates, &options);
        managed_by(manager, Box::pin(work)).await.map(written)
    }

    pub(super) async fn write_over(
        &self,
        caller: &Caller,
        request: wire::UpdateRequest,
    ) -> Result<wire::WriteResponse, VerbError> {
        let target = named(&self.verbs, Purpose::Write, request.target).await?;
        let (manager, options) = options(request.options)?;
        let body = self
            .decode(caller, Verb::Update, &target, &request.json)
            .await?;
        let work = self.verbs.update(caller, &target, body, &options);
        managed_by(manager, Box::pin(work)).await.map(written)
    }

    pub(super) async fn write_new(
        &self,
        caller: &Caller,
        request: wire::CreateRequest,
    ) -> Result<wire::WriteResponse, VerbError> {
        if let Some(sent) = &request.target
            && let Some(kind) = pontoon_api::reviews::by_plural(&sent.group, "v1", &sent.resource)
        {
            // A RoleBinding must not open a review of the whole cluster.
            let namespace = if kind.scope == Scope::Cluster {
                ""
            } else {
                &sent.namespace
            };
            self.server
                .permit_review(&caller.identity, kind, namespace)
                .await?;
            let body = document(&request.json)?.value;
            let question = Question {
                asker: &caller.identity,
                kind,
                namespace,
                spec: &body["spec"],
            };
            let json = Box::pin(self.server.review(question))
                .await?
                .to_string()
                .into();
            return Ok(wire::WriteResponse {
                object: Some(from_json(json)),
                warnings: Vec::new(),
            });
        }
        let mut target = target(&self.verbs, Purpose::Write, request.target).await?;
        if target.subresource.is_empty() {
            target.name.clear();
        }
        let (manager, options) = options(request.options)?;
        let body = self
            .decode(caller, Verb::Create, &target, &request.json)
            .await?;
        match target.subresource.as_str() {
            "binding" => {
                Box::pin(self.verbs.bind(caller, &target, &body.value, &options)).await?;
                return Ok(wire::WriteResponse::default());
            }
            "eviction" => {
                let delete = DeleteOptions {
                    grace: body.value["deleteOptions"]["gracePeriodSeconds"].as_i64(),
                    dry_run: options.dry_run,
                    ..DeleteOptions::default()
                };
                let evicted =
                    Box::pin(self.verbs.evict(caller, &target, &body.value, delete)).await?;
                return Ok(wire::WriteResponse {
                    object: Some(from_json(evicted.json)),
                    warnings: Vec::new(),
                });
            }
            "" => {}
            _ => return Err(VerbError::MethodNotAllowed),
        }
        if target.is_namespaced() && target.namespace.is_empty() {
            return Err(bad_request(format!(
                "an object of {} needs a namespace",
                target.resource()
            )));
        }
        let work = self.verbs.create(caller, &target, body, &options);
        managed_by(manager, Box::pin(work)).await.map(written)
    }

    pub(super) async fn remove(
        &self,
        caller: &Caller,
        request: wire::DeleteRequest,
    ) -> Result<wire::DeleteResponse, VerbError> {
        let target = target(&self.verbs, Purpose::Write, request.target).await?;
        if !target.subresource.is_empty() {
            return Err(VerbError::MethodNotAllowed);
        }
        let options = DeleteOptions {
            grace: request.grace_period_seconds,
            propagation: match request.propagation_policy.as_str() {
                "" => None,
                "Background" => Some(Propagation::Background),
                "Foreground" => Some(Propagation::Foreground),
                "Orphan" => Some(Propagation::Orphan),
                other => {
                    return Err(bad_request(format!(
                        "propagation_policy {other:?} is none of \"Background\", \"Foreground\", \"Orphan\""
                    )));
                }
            },
            uid: Some(request.uid).filter(|uid| !uid.is_empty()),
            revision: (request.revision > 0).then(|| request.revision.to_string()),
            dry_run: request.dry_run,
        };
        if !target.name.is_empty() {
            let (deleted, warnings) = self
                .verbs
                .delete_with_warnings(caller, &target, &options)
                .await?;
            return Ok(wire::DeleteResponse {
                objects: vec![from_json(deleted.json)],
                warnings,
            });
        }
        if target.is_namespaced() && target.namespace.is_empty() {
            return Err(bad_request("deleting a collection needs a namespace"));
        }
        let selected = ListOptions {
            freshness: Freshness::Newest,
            selection: selection(&target, &request.label_selector, &request.field_selector)?,
            limit: None,
            token: None,
            bytes: usize::MAX,
        };
        let deleted = self
            .verbs
            .delete_collection(caller, &target, &selected, &options)
            .await?;
        Ok(wire::DeleteResponse {
            objects: deleted
                .into_iter()
                .map(|deleted| from_json(deleted.json))
                .collect(),
            warnings: Vec::new(),
        })
    }

    async fn plan_all(
        &self,
        caller: &Caller,
        request: wire::ApplyRequest,
    ) -> Result<wire::PlanResponse, VerbError> {
        let (manager, options) = options(request.options)?;
        let verbs = &self.verbs;
        let _turn = verbs.turn_to_apply(&request.objects).await;
        let documents = documents(&request.objects)?;
        let work = verbs.plan(caller, documents, &request.default_namespace, &options);
        let mut planned = managed_by(manager, Box::pin(work)).await?;
        verbs.conceal(&caller.identity, &mut planned.forecast);
        Ok(outcome(planned))
    }

    async fn write_all(
        &self,
        caller: &Caller,
        request: wire::ApplyRequest,
    ) -> Result<wire::ApplyResponse, VerbError> {
        let (manager, options) = options(request.options)?;
        let verbs = &self.verbs;
        let _turn = verbs.turn_to_apply(&request.objects).await;
        let documents = documents(&request.objects)?;
        let work = verbs.apply(caller, documents, &request.default_namespace, &options);
        let (applied, revision) = managed_by(manager, Box::pin(work)).await?;
        let mut results = Vec::from_iter(applied.into_iter().map(result));
        if !options.dry_run {
            super::applied::fit(&mut results);
        }
        Ok(wire::ApplyResponse {
            results,
            revision: revision.0,
        })
    }
}

pub(super) fn outcome(planned: Planned) -> wire::PlanResponse {
    wire::PlanResponse {
        results: planned.applied.into_iter().map(result).collect(),
        revision: planned.revision.0,
        pods: planned.forecast.pods.into_iter().map(foretold).collect(),
        warnings: planned.forecast.warnings,
        complete: planned.forecast.complete,
    }
}

pub(super) fn documents(objects: &[bytes::Bytes]) -> Result<Vec<Document>, VerbError> {
    objects.iter().map(|json| document(json)).collect()
}

pub(super) fn selection(
    target: &Target,
    labels: &str,
    fields: &str,
) -> Result<Selection, VerbError> {
    if target.name.is_empty() {
        return Selection::parse(&*target.kind, labels, fields);
    }
    let separator = if fields.is_empty() { "" } else { "," };
    Selection::parse(
        &*target.kind,
        labels,
        &format!("metadata.name={}{separator}{fields}", target.name),
    )
}

const fn freshness(at_revision: u64) -> Freshness {
    match at_revision {
        0 => Freshness::Newest,
        revision => Freshness::Exact(Revision(revision)),
    }
}

fn written(written: Written) -> wire::WriteResponse {
    wire::WriteResponse {
        object: Some(from_json(written.json)),
        warnings: written.warnings,
    }
}

fn result(applied: Applied) -> wire::Applied {
    use wire::applied::Action as Sent;
    let action = match applied.action {
        Action::Created => Sent::Created,
        Action::Configured => Sent::Configured,
        Action::Unchanged => Sent::Unchanged,
    };
    wire::Applied {
        action: action.into(),
        object: Some(from_json(applied.json)),
        warnings: applied.warnings,
    }
}

pub(super) fn foretold(pod: PodForecast) -> wire::PlannedPod {
    use wire::planned_pod::Change;
    let (change, node, reason) = match pod.fate {
        Fate::Made(Ok(node)) => (Change::Made, node, String::new()),
        Fate::Made(Err(reason)) => (Change::Made, String::new(), reason),
        Fate::Placed(node) => (Change::Placed, node, String::new()),
        Fate::Removed(node) => (Change::Removed, node.unwrap_or_default(), String::new()),
    };
    wire::PlannedPod {
        change: change.into(),
        namespace: pod.namespace,
        name: pod.name,
        node,
        reason,
    }
}

/// `revision` is that of the event's transaction.
fn event(target: &Target, (revision, event): (Revision, Event)) -> wire::WatchEvent {
    match event {
        Event::Change {
            kind,
            object: changed,
            ..
        } => {
            let kind = match kind {
                EventKind::Added => Type::Added,
                EventKind::Modified => Type::Modified,
                EventKind::Deleted => Type::Deleted,
            };
            wire::WatchEvent {
                r#type: kind.into(),
                object: Some(object(target.descriptor(), &changed)),
                revision: revision.0,
            }
        }
        Event::Bookmark { .. } => wire::WatchEvent {
            r#type: Type::Bookmark.into(),
            object: None,
            revision: revision.0,
        },
    }
}

#[tonic::async_trait]
impl Objects for Front {
    async fn get(&self, request: Request<wire::GetRequest>) -> Answer<wire::Object> {
        let caller = caller(&request)?;
        self.in_turn(&caller, request.into_inner(), Self::read_one)
            .await
            .map(Response::new)
    }

    async fn list(&self, request: Request<wire::ListRequest>) -> Answer<wire::ListResponse> {
        let caller = caller(&request)?;
        self.in_turn(&caller, request.into_inner(), Self::read_list)
            .await
            .map(Response::new)
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<wire::WatchEvent, Status>> + Send>>;

    async fn watch(&self, request: Request<wire::WatchRequest>) -> Answer<Self::WatchStream> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let mut target = target(&self.verbs, Purpose::Read, request.target).await?;
        let present = request.from_revision == 0;
        let options = WatchOptions {
            start: match request.from_revision {
                0 => WatchStart::Present(Freshness::Newest),
                revision => WatchStart::After(Revision(revision)),
            },
            selection: selection(&target, &request.label_selector, &request.field_selector)?,
            bookmarks: request.bookmarks || present,
            mark_initial: present,
            timeout: None,
        };
        target.name.clear();
        let permit = self.server.gates.watch(&caller.identity)?;
        let ended = self.server.admit_watch().await?;
        let mut events = self
            .verbs
            .start_watch(&caller, &target, options, Protocol::Grpc)
            .await?;
        let server = self.server.clone();
        let stream = async_stream::stream! {
            let _permit = permit;
            // A watch ends only between transactions.
            let mut whole = true;
            loop {
                let next = tokio::select! {
                    biased;
                    () = ended.cancelled(), if whole => {
                        yield Err(server.why_watch_ended());
                        return;
                    }
                    next = events.next() => next,
                };
                whole = !matches!(next, Some(Ok((_, Event::Change { whole: false, .. }))));
                match next {
                    Some(Ok(found)) => yield Ok(event(&target, found)),
                    Some(Err(error)) => {
                        yield Err(error.into());
                        return;
                    }
                    None => return,
                }
            }
        };
        Ok(Response::new(Box::pin(stream)))
    }

    async fn create(&self, request: Request<wire::CreateRequest>) -> Answer<wire::WriteResponse> {
        let caller = caller(&request)?;
        self.in_turn(&caller, request.into_inner(), Self::write_new)
            .await
            .map(Response::new)
    }

    async fn update(&self, request: Request<wire::UpdateRequest>) -> Answer<wire::WriteResponse> {
        let caller = caller(&request)?;
        self.in_turn(&caller, request.into_inner(), Self::write_over)
            .await
            .map(Response::new)
    }

    async fn patch(&self, request: Request<wire::PatchRequest>) -> Answer<wire::WriteResponse> {
        let caller = caller(&request)?;
        self.in_turn(&caller, request.into_inner(), Self::write_patch)
            .await
            .map(Response::new)
    }

    async fn apply(&self, request: Request<wire::ApplyRequest>) -> Answer<wire::ApplyResponse> {
        let caller = caller(&request)?;
        let work = self.in_turn(&caller, request.into_inner(), Self::write_all);
        sets::answer(culprit::of(work).await)
    }

    async fn plan(&self, request: Request<wire::ApplyRequest>) -> Answer<wire::PlanResponse> {
        let caller = caller(&request)?;
        let work = self.in_turn(&caller, request.into_inner(), Self::plan_all);
        sets::answer(culprit::of(work).await)
    }

    async fn delete(&self, request: Request<wire::DeleteRequest>) -> Answer<wire::DeleteResponse> {
        let caller = caller(&request)?;
        self.in_turn(&caller, request.into_inner(), Self::remove)
            .await
            .map(Response::new)
    }

    type ExchangeStream = Pin<Box<dyn Stream<Item = Result<wire::Answers, Status>> + Send>>;

    async fn exchange(
        &self,
        request: Request<Streaming<wire::Calls>>,
    ) -> Answer<Self::ExchangeStream> {
        let identity = caller(&request)?.identity;
        let (gates, verbs) = (&self.server.gates, &self.verbs);
        let places = if verbs.has_any_right(&verbs.replica.view(), &identity) {
            (Some(gates.watch(&identity)?), None)
        } else {
            (None, Some(gates.free_streams.take(Holder::of(&identity))?))
        };
        let (_, mut extensions, calls) = request.into_parts();
        let (shown, ticket) = (extensions.remove(), extensions.remove());
        let answers = exchange::serve(self.server.clone(), identity, shown, ticket, calls);
        let answers = answers.inspect(move |_| {
            let _kept = &places;
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn kinds(&self, request: Request<wire::KindsRequest>) -> Answer<wire::KindsResponse> {
        let identity = caller(&request)?.identity;
        self.verbs
            .permit(&identity, &crate::authorize::reading("/apis"))
            .await?;
        let catalogue = self.verbs.catalogue().await;
        let kinds = catalogue.kinds().map(|kind| kind_info(&*kind)).collect();
        Ok(Response::new(wire::KindsResponse { kinds }))
    }
}
