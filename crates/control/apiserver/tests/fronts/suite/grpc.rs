//! A client that speaks gRPC to the server through a pipe.

use super::front::{Change, Collection, Failure, Front, Query, Reply, Seen, Shown, Watching};
use futures::StreamExt as _;
use hyper_util::rt::TokioIo;
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::respond::STATUS_TRAILER;
use pontoon_apiserver::serve::{Service, serve_stream};
use pontoon_identity::Identity;
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};
use wire::objects_client::ObjectsClient;

/// A channel whose every request is `identity`'s.
pub fn channel(server: Arc<ApiServer>, identity: Option<Identity>) -> Channel {
    let service = Service::new(server);
    Endpoint::from_static("http://pipe").connect_with_connector_lazy(tower::service_fn(
        move |_: http::Uri| {
            let (service, identity) = (service.clone(), identity.clone());
            async move {
                let (ours, theirs) = tokio::io::duplex(1 << 20);
                tokio::spawn(serve_stream(service, theirs, identity));
                Ok::<_, std::io::Error>(TokioIo::new(ours))
            }
        },
    ))
}

pub struct Grpc {
    pub objects: ObjectsClient<Channel>,
}

impl Grpc {
    pub fn new(server: Arc<ApiServer>, identity: Identity) -> Self {
        let objects = ObjectsClient::new(channel(server, Some(identity)));
        Self {
            objects: objects.max_decoding_message_size(pontoon_wire::MAX_MESSAGE_BYTES),
        }
    }

    /// Applies objects without a default namespace.
    pub async fn apply(&self, objects: &[Value]) -> Result<wire::ApplyResponse, Status> {
        let answer = self.objects.clone().apply(manifest("", objects)).await;
        Ok(answer?.into_inner())
    }
}

pub fn failure(status: &Status) -> Failure {
    let trailer = status
        .metadata()
        .get_bin(STATUS_TRAILER)
        .unwrap_or_else(|| panic!("no trailer: {status:?}"));
    Failure {
        status: serde_json::from_slice(&trailer.to_bytes().unwrap()).unwrap(),
    }
}

/// A target of the core group that leaves the version to the server. `name` may be `web/exec`.
pub fn core_target(resource: &str, namespace: &str, name: &str) -> wire::Target {
    let (name, subresource) = name.split_once('/').unwrap_or((name, ""));
    wire::Target {
        resource: resource.into(),
        namespace: namespace.into(),
        name: name.into(),
        subresource: subresource.into(),
        ..Default::default()
    }
}

fn target(collection: &Collection, name: &str) -> Option<wire::Target> {
    Some(wire::Target {
        group: collection.group.into(),
        version: "v1".into(),
        ..core_target(collection.resource, &collection.namespace, name)
    })
}

pub fn manifest(default_namespace: &str, objects: &[Value]) -> wire::ApplyRequest {
    wire::ApplyRequest {
        objects: objects.iter().map(bytes).collect(),
        default_namespace: default_namespace.into(),
        options: None,
    }
}

/// Applies objects over a new connection, with `default` as the default namespace.
pub async fn apply(
    server: &Arc<ApiServer>,
    who: Identity,
    objects: &[Value],
) -> Result<(), Status> {
    let mut client = Grpc::new(server.clone(), who).objects;
    client.apply(manifest("default", objects)).await.map(drop)
}

pub fn with_header<T>(header: &'static str, value: &str, message: T) -> tonic::Request<T> {
    let (mut request, value) = (tonic::Request::new(message), value.parse().unwrap());
    request.metadata_mut().insert(header, value);
    request
}

fn reply<T>(answer: Result<tonic::Response<T>, Status>) -> Reply<T> {
    Ok(answer.map_err(|status| failure(&status))?.into_inner())
}

pub fn value(object: &wire::Object) -> Value {
    serde_json::from_slice(&object.json).unwrap()
}

fn written(answer: Result<tonic::Response<wire::WriteResponse>, Status>) -> Reply {
    Ok(reply(answer)?.object.as_ref().map_or(Value::Null, value))
}

fn bytes(value: &Value) -> bytes::Bytes {
    value.to_string().into()
}

#[async_trait::async_trait]
impl Front for Grpc {
    async fn create(
        &self,
        collection: &Collection,
        name: &str,
        body: &Value,
        dry_run: bool,
    ) -> Reply {
        let options = Some(wire::WriteOptions {
            dry_run,
            ..Default::default()
        });
        let request = wire::CreateRequest {
            target: target(collection, name),
            json: bytes(body),
            options,
        };
        written(self.objects.clone().create(request).await)
    }

    async fn get(&self, collection: &Collection, name: &str) -> Reply {
        let request = wire::GetRequest {
            target: target(collection, name),
            at_revision: 0,
        };
        Ok(value(&reply(self.objects.clone().get(request).await)?))
    }

    async fn list(&self, collection: &Collection, query: &Query) -> Reply<Shown> {
        let request = wire::ListRequest {
            target: target(collection, ""),
            label_selector: query.labels.into(),
            field_selector: query.fields.into(),
            limit: query.limit,
            continue_token: query.token.clone(),
            at_revision: query.at,
        };
        let list = reply(self.objects.clone().list(request).await)?;
        Ok(Shown {
            items: list.items.iter().map(value).collect(),
            revision: list.revision,
            token: list.continue_token,
            remaining: list.remaining,
        })
    }

    async fn update(&self, collection: &Collection, name: &str, body: &Value) -> Reply {
        let request = wire::UpdateRequest {
            target: target(collection, name),
            json: bytes(body),
            options: None,
        };
        written(self.objects.clone().update(request).await)
    }

    async fn patch(&self, collection: &Collection, name: &str, change: &Change) -> Reply {
        use wire::patch_request::Type;
        let (how, body) = match change {
            Change::Json(body) => (Type::Json, body),
            Change::Merge(body) => (Type::Merge, body),
            Change::Strategic(body) => (Type::Strategic, body),
        };
        let request = wire::PatchRequest {
            target: target(collection, name),
            r#type: how.into(),
            patch: bytes(body),
            options: None,
        };
        written(self.objects.clone().patch(request).await)
    }

    async fn delete(&self, collection: &Collection, name: &str, options: &Value) -> Reply<()> {
        let text = |value: &Value| value.as_str().unwrap_or("").to_owned();
        let request = wire::DeleteRequest {
            target: target(collection, name),
            grace_period_seconds: options["gracePeriodSeconds"].as_i64(),
            propagation_policy: text(&options["propagationPolicy"]),
            uid: text(&options["preconditions"]["uid"]),
            revision: text(&options["preconditions"]["resourceVersion"])
                .parse()
                .unwrap_or(0),
            dry_run: !options["dryRun"].is_null(),
            ..Default::default()
        };
        reply(self.objects.clone().delete(request).await).map(drop)
    }

    async fn delete_all(&self, collection: &Collection, labels: &str) -> Reply<usize> {
        let request = wire::DeleteRequest {
            target: target(collection, ""),
            label_selector: labels.into(),
            ..Default::default()
        };
        let answer = reply(self.objects.clone().delete(request).await)?;
        Ok(answer.objects.len())
    }

    async fn watch(&self, collection: &Collection, query: &Query, from: u64) -> Watching {
        let request = wire::WatchRequest {
            target: target(collection, ""),
            label_selector: query.labels.into(),
            field_selector: query.fields.into(),
            from_revision: from,
            bookmarks: false,
        };
        let stream = match self.objects.clone().watch(request).await {
            Ok(stream) => stream.into_inner(),
            Err(status) => return Box::pin(futures::stream::iter([Err(failure(&status))])),
        };
        Box::pin(stream.map(|event| {
            let event = event.map_err(|status| failure(&status))?;
            let kind = match event.r#type() {
                wire::watch_event::Type::Added => "ADDED",
                wire::watch_event::Type::Modified => "MODIFIED",
                wire::watch_event::Type::Deleted => "DELETED",
                wire::watch_event::Type::Bookmark => "BOOKMARK",
                wire::watch_event::Type::Unspecified => "?",
            };
            let object = event.object.as_ref().map_or(json!({}), value);
            Ok(Seen {
                kind: kind.into(),
                object,
                revision: event.revision,
            })
        }))
    }
}
