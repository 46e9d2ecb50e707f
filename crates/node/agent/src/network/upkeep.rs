//! Has the data plane keep the machine as it was set up, and reports the outcome: repairs as events
//! of the node, and all else as its conditions.

use crate::context::Context;
use crate::observed::Observation;
use crate::pods::Pods;
use crate::services::Listening;
use crate::view::Stage;
use pontoon_network::limits::{KEEP_PERIOD, TEND_PERIOD};
use pontoon_network::upkeep::Upkeep;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::task::JoinSet;

const NETWORK_UNAVAILABLE: &str = "NetworkUnavailable";

/// Starts the loops. What is known already is in the node's first message.
pub(crate) fn start(context: &Arc<Context>, pods: &Arc<Pods>, tasks: &mut JoinSet<()>) {
    observe(context);
    let repaired = Arc::new(Notify::new());
    tasks.spawn(tend(Arc::clone(context), Arc::clone(&repaired)));
    tasks.spawn(keep(Arc::clone(context), Arc::clone(pods), repaired));
    if let Some(listening) = context.names.listening() {
        tasks.spawn(follow_name_server(Arc::clone(context), listening));
    }
}

/// Brings the conditions about the node's network up to date. Returns whether its pods have the
/// range that the cluster routes to it.
pub(crate) fn observe(context: &Context) -> bool {
    let faults = context.dataplane.faults();
    // Without a network, nothing says that the rest is as it should be.
    if let Some(faults) = &faults
        && (faults.unavailable.is_none() || faults.drifted.is_some())
    {
        let seen = match &faults.drifted {
            Some(message) => wrong("NotRepaired", message.clone()),
            None => well(
                "AsSetUp",
                "rules, routes, links and sysctls are as the agent set them",
            ),
        };
        context.observe("MachineDrifted", seen);
    }
    if let Some(urls) = &context.options.local_ingresses
        && let Some(outcome) = faults.as_ref().and_then(|it| it.local_ports.as_ref())
    {
        context.observe("LocalPortsUnavailable", local_ports(urls, outcome));
    }
    let other_range = other_range(context);
    let has_range = other_range.is_none();
    let seen = match (other_range, faults.map(|it| it.unavailable)) {
        (Some(message), _) => wrong("PodRangeChanged", message),
        (None, Some(Some(message))) => wrong("NoPodNetwork", message),
        (None, Some(None)) if context.dataplane.announcement().is_some() => well(
            "Encrypted",
            "the node can give pods their network, and encrypts with WireGuard",
        ),
        (None, Some(None)) => well("NetworkReady", "the node can give pods their network"),
        (None, None) => return true,
    };
    let unready = seen.holds;
    context.observe(NETWORK_UNAVAILABLE, Observation { unready, ..seen });
    has_range
}

/// `why` repeats the message for an Ingress, whose status names no port.
fn local_ports(urls: &str, outcome: &Result<(), String>) -> Observation {
    let ingresses = format!("Without root, Ingresses answer at {urls}.");
    let next = "Next: free that port, or choose another.";
    match outcome {
        Ok(()) => well("Open", &ingresses),
        Err(why) => wrong("CannotListen", format!("{why} {ingresses} {next}")),
    }
}

fn other_range(context: &Context) -> Option<String> {
    let used = context.dataplane.pod_range()?;
    let given = context.settings.read().as_ref()?.pod_cidr.parse().ok()?;
    (used != given).then(|| {
        format!(
            "The cluster gives this node the pod range {given}, and its pods have {used}. The agent starts again with the new range, once it can write to its data directory."
        )
    })
}

async fn keep(context: Arc<Context>, pods: Arc<Pods>, repaired: Arc<Notify>) {
    while let Some(upkeep) = context.dataplane.keep().await {
        observe(&context);
        if !upkeep.repaired.is_empty() {
            repaired.notify_one();
            follow_up(&context, &pods, upkeep).await;
        }
        tokio::time::sleep(KEEP_PERIOD).await;
    }
}

async fn follow_up(context: &Context, pods: &Pods, upkeep: Upkeep) {
    for message in upkeep.repaired {
        context.reporter.node_warning("Repaired", message);
    }
    for driver in [Stage::Live, Stage::Ending]
        .map(|it| pods.drivers(it))
        .concat()
    {
        let uid = &driver.view.pod.uid;
        if upkeep.lost.iter().any(|lost| lost.as_str() == uid) {
            pods.replace_sandbox(&driver).await;
        } else if upkeep.relinked.iter().any(|it| it.as_str() == uid) {
            driver.configure_link().await;
        }
    }
}

/// Tries the ways to other nodes now and then, and when routes were changed or repaired. That can
/// take seconds, so no repair waits for it.
async fn tend(context: Arc<Context>, repaired: Arc<Notify>) {
    loop {
        tokio::select! {
            () = tokio::time::sleep(TEND_PERIOD) => {}
            () = context.nodes.connected() => {}
            () = repaired.notified() => {}
        }
        context.dataplane.tend().await;
    }
}

async fn follow_name_server(context: Arc<Context>, mut listening: Listening) {
    loop {
        let seen = listening.borrow_and_update().clone().map(|it| match it {
            Ok(()) => well("Listening", "the node's name server listens"),
            Err(message) => wrong("CannotListen", message),
        });
        for message in context.names.repairs() {
            context.reporter.node_warning("Repaired", message);
        }
        if let Some(seen) = seen {
            context.observe("DNSUnavailable", seen);
        }
        if listening.changed().await.is_err() {
            return;
        }
    }
}

fn well(reason: &'static str, message: &str) -> Observation {
    Observation {
        holds: false,
        ..wrong(reason, message.to_owned())
    }
}

fn wrong(reason: &'static str, message: String) -> Observation {
    Observation {
        holds: true,
        unready: false,
        reason,
        message,
    }
}
