//! The lists of a survey that are read page by page, so that little of them stays in memory.

use crate::{error::OperationError, limits, resources::Resource, session::Session};
use futures::StreamExt as _;
use pontoon_client::{Selection, internal::WITHOUT_VALUES};
use pontoon_diagnosis::internal::{Answer, Object};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, timeout_at};

/// ConfigMaps, Secrets or ServiceAccounts without their values. An older server refuses that, and
/// the survey goes without the list.
pub(crate) async fn keys(
    session: &Session,
    kind: &str,
    namespace: &str,
) -> Result<Answer, OperationError> {
    let mut all = Vec::new();
    if let Some(resource) = session.of_kind("v1", kind).await? {
        each(session, &resource, namespace, WITHOUT_VALUES, |it| {
            all.push(it)
        })
        .await?;
    }
    Ok(Answer::Objects(all))
}

/// The custom resources that could give a finding.
pub(crate) async fn custom(session: &Session, namespace: &str) -> Result<Answer, OperationError> {
    let (mut seen, mut reads) = (BTreeSet::new(), Vec::new());
    let end = Instant::now() + limits::NODE_WAIT;
    for it in &session.served().await?.0 {
        // Metrics have no status, and the Gateway API has its own rules.
        if it.builtin().is_none()
            && !it.group.ends_with("metrics.k8s.io")
            && it.group != "gateway.networking.k8s.io"
            && (it.namespaced || namespace.is_empty())
            && seen.insert(it.qualified_kind())
        {
            reads.push(Box::pin(notable(session, it, namespace, end)));
        }
    }
    let all = futures::stream::iter(reads).buffered(limits::READS);
    Ok(Answer::Objects(all.concat().await))
}

/// A kind whose server or conversion webhook is down must not end the survey.
async fn notable(
    session: &Session,
    resource: &Resource,
    namespace: &str,
    end: Instant,
) -> Vec<Object> {
    let (mut all, mut counts) = (Vec::new(), BTreeMap::<String, usize>::new());
    let most = limits::WHY_CUSTOM_RESOURCES;
    let read = each(session, resource, namespace, "", |it| {
        if it.is_notable() {
            let count = counts.entry(it.namespace_name().to_owned()).or_default();
            *count += 1;
            all.extend((*count <= most).then_some(it));
        }
    });
    let outcome = timeout_at(end, read).await;
    let gap = match outcome {
        Ok(Ok(())) => counts
            .values()
            .any(|it| *it > most)
            .then(|| format!("only {most} of a namespace are shown")),
        Ok(Err(error)) => (!error.is_forbidden()).then(|| error.to_string()),
        Err(_) => Some("the list took too long".to_owned()),
    };
    all.extend(gap.map(|why| Object::unlisted(&resource.kind, why)));
    all
}

async fn each(
    session: &Session,
    resource: &Resource,
    namespace: &str,
    fields: &str,
    mut take: impl FnMut(Object),
) -> Result<(), OperationError> {
    let (target, version) = (resource.target(namespace, ""), resource.api_version());
    let all = Selection {
        fields: fields.to_owned(),
        ..Selection::default()
    };
    let mut token = String::new();
    loop {
        let page = session.client.list_page(&target, &all, &token).await?;
        for item in &page.items {
            take(Object::decode((&version, &resource.kind), &item.json));
        }
        token = page.continue_token;
        if token.is_empty() {
            return Ok(());
        }
    }
}
