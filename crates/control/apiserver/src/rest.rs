//! The REST front: Kubernetes' API over HTTP.
//!
//! It parses requests strictly, negotiates what the answer looks like, and leaves everything else
//! to the verb layer. The one entrance is [`handle`].

mod answer;
mod body;
mod discovery;
mod documents;
mod exec;
pub(crate) mod extensions;
mod forward;
mod health;
mod legacy;
mod negotiate;
mod openapi;
mod options;
pub(crate) mod proxy;
mod query;
mod read;
mod reviews;
mod route;
mod spdy;
mod stream;
mod table;
mod websocket;
mod write;

use crate::authorize::reading;
use crate::error::VerbError;
use crate::metrics::Finished;
use crate::request::{Caller, REQUEST_ID, request_id};
use crate::server::ApiServer;
use crate::verbs::Purpose;
use answer::Answer;
use axum::body::Body;
use futures::FutureExt as _;
use http::{Method, Request, Response};
use route::Route;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

pub use discovery::Discovery;
pub(crate) use documents::KUBERNETES;
pub use openapi::OpenApi;

/// Serves one request, whatever it is. A panic in it is an internal error of it alone.
pub async fn handle(server: Arc<ApiServer>, request: Request<Body>) -> Response<Body> {
    let finished = Finished::start("rest");
    let served = AssertUnwindSafe(serve(server, request))
        .catch_unwind()
        .await;
    let response = served.unwrap_or_else(|_| {
        tracing::error!("a request panicked");
        answer::error(&VerbError::Internal(
            "the request failed with an internal error; see the server's log".into(),
        ))
    });
    finished.with(response.status().as_u16());
    response
}

async fn serve(server: Arc<ApiServer>, request: Request<Body>) -> Response<Body> {
    let head = *request.method() == Method::HEAD;
    let method = if head {
        Method::GET
    } else {
        request.method().clone()
    };
    let (mut parts, body) = request.into_parts();
    let path = parts.uri.path().to_owned();
    if let Some(response) = health::answer(
        &server.health,
        &method,
        &path,
        parts.uri.query().unwrap_or(""),
    ) {
        return finish(response, head);
    }
    let identity = match server
        .sender(parts.extensions.get(), &mut parts.headers)
        .await
    {
        Ok(identity) => identity,
        Err(error) => return finish(answer::error(&error), head),
    };
    let Some(identity) = identity else {
        let public = documents::public(&server, &method, &path);
        let response = public.map_or_else(
            || answer::error(&VerbError::Unauthorized),
            Answer::into_response,
        );
        return finish(response, head);
    };
    let id = parts.headers.get(REQUEST_ID);
    let request = match id.map(|id| request_id(id.as_bytes())).transpose() {
        Ok(request) => request,
        Err(error) => return finish(answer::error(&error), head),
    };
    let asked = Asked {
        caller: Caller { identity, request },
        method,
        path,
        parts,
        body,
    };
    if let Some(way) = proxy::way(&asked.path) {
        let answered = proxy::answer(&server, asked, way).await;
        return finish(answered.unwrap_or_else(|error| answer::error(&error)), head);
    }
    if let Some(extension) = extensions::find(&server, &asked.path) {
        let answered = Box::pin(extensions::answer(&server, asked, &extension)).await;
        return finish(answered.unwrap_or_else(|error| answer::error(&error)), head);
    }
    let is_foreign = discovery::is_foreign(&asked.path);
    let response = match dispatch(&server, asked).await {
        // Kubernetes answers so for groups that are not its own.
        Err(VerbError::NoSuchResource) if is_foreign => {
            Answer::new("text/plain; charset=utf-8", "404 page not found\n")
                .code(http::StatusCode::NOT_FOUND)
                .into_response()
        }
        Ok(answer) => answer.into_response(),
        Err(error) => answer::error(&error),
    };
    finish(response, head)
}

/// One authenticated request.
struct Asked {
    caller: Caller,
    method: Method,
    path: String,
    parts: http::request::Parts,
    body: Body,
}

async fn dispatch(server: &Arc<ApiServer>, asked: Asked) -> Result<Answer, VerbError> {
    let purpose = if read::is_read(&asked) {
        Purpose::Read
    } else {
        Purpose::Write
    };
    let path = &asked.path;
    match server
        .verbs
        .resolve(purpose, |kinds| route::parse(kinds, path))
        .await?
    {
        Route::Document(document) => {
            let (identity, path) = (&asked.caller.identity, &asked.path);
            server.verbs.permit(identity, &reading(path)).await?;
            documents::answer(server, asked, &document).await
        }
        Route::Bindings(namespace) => legacy::bind(server, asked, &namespace).await,
        Route::Components(name) => legacy::components(server, asked, &name).await,
        Route::Review(kind, namespace) => reviews::answer(server, asked, kind, &namespace).await,
        Route::Resource(target) => {
            let deprecation = target.kind.deprecation();
            let answer = if read::is_read(&asked) {
                read::answer(server, asked, target).await
            } else {
                write::answer(server, asked, target).await
            };
            match deprecation {
                // Refusals carry it too.
                Some(text) => Ok(answer
                    .unwrap_or_else(|error| Answer::error(&error))
                    .deprecated(text)),
                None => answer,
            }
        }
    }
}

/// The answer to HEAD is that to GET without its body.
fn finish(response: Response<Body>, head: bool) -> Response<Body> {
    if head {
        response.map(|_| Body::empty())
    } else {
        response
    }
}
