//! Finding the kind of a request, and answering in its version.

use super::Verbs;
use crate::error::VerbError;
use crate::limits::CATALOGUE_WAIT;
use crate::request::{Target, Written};
use bytes::Bytes;
use pontoon_objects::{Catalogue, show};
use pontoon_state::Object;
use std::sync::Arc;

/// What a request does with its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// This replica's definition will do: the answer is shaped after the objects are read.
    Read,
    /// The body is checked against the newest definition.
    Write,
}

impl Verbs {
    /// Looks a kind up: among the built-in ones, in this replica's view, then in the newest.
    pub(crate) async fn resolve<T>(
        &self,
        purpose: Purpose,
        find: impl Fn(&Catalogue) -> Result<T, VerbError>,
    ) -> Result<T, VerbError> {
        let is_missing =
            |found: &Result<T, VerbError>| matches!(found, Err(VerbError::NoSuchResource));
        let mut found = find(&Catalogue::default());
        if is_missing(&found) && purpose == Purpose::Read {
            found = find(&Catalogue::of(&self.replica.view()));
        }
        if is_missing(&found) {
            let view = self.replica.read().await?;
            found = find(&Catalogue::of(&view));
        }
        found
    }

    /// The newest catalogue, or this replica's while the cluster has no leader.
    pub(crate) async fn catalogue(&self) -> Arc<Catalogue> {
        let newest = tokio::time::timeout(CATALOGUE_WAIT, self.replica.read()).await;
        Catalogue::of(
            &newest
                .ok()
                .and_then(Result::ok)
                .unwrap_or_else(|| self.replica.view()),
        )
    }

    /// Puts stored objects into the form of the target's kind. The definition is not older than
    /// they are, so none of their fields is taken for unknown.
    pub(super) async fn show(
        &self,
        target: &Target,
        objects: &mut [Arc<Object>],
    ) -> Result<(), VerbError> {
        if target.definition().is_none() && target.kind.form().is_none() {
            return Ok(());
        }
        let present = target.as_of(&self.replica.view());
        Box::pin(show::objects(
            present.as_deref().unwrap_or(target),
            objects,
            &*self.webhooks(),
        ))
        .await
    }

    /// As [`Verbs::show`], for one object.
    pub(super) async fn shown(
        &self,
        target: &Target,
        mut object: Arc<Object>,
    ) -> Result<Arc<Object>, VerbError> {
        self.show(target, std::slice::from_mut(&mut object)).await?;
        Ok(object)
    }

    /// The JSON that a write has left, in the form of the target's kind.
    pub(super) async fn shown_json(
        &self,
        target: &Target,
        json: Bytes,
    ) -> Result<Bytes, VerbError> {
        show::written(target, json, &*self.webhooks()).await
    }

    /// The answer to a write, in the form of the target's kind.
    pub(super) async fn answer(
        &self,
        target: &Target,
        mut written: Written,
    ) -> Result<Written, VerbError> {
        written.json = self.shown_json(target, written.json).await?;
        Ok(written)
    }
}
