//! deletecollection: every selected object of a collection.

use super::{Deleted, Verbs};
use crate::error::VerbError;
use crate::limits::DELETE_CONCURRENCY;
use crate::request::{Caller, DeleteOptions, ListOptions, Target, Verb};
use crate::tool::Tool;
use futures::StreamExt as _;
use futures::TryStreamExt as _;

impl Verbs {
    /// Deletes every selected object. Objects that go meanwhile are nobody's error.
    ///
    /// # Errors
    /// 403, and the first error a deletion meets.
    pub async fn delete_collection(
        &self,
        caller: &Caller,
        target: &Target,
        selected: &ListOptions,
        options: &DeleteOptions,
    ) -> Result<Vec<Deleted>, VerbError> {
        self.permit_selected(caller, Verb::DeleteCollection, target, &selected.selection)
            .await?;
        if caller.request.is_some() {
            return Err(VerbError::BadRequest(
                "a collection's deletion takes no pontoon-request-id: it is one write for each object, and may be sent again".into(),
            ));
        }
        let listed = self
            .list_permitted(caller, Verb::DeleteCollection, target, selected)
            .await?;
        let keys: Vec<_> = listed.items.map(|object| object.key.clone()).collect();
        let deletions = keys.into_iter().map(|key| {
            let mut one = target.clone();
            one.namespace = key.namespace.to_string();
            one.name = key.name.to_string();
            async move {
                match self
                    .delete_unchecked(caller, &one, options, |_, _| Ok(None))
                    .await
                {
                    Ok((mut deleted, _)) => {
                        deleted.json = self.shown_json(target, deleted.json).await?;
                        Ok(Some(deleted))
                    }
                    Err(VerbError::NotFound { .. }) => Ok(None),
                    Err(error) => Err(error),
                }
            }
        });
        let all = futures::stream::iter(deletions).buffered(DELETE_CONCURRENCY);
        let tool = Tool::current().in_one_run(&self.world);
        let deleted: Vec<Option<Deleted>> = tool.scope(all.try_collect()).await?;
        Ok(deleted.into_iter().flatten().collect())
    }
}
