//! The findings of `why` for a [`Cluster`].

use super::{Cluster, Error};
use futures::{StreamExt as _, TryStreamExt as _, stream::LocalBoxStream};
use pontoon_diagnosis::{
    Subject,
    internal::{Finding, Survey},
};
use pontoon_identity::internal::ProcessorShare;
use pontoon_operations::internal::findings;
use serde_json::Value;

/// What `why` says of an object.
pub async fn diagnose(cluster: &Cluster, object: &Value) -> Result<Finding, Error> {
    Ok(findings::diagnose(cluster.client(), object).await?)
}

/// What `why` says of a subject now, unless it is gone.
pub async fn diagnose_again(
    cluster: &Cluster,
    subject: &Subject,
) -> Result<Option<Finding>, Error> {
    Ok(findings::diagnose_again(cluster.client(), subject).await?)
}

/// What `why` lists. It computes for long, so give it a thread.
pub async fn survey(cluster: &Cluster, namespace: &str) -> Result<Survey, Error> {
    Ok(findings::survey(cluster.client(), namespace).await?)
}

/// A [`survey`] at once, and another after changes. Call it inside a tokio runtime.
pub fn surveys(
    cluster: &Cluster,
    namespace: &str,
    share: ProcessorShare,
) -> LocalBoxStream<'static, Result<Survey, Error>> {
    let surveys = findings::surveys(cluster.client(), namespace, share);
    surveys.err_into().boxed_local()
}
