//! get: one object, from the present or the past.

use super::Verbs;
use crate::audit;
use crate::error::{VerbError, internal_error, too_old};
use crate::request::{Caller, Freshness, Target, Verb};
use pontoon_api::Revision;
use pontoon_objects::rbac::Request;
use pontoon_state::apply::PastError;
use pontoon_state::{Object, Stored};
use std::sync::Arc;
use tokio::runtime::{Handle, RuntimeFlavor};

impl Verbs {
    /// One object.
    ///
    /// # Errors
    /// 404, 403, 410 when the past asked for is forgotten.
    pub async fn get(
        &self,
        caller: &Caller,
        target: &Target,
        freshness: Freshness,
    ) -> Result<Arc<Object>, VerbError> {
        self.permit_verb(caller, Verb::Get, target).await?;
        if let Freshness::Exact(revision) = freshness
            && let Some(pinned) = self.pin_namespace(caller, &Request::of("get", target))
        {
            self.reached(revision).await?;
            self.check_namespace(&pinned, revision).await?;
        }
        if let Some(measured) = super::usage::measured(target) {
            return Box::pin(self.get_usage(target, &measured, freshness)).await;
        }
        (self.get_unchecked(target, freshness).await)
            .inspect(|object| audit::answered(Verb::Get, target, &object.json))
    }

    pub(crate) async fn get_unchecked(
        &self,
        target: &Target,
        freshness: Freshness,
    ) -> Result<Arc<Object>, VerbError> {
        let found = if let Freshness::Exact(revision) = freshness {
            self.get_at(target, revision).await?
        } else {
            let view = self.view(freshness).await?;
            view.stored(&target.key())
                .map(Stored::object)
                .ok_or_else(|| target.not_found())?
        };
        self.shown(target, found).await
    }

    async fn get_at(&self, target: &Target, revision: Revision) -> Result<Arc<Object>, VerbError> {
        let view = self.reached(revision).await?;
        if view.revision() == revision {
            return view
                .stored(&target.key())
                .map(Stored::object)
                .ok_or_else(|| target.not_found());
        }
        let (history, key) = (self.replica.history(), target.key());
        let found = blocking(move || history.get_at(&key, revision)).await?;
        found.map_err(past)?.ok_or_else(|| target.not_found())
    }
}

/// Runs a read of the store's files where it may block: beside the tasks of a runtime that has other threads. A runtime of one
/// thread is a simulation's, which must not depend on when another thread is done.
pub(super) async fn blocking<T: Send + 'static>(
    read: impl FnOnce() -> T + Send + 'static,
) -> Result<T, VerbError> {
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return Ok(read());
    }
    tokio::task::spawn_blocking(read)
        .await
        .map_err(internal_error)
}

/// What a failed read of the past means to a client.
pub(super) fn past(error: PastError) -> VerbError {
    match error {
        PastError::Compacted(_) => {
            too_old("The resourceVersion for the provided list is too old.".into())
        }
        PastError::Kv(error) => {
            tracing::error!(%error, "the store cannot be read");
            VerbError::Internal(error.to_string())
        }
    }
}
