//! Address pools that are in use, and whose active gateway is missing or has no hook.

use crate::{
    finding::Finding,
    lookup::Lookup,
    object::{ConfigMap, Kind as _, Node, Service, Text as _},
    verdict::Verdict,
    wording::State,
};
use pontoon_types::internal::public_address::{ACTIVE_GATEWAY, HOOK_FAILED, HookReason};
use pontoon_types::internal::suggest;
use pontoon_types::pool::{self, NAME, NAMESPACE};
use std::net::IpAddr;

/// Whoever may not read the pools and the nodes is not told.
pub(crate) fn finding(look: &Lookup<'_>, scope: &str) -> Option<Finding> {
    let look = look.separate();
    let mut used = Vec::new();
    for service in look.list(Service::NAME, scope, "")?.iter::<Service>() {
        if service.condition(pool::CONDITION).is_some() {
            used.extend(
                service
                    .addresses()
                    .filter_map(|it| it.ip.text().parse::<IpAddr>().ok()),
            );
        }
    }
    if used.is_empty() {
        return None;
    }
    let named = format!("metadata.namespace={NAMESPACE},metadata.name={NAME}");
    let source: &ConfigMap = look
        .list(ConfigMap::NAME, NAMESPACE, &named)?
        .named(NAMESPACE, NAME)?;
    let nodes = look.list(Node::NAME, "", "")?;
    let mut verdict = Verdict::open();
    for (name, pool) in pool::parse(&serde_json::json!(source.spec.data)).ok()? {
        let has_one_holder = pool
            .nodes
            .requirements
            .iter()
            .any(|it| it.key == ACTIVE_GATEWAY);
        if !has_one_holder || !used.iter().any(|it| pool.ranges.contains(*it)) {
            continue;
        }
        let holder = nodes.iter::<Node>().find(|node| {
            node.holds("Ready").is_some() && pool.nodes.matches(|key| node.label(key))
        });
        verdict = match holder {
            None => verdict.but(State::pool_without_node(name.as_str())),
            Some(node) if !has_hook(node) && nodes.iter::<Node>().any(has_hook) => {
                verdict.but(State::pool_without_hook(name.as_str()))
            }
            Some(_) => verdict,
        };
    }
    let labels = suggest!("pontoon get nodes --show-labels");
    Some(
        verdict
            .fault()?
            .next(labels)
            .next(source.verb("edit"))
            .about(source.subject()),
    )
}

fn has_hook(node: &Node) -> bool {
    let hook = node.condition(HOOK_FAILED);
    HookReason::of(hook.and_then(|it| it.reason.as_deref())) != HookReason::Absent
}
