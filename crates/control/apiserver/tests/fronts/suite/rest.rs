//! A client that calls the REST front in process.

use super::front::{Change, Collection, Failure, Front, Query, Reply, Seen, Shown, Watching};
use super::stage::version;
use axum::body::Body;
use futures::StreamExt as _;
use http::{HeaderMap, Method, Request};
use http_body_util::BodyExt as _;
use pontoon_apiserver::serve::Service;
use pontoon_apiserver::{ApiServer, rest};
use pontoon_identity::Identity;
use serde_json::{Value, json};
use std::sync::Arc;

pub const MAPS: &str = "/api/v1/namespaces/default/configmaps";
pub const PODS: &str = "/api/v1/namespaces/default/pods";
pub const JSON: &str = "application/json";
pub const MERGE: &str = "application/merge-patch+json";

pub struct Rest {
    server: Arc<ApiServer>,
    identity: Option<Identity>,
}

#[derive(Debug)]
pub struct Answer {
    pub code: u16,
    pub text: String,
    map: HeaderMap,
}

impl Answer {
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }

    /// A text at the top of the JSON, such as the `reason` of a Status.
    pub fn field(&self, name: &str) -> String {
        self.json()[name].as_str().unwrap_or_default().to_owned()
    }

    pub fn headers(&self, name: &str) -> Vec<&str> {
        self.map
            .get_all(name)
            .iter()
            .map(|value| value.to_str().unwrap())
            .collect()
    }

    pub fn header(&self, name: &str) -> String {
        self.headers(name)
            .first()
            .unwrap_or_else(|| panic!("no {name} in {:?}", self.map))
            .to_string()
    }
}

impl Rest {
    pub fn new(server: Arc<ApiServer>, identity: Identity) -> Self {
        Self {
            server,
            identity: Some(identity),
        }
    }

    pub fn nobody(server: Arc<ApiServer>) -> Self {
        Self {
            server,
            identity: None,
        }
    }

    /// Sends a request and leaves the body to be read.
    pub async fn open(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: impl AsRef<[u8]>,
    ) -> http::Response<Body> {
        let body = Body::from(body.as_ref().to_vec());
        let request = request(self.identity.clone(), method, path, headers, body);
        rest::handle(self.server.clone(), request).await
    }

    pub async fn send(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: impl AsRef<[u8]>,
    ) -> Answer {
        let response = self.open(method, path, headers, body).await;
        let (parts, body) = response.into_parts();
        let bytes = body.collect().await.unwrap().to_bytes();
        Answer {
            code: parts.status.as_u16(),
            text: String::from_utf8(bytes.to_vec()).unwrap(),
            map: parts.headers,
        }
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.send(Method::GET, path, &[], "").await
    }

    pub async fn accepting(&self, path: &str, accept: &str) -> Answer {
        self.send(Method::GET, path, &[("accept", accept)], "")
            .await
    }

    /// A PATCH is a merge patch.
    pub async fn send_json(&self, method: Method, path: &str, body: &str) -> Answer {
        let headers = [("content-type", media_of(&method))];
        self.send(method, path, &headers, body).await
    }

    pub async fn post(&self, path: &str, body: &Value) -> Answer {
        self.send_json(Method::POST, path, &body.to_string()).await
    }

    pub async fn put(&self, path: &str, body: &Value) -> Answer {
        self.send_json(Method::PUT, path, &body.to_string()).await
    }

    pub async fn merge(&self, path: &str, body: &Value) -> Answer {
        self.patch(path, MERGE, body).await
    }

    pub async fn patch(&self, path: &str, media: &str, body: &Value) -> Answer {
        let (headers, body) = ([("content-type", media)], body.to_string());
        self.send(Method::PATCH, path, &headers, body).await
    }

    pub async fn delete(&self, path: &str) -> Answer {
        self.send(Method::DELETE, path, &[], "").await
    }
}

impl Answer {
    fn result(self) -> Reply {
        if self.code < 300 {
            return Ok(self.json());
        }
        let status = self.json();
        assert_eq!(status["code"], self.code);
        Err(Failure { status })
    }
}

/// A request with its caller's identity, as the acceptor hands it on.
pub fn request(
    who: Option<Identity>,
    method: Method,
    path: &str,
    headers: &[(&str, &str)],
    body: Body,
) -> Request<Body> {
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    if let Some(identity) = who {
        request = request.extension(identity);
    }
    request.body(body).unwrap()
}

/// Sends a request such as `GET /api` by way of the audit log and the history. It must succeed.
pub async fn through_service(
    server: &Arc<ApiServer>,
    who: Identity,
    headers: &[(&str, &str)],
    line: &str,
    body: Value,
) {
    let (method, path) = line.split_once(' ').unwrap();
    let method = method.parse().unwrap();
    let headers = [&[("content-type", media_of(&method))], headers].concat();
    let request = request(Some(who), method, path, &headers, body.to_string().into());
    let status = Service::new(server.clone()).answer(request).await.status();
    assert!(status.is_success(), "{line}: {status}");
}

fn media_of(method: &Method) -> &'static str {
    if method == Method::PATCH { MERGE } else { JSON }
}

fn escape(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

fn selectors(query: &Query) -> String {
    let (labels, fields) = (escape(query.labels), escape(query.fields));
    format!("labelSelector={labels}&fieldSelector={fields}")
}

fn parameters(query: &Query) -> String {
    let mut text = selectors(query);
    if query.limit > 0 {
        text += &format!("&limit={}", query.limit);
    }
    if !query.token.is_empty() {
        text += &format!("&continue={}", query.token);
    }
    if query.at > 0 {
        text += &format!("&resourceVersion={}&resourceVersionMatch=Exact", query.at);
    }
    text
}

fn path(collection: &Collection, name: &str) -> String {
    let mut path = match collection.group {
        "" => "/api/v1".to_owned(),
        group => format!("/apis/{group}/v1"),
    };
    if !collection.namespace.is_empty() {
        path += &format!("/namespaces/{}", collection.namespace);
    }
    path += &format!("/{}", collection.resource);
    if !name.is_empty() {
        path += &format!("/{name}");
    }
    path
}

#[async_trait::async_trait]
impl Front for Rest {
    async fn create(
        &self,
        collection: &Collection,
        name: &str,
        body: &Value,
        dry_run: bool,
    ) -> Reply {
        let dry = if dry_run { "&dryRun=All" } else { "" };
        let path = format!("{}?fieldValidation=Strict{dry}", path(collection, name));
        self.post(&path, body).await.result()
    }

    async fn get(&self, collection: &Collection, name: &str) -> Reply {
        Rest::get(self, &path(collection, name)).await.result()
    }

    async fn list(&self, collection: &Collection, query: &Query) -> Reply<Shown> {
        let path = format!("{}?{}", path(collection, ""), parameters(query));
        let list = Rest::get(self, &path).await.result()?;
        Ok(Shown {
            items: list["items"].as_array().unwrap().clone(),
            revision: version(&list),
            token: list["metadata"]["continue"]
                .as_str()
                .unwrap_or("")
                .to_owned(),
            remaining: list["metadata"]["remainingItemCount"].as_u64(),
        })
    }

    async fn update(&self, collection: &Collection, name: &str, body: &Value) -> Reply {
        self.put(&path(collection, name), body).await.result()
    }

    async fn patch(&self, collection: &Collection, name: &str, change: &Change) -> Reply {
        let (media, body) = match change {
            Change::Json(body) => ("application/json-patch+json", body),
            Change::Merge(body) => (MERGE, body),
            Change::Strategic(body) => ("application/strategic-merge-patch+json", body),
        };
        Rest::patch(self, &path(collection, name), media, body)
            .await
            .result()
    }

    async fn delete(&self, collection: &Collection, name: &str, options: &Value) -> Reply<()> {
        let (path, options) = (path(collection, name), options.to_string());
        let answer = self.send_json(Method::DELETE, &path, &options).await;
        answer.result().map(drop)
    }

    async fn delete_all(&self, collection: &Collection, labels: &str) -> Reply<usize> {
        let path = format!("{}?labelSelector={}", path(collection, ""), escape(labels));
        let list = Rest::delete(self, &path).await.result()?;
        Ok(list["items"].as_array().unwrap().len())
    }

    async fn watch(&self, collection: &Collection, query: &Query, from: u64) -> Watching {
        let start = if from == 0 {
            "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
                .to_owned()
        } else {
            format!("resourceVersion={from}")
        };
        let query = selectors(query);
        let path = format!("{}?watch=1&{start}&{query}", path(collection, ""));
        let response = self.open(Method::GET, &path, &[], "").await;
        let ok = response.status().is_success();
        let mut body = response.into_body().into_data_stream();
        Box::pin(async_stream::stream! {
            let mut rest = Vec::new();
            while let Some(chunk) = body.next().await {
                rest.extend_from_slice(&chunk.unwrap());
                while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
                    let line: Vec<u8> = rest.drain(..=end).collect();
                    let event: Value = serde_json::from_slice(&line).unwrap();
                    let object = event["object"].clone();
                    let kind = event["type"].as_str().unwrap().to_owned();
                    if kind == "ERROR" {
                        yield Err(Failure { status: object });
                        continue;
                    }
                    let revision = version(&object);
                    yield Ok(Seen { kind, object, revision });
                }
            }
            if !ok {
                yield Err(Failure { status: serde_json::from_slice(&rest).unwrap_or(json!({})) });
            }
        })
    }
}
