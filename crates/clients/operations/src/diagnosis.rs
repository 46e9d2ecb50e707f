//! Fetches what a judgement of `pontoon-diagnosis` asks for. This crate has no judgement of its own.

pub(crate) mod changes;
mod pod_sample;
mod survey_lists;

use crate::{
    error::OperationError,
    limits, pods,
    session::{Found, Session, found},
};
use futures::{StreamExt as _, TryStreamExt as _};
use pontoon_api::kinds;
use pontoon_client::{
    ClientError, Selection,
    messages::LogsRequest,
    target,
    watcher::{self, Event},
};
use pontoon_diagnosis::{
    Listener, Query, backups, fields,
    internal::{Answer, Evidence, Finding, Inquiry, Next, Object, Snapshot, Survey, Unavailable},
    wait::{Obstacle, obstacle},
};
use serde_json::Value;
use std::{collections::BTreeMap, pin::pin};
use tokio::time::{Instant, timeout_at};

/// Answers the queries of a judgement until it has its result.
pub async fn resolve<T>(
    session: &Session,
    judge: impl Fn(&Snapshot) -> Result<T, Vec<Query>>,
) -> Result<T, OperationError> {
    let mut snapshot = Snapshot::with_signals();
    loop {
        let queries = match judge(&snapshot) {
            Ok(result) => return Ok(result),
            Err(queries) => queries,
        };
        for (query, answer) in Box::pin(answers(session, queries)).await? {
            snapshot.insert(query, answer);
        }
    }
}

/// A survey that reads a sample of the pods, page by page.
pub async fn sampled_survey(session: &Session, namespace: &str) -> Result<Survey, OperationError> {
    let (mut snapshot, mut left_out) = (Snapshot::with_signals(), Vec::new());
    // Signals come first, because the sample must keep the pods that they are about.
    let query = Query::Signals {
        namespace: namespace.to_owned(),
    };
    snapshot.insert(query, signals(session, namespace).await);
    loop {
        let queries = match snapshot.survey(namespace, session.now()) {
            Ok(mut survey) => {
                survey.unchecked.extend(left_out);
                let inquiry = Inquiry::of_survey(&snapshot, &survey);
                changes::explain_survey(session, &inquiry, &mut survey).await;
                return Ok(survey);
            }
            Err(queries) => queries,
        };
        let is_of_pods = |it: &Query| matches!(it, Query::List { kind, .. } if kind == "Pod");
        let (of_pods, others): (Vec<_>, _) = queries.into_iter().partition(is_of_pods);
        let samples = async {
            let mut all = Vec::new();
            for query in of_pods {
                if let Query::List {
                    namespace, fields, ..
                } = &query
                {
                    let pods =
                        pod_sample::read(session, namespace, fields, &snapshot, &mut left_out);
                    let answer = unless_forbidden(Box::pin(pods).await)?;
                    all.push((query, answer));
                }
            }
            Ok(all)
        };
        let (pods, others) = tokio::try_join!(samples, Box::pin(answers(session, others)))?;
        for (query, answer) in pods.into_iter().chain(others) {
            snapshot.insert(query, answer);
        }
    }
}

fn unless_forbidden(answer: Result<Answer, OperationError>) -> Result<Answer, OperationError> {
    match answer {
        Err(error) if error.is_forbidden() => Ok(Answer::Unavailable(Unavailable::Forbidden)),
        answer => answer,
    }
}

/// The finding for one object.
pub async fn diagnose(session: &Session, object: &Value) -> Result<Finding, OperationError> {
    let object = &Object::from(object);
    let judged = resolve(session, |known| {
        let finding = known.diagnose(object, session.now())?;
        Ok((Inquiry::of_finding(known, object, &finding), finding))
    });
    let (inquiry, mut finding) = judged.await?;
    changes::explain(session, &inquiry, vec![&mut finding]).await;
    add_cluster_flags(session, &mut finding);
    Ok(finding)
}

/// The findings for a namespace, or for all if it is empty.
pub async fn survey(session: &Session, namespace: &str) -> Result<Survey, OperationError> {
    let judged = resolve(session, |known| {
        let survey = known.survey(namespace, session.now())?;
        Ok((Inquiry::of_survey(known, &survey), survey))
    });
    let (inquiry, mut survey) = judged.await?;
    changes::explain_survey(session, &inquiry, &mut survey).await;
    for finding in survey.notices.iter_mut().chain(&mut survey.acknowledged) {
        add_cluster_flags(session, finding);
    }
    for (cause, effects) in &mut survey.causes {
        for finding in effects.iter_mut().chain([cause]) {
            add_cluster_flags(session, finding);
        }
    }
    Ok(survey)
}

fn add_cluster_flags(session: &Session, finding: &mut Finding) {
    for next in &mut finding.next {
        if let Next::Command(command) = next {
            command.add_flags_of(session.program());
        }
    }
    for evidence in &mut finding.evidence {
        if let Evidence::KeepPresentVolume { command } = evidence {
            command.add_flags_of(session.program());
        }
    }
}

async fn answers(
    session: &Session,
    queries: Vec<Query>,
) -> Result<Vec<(Query, Answer)>, OperationError> {
    let end = Instant::now() + limits::NODES_WAIT;
    let answered = futures::stream::iter(in_turns(queries)).map(async |query| {
        let answer = match answer(session, &query, end).await {
            Err(OperationError::Server(error)) if may_skip(&query, error.reason()) => {
                Answer::Unavailable(Unavailable::failed(error.to_string()))
            }
            answer => unless_forbidden(answer)?,
        };
        Ok((query, answer))
    });
    answered.buffer_unordered(limits::READS).try_collect().await
}

/// Nodes have one deadline for all queries, so the pods of one namespace must not all come first.
fn in_turns(queries: Vec<Query>) -> Vec<Query> {
    let (mut counts, mut turns) = (
        BTreeMap::<String, usize>::new(),
        BTreeMap::<usize, Vec<Query>>::new(),
    );
    for query in queries {
        let mut turn = 0;
        if let Query::Log { namespace, .. } | Query::Listeners { namespace, .. } = &query {
            let count = counts.entry(namespace.clone()).or_default();
            *count += 1;
            turn = *count;
        }
        turns.entry(turn).or_default().push(query);
    }
    turns.into_values().flatten().collect()
}

/// Any object may name an owner of a kind that cannot be read, as when its conversion webhook is
/// down. That must not end a survey, and with it the alerts of all namespaces.
/// Without the kinds that it judges, though, a survey would find no fault and resolve their alerts.
fn may_skip(query: &Query, reason: Option<&str>) -> bool {
    let (Query::List {
        api_version, kind, ..
    }
    | Query::Object {
        api_version, kind, ..
    }) = query
    else {
        return false;
    };
    match reason {
        _ if (api_version.as_str(), kind.as_str()) == backups::KIND => false,
        Some("BadRequest" | "MethodNotAllowed" | "NotFound") => true,
        Some("InternalError") => {
            kinds::by_kind(api_version, kind).is_none()
                && api_version != "gateway.networking.k8s.io/v1"
        }
        _ => false,
    }
}

async fn answer(session: &Session, query: &Query, end: Instant) -> Result<Answer, OperationError> {
    match query {
        Query::List {
            api_version,
            kind,
            namespace,
            ..
        } if (&**api_version, &**kind) == pontoon_diagnosis::internal::CUSTOM_RESOURCES => {
            Box::pin(survey_lists::custom(session, namespace)).await
        }
        Query::List {
            kind,
            namespace,
            fields,
            ..
        } if fields == pontoon_diagnosis::internal::KEYS_ONLY => {
            Box::pin(survey_lists::keys(session, kind, namespace)).await
        }
        Query::List {
            api_version,
            kind,
            namespace,
            ..
        } if (&**api_version, &**kind) == backups::KIND => {
            let all = crate::backups::status_objects(session, namespace).await?;
            let decoded = all.iter().map(|it| Object::decode_value(backups::KIND, it));
            Ok(Answer::Objects(decoded.collect()))
        }
        Query::Object {
            api_version,
            kind,
            namespace,
            name,
        } => {
            // Objects may refer to what cannot be a name.
            let is_name = !name.is_empty() && !name.contains(['/', '%', '\0']);
            let found = match session.of_kind(api_version, kind).await? {
                Some(resource) if is_name => session.find_in(&resource, namespace, name).await?,
                _ => None,
            };
            let found = found.map(|it| Object::from(&it.value));
            Ok(Answer::Objects(Vec::from_iter(found)))
        }
        Query::List {
            api_version,
            kind,
            namespace,
            labels,
            fields,
        } => {
            let selection = Selection {
                labels: labels.clone(),
                fields: fields.clone(),
                ..Selection::default()
            };
            let Some(resource) = session.of_kind(api_version, kind).await? else {
                return Ok(Answer::Objects(Vec::new()));
            };
            let target = resource.target(namespace, "");
            let items = session.client.list(&target, &selection).await?.items;
            let decoded = items
                .into_iter()
                .map(|it| Object::decode((api_version, kind), &it.json));
            Ok(Answer::Objects(decoded.collect()))
        }
        Query::Log {
            namespace,
            pod,
            container,
            previous,
        } => {
            let request = LogsRequest {
                namespace: namespace.clone(),
                pod: pod.clone(),
                container: container.clone(),
                previous: *previous,
                tail_lines: Some(limits::WHY_LOG_LINES),
                limit_bytes: Some(limits::WHY_LOG_BYTES),
                ..LogsRequest::default()
            };
            of_node(log(session, request), end).await
        }
        Query::Listeners { namespace, pod } => {
            of_node(listeners(session, namespace, pod), end).await
        }
        Query::Signals { namespace } => Ok(signals(session, namespace).await),
        _ => Ok(Answer::Unavailable(Unavailable::Unsupported)),
    }
}

/// Statuses can be judged without signals, so a failure does not fail the command.
async fn signals(session: &Session, namespace: &str) -> Answer {
    let fetch = Box::pin(pontoon_client::internal::signals(
        &session.client,
        namespace,
    ));
    match tokio::time::timeout(limits::NODES_WAIT, fetch).await {
        Ok(Ok(all)) => Answer::Signals(all.map(Box::new)),
        Ok(Err(error)) if error.reason() == Some("Forbidden") => {
            Answer::Unavailable(Unavailable::Forbidden)
        }
        Ok(Err(error)) => Answer::Unavailable(Unavailable::failed(error.to_string())),
        Err(late) => Answer::Unavailable(Unavailable::failed(late.to_string())),
    }
}

/// A node that fails to answer does not fail the command.
async fn of_node(
    asking: impl Future<Output = Result<Answer, ClientError>>,
    end: Instant,
) -> Result<Answer, OperationError> {
    let late = || Answer::Unavailable(Unavailable::NodeTimeout);
    if Instant::now() >= end {
        return Ok(late());
    }
    match timeout_at(end.min(Instant::now() + limits::NODE_WAIT), asking).await {
        Ok(Err(error)) if error.reason() != Some("Forbidden") => {
            Ok(Answer::Unavailable(Unavailable::failed(error.to_string())))
        }
        Ok(answer) => Ok(answer?),
        Err(_) => Ok(late()),
    }
}

async fn log(session: &Session, request: LogsRequest) -> Result<Answer, ClientError> {
    let chunks: Vec<_> = session.client.logs(request).await?.try_collect().await?;
    let text = String::from_utf8_lossy(&chunks.concat()).into_owned();
    Ok(Answer::Log(text))
}

async fn listeners(session: &Session, namespace: &str, pod: &str) -> Result<Answer, ClientError> {
    #[derive(serde::Deserialize)]
    struct Listeners {
        items: Vec<Listener>,
    }
    let pod = session.builtin("pods").target(namespace, pod);
    let asked = target::subresource(pod, "listeners");
    let object = session.client.get(asked, 0).await?;
    let read: Listeners = serde_json::from_slice(&object.json)
        .map_err(|error| ClientError::Malformed(error.to_string()))?;
    Ok(Answer::Listeners(read.items))
}

/// Tells what holds up the pods of a workload, or a pod itself, after each change of them: a fault
/// if there is one. It goes on until it is dropped, and is silent if the pods may not be watched.
pub async fn follow<T>(
    session: &Session,
    owner: &Found,
    mut tell: impl FnMut(Option<&Obstacle>),
) -> T {
    let mut selection = Selection::default();
    match (
        fields::built_in_kind(&owner.value),
        pods::selector(&owner.resource, &owner.value),
    ) {
        ("Pod", _) => selection.fields = format!("metadata.name={}", fields::name(&owner.value)),
        ("PersistentVolumeClaim", _) | (_, Err(_)) => return std::future::pending().await,
        (_, Ok(selector)) => selection.labels = selector.to_string(),
    }
    let kind = session.builtin("pods");
    let target = kind.target(fields::namespace(&owner.value), "");
    let events = watcher::watch(session.client.clone(), target, selection, |delay| delay);
    let mut events = pin!(events);
    // Faults come first.
    let mut obstacles: BTreeMap<(bool, String), Obstacle> = BTreeMap::new();
    while let Some(event) = events.next().await {
        match &event {
            Ok(Event::Init) => obstacles.clear(),
            Ok(Event::Apply(object) | Event::Delete(object)) => {
                for is_harmless in [false, true] {
                    obstacles.remove(&(is_harmless, object.name.clone()));
                }
                if let (Ok(Event::Apply(_)), Ok(pod)) = (&event, found(&kind, object))
                    && let Some(new) = obstacle(&pod.value, session.now())
                {
                    obstacles.insert((!new.is_fault, object.name.clone()), new);
                }
            }
            Ok(Event::InitDone { .. }) => {}
            Err(error) if error.is_transient() => {}
            Err(_) => break,
        }
        tell(obstacles.values().next());
    }
    std::future::pending().await
}

/// Picks the faults that were not told yet.
#[derive(Debug, Default)]
pub struct Faults(std::collections::BTreeSet<String>);

impl Faults {
    /// The summary of a fault, the first time that it is seen.
    pub fn news<'a>(&mut self, obstacle: Option<&'a Obstacle>) -> Option<&'a str> {
        let summary = &obstacle.filter(|it| it.is_fault)?.summary;
        (self.0.len() < limits::FAULTS_TOLD && self.0.insert(summary.clone())).then_some(summary)
    }
}

/// The finding for an object as it is by now. None if that fails or takes long.
pub async fn present_finding(session: &Session, found: &Found) -> Option<Finding> {
    let (namespace, name) = (fields::namespace(&found.value), fields::name(&found.value));
    let explain = async {
        let present = session.get_in(&found.resource, namespace, name).await?;
        diagnose(session, &present.value).await
    };
    let answer = tokio::time::timeout(limits::NODES_WAIT, Box::pin(explain)).await;
    answer.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_survey_goes_on_without_an_owner_but_not_without_what_it_judges() {
        for ((api_version, kind), reason, goes_on) in [
            (("example.com/v1", "Widget"), "InternalError", true),
            (("v1", "Binding"), "MethodNotAllowed", true),
            (("v1", "Pod"), "InternalError", false),
            (backups::KIND, "InternalError", false),
        ] {
            let query = Query::List {
                api_version: api_version.to_owned(),
                kind: kind.to_owned(),
                namespace: String::new(),
                labels: String::new(),
                fields: String::new(),
            };
            assert_eq!(may_skip(&query, Some(reason)), goes_on, "{kind}");
        }
    }
}
