//! Reads the pods of a survey. In a large cluster, the server leaves out healthy replicas.

use crate::{error::OperationError, limits, session::Session};
use futures::{StreamExt as _, TryStreamExt as _};
use pontoon_client::{Selection, internal::POD_SAMPLE};
use pontoon_diagnosis::{
    Sample,
    internal::{Answer, Object, Scope, Snapshot, Unavailable, Unchecked},
};
use std::collections::BTreeMap;

/// By namespace and name.
type Pods = BTreeMap<(String, String), Object>;

/// A [`Sample`] of a list, and each pod that signals are about. `left_out` gets the rest's number.
pub(crate) async fn read(
    session: &Session,
    scope: &str,
    fields: &str,
    snapshot: &Snapshot,
    left_out: &mut Vec<Unchecked>,
) -> Result<Answer, OperationError> {
    let (target, signalled) = (
        session.builtin("pods").target(scope, ""),
        snapshot.signalled_pods(scope),
    );
    let mut may_sample = fields.is_empty() && signalled.len() <= limits::SURVEY_SINGLE_PODS;
    let (mut pods, mut sample, mut token) = (Pods::new(), Sample::default(), String::new());
    let (mut seen, mut total) = (0, 0);
    loop {
        let is_sampled = may_sample && sample.skipped().is_some();
        let selection = selection(if is_sampled { POD_SAMPLE } else { fields });
        let page = match session.client.list_page(&target, &selection, &token).await {
            Err(error) if is_sampled && error.reason() == Some("BadRequest") => {
                may_sample = false;
                continue;
            }
            page => page?,
        };
        seen += page.items.len();
        let remaining = page.remaining.and_then(|it| usize::try_from(it).ok());
        total = usize::max(total, seen + remaining.unwrap_or(0));
        for it in page.items {
            if snapshot.has_signals_of(scope, &it.namespace, &it.name, &it.json)
                || sample.takes(&it.json)
            {
                pods.insert(
                    (it.namespace, it.name),
                    Object::decode(("v1", "Pod"), &it.json),
                );
            }
        }
        token = page.continue_token;
        if token.is_empty() {
            break;
        }
    }
    if seen < total {
        let lists =
            futures::stream::iter(signalled).map(|it| with_signals(session, scope, snapshot, it));
        let lists: Vec<Pods> = lists.buffer_unordered(limits::READS).try_collect().await?;
        pods.extend(lists.into_iter().flatten());
    }
    left_out.extend((pods.len() < total).then(|| Unchecked {
        what: Scope::some_pods(total - pods.len(), total),
        why: Unavailable::Sampled,
    }));
    Ok(Answer::Objects(pods.into_values().collect()))
}

/// The named pod, or those of a namespace that signals are about.
async fn with_signals(
    session: &Session,
    scope: &str,
    snapshot: &Snapshot,
    (namespace, name): (String, Option<String>),
) -> Result<Pods, OperationError> {
    let target = session.builtin("pods").target(&namespace, "");
    let selection = selection(
        &name
            .map(|it| format!("metadata.name={it}"))
            .unwrap_or_default(),
    );
    let (mut pods, mut token) = (Pods::new(), String::new());
    loop {
        let page = session
            .client
            .list_page(&target, &selection, &token)
            .await?;
        for it in page.items {
            if snapshot.has_signals_of(scope, &it.namespace, &it.name, &it.json) {
                pods.insert(
                    (it.namespace, it.name),
                    Object::decode(("v1", "Pod"), &it.json),
                );
            }
        }
        token = page.continue_token;
        if token.is_empty() {
            return Ok(pods);
        }
    }
}

fn selection(fields: &str) -> Selection {
    Selection {
        fields: fields.to_owned(),
        ..Selection::default()
    }
}
