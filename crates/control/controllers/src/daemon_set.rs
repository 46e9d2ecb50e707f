//! DaemonSets: one pod on each node that suits the template.
//!
//! Follows Kubernetes' controller. A pod is tied to its node by affinity, and the scheduler places
//! it. Unless the set asks for a surge, a node gets a new pod only when its old one is gone.

mod nodes;

use crate::controller::{Context, Controller, Plan, PlanError};
use crate::deployment::resolve;
use crate::ownership::{OwnerKind, claim, selector};
use crate::pod;
use crate::revisions::{self, History};
use crate::workload::{self, Member, Step, count, nonzero};
use k8s_openapi::api::apps::v1::{ControllerRevision, DaemonSet, DaemonSetSpec, DaemonSetStatus};
use k8s_openapi::api::core::v1::{Node, Pod};
use nodes::Post;
use pontoon_api::Resource as _;
use pontoon_scheduler::suitability::Suitability;
use pontoon_state::{Change, Key, View};

pub(crate) const KIND: OwnerKind = OwnerKind {
    api_version: "apps/v1",
    kind: "DaemonSet",
    resource: DaemonSet::RESOURCE,
};

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct DaemonSetController;

impl Controller for DaemonSetController {
    fn name(&self) -> &'static str {
        "daemonset-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        KIND.wakes(
            &[Pod::RESOURCE, ControllerRevision::RESOURCE],
            change,
            view,
            wake,
        );
        if nodes::matters(change, view) {
            KIND.keys(view).into_iter().for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        KIND.keys(view)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        workload::plan(view, key, context, decide)
    }

    fn refused(&self, view: &View, key: &Key, context: &Context<'_>, message: &str) -> Plan {
        workload::refused(view, key, context, message, decide)
    }
}

struct Set<'a> {
    spec: &'a DaemonSetSpec,
    /// The pod for any node.
    pod: Pod,
    hash: &'a str,
    /// Nodes that may have an old and a new pod at once.
    surge: i32,
    /// Nodes that may be without an available pod. Both are zero with OnDelete.
    unavailable: i32,
}

fn decide(step: &mut Step<'_>) -> Result<(), PlanError> {
    let DaemonSet {
        metadata,
        spec: Some(spec),
        status,
    } = step.object.decode()?
    else {
        return Ok(());
    };
    let (owner, selector) = (KIND.owner(step.object), selector(&spec.selector)?);
    let claimed = claim(step.view, &owner, &selector, Pod::RESOURCE, |_| true)?;
    if !claimed.writes.is_empty() {
        step.plan.writes = claimed.writes;
        return Ok(());
    }
    let Some(history) = History::of(step, &owner, &metadata, &selector, &spec.template)? else {
        return Ok(());
    };
    let hash = history.newest.hash();
    let mut pod = workload::pod_of(&owner, &spec.template);
    let labels = pod.metadata.labels.get_or_insert_default();
    labels.insert(revisions::LABEL.to_owned(), hash.to_owned());
    if let Some(generation) = metadata
        .annotations
        .unwrap_or_default()
        .remove("deprecated.daemonset.template.generation")
    {
        labels
            .entry("pod-template-generation".to_owned())
            .or_insert(generation);
    }
    nodes::tolerate_troubles(pod.spec.get_or_insert_default());
    let mut posts = nodes::posts(step.view, &pod, &claimed.owned)?;
    let (surge, unavailable) = bounds(&spec, count(posts.iter().filter(|post| post.is_wanted())));
    let set = Set {
        spec: &spec,
        pod,
        hash,
        surge,
        unavailable,
    };
    if !step.object.meta.deleting {
        for post in &mut posts {
            set.staff(step, post)?;
        }
        if step.plan.writes.is_empty() {
            set.roll(step, &mut posts)?;
        }
        history.trim(step, spec.revision_history_limit, |revision| {
            posts
                .iter()
                .flat_map(|post| &post.pods)
                .any(|pod| pod.label(revisions::LABEL) == revision.hash())
        });
    }
    let before = status.unwrap_or_default();
    let status = set.status(step, &posts, &before);
    step.write_status(&status, &before)
}

/// `maxSurge` and `maxUnavailable` as numbers of nodes.
fn bounds(spec: &DaemonSetSpec, nodes: i32) -> (i32, i32) {
    let strategy = spec
        .update_strategy
        .as_ref()
        .filter(|strategy| strategy.type_.as_deref() != Some("OnDelete"));
    strategy
        .and_then(|strategy| strategy.rolling_update.as_ref())
        .map_or((0, 0), |rolling| {
            [&rolling.max_surge, &rolling.max_unavailable]
                .map(|bound| resolve(bound.as_ref(), nodes, true))
                .into()
        })
}

impl Set<'_> {
    fn is_new(&self, pod: &Member) -> bool {
        pod.label(revisions::LABEL) == self.hash
    }

    fn is_available(&self, step: &Step<'_>, pod: &Member) -> bool {
        pod.is_available(self.spec.min_ready_seconds, step.now)
    }

    fn create(&self, step: &mut Step<'_>, post: &mut Post) -> Result<(), PlanError> {
        if step.allowance > 0 {
            post.gets_pod = true;
            step.create(&nodes::tied(&self.pod, &post.node))?;
        }
        Ok(())
    }

    /// Gives a node its pod, and deletes the pods that it should not have.
    fn staff(&self, step: &mut Step<'_>, post: &mut Post) -> Result<(), PlanError> {
        if post.suitability == Suitability::Unsuited {
            post.pods
                .iter()
                .for_each(|member| step.delete(&member.object));
            return Ok(());
        }
        if post.is_wanted() && post.pods.is_empty() {
            return self.create(step, post);
        }
        let first = |is_new: bool| post.active().find(|member| self.is_new(member) == is_new);
        let kept = match (first(false), first(true)) {
            (Some(old), Some(new)) if self.surge > 0 => {
                let is_needed = pod::is_ready(&old.pod) && !self.is_available(step, new);
                [Some(new), is_needed.then_some(old)]
            }
            _ => [post.active().next(), None],
        };
        for member in &post.pods {
            if pod::is_terminal(&member.pod) {
                step.replace(member, "FailedDaemonPod");
            } else if !kept
                .iter()
                .flatten()
                .any(|kept| kept.object.key == member.object.key)
            {
                step.delete(&member.object);
            }
        }
        Ok(())
    }

    /// Updates as many nodes as the bounds allow, and all whose old pod is unavailable anyway.
    fn roll(&self, step: &mut Step<'_>, posts: &mut [Post]) -> Result<(), PlanError> {
        let bound = self.surge.max(self.unavailable);
        if bound == 0 {
            return Ok(());
        }
        let is_busy = |post: &&Post| {
            if self.surge > 0 {
                post.active()
                    .any(|member| self.is_new(member) && !self.is_available(step, member))
            } else {
                !post.active().any(|member| self.is_available(step, member))
            }
        };
        let mut spare = bound - count(posts.iter().filter(|post| post.is_wanted()).filter(is_busy));
        for post in posts.iter_mut().filter(|post| post.is_wanted()) {
            let [old] = &post.pods[..] else { continue };
            let is_available = self.is_available(step, old);
            if self.is_new(old) || !pod::is_active(&old.pod) || (is_available && spare <= 0) {
                continue;
            }
            spare -= i32::from(is_available);
            if self.surge > 0 {
                self.create(step, post)?;
            } else {
                step.delete(&old.object);
            }
        }
        Ok(())
    }

    fn status(
        &self,
        step: &mut Step<'_>,
        posts: &[Post],
        before: &DaemonSetStatus,
    ) -> DaemonSetStatus {
        for member in posts.iter().flat_map(|post| &post.pods) {
            member.await_availability(&mut step.plan, self.spec.min_ready_seconds, step.now);
        }
        let wanted = || posts.iter().filter(|post| post.is_wanted());
        // The oldest pod that stays speaks for its node.
        let pods = || wanted().filter_map(|post| post.active().next().or(post.pods.first()));
        let created = count(wanted().filter(|post| post.gets_pod && post.pods.is_empty()));
        let available = count(pods().filter(|member| self.is_available(step, member)));
        DaemonSetStatus {
            observed_generation: Some(step.object.meta.generation),
            desired_number_scheduled: count(wanted()),
            current_number_scheduled: count(pods()) + created,
            updated_number_scheduled: nonzero(
                count(pods().filter(|member| self.is_new(member))) + created,
            ),
            number_misscheduled: count(
                posts
                    .iter()
                    .filter(|post| !post.is_wanted() && !post.pods.is_empty())
                    .filter(|post| step.view.of::<Node>().find("", &post.node).is_some()),
            ),
            number_ready: count(pods().filter(|member| member.is_available(None, step.now))),
            number_available: nonzero(available),
            number_unavailable: nonzero(count(wanted()) - available),
            ..before.clone()
        }
    }
}
