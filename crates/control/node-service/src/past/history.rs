//! Adds up what nodes have measured of one object.

use super::Past;
use super::{Question, shortened};
use crate::limits::STEP_SETTLE_SECONDS;
use crate::signals::sources::remembers;
use k8s_openapi::api::core::v1::{Namespace, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Resource as _;
use pontoon_api::selector::LabelSelector;
use pontoon_api::usage::kept::{self, DAY, HOUR};
use pontoon_objects::VerbError;
use pontoon_objects::history::created;
use pontoon_objects::internal::namespaces::is_permanent;
use pontoon_state::{DecodeError, Key, Object, Summary, View};
use pontoon_wire::internal::node::v1::UsageQuestion;
use pontoon_wire::internal::pontoon::v1::{UsageHistoryResponse, UsagePoint};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Node,
    Claim,
    Pod,
    Workload,
}

/// A workload, or a template in one.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Template {
    metadata: ObjectMeta,
    spec: TemplateSpec,
}

#[derive(Default, Deserialize)]
struct TemplateSpec {
    #[serde(alias = "jobTemplate")]
    template: Option<Box<Template>>,
}

/// The selector of a Service.
struct Selects(LabelSelector);

impl Summary for Selects {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let service: Service = object.content()?;
        let labels = service.spec.and_then(|it| it.selector);
        Ok(Self(LabelSelector::from_map(&labels.unwrap_or_default())))
    }
}

impl Past {
    /// What an object of this kind has used in the last seconds; 0 is a day.
    pub(crate) async fn usage_history(
        &self,
        kind: &str,
        object: &Arc<Object>,
        seconds: u64,
    ) -> Result<UsageHistoryResponse, VerbError> {
        let _place = self.place_for_question()?;
        let (subject, now) = (Subject::of(kind), self.world.now().as_second());
        let view = self.replica.view();
        let question = question(&view, kind, object, now, seconds)?;
        let nodes = if subject == Subject::Node {
            Vec::from_iter(remembers(&view, object).then(|| object.key.name.to_string()))
        } else {
            self.nodes_with(&view, |_, index| {
                question.series.iter().any(|key| index.may_have(key))
            })
        };
        let requests_since = requests_since(&view, &object.key.namespace);
        drop(view);
        let step_seconds = question.step_seconds;
        let (mut answers, mut gaps) = self.ask_nodes(nodes, Question::Usage(question)).await;
        let (mut reads, mut shares) = (Vec::new(), Vec::new());
        for answer in &mut answers {
            reads.push(answer.read::<UsageHistoryResponse>());
        }
        for read in futures::future::join_all(reads).await {
            match read {
                Ok(share) => {
                    shares.push(own_points(share.unwrap_or_default().points, requests_since))
                }
                Err(gap) => gaps.push(gap),
            }
        }
        Ok(UsageHistoryResponse {
            points: subject.combine(&shares, now),
            step_seconds,
            gaps: shortened(gaps),
        })
    }
}

fn question(
    view: &View,
    kind: &str,
    object: &Object,
    now: i64,
    seconds: u64,
) -> Result<UsageQuestion, VerbError> {
    let seconds = u32::try_from(seconds).ok().filter(|it| *it > 0);
    let seconds = seconds.unwrap_or(DAY.span_seconds);
    let resolution = if seconds > HOUR.span_seconds {
        DAY
    } else {
        HOUR
    };
    let (subject, since) = (Subject::of(kind), now - i64::from(seconds));
    let mut series = Vec::new();
    if subject == Subject::Node {
        series.push(kept::NODE_SERIES.to_owned());
    } else if let Some(namespace) = view.get(&Key::of::<Namespace>("", &object.key.namespace)) {
        let name = format!("{kind}/{}", object.key.name);
        series.push(kept::key(&namespace.meta.uid, &name));
    }
    if subject == Subject::Workload {
        series.extend(services(view, object)?);
    }
    Ok(UsageQuestion {
        series,
        step_seconds: resolution.step_seconds,
        since_unix_seconds: since - since.rem_euclid(resolution.step_seconds.into()),
        is_share: subject == Subject::Workload,
    })
}

/// From which second on all requests are those of the present namespace. Gateways count them by its
/// name, and nodes measure some seconds later.
fn requests_since(view: &View, namespace: &str) -> i64 {
    if namespace.is_empty() || is_permanent(namespace) {
        return i64::MIN;
    }
    let stored = view.get(&Key::of::<Namespace>("", namespace));
    let since = stored.and_then(|it| created(it));
    since.map_or(i64::MAX, |it| it / 1000 + STEP_SETTLE_SECONDS)
}

/// Takes the requests out of earlier steps, and drops those that had nothing else.
fn own_points(mut points: Vec<UsagePoint>, requests_since: i64) -> Vec<UsagePoint> {
    points.retain_mut(|point| {
        if point.unix_seconds >= requests_since {
            return true;
        }
        point.requests_per_second = None;
        point.errors_per_second = None;
        point.memory_bytes() > 0 || point.disk_bytes() > 0
    });
    points
}

/// The series of the Services that select the pods of a workload.
fn services(view: &View, workload: &Object) -> Result<Vec<String>, DecodeError> {
    let mut template: Template = workload.content()?;
    while let Some(inner) = template.spec.template.take() {
        template = *inner;
    }
    let labels = template.metadata.labels.unwrap_or_default();
    let (namespace, mut series) = (&*workload.key.namespace, Vec::new());
    for service in view.list(Service::RESOURCE, Some(namespace)) {
        let selects = view.summary::<Selects>(service)?;
        if !selects.0.is_empty() && selects.0.matches_map(&labels) {
            series.push(kept::service_key(namespace, &service.key.name));
        }
    }
    Ok(series)
}

impl Subject {
    fn of(kind: &str) -> Self {
        match kind {
            "Node" => Self::Node,
            "PersistentVolumeClaim" => Self::Claim,
            "Pod" => Self::Pod,
            _ => Self::Workload,
        }
    }

    /// The shares of a workload add up. Two nodes that tell of one pod or claim tell of the same.
    fn combine(self, shares: &[Vec<UsagePoint>], now: i64) -> Vec<UsagePoint> {
        let mut steps = BTreeMap::<i64, [f64; 5]>::new();
        for point in shares.iter().flatten() {
            let values = [
                point.cpu_cores(),
                point.memory_bytes() as f64,
                point.requests_per_second(),
                point.disk_bytes() as f64,
                point.errors_per_second(),
            ];
            let totals = steps.entry(point.unix_seconds).or_default();
            for (total, value) in totals.iter_mut().zip(values) {
                *total = match self {
                    Self::Workload => *total + value,
                    _ => total.max(value),
                };
            }
        }
        // A step that only some nodes have measured yet would look like a drop.
        let settled = now - STEP_SETTLE_SECONDS;
        if shares.len() > 1 && steps.keys().any(|start| *start <= settled) {
            steps.retain(|start, _| *start <= settled);
        }
        let has_requests = steps.values().any(|[_, _, requests, ..]| *requests > 0.0);
        let mut all = shares.iter().flatten();
        let has_errors = has_requests && all.any(|it| it.errors_per_second.is_some());
        let (runs, has_disk) = (
            self != Self::Claim,
            matches!(self, Self::Claim | Self::Node),
        );
        let points =
            steps.into_iter().map(
                |(start, [cores, memory, requests, disk, errors])| UsagePoint {
                    unix_seconds: start,
                    cpu_cores: runs.then_some(cores),
                    memory_bytes: runs.then_some(memory as u64),
                    requests_per_second: has_requests.then_some(requests),
                    errors_per_second: has_errors.then_some(errors),
                    disk_bytes: has_disk.then_some(disk as u64),
                },
            );
        points.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_that_began_before_the_namespace_shows_no_requests() {
        let point = |unix_seconds, memory, requests_per_second| UsagePoint {
            unix_seconds,
            memory_bytes: Some(memory),
            requests_per_second,
            ..UsagePoint::default()
        };
        let busy = Some(9.0);
        let all = vec![point(0, 0, busy), point(300, 5, busy), point(600, 5, busy)];
        assert_eq!(
            own_points(all, 400),
            [point(300, 5, None), point(600, 5, busy)]
        );
    }

    #[test]
    fn errors_add_up_and_are_unknown_where_all_agents_are_older() {
        let errors = |nodes: [Option<f64>; 3]| {
            let point = |errors_per_second| UsagePoint {
                requests_per_second: Some(9.0),
                errors_per_second,
                ..UsagePoint::default()
            };
            Subject::Workload.combine(&nodes.map(|it| vec![point(it)]), 60)[0].errors_per_second
        };
        assert_eq!(errors([Some(1.0), None, Some(2.0)]), Some(3.0));
        assert_eq!(errors([None; 3]), None);
    }

    #[test]
    fn a_workload_adds_up_a_shared_claim_does_not_and_a_young_step_waits() {
        let point = |unix_seconds: i64| UsagePoint {
            unix_seconds,
            memory_bytes: Some(5),
            disk_bytes: Some(7),
            ..UsagePoint::default()
        };
        let shares = [vec![point(0), point(20)], vec![point(0)]];
        let of = |subject: Subject, now: i64| -> Vec<_> {
            let points = subject.combine(&shares, now).into_iter();
            points.map(|it| (it.memory_bytes, it.disk_bytes)).collect()
        };
        assert_eq!(of(Subject::Workload, 21), [(Some(10), None)]);
        assert_eq!(of(Subject::Claim, 39), [(None, Some(7)); 2]);
    }
}
