//! Replicated volumes: whether one has a primary, and whether it can lose another node.

#[cfg(test)]
mod tests;

use crate::{
    Health,
    command::Command,
    finding::Level,
    limits::{DEGRADED_SECONDS, FAILOVER_SECONDS, NAMED_COUNT},
    lookup::Lookup,
    object::{
        Items as _, Kind as _, Node, PersistentVolume, PersistentVolumeClaim as Claim, Pod,
        Text as _,
    },
    replication::{asks_for_replicas, current, parse},
    verdict::Verdict,
    wording::{Evidence, State},
};
use jiff::Timestamp;
use pontoon_api::volume::{SELECTED_NODE, local};
use pontoon_replication::internal::{
    CLASS, NO_REPLICAS, NODE_REPLICATES, Nodes, SUMMARY, Summary, Wait,
};
use pontoon_types::internal::suggest;

/// What is known of the replicated volume of a bound PVC.
pub(super) struct Replicated {
    summary: Option<Summary>,
    /// When its present fault began.
    since: Option<Timestamp>,
    /// The node of its last primary.
    node: String,
}

impl Replicated {
    /// A tenant can write the PVC's summary, so it counts only where the volume cannot be read.
    pub(super) fn of(look: &Lookup<'_>, claim: &Claim) -> Option<Self> {
        let volume = look.get::<PersistentVolume>("", claim.spec.volume_name.text());
        let (head, node, is_of_class) = match volume {
            Some(volume) => {
                let it = volume?;
                (
                    &it.head,
                    it.label(local::NODE),
                    asks_for_replicas(it.spec.csi.as_ref()),
                )
            }
            None => (&claim.head, claim.annotation(SELECTED_NODE), false),
        };
        let summary = head.annotation(SUMMARY).and_then(parse);
        // After a refused conversion, pods use it as a local volume.
        if !is_of_class && summary.as_ref().is_none_or(|it| it.replicas.is_empty()) {
            return None;
        }
        let since = match &summary {
            Some(it) => it
                .degraded_since
                .and_then(|it| Timestamp::from_second(it).ok()),
            None => head.created,
        };
        let node = node.unwrap_or_default().to_owned();
        Some(Self {
            summary,
            since,
            node,
        })
    }

    /// Adds what keeps pods from the volume.
    pub(super) fn with_access(&self, look: &Lookup<'_>, verdict: Verdict) -> Verdict {
        let Some(summary) = &self.summary else {
            return self
                .interrupted(look, verdict, State::ReplicationNotBegun)
                .next(suggest!("pontoon cluster check"));
        };
        match (&summary.wait, &summary.primary) {
            (Some(wait), _) => {
                let (state, nodes) = awaited(wait);
                let verdict = match wait {
                    Wait::OlderDisk(_) => verdict.but(state).began(self.since),
                    // A primary serves on through a restore of the cluster.
                    Wait::Verification(_)
                        if !nodes.contains(&self.node) && !is_lost(look, &self.node) =>
                    {
                        verdict.raise(Level::AtRisk, state)
                    }
                    _ => self.interrupted(look, verdict, state),
                };
                let may_be_lost = verdict.is_unhealthy()
                    && match wait {
                        Wait::Lease(_) | Wait::Unfit(_) => false,
                        Wait::OlderDisk(_) => true,
                        Wait::Reports(_) | Wait::Verification(_) => {
                            nodes.iter().any(|it| is_lost(look, it))
                        }
                    };
                let has_error = |node| {
                    summary
                        .replicas
                        .get(node)
                        .is_some_and(|it| it.error.is_some())
                };
                let is_stuck =
                    may_be_lost || (verdict.is_unhealthy() && nodes.iter().all(has_error));
                with_nodes(look, verdict, &nodes)
                    .because(may_be_lost.then_some(Evidence::ReturnReplicas))
                    .because(force_candidate(look, summary).filter(|_| is_stuck))
            }
            (None, None) => {
                let verdict = self.interrupted(look, verdict, State::NoPrimary);
                with_nodes(look, verdict, current(summary))
            }
            (None, Some(primary)) if !is_lost(look, primary) => verdict.because(
                Evidence::replicas(primary, Vec::from_iter(current(summary).cloned())),
            ),
            (None, Some(primary)) if current(summary).all(|it| is_lost(look, it)) => {
                let verdict = verdict.but(State::last_replica_down(primary));
                with_nodes(look, verdict, current(summary))
                    .because(Evidence::ReturnReplicas)
                    .because(force_candidate(look, summary))
            }
            // Only the replicas know whether the primary is dead, or just its agent.
            (None, Some(primary)) => {
                let verdict = verdict.raise(Level::Notice, State::primary_node_down(primary));
                with_nodes(look, verdict, [primary])
            }
        }
    }

    /// Adds what is wrong with the replicas. None of it stops a pod.
    pub(super) fn with_redundancy(&self, look: &Lookup<'_>, mut verdict: Verdict) -> Verdict {
        let Some(summary) = &self.summary else {
            return verdict;
        };
        if let Some(scrub) = summary.scrub.filter(|it| it.mismatched_bytes > 0) {
            verdict = verdict
                .raise(
                    Level::AtRisk,
                    State::replicas_differ(scrub.mismatched_bytes),
                )
                .because(Evidence::ScrubDoesNotRepair);
        }
        let (count, copies) = (current(summary).count(), usize::from(summary.copies));
        if count < copies {
            let heals = summary
                .replicas
                .values()
                .any(|it| it.resync.is_some() && it.error.is_none());
            let level = match heals || look.is_recent(self.since, DEGRADED_SECONDS) {
                true => Level::Notice,
                false => Level::AtRisk,
            };
            if level == Level::AtRisk
                && let Some(node) = degrading_node(look, summary)
            {
                verdict = verdict.or_caused_by(node);
            }
            verdict = verdict
                .raise(level, State::replicas_missing(count, copies))
                .began(self.since);
        }
        let has_source = summary
            .primary
            .as_ref()
            .is_some_and(|it| !is_lost(look, it));
        for (node, replica) in &summary.replicas {
            verdict = verdict.because(match replica.resync.filter(|_| has_source) {
                Some(percent) => Some(Evidence::resync(node, percent)),
                None => replica
                    .is_inconsistent
                    .then(|| Evidence::replica_inconsistent(node)),
            });
            if let Some(error) = &replica.error {
                verdict = verdict
                    .raise(Level::Notice, State::replica_failing(node))
                    .because(Evidence::replica_error(node, error));
            }
            if replica.error.is_some() || (!replica.is_current && replica.resync.is_none()) {
                verdict = verdict.next(inspect(look, node));
            }
        }
        if summary.replicas.len() < copies {
            verdict = with_incapable_nodes(look, verdict.because(Evidence::ReplicaUnplaced));
        }
        verdict.because(summary.refusal.as_ref().map(Evidence::replication_refusal))
    }

    /// A failover passes through such states, and must page nobody.
    fn interrupted(&self, look: &Lookup<'_>, mut verdict: Verdict, state: State) -> Verdict {
        if !look.is_recent(self.since, FAILOVER_SECONDS) {
            return verdict.but(state).began(self.since);
        }
        if !verdict.is_unhealthy() {
            verdict.health = Health::Unknown;
        }
        verdict.raise(Level::Notice, state).began(self.since)
    }
}

/// Adds why a local volume did not get the replicas that were asked for.
pub(super) fn with_refusal(verdict: Verdict, claim: &Claim) -> Verdict {
    match claim.annotation(SUMMARY).and_then(|it| parse(it)?.refusal) {
        Some(why) => verdict
            .raise(Level::Notice, State::ConversionRefused)
            .because(Evidence::replication_refusal(why)),
        None => verdict,
    }
}

/// The verdict on a pod whose volume is getting a primary, and has no fault yet.
pub(super) fn awaiting_primary(look: &Lookup<'_>, pod: &Pod) -> Option<Verdict> {
    let (claim, own) = first_wait(look, pod)?;
    // A primary whose agent is down may stay, and then starts no pod.
    let level = match look.is_recent(own.since.or(pod.created), FAILOVER_SECONDS) {
        true => Level::Notice,
        false => Level::Failing,
    };
    let verdict = Verdict::at(level, State::pod_awaits_primary(&claim.name));
    Some(verdict.citing(claim, &own).caused_by(claim).see(claim))
}

/// The verdict on a pod whose machine has just failed, while its volume can fail over.
pub(crate) fn failing_over(look: &Lookup<'_>, pod: &Pod) -> Option<Verdict> {
    let node = look.get::<Node>("", pod.node())??;
    let unreachable = node.condition("Ready").filter(|it| it.status == "Unknown");
    let signs = unreachable.into_iter().chain(node.holds("Suspected"));
    let since = signs.filter_map(|it| it.since).min();
    // A primary outlives its agent.
    if !look.is_recent(since, FAILOVER_SECONDS)
        || node.holds("AgentSilent").is_some()
        || pod.controller().is_none()
    {
        return None;
    }
    let (claim, own) = first_wait(&look.separate(), pod).filter(|it| !it.1.is_unhealthy())?;
    let verdict = Verdict::at(Level::Notice, State::pod_awaits_primary(&claim.name)).began(since);
    Some(verdict.citing(claim, &own).caused_by(node).see(claim))
}

/// Adds what a replicated volume of the pod waits for.
pub(crate) fn with_wait(look: &Lookup<'_>, verdict: Verdict, pod: &Pod) -> Verdict {
    match first_wait(&look.separate(), pod) {
        Some((claim, own)) => verdict.citing(claim, &own).see(claim),
        None => verdict,
    }
}

/// Whether the pod's volume with this name is a replicated PVC.
pub(crate) fn mounts_replicated(look: &Lookup<'_>, pod: &Pod, volume: &str) -> bool {
    let look = look.separate();
    let source = pod.spec.volumes.items().find(|it| it.name == volume);
    source
        .and_then(|it| it.persistent_volume_claim.as_ref())
        .and_then(|it| look.get::<Claim>(&pod.namespace, &it.claim_name)?)
        .is_some_and(|claim| Replicated::of(&look, claim).is_some())
}

fn first_wait<'a>(look: &Lookup<'a>, pod: &Pod) -> Option<(&'a Claim, Verdict)> {
    super::names(pod).find_map(|name| {
        let claim = look.get::<Claim>(&pod.namespace, &name)??;
        claim.annotation(SUMMARY)?;
        let own = Replicated::of(look, claim)?.with_access(look, Verdict::open());
        own.level.is_some().then_some((claim, own))
    })
}

/// The verdict on an unbound PVC of the replicated class, if the cluster cannot replicate.
pub(super) fn lacking_nodes(look: &Lookup<'_>, claim: &Claim) -> Option<Verdict> {
    if claim.spec.storage_class_name.text() != CLASS {
        return None;
    }
    let nodes = look.list(Node::NAME, "", "")?.iter::<Node>();
    let capable = nodes.filter(|it| is_capable(it)).count();
    let verdict = Verdict::unhealthy(State::too_few_replica_nodes(capable));
    (capable < 2).then(|| with_incapable_nodes(look, verdict))
}

fn with_incapable_nodes(look: &Lookup<'_>, mut verdict: Verdict) -> Verdict {
    let nodes = look
        .list(Node::NAME, "", "")
        .into_iter()
        .flat_map(|it| it.iter::<Node>());
    for node in nodes.filter(|it| !is_capable(it)).take(NAMED_COUNT) {
        let reason = node.annotation(NO_REPLICAS).unwrap_or_default();
        verdict = verdict.because(Evidence::node_keeps_no_replicas(&node.name, reason));
    }
    verdict.next(suggest!("pontoon get nodes -L {}", NODE_REPLICATES))
}

fn awaited(wait: &Wait) -> (State, Nodes) {
    let names = |nodes: &Nodes| Vec::from_iter(nodes.iter().cloned());
    match wait {
        Wait::Verification(it) => (State::replicas_unverified(names(it)), it.clone()),
        Wait::Reports(it) => (State::awaits_replicas(names(it)), it.clone()),
        Wait::Lease(it) => (State::awaits_former_primary(it), Nodes::from([it.clone()])),
        Wait::OlderDisk(it) => (State::replicas_outdated(names(it)), it.clone()),
        Wait::Unfit(it) => (State::replicas_unfit(names(it)), it.clone()),
    }
}

fn force_candidate(look: &Lookup<'_>, summary: &Summary) -> Option<Evidence> {
    let usable =
        (summary.replicas.iter()).filter(|it| !it.1.is_inconsistent && !is_lost(look, it.0));
    let (node, _) = usable.max_by_key(|(_, it)| (it.error.is_none(), it.is_current))?;
    Some(Evidence::force_candidate(node))
}

/// Points at the nodes that the volume waits for.
fn with_nodes<'a>(
    look: &Lookup<'_>,
    mut verdict: Verdict,
    names: impl IntoIterator<Item = &'a String>,
) -> Verdict {
    for name in names {
        if let Some(Some(node)) = look.get::<Node>("", name)
            && let Some(fault) = node.health().faults().first()
        {
            verdict = verdict.because(Evidence::node_fault(fault.on(node)));
            if verdict.level == Some(Level::Failing) && node.health().is_down() {
                verdict = verdict.caused_by(node);
            }
        }
        verdict = verdict.next(inspect(look, name));
    }
    verdict
}

/// A node that is down, if such nodes explain all missing replicas. Its alert covers the volume.
fn degrading_node<'a>(look: &Lookup<'a>, summary: &Summary) -> Option<&'a Node> {
    let behind = summary.replicas.iter().filter(|it| !it.1.is_current);
    let nodes = behind.filter_map(|it| look.get::<Node>("", it.0)?);
    let down = Vec::from_iter(nodes.filter(|it| it.health().is_down()));
    let explains = current(summary).count() + down.len() >= usize::from(summary.copies);
    down.first().copied().filter(|_| explains)
}

fn inspect(look: &Lookup<'_>, node: &str) -> Option<Command> {
    Some(match look.get::<Node>("", node)? {
        Some(node) => node.verb("why"),
        None => suggest!("pontoon get nodes"),
    })
}

/// Whether a node is known to be down or deleted.
fn is_lost(look: &Lookup<'_>, node: &str) -> bool {
    look.get::<Node>("", node)
        .is_some_and(|it| it.is_none_or(|it| it.health().is_down()))
}

fn is_capable(node: &Node) -> bool {
    node.label(NODE_REPLICATES) == Some("true")
}
