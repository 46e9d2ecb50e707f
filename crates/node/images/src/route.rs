//! The network from which registries are reached.
//!
//! A node without root lies in a network namespace of its own, which has neither the machine's
//! loopback addresses nor its resolver. A socket belongs to the namespace of the thread that made
//! it. So a thread outside looks names up and connects, and the caller uses the connection.

use futures::future::BoxFuture;
use std::sync::OnceLock;
use std::task::{Context, Poll};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use tower::{BoxError, Service};

/// It is global because it is a fact about the process, like its namespaces.
static OUTSIDE: OnceLock<Handle> = OnceLock::new();

/// Lets this runtime make all connections of the process to registries. Only the first call counts.
pub fn connect_on(runtime: Handle) {
    OUTSIDE.get_or_init(|| runtime);
}

/// Makes a client obey [`connect_on`].
pub fn follow(client: reqwest::ClientBuilder) -> reqwest::ClientBuilder {
    match OUTSIDE.get() {
        Some(runtime) => connect_with(client, runtime.clone()),
        None => client,
    }
}

fn connect_with(client: reqwest::ClientBuilder, runtime: Handle) -> reqwest::ClientBuilder {
    client.connector_layer(tower::layer::layer_fn(move |inner| Spawned {
        inner,
        runtime: runtime.clone(),
    }))
}

/// A connector whose work is done by another runtime.
#[derive(Clone)]
struct Spawned<S> {
    inner: S,
    runtime: Handle,
}

impl<S, Target> Service<Target> for Spawned<S>
where
    S: Service<Target, Error = BoxError> + Clone + Send + 'static,
    S::Response: Send + 'static,
    S::Future: Send,
    Target: Send + 'static,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<S::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, target: Target) -> Self::Future {
        let connecting = tower::ServiceExt::oneshot(self.inner.clone(), target);
        let task = AbortOnDropHandle::new(self.runtime.spawn(connecting));
        Box::pin(async { task.await? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use reqwest::dns::{Name, Resolve, Resolving};

    /// Fails with the name of the thread that asks it.
    struct Witness;

    impl Resolve for Witness {
        fn resolve(&self, _: Name) -> Resolving {
            let thread = std::thread::current();
            let words = format!("asked by {}", thread.name().unwrap_or_default());
            Box::pin(async { Err(words.into()) })
        }
    }

    #[tokio::test]
    async fn the_other_runtime_connects_and_its_error_arrives_whole() {
        let _ = pontoon_trust::internal::provider().install_default();
        let mut outside = tokio::runtime::Builder::new_multi_thread();
        let outside = outside.worker_threads(1).thread_name("outside");
        let outside = outside.enable_all().build().expect("a runtime");
        let client = reqwest::Client::builder().no_proxy().dns_resolver(Witness);
        let client = connect_with(client, outside.handle().clone()).build();
        let sent = client.expect("a client").get("http://registry.test").send();
        let error = sent.await.expect_err("no name is known");
        outside.shutdown_background();
        assert!(error.is_connect(), "{error:?}");
        assert!(
            format!("{error:?}").contains("asked by outside"),
            "{error:?}"
        );
    }
}
