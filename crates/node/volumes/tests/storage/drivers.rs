//! The registration of drivers, with the test as their registrar.

use crate::node::{Node, PATIENCE};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::{HeaderMap, Request, Response, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use pontoon_fixtures::until_within;
use prost::Message;
use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use tokio::{net::UnixListener, sync::watch, task::JoinSet};

#[derive(Message)]
struct PluginInfo {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "4")]
    version: String,
}

/// It fails its first call, and records the method of each.
async fn registrar(listener: UnixListener, kind: &str, calls: Arc<Mutex<Vec<String>>>) {
    let info = PluginInfo {
        kind: kind.into(),
        name: "gpu.example".into(),
        version: "v1.DRAPlugin".into(),
    };
    // For a short message, the length of protobuf is also the last byte of gRPC's header.
    let frame = Bytes::from([vec![0; 4], info.encode_length_delimited_to_vec()].concat());
    let answer = service_fn(move |request: Request<_>| {
        let (mut calls, mut trailers) = (calls.lock(), HeaderMap::new());
        let (code, body) = match calls.len() {
            0 => (tonic::Code::Unavailable, Bytes::new()),
            _ => (tonic::Code::Ok, frame.clone()),
        };
        trailers.insert("grpc-status", i32::from(code).into());
        calls.extend(request.uri().path().rsplit('/').next().map(str::to_owned));
        let body = Full::new(body).with_trailers(ready(Some(Ok(trailers))));
        ready(Ok::<_, Infallible>(Response::new(body)))
    });
    while let Ok((stream, _)) = listener.accept().await {
        let http = http2::Builder::new(TokioExecutor::new());
        tokio::spawn(http.serve_connection(TokioIo::new(stream), answer.clone()));
    }
}

#[tokio::test]
async fn a_registrar_gets_a_verdict_only_after_it_has_answered() {
    for (kind, accepted) in [("DRAPlugin", 1), ("UnknownPlugin", 0)] {
        let (node, calls, mut tasks) = (Node::new(), Arc::default(), JoinSet::new());
        let registry = node.directory.path().join("kubelet/plugins_registry");
        std::fs::create_dir_all(&registry).unwrap();
        let listener = UnixListener::bind(registry.join("a.sock")).unwrap();
        tasks.spawn(registrar(listener, kind, Arc::clone(&calls)));
        let (dra, drivers) = watch::channel(Vec::new());
        node.storage.start_drivers(dra, &mut tasks);
        let calls = until_within(PATIENCE, "three calls", async || {
            Some(calls.lock().get(..3)?.to_vec())
        })
        .await;
        assert_eq!(calls, ["GetInfo", "GetInfo", "NotifyRegistrationStatus"]);
        assert_eq!(drivers.borrow().len(), accepted);
    }
}
