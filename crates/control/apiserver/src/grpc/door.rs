//! Who makes a call.

use crate::authenticate::{Identity, impersonation};
use crate::error::VerbError;
use crate::server::ApiServer;
use http::{HeaderMap, Request};

/// Services that know a caller only by certificate. They hand out a node's secrets and renew its
/// certificate, which would outlast a token or the right to impersonate.
const OF_NODES: [&str; 2] = ["/node.v1.", "/pontoon.v1.Join/"];

/// The credentials of a caller with a token or an impersonation. Both can end while a stream lives.
#[derive(Clone)]
pub(super) struct Shown {
    certified: Option<Identity>,
    headers: HeaderMap,
}

impl Shown {
    /// As whom the caller acts at present.
    pub(super) async fn sender(&self, server: &ApiServer) -> Result<Identity, VerbError> {
        let found = server
            .sender(self.certified.as_ref(), &mut self.headers.clone())
            .await?;
        found.ok_or(VerbError::Unauthorized)
    }
}

/// Puts the caller's [`Identity`] into the extensions of a call.
///
/// # Errors
/// 400, 401, 403, 503.
pub(crate) async fn enter<B: Send>(
    server: &ApiServer,
    request: &mut Request<B>,
) -> Result<(), VerbError> {
    let (certified, path) = (request.extensions().get::<Identity>(), request.uri().path());
    if (certified.is_some() && !impersonation::is_asked(request.headers())) || super::is_open(path)
    {
        return Ok(());
    }
    if OF_NODES.iter().any(|service| path.starts_with(service)) {
        return Err(VerbError::Unauthorized);
    }
    let shown = Shown {
        certified: certified.cloned(),
        headers: request.headers().clone(),
    };
    let identity = Box::pin(shown.sender(server)).await?;
    request.extensions_mut().insert(identity);
    request.extensions_mut().insert(shown);
    Ok(())
}
