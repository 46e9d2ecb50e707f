//! Which pods a Job creates and deletes.

use super::attempt::{Attempt, DISMISSED, FAILURES, IGNORED, INDEX, waits_for_end};
use super::{KIND, Run, TRACKING};
use crate::clock;
use crate::controller::{Intent, PlanError};
use crate::limits::{JOB_BACKOFF_FIRST_SECONDS, JOB_BACKOFF_LONGEST_SECONDS, POD_STEM_BYTES};
use crate::pod;
use crate::workload::{self, Step, count};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{EnvVar, EnvVarSource, ObjectFieldSelector, Pod};
use pontoon_api::batch;
use pontoon_api::pod::all_containers_mut;
use pontoon_types::internal::conditions::time;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

impl Run<'_> {
    /// Brings the active pods to the number that is wanted. Gives how many it creates.
    pub(super) fn staff(&self, step: &mut Step<'_>) -> Result<i32, PlanError> {
        if self
            .verdict
            .as_ref()
            .is_some_and(|verdict| !verdict.is_success)
        {
            self.active()
                .for_each(|pod| step.delete(&pod.member.object));
            return Ok(0);
        }
        let wanted = self.wanted();
        if self.dismiss_surplus(step, wanted) {
            return Ok(0);
        }
        let ending = self
            .pods
            .iter()
            .filter(|pod| pod.is_terminating && waits_for_end(self.spec));
        let busy: Vec<&Attempt> = self.active().chain(ending).collect();
        let missing = wanted.saturating_sub(busy.len()).min(step.allowance);
        if missing == 0 || self.backs_off(step) {
            return Ok(0);
        }
        let mut pod = workload::pod_of(&KIND.owner(step.object), &self.spec.template);
        pod.metadata
            .finalizers
            .get_or_insert_default()
            .push(TRACKING.into());
        let pods = if batch::is_indexed(self.spec) {
            self.for_open_indexes(step, &pod, &busy, missing)
        } else {
            vec![pod; missing]
        };
        pods.iter().try_for_each(|pod| step.create(pod))?;
        Ok(count(pods))
    }

    fn wanted(&self) -> usize {
        let succeeded = self.status.succeeded.unwrap_or(0);
        let left = match self.spec.completions {
            _ if self.verdict.is_some() || self.spec.suspend == Some(true) => 0,
            Some(completions) => completions - succeeded,
            // The pods share a queue of work, and the first success says that it is empty.
            None if succeeded > 0 => return self.active().count(),
            None => i32::MAX,
        };
        usize::try_from(left.min(self.spec.parallelism.unwrap_or(1))).unwrap_or(0)
    }

    /// Deletes the pods beyond `wanted` and those whose index needs none. Those that have come
    /// furthest stay. True if there are any.
    fn dismiss_surplus(&self, step: &mut Step<'_>, wanted: usize) -> bool {
        let mut pods: Vec<&Attempt> = self.active().collect();
        pods.sort_by_cached_key(|attempt| {
            let pod = &attempt.member.pod;
            let progress = (
                pod::is_ready(pod),
                pod::phase(pod) == "Running",
                pod::node(pod).is_some(),
            );
            (Reverse(progress), pod.metadata.creation_timestamp.clone())
        });
        let (mut kept, mut indexes) = (0, BTreeSet::new());
        for pod in &pods {
            let base = &pod.member.object;
            let has_work = !batch::is_indexed(self.spec)
                || pod
                    .index
                    .is_some_and(|index| self.is_open(index) && indexes.insert(index));
            if has_work && kept < wanted {
                kept += 1;
            } else if step.has_room_for(base) {
                let condition = json!({"type": DISMISSED, "status": "True", "lastTransitionTime": time(step.now)});
                step.plan.writes.push(Intent::evict(base, condition));
                step.tell(
                    "SuccessfulDelete",
                    format!("Deleted pod: {}", base.key.name),
                );
            }
        }
        kept < pods.len()
    }

    /// Whether the failures since the last success ask the whole Job to wait.
    fn backs_off(&self, step: &mut Step<'_>) -> bool {
        let now = step.now;
        // An end in the future would hide all that follow it.
        let ends = |phase: &'static str| {
            let all = self.pods.iter().filter_map(move |pod| pod.ended(phase));
            all.filter(move |end| !clock::is_ahead(*end, now))
        };
        let success = ends("Succeeded").max();
        let failures = ends("Failed").filter(|end| Some(*end) > success);
        self.spec.backoff_limit_per_index.is_none()
            && !may_retry(step, count(failures.clone()), failures.max())
    }

    /// Pods for the lowest indexes that need one and do not back off.
    fn for_open_indexes(
        &self,
        step: &mut Step<'_>,
        template: &Pod,
        busy: &[&Attempt],
        most: usize,
    ) -> Vec<Pod> {
        let busy: BTreeSet<i32> = busy.iter().filter_map(|pod| pod.index).collect();
        let counts_per_index = self.spec.backoff_limit_per_index.is_some();
        let mut past: BTreeMap<_, ((i32, i32), Option<Timestamp>)> = BTreeMap::new();
        for pod in self.pods.iter().filter(|_| counts_per_index) {
            let latest = past.entry(pod.index).or_default();
            *latest = (pod.failures(), pod.ended("Failed")).max(*latest);
        }
        let next = |index: &i32| Some(self.completed.next_absent(index.checked_add(1)?));
        let indexes = std::iter::successors(next(&-1), next)
            .take_while(|index| Some(*index) < self.spec.completions)
            .filter(|index| self.is_open(*index) && !busy.contains(index));
        let pods = indexes.filter_map(|index| {
            let ((counted, ignored), end) = past.get(&Some(index)).copied().unwrap_or_default();
            may_retry(step, counted.saturating_add(ignored), end).then(|| {
                let mut pod = with_index(template.clone(), &step.object.key.name, index);
                let annotations = pod.metadata.annotations.get_or_insert_default();
                annotations
                    .extend(counts_per_index.then(|| (FAILURES.into(), counted.to_string())));
                annotations.extend((ignored > 0).then(|| (IGNORED.into(), ignored.to_string())));
                pod
            })
        });
        pods.take(most).collect()
    }
}

/// Whether the wait after the last of so many failures is over. It doubles with each.
fn may_retry(step: &mut Step<'_>, failures: i32, last: Option<Timestamp>) -> bool {
    let seconds =
        (JOB_BACKOFF_FIRST_SECONDS << (failures - 1).clamp(0, 16)).min(JOB_BACKOFF_LONGEST_SECONDS);
    last.is_none_or(|last| {
        clock::is_ahead(last, step.now) || step.plan.has_waited(last, seconds, step.now)
    })
}

fn with_index(mut pod: Pod, job: &str, index: i32) -> Pod {
    let end = format!("-{index}-");
    let stem = &job[..job.floor_char_boundary(POD_STEM_BYTES - end.len())];
    pod.metadata.generate_name = Some(format!("{stem}{end}"));
    for map in [&mut pod.metadata.labels, &mut pod.metadata.annotations] {
        map.get_or_insert_default()
            .insert(INDEX.into(), index.to_string());
    }
    let label = ObjectFieldSelector {
        api_version: None,
        field_path: format!("metadata.labels['{INDEX}']"),
    };
    let variable = EnvVar {
        name: "JOB_COMPLETION_INDEX".into(),
        value: None,
        value_from: Some(EnvVarSource {
            field_ref: Some(label),
            ..EnvVarSource::default()
        }),
    };
    let spec = pod.spec.get_or_insert_default();
    spec.hostname = Some(format!("{job}-{index}"));
    for container in all_containers_mut(spec) {
        let variables = container.env.get_or_insert_default();
        if variables.iter().all(|own| own.name != variable.name) {
            variables.push(variable.clone());
        }
    }
    pod
}
