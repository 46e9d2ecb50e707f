//! Reads one metric of an autoscaler. Values are thousandths of their unit.

use super::ratio::{self, Ratio, Sample, Share, Tolerance, count};
use super::target::Target;
use crate::{clock, pod};
use jiff::Timestamp;
use k8s_openapi::api::autoscaling::v2::{
    CrossVersionObjectReference, MetricIdentifier, MetricSpec, MetricStatus, MetricTarget,
    MetricValueStatus,
};
use k8s_openapi::api::core::v1::{Namespace, Pod};
use k8s_openapi::apimachinery::pkg::api::resource;
use pontoon_api::Resource as _;
use pontoon_api::pod::lasting_containers;
use pontoon_api::quantity::Quantity;
use pontoon_api::selector::LabelSelector;
use pontoon_api::usage::{CUSTOM, EXTERNAL, Query, Report, Reports, Usage, Values};
use pontoon_objects::Catalogue;
use pontoon_state::View;
use serde_json::json;

/// For so many seconds after its start, a pod's processor time counts only while it is ready.
const CPU_INITIALIZATION: i64 = 300;

/// A pod that turned unready within so many seconds of its start has never been ready.
const INITIAL_READINESS: i64 = 30;

/// What metrics are read from.
pub(super) struct Meter<'a> {
    pub(super) view: &'a View,
    pub(super) reports: &'a dyn Reports,
    pub(super) namespace: &'a str,
    pub(super) target: &'a Target,
    /// The target's pods that have not ended.
    pub(super) pods: Vec<Pod>,
    pub(super) tolerance: Tolerance,
    pub(super) now: Timestamp,
}

pub(super) struct Reading {
    pub(super) name: String,
    pub(super) replicas: i32,
    pub(super) status: MetricStatus,
}

/// Why a metric has no value.
pub(super) enum Missing {
    /// An adapter has not answered yet.
    Asked,
    Failed(String),
}

type Measured = Result<(i32, MetricValueStatus), Missing>;

fn failed(why: impl ToString) -> Missing {
    Missing::Failed(why.to_string())
}

pub(super) fn millis(quantity: &resource::Quantity) -> i128 {
    quantity
        .0
        .parse::<Quantity>()
        .map_or(0, |amount| amount.millis().into())
}

fn quantity(millis: i128) -> Option<resource::Quantity> {
    Some(resource::Quantity(
        Quantity::from_millis(millis.try_into().ok()?).to_string(),
    ))
}

impl Meter<'_> {
    pub(super) fn read(&self, metric: &MetricSpec) -> Result<Reading, Missing> {
        let (field, name, measured) = if let Some(it) = &metric.resource {
            (
                "resource",
                &it.name,
                self.resource(&it.name, None, &it.target),
            )
        } else if let Some(it) = &metric.container_resource {
            (
                "containerResource",
                &it.name,
                self.resource(&it.name, Some(&it.container), &it.target),
            )
        } else if let Some(it) = &metric.pods {
            (
                "pods",
                &it.metric.name,
                self.of_pods(&it.metric, &it.target),
            )
        } else if let Some(it) = &metric.object {
            let values = self.of_object(&it.metric, &it.described_object);
            (
                "object",
                &it.metric.name,
                values.and_then(|values| self.total(&values, &it.target)),
            )
        } else if let Some(it) = &metric.external {
            let values = self.ask(EXTERNAL, &[], &it.metric, None);
            (
                "external",
                &it.metric.name,
                values.and_then(|values| self.total(&values, &it.target)),
            )
        } else {
            return Err(failed("the metric has no source"));
        };
        let (replicas, current) = measured.map_err(|missing| match missing {
            Missing::Failed(why) => failed(format!("failed to get {name}: {why}")),
            Missing::Asked => Missing::Asked,
        })?;
        // A status is its metric with the value in the place of the target.
        let mut status = json!(metric);
        status[field]["current"] = json!(current);
        let status = serde_json::from_value(status).map_err(failed)?;
        Ok(Reading {
            name: name.clone(),
            replicas,
            status,
        })
    }

    fn resource(&self, name: &str, container: Option<&str>, target: &MetricTarget) -> Measured {
        let amount: fn(&Usage) -> i128 = match name {
            "cpu" => |usage| usage.nanocores.div_ceil(1_000_000).into(),
            "memory" => |usage| i128::from(usage.bytes) * 1000,
            _ => return Err(failed("nodes measure only cpu and memory")),
        };
        let sample = |pod: &Pod| {
            let report = self.reports.of(pod::node(pod)?)?;
            let containers = report.pods.get(pod.metadata.uid.as_ref()?)?;
            if name == "cpu" && is_starting(pod, &report, self.now) {
                return Some(Sample::Unready);
            }
            Some(Sample::Measured(match container {
                Some(container) => amount(containers.get(container)?),
                None => containers.values().map(amount).sum(),
            }))
        };
        match target.average_utilization {
            Some(percent) => {
                self.average(Some(percent), |pod| request(pod, name, container), sample)
            }
            None => self.average(
                None,
                |_| Ok(target.average_value.as_ref().map_or(0, millis)),
                sample,
            ),
        }
    }

    fn of_pods(&self, metric: &MetricIdentifier, target: &MetricTarget) -> Measured {
        let values = self.ask(
            CUSTOM,
            &["pods", "*"],
            metric,
            self.target.selector.as_ref(),
        )?;
        let sample = |pod: &Pod| {
            Some(Sample::Measured(
                (*values.get(pod.metadata.name.as_ref()?)?).into(),
            ))
        };
        self.average(
            None,
            |_| Ok(target.average_value.as_ref().map_or(0, millis)),
            sample,
        )
    }

    fn of_object(
        &self,
        metric: &MetricIdentifier,
        object: &CrossVersionObjectReference,
    ) -> Result<Values, Missing> {
        let version = object.api_version.as_deref().unwrap_or("v1");
        let kind = Catalogue::of(self.view).by_kind(version, &object.kind);
        let kind =
            kind.ok_or_else(|| failed(format!("no kind {} in {version} is served", object.kind)))?;
        match kind.descriptor().resource().as_str() {
            // An autoscaler sees no namespace but its own.
            Namespace::RESOURCE => self.ask(CUSTOM, &["metrics"], metric, None),
            resource => self.ask(CUSTOM, &[resource, &object.name], metric, None),
        }
    }

    fn ask(
        &self,
        group: &'static str,
        about: &[&str],
        metric: &MetricIdentifier,
        pods: Option<&LabelSelector>,
    ) -> Result<Values, Missing> {
        let series = metric
            .selector
            .as_ref()
            .map(LabelSelector::from_typed)
            .transpose()
            .map_err(failed)?;
        let of_series = if group == CUSTOM {
            "metricLabelSelector"
        } else {
            "labelSelector"
        };
        let selectors = [("labelSelector", pods), (of_series, series.as_ref())].into_iter();
        let path = [
            &["namespaces", self.namespace],
            about,
            &[metric.name.as_str()],
        ]
        .concat();
        let query = Query {
            group,
            path: path.into_iter().map(str::to_owned).collect(),
            selectors: selectors
                .filter_map(|(name, it)| Some((name, it?.to_string())))
                .collect(),
        };
        self.reports
            .ask(&query)
            .ok_or(Missing::Asked)?
            .map_err(failed)
    }

    /// A metric of each pod, whose target is the pod's `basis` or a percentage of it.
    fn average(
        &self,
        percent: Option<i32>,
        basis: impl Fn(&Pod) -> Result<i128, Missing>,
        sample: impl Fn(&Pod) -> Option<Sample>,
    ) -> Measured {
        let factor = i128::from(percent.unwrap_or(100));
        let mut shares = Vec::new();
        // Shares are a hundred times the values, so that a percentage needs no rounding.
        for pod in &self.pods {
            let sample = match sample(pod) {
                _ if pod::phase(pod) == "Pending" => Sample::Unready,
                Some(Sample::Measured(value)) => Sample::Measured(value * 100),
                other => other.unwrap_or(Sample::Missing),
            };
            let basis = basis(pod)?;
            shares.push(Share {
                sample,
                target: basis * factor,
                full: basis * factor.max(100),
            });
        }
        let (sum, pods) = Ratio::of(&shares, |_| None);
        if pods == 0 {
            return Err(failed("no ready pod of the target has been measured"));
        }
        if sum.target == 0 {
            return Err(failed("the pods request none of it"));
        }
        let current = MetricValueStatus {
            average_utilization: percent
                .map(|_| count(sum.value.saturating_mul(factor) / sum.target)),
            average_value: quantity(sum.value / 100 / pods),
            value: None,
        };
        Ok((
            ratio::replicas(&shares, self.target.replicas, self.tolerance),
            current,
        ))
    }

    /// One value for all pods together.
    fn total(&self, values: &Values, target: &MetricTarget) -> Measured {
        if values.is_empty() {
            return Err(failed("the adapter has no value"));
        }
        let value = values.values().copied().map(i128::from).sum();
        let (replicas, mut current) = (self.target.replicas, MetricValueStatus::default());
        let all = i128::from(replicas.max(1));
        let (target, pods) = if let Some(each) = &target.average_value {
            current.average_value = quantity(value / all);
            (millis(each) * all, all)
        } else {
            current.value = quantity(value);
            let ready: i128 = self
                .pods
                .iter()
                .map(|pod| i128::from(pod::is_ready(pod)))
                .sum();
            (target.value.as_ref().map_or(0, millis), ready.max(1))
        };
        let ratio = Ratio { value, target };
        let wanted = ratio.times(pods);
        // Pods that are not ready are no reason to have fewer under too much load.
        let stays = ratio.is_within(self.tolerance) || (value > target && wanted < replicas);
        Ok((
            if stays && replicas != 0 {
                replicas
            } else {
                wanted
            },
            current,
        ))
    }
}

/// What a pod requests as a whole, or else its containers and sidecars, or one of them.
fn request(pod: &Pod, resource: &str, only: Option<&str>) -> Result<i128, Missing> {
    if let (Some(spec), None) = (&pod.spec, only)
        && !pontoon_api::pod::requested(spec.resources.as_ref()).is_empty()
    {
        let request = pontoon_api::pod::requests(spec).remove(resource);
        let missing = || failed(format!("a pod has no resources.requests.{resource}"));
        return request.map(|it| it.millis().into()).ok_or_else(missing);
    }
    let containers = pod.spec.iter().flat_map(lasting_containers);
    containers
        .filter(|container| only.is_none_or(|name| name == container.name))
        .map(|container| {
            let request = container
                .resources
                .as_ref()
                .and_then(|it| it.requests.as_ref()?.get(resource));
            let missing = || {
                failed(format!(
                    "container {} has no resources.requests.{resource}",
                    container.name
                ))
            };
            request.map(millis).ok_or_else(missing)
        })
        .sum()
}

/// Whether the processor time in a report may be that of the pod's start.
fn is_starting(pod: &Pod, report: &Report, now: Timestamp) -> bool {
    let started = pod
        .status
        .as_ref()
        .and_then(|status| status.start_time.as_ref());
    let changed = pod::readiness_changed(pod);
    if changed.is_some_and(|time| clock::is_ahead(time.0, now)) {
        return !pod::is_ready(pod);
    }
    let [Some(started), Some(changed)] =
        [started, changed].map(|time| time.map(|time| time.0.as_second()))
    else {
        return true;
    };
    if now.as_second() < started + CPU_INITIALIZATION {
        !pod::is_ready(pod)
            || report.at.as_second() < changed + i64::from(report.window_millis / 1000)
    } else {
        !pod::is_ready(pod) && changed < started + INITIAL_READINESS
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_request_of_a_whole_pod_counts_unless_the_metric_names_a_container() {
        let asking = |cpu| json!({"requests": {"cpu": cpu}});
        let containers = json!([{"name": "a", "resources": asking("1")}, {"name": "b"}]);
        let pod = json!({"spec": {"resources": asking("3"), "containers": containers}});
        let pod = pontoon_api::decode::typed(&pod).unwrap();
        assert_eq!(request(&pod, "cpu", None).ok(), Some(3_000));
        assert_eq!(request(&pod, "cpu", Some("a")).ok(), Some(1_000));
        assert_eq!(request(&pod, "memory", None).ok(), None);
    }
}
