//! The kinds of the Gateway API.

use super::{CONTROLLER, certificates, failing, ports, with_backends};
use crate::{
    Subject,
    lookup::Lookup,
    object::{
        Condition, Gateway, GatewayClass, Route, TlsPolicy,
        gateway::{ParentStatus, VERSION},
    },
    verdict::Verdict,
    wording::{Evidence, State},
};
use pontoon_types::internal::suggest;

/// A Gateway or a ListenerSet.
pub(crate) fn verdict(look: &Lookup<'_>, it: &Gateway) -> Verdict {
    let verdict = if it.kind == "ListenerSet" {
        let (namespace, name) = it.spec.parent_ref.resolve(it);
        match look.get::<Gateway>(namespace, name) {
            Some(None) => Verdict::unhealthy(State::gateway_missing(namespace, name))
                .next(suggest!("pontoon get gateways -A")),
            Some(Some(gateway)) => with_listeners(served(look, gateway, it).see(gateway), it),
            None => with_listeners(Verdict::open(), it),
        }
    } else if it.status.listeners.is_empty() {
        Verdict::unhealthy(State::gateway_class_unclaimed(&it.spec.gateway_class_name))
            .next(suggest!("pontoon get gatewayclasses"))
    } else {
        with_listeners(served(look, it, it), it)
    };
    let sections = it.spec.listeners.iter().map(|listener| {
        let secrets = listener
            .tls
            .certificate_refs
            .iter()
            .map(|to| to.resolve(it));
        (
            Vec::from_iter(listener.hostname.as_deref()),
            secrets.collect(),
        )
    });
    certificates::check(look, verdict, sections)
}

pub(crate) fn tls_policy(policy: &TlsPolicy) -> Verdict {
    let verdict = match policy.status.ancestors.len() {
        0 => Verdict::unknown(State::PolicyUnused),
        gateways => Verdict::healthy(State::PolicyApplied { gateways }),
    };
    with_parents(verdict, &policy.status.ancestors)
}

pub(crate) fn route(look: &Lookup<'_>, route: &Route) -> Verdict {
    let parents = &route.status.parents;
    let conditions = parents.iter().flat_map(|it| &it.conditions);
    let accepted = conditions.filter(|it| it.r#type == "Accepted" && it.is_true());
    let mut verdict = match accepted.count() {
        0 => Verdict::unhealthy(State::RouteNotAccepted),
        parents => Verdict::healthy(State::RouteAccepted { parents }),
    };
    for reference in &route.spec.parent_refs {
        let (kind, plural) = match &*reference.kind {
            "" | "Gateway" => ("Gateway", "gateways"),
            "ListenerSet" => ("ListenerSet", "listenersets"),
            _ => continue,
        };
        let (namespace, name) = reference.resolve(route);
        let parent = Subject::new(kind, namespace, name);
        let Some(found) = look.object((VERSION, kind), namespace, name) else {
            continue;
        };
        verdict = match found.map(|it| it.head()) {
            None => failing(verdict, Evidence::ParentMissing { parent })
                .next(suggest!("pontoon get {} -A", plural)),
            Some(it) if it.holds("Programmed").is_none() => {
                failing(verdict.caused_by(it), Evidence::ParentNotServed { parent }).see(it)
            }
            Some(it) if parents.iter().all(|it| it.parent_ref.name != name) => {
                failing(verdict, Evidence::RouteKindNotServed { parent }).see(it)
            }
            Some(it) => verdict.see(it),
        };
    }
    let backends = route.spec.rules.iter().flat_map(|it| &it.backend_refs);
    let near = backends
        .filter(|it| it.resolve(route).0 == route.namespace && matches!(&*it.kind, "" | "Service"));
    let near = near.map(|it| &*it.name).collect();
    with_backends(look, with_parents(verdict, parents), &route.namespace, near)
}

/// `parent` is the Gateway, or one of its ListenerSets.
fn served(look: &Lookup<'_>, gateway: &Gateway, parent: &Gateway) -> Verdict {
    let addresses = Vec::from_iter(gateway.status.addresses.iter().map(|it| it.value.clone()));
    let class = look.get::<GatewayClass>("", &gateway.spec.gateway_class_name);
    let is_ours = matches!(class, Some(Some(it)) if it.spec.controller_name == CONTROLLER);
    let listeners = parent.spec.listeners.iter();
    let tcp = listeners.filter(|it| it.protocol != "UDP");
    match gateway.holds("Programmed").and(parent.holds("Programmed")) {
        None => Verdict::unhealthy(State::NotProgrammed),
        Some(_) if is_ours => ports::served(look, &addresses, tcp.map(|it| it.port).collect()),
        // Another controller's own service holds the ports of its Gateways.
        Some(_) => Verdict::unknown(State::Served { addresses }),
    }
}

fn with_listeners(verdict: Verdict, parent: &Gateway) -> Verdict {
    let own = problems(&parent.conditions).map(Evidence::routing_problem);
    let mut verdict = own.fold(verdict, failing);
    for it in &parent.status.listeners {
        verdict = verdict.because(Evidence::listener_routes(&it.name, it.attached_routes));
        for problem in problems(&it.conditions) {
            verdict = failing(verdict, Evidence::listener_problem(&it.name, problem));
        }
    }
    verdict
}

fn with_parents(verdict: Verdict, parents: &[ParentStatus]) -> Verdict {
    let all = parents.iter().flat_map(|it| problems(&it.conditions));
    all.map(Evidence::routing_problem).fold(verdict, failing)
}

fn problems(conditions: &[Condition]) -> impl Iterator<Item = &str> {
    conditions
        .iter()
        .filter(|it| it.is_true() == matches!(&*it.r#type, "Conflicted" | "PartiallyInvalid"))
        .map(Condition::explanation)
}
