//! Which routes attach to which listeners.

use super::conditions::{Fault, condition};
use super::rules::Rules;
use super::spec::{GROUP, Namespaces, Reference, RouteSpec};
use super::{Gateway, Gateways};
use crate::compile::Compiler;
use crate::sites::SiteAddress;
use crate::store::Object;
use crate::{CONTROLLER, Kind, Name, Tls};
use serde::de::IgnoredAny;
use serde_json::json;
use std::collections::BTreeSet;

impl Gateways {
    /// Attaches all routes of a kind.
    pub(crate) fn attach(&mut self, compiler: &mut Compiler<'_>, kind: Kind) {
        for route in compiler.reader.all::<RouteSpec>(kind) {
            self.attach_one(compiler, &Name::of(kind, &route.metadata), &route);
        }
    }

    fn attach_one(&mut self, compiler: &mut Compiler<'_>, name: &Name, route: &Object<RouteSpec>) {
        let Object { metadata, spec } = route;
        let (mut rules, mut parents) = (None, Vec::new());
        for parent in spec
            .parent_refs
            .iter()
            .filter(|parent| parent.is(GROUP, Kind::Gateway))
        {
            let namespace = parent.namespace.as_ref().unwrap_or(&name.namespace).clone();
            let Some(gateway) = self.all.get_mut(&Name {
                namespace,
                kind: Kind::Gateway,
                name: parent.name.clone(),
            }) else {
                continue;
            };
            let rules = rules.get_or_insert_with(|| Rules::of(compiler, &self.grants, name, spec));
            let (refused, partly) = match gateway.take(compiler, parent, spec, rules) {
                Ok(lost) => (None, rules.dropped.clone().or(lost)),
                Err(fault) => (Some(fault), None),
            };
            let mut conditions = vec![
                condition("Accepted", refused.as_ref(), metadata),
                condition("ResolvedRefs", rules.unresolved.as_ref(), metadata),
            ];
            conditions.extend(
                partly
                    .iter()
                    .map(|fault| fault.asserted("PartiallyInvalid", metadata)),
            );
            for fault in [refused, rules.unresolved.clone(), partly]
                .into_iter()
                .flatten()
            {
                compiler.complain(name, fault.message);
            }
            parents.push(json!({"parentRef": parent, "controllerName": CONTROLLER, "conditions": conditions}));
        }
        if !parents.is_empty() {
            compiler.report(name).status = json!({"parents": parents});
        }
    }
}

impl Gateway {
    /// Attaches a route to the listeners that fit. `Ok` may tell of a part that is not served.
    fn take(
        &mut self,
        compiler: &mut Compiler<'_>,
        parent: &Reference,
        route: &RouteSpec,
        rules: &Rules<'_>,
    ) -> Result<Option<Fault>, Fault> {
        let none = |reason, what: &str| {
            Err(Fault::new(
                reason,
                format!("{} has no listener {what}", self.name),
            ))
        };
        let Name {
            kind, namespace, ..
        } = rules.route;
        let mut listeners: Vec<_> = self
            .object
            .spec
            .listeners
            .iter()
            .zip(&mut self.listeners)
            .collect();
        listeners.retain(|(spec, _)| {
            parent
                .section_name
                .as_ref()
                .is_none_or(|name| *name == spec.name)
                && parent.port.is_none_or(|port| port == spec.port)
        });
        if listeners.is_empty() {
            return none("NoMatchingParent", "with this sectionName and port");
        }
        listeners.retain(|(spec, listener)| {
            listener.kinds.contains(kind)
                && admits(
                    compiler,
                    &spec.allowed_routes.namespaces,
                    &self.name,
                    namespace,
                )
        });
        if listeners.is_empty() {
            return none(
                "NotAllowedByListeners",
                &format!("whose allowedRoutes admit {kind:?}s of namespace {namespace}"),
            );
        }
        listeners.retain(|(spec, _)| !common_hosts(&spec.hostname, &route.hostnames).is_empty());
        if listeners.is_empty() {
            return none(
                "NoMatchingListenerHostname",
                "for the hostnames of the route",
            );
        }
        if let Some(fault) = rules.dropped.as_ref().filter(|_| rules.ranked.is_empty()) {
            return Err(fault.clone());
        }
        let mut lost = None;
        for (spec, listener) in listeners {
            if listener.routes.insert(rules.route.clone())
                && let Some(place) = &listener.place
            {
                for host in common_hosts(&spec.hostname, &route.hostnames) {
                    lost = lost.or(serve(compiler, &self.name, place, host, rules).err());
                }
            }
        }
        Ok(lost.map(|problem| Fault::new("UnsupportedValue", format!("Dropped Rules: {problem}"))))
    }
}

fn serve(
    compiler: &mut Compiler<'_>,
    gateway: &Name,
    place: &SiteAddress,
    host: &str,
    rules: &Rules<'_>,
) -> Result<(), String> {
    let own = place.with_host(host);
    if rules.route.kind == Kind::TLSRoute {
        let backends = rules
            .ranked
            .iter()
            .flat_map(|(_, rule)| rule.backends.clone());
        return compiler
            .sites
            .open(&own, Tls::Pass(backends.collect()), rules.route);
    }
    if own != *place
        && let Some(other) = compiler
            .sites
            .opener(&own)
            .filter(|other| *other != gateway)
    {
        return Err(own.taken_by(other));
    }
    rules
        .ranked
        .iter()
        .try_for_each(|(rank, rule)| compiler.sites.add(place, host, *rank, rule))
}

fn admits(
    compiler: &mut Compiler<'_>,
    allowed: &Namespaces,
    gateway: &Name,
    namespace: &str,
) -> bool {
    match (&*allowed.from, &allowed.selector) {
        ("All", _) => true,
        ("" | "Same", _) => gateway.namespace == namespace,
        ("Selector", Some(selector)) => {
            let found = compiler
                .reader
                .one::<Object<IgnoredAny>>(Kind::Namespace, "", namespace);
            found.is_some_and(|found| selector.selects(&found.metadata.labels))
        }
        _ => false,
    }
}

/// The patterns for the names that both a listener and a route accept.
fn common_hosts<'a>(listener: &'a str, route: &'a [String]) -> BTreeSet<&'a str> {
    if route.is_empty() {
        return [listener].into();
    }
    let covers = |wide: &str, narrow: &str| {
        wide.is_empty()
            || wide == narrow
            || wide
                .strip_prefix('*')
                .is_some_and(|suffix| narrow.ends_with(suffix))
    };
    let narrower = |host: &'a String| {
        if covers(listener, host) {
            Some(host.as_str())
        } else {
            covers(host, listener).then_some(listener)
        }
    };
    route.iter().filter_map(narrower).collect()
}
