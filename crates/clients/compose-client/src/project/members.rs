//! Reads a project's objects, also for an account that may not list them.

use super::stored;
use futures::{StreamExt as _, stream};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_compose::PROJECT_LABEL;
use pontoon_operations::internal::{OperationError, Session, limits::READS};
use serde_json::Value;
use std::collections::BTreeSet;

/// A project's objects of one kind.
#[derive(Default)]
pub(super) struct Members {
    pub found: Vec<Value>,
    pub is_listed: bool,
    /// The names that the account cannot read in any way.
    pub unread: BTreeSet<String>,
}

/// What objects of all kinds have.
#[derive(serde::Deserialize)]
struct Member {
    metadata: ObjectMeta,
}

impl Member {
    fn is_of(&self, project: &str) -> bool {
        let labels = self.metadata.labels.as_ref();
        labels
            .and_then(|it| it.get(PROJECT_LABEL))
            .is_some_and(|it| it == project)
    }
}

impl Members {
    /// Without the right to list, it finds those that have one of `names`.
    pub(super) async fn read(
        session: &Session,
        kind: &str,
        namespace: &str,
        project: &str,
        names: &[String],
    ) -> Result<Self, OperationError> {
        let (labels, mut members) = (format!("{PROJECT_LABEL}={project}"), Self::default());
        match Box::pin(session.select(kind, namespace, &labels, "")).await {
            Ok(all) => {
                members.found.extend(all.into_iter().map(|it| it.value));
                members.is_listed = true;
                return Ok(members);
            }
            Err(error) if error.is_forbidden() => {}
            Err(error) => return Err(error),
        }
        let resource = session.builtin(kind);
        let reads = Vec::from_iter(
            names
                .iter()
                .map(|name| Box::pin(stored(session, &resource, namespace, name))),
        );
        let mut answers = stream::iter(reads).buffered(READS).enumerate();
        while let Some((position, answer)) = answers.next().await {
            match answer {
                Ok(Some(it)) if it.typed::<Member>()?.is_of(project) => {
                    members.found.push(it.value)
                }
                Ok(_) => {}
                Err(error) if error.is_forbidden() => {
                    members.unread.insert(names[position].clone());
                }
                Err(error) => return Err(error),
            }
        }
        Ok(members)
    }
}
