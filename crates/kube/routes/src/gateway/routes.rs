//! Which routes attach to which listeners.

use super::conditions::{Fault, condition};
use super::listeners::Listener;
use super::parents::Parent;
use super::rules::Rules;
use super::spec::{ClassSpec, ListenerSpec, Namespaces, Reference, RouteSpec};
use super::{Gateways, OpenParent};
use crate::compile::Compiler;
use crate::entry::Rule;
use crate::guards::CLOSED;
use crate::object::{Kind, Name};
use crate::sites::{MeantAddress, Rank, RefusedPaths, SiteAddress, SiteError};
use crate::store::{Object, Reader};
use crate::tenancy::Author;
use crate::{CONTROLLER, Tls};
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
        let mut missing: Option<String> = None;
        let mut accepted = Vec::new();
        for parent in &spec.parent_refs {
            let Some(open) = parent.parent_of(name).and_then(|it| self.all.get_mut(&it)) else {
                missing = missing.or_else(|| missing_parent(&mut compiler.reader, name, parent));
                continue;
            };
            let rules = rules.get_or_insert_with(|| {
                Rules::of(compiler, &self.grants, &self.policies, name, spec)
            });
            for service in &rules.services {
                let users = self.users.entry(service.clone()).or_default();
                users.insert(open.parent.gateway_name());
            }
            let (refused, partly) = match open.take(compiler, parent, spec, rules) {
                Ok(lost) => {
                    accepted.push(parent);
                    (None, rules.dropped.clone().or(lost))
                }
                Err(mut fault) => {
                    let address = open.meant_address();
                    if close_refused(compiler, address, open.hosts_meant(parent, spec), rules) {
                        fault.message += CLOSED;
                    }
                    (Some(fault), None)
                }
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
        if let Some(rules) = rules
            .as_ref()
            .filter(|it| it.guarded_paths(false).is_some())
        {
            self.close_left_out(compiler, &accepted, spec, rules);
        }
        if let Some(parent) = missing {
            let rules = rules
                .unwrap_or_else(|| Rules::of(compiler, &self.grants, &self.policies, name, spec));
            if close_refused(
                compiler,
                MeantAddress::Unknown,
                common_hosts("", &spec.hostnames),
                &rules,
            ) {
                compiler.complain(name, format!("{parent} is missing{CLOSED}"));
            }
        }
    }

    /// Closes the hosts of an accepted route that none of its listeners takes.
    fn close_left_out(
        &self,
        compiler: &mut Compiler<'_>,
        accepted: &[&Reference],
        route: &RouteSpec,
        rules: &Rules<'_>,
    ) {
        let (mut meant, mut taken) = (BTreeSet::new(), BTreeSet::new());
        for parent in accepted {
            let Some(open) = parent
                .parent_of(rules.route)
                .and_then(|it| self.all.get(&it))
            else {
                continue;
            };
            let address = open.meant_address();
            meant.extend(
                open.hosts_meant(parent, route)
                    .into_iter()
                    .map(|host| (address, host)),
            );
            let listeners = open.parent.listeners().iter().zip(&open.listeners);
            for (spec, listener) in listeners.filter(|it| it.1.routes.contains(rules.route)) {
                let (by, place) = (
                    open.parent.author(rules.route, spec),
                    listener.place.as_ref(),
                );
                let mut hosts = common_hosts(&spec.hostname, &route.hostnames);
                // A listener that is not served has closed its hosts.
                hosts.retain(|host| {
                    place.is_none_or(|it| compiler.tenancy.allows(&by, &it.with_host(host)))
                });
                taken.extend(hosts.into_iter().map(|host| (address, host)));
            }
        }
        for &(address, host) in meant.difference(&taken) {
            close_refused(compiler, address, [host].into(), rules);
            let host = if host.is_empty() { "*" } else { host };
            compiler.complain(
                rules.route,
                format!("a parent has no listener that takes it for {host}{CLOSED}"),
            );
        }
    }
}

impl OpenParent {
    fn meant_address(&self) -> MeantAddress {
        MeantAddress::Known(self.address.clone().unwrap_or_default())
    }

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
                format!("{} has no listener {what}", self.parent.name),
            ))
        };
        let Name {
            kind, namespace, ..
        } = rules.route;
        if !self.parent.is_allowed {
            return none("NoMatchingParent", "that its Gateway admits");
        }
        let mut listeners: Vec<_> = self
            .parent
            .listeners()
            .iter()
            .zip(&mut self.listeners)
            .collect();
        listeners.retain(|(spec, _)| parent.selects(spec));
        if listeners.is_empty() {
            return none("NoMatchingParent", "with this sectionName and port");
        }
        listeners.retain(|(spec, listener)| {
            listener.kinds.contains(kind)
                && admits(
                    &mut compiler.reader,
                    &spec.allowed_routes.namespaces,
                    &self.parent.name,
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
        let unserved = listeners.iter().filter(|it| it.1.place.is_none());
        let unserved = Vec::from_iter(unserved.map(|it| it.0));
        let served = serve_all(compiler, &self.parent, listeners, route, rules);
        for listener in unserved {
            self.close_unserved(compiler, listener, route, rules);
        }
        served
    }

    /// The hosts of a route that is not attached.
    fn hosts_meant<'a>(&'a self, parent: &Reference, route: &'a RouteSpec) -> BTreeSet<&'a str> {
        let all = self.parent.listeners();
        let selects_none = !all.iter().any(|it| parent.selects(it));
        all.iter()
            .filter(|it| selects_none || parent.selects(it))
            .flat_map(|it| common_hosts(&it.hostname, &route.hostnames))
            .chain(route.hostnames.iter().map(String::as_str))
            .collect()
    }

    fn close_unserved(
        &self,
        compiler: &mut Compiler<'_>,
        listener: &ListenerSpec,
        route: &RouteSpec,
        rules: &Rules<'_>,
    ) {
        let address = match self.address {
            Ok(address) => address,
            Err(_) if self.parent.is_on_nodes(&mut compiler.reader) == Some(true) => None,
            Err(_) => return,
        };
        for host in common_hosts(&listener.hostname, &route.hostnames) {
            let place = SiteAddress {
                address,
                port: listener.port,
                host: host.to_owned(),
            };
            close(compiler, &self.parent, listener, place, rules);
        }
    }
}

/// The missing parent of a route with paths, or its missing class. No other controller has it either.
fn missing_parent(reader: &mut Reader<'_>, route: &Name, parent: &Reference) -> Option<String> {
    let has_paths = matches!(route.kind, Kind::HTTPRoute | Kind::GRPCRoute);
    let name = parent.parent_of(route).filter(|_| has_paths)?;
    let Some(parent) = Parent::read(reader, &name) else {
        return Some(name.to_string());
    };
    let class = &parent.gateway.spec.gateway_class_name;
    let found = reader.one::<Object<ClassSpec>>(Kind::GatewayClass, "", class);
    found.is_none().then(|| format!("GatewayClass {class}"))
}

/// Tells whether the route has guarded rules.
fn close_refused(
    compiler: &mut Compiler<'_>,
    address: MeantAddress,
    hosts: BTreeSet<&str>,
    rules: &Rules<'_>,
) -> bool {
    let Some(paths) = rules.guarded_paths(false) else {
        return false;
    };
    let refused = hosts.into_iter().map(|host| RefusedPaths {
        by: rules.route.clone(),
        address,
        host: host.to_owned(),
        paths: paths.clone(),
    });
    compiler.sites.refused.extend(refused);
    true
}

/// A route is refused if all of it is for hosts of others.
fn serve_all(
    compiler: &mut Compiler<'_>,
    parent: &Parent,
    listeners: Vec<(&ListenerSpec, &mut Listener)>,
    route: &RouteSpec,
    rules: &Rules<'_>,
) -> Result<Option<Fault>, Fault> {
    let (mut lost, mut foreign, mut is_wanted) = (None, None, false);
    for (spec, listener) in listeners {
        let is_new = listener.routes.insert(rules.route.clone());
        let Some(place) = listener.place.as_ref().filter(|_| is_new) else {
            continue;
        };
        if spec.is_relay() {
            let backends = rules.ranked.iter().flat_map(|(_, it)| it.backends.clone());
            let port = spec.transport_port();
            let served =
                (compiler.sites).relay_to(place.address, port, rules.route, backends.collect());
            lost = lost.or(served.err());
            continue;
        }
        let by = parent.author(rules.route, spec);
        for host in common_hosts(&spec.hostname, &route.hostnames) {
            let own = place.with_host(host);
            let mut allowed = Vec::new();
            for ranked in &rules.ranked {
                let detail = || json!(ranked.1.matches).to_string();
                match compiler.tenancy.check(&by, &own, detail) {
                    Ok(()) => allowed.push(ranked),
                    Err(objection) => foreign = foreign.or(Some(objection)),
                }
            }
            // A TLSRoute without rules would still take the connections.
            if rules.ranked.is_empty() {
                let checked = compiler.tenancy.check(&by, &own, String::new);
                if let Err(objection) = checked {
                    foreign = foreign.or(Some(objection));
                    continue;
                }
            } else if allowed.is_empty() {
                continue;
            }
            is_wanted = true;
            let served = serve(compiler, &parent.name, place, host, &by, &allowed);
            if served.is_err() || compiler.sites.nearest(&own).as_ref() != Some(place) {
                close(compiler, parent, spec, own, rules);
            }
            lost = lost.or(served.err());
        }
    }
    match foreign {
        Some(objection) if !is_wanted => Err(Fault::new("HostnameConflict", objection)),
        foreign => {
            let problem = foreign
                .map(|it| it.to_string())
                .or(lost.map(|it| it.to_string()));
            Ok(problem.map(|it| Fault::new("UnsupportedValue", format!("Dropped Rules: {it}"))))
        }
    }
}

/// Keeps the requests of guarded rules from whatever serves their host in place of the listener.
fn close(
    compiler: &mut Compiler<'_>,
    parent: &Parent,
    listener: &ListenerSpec,
    place: SiteAddress,
    rules: &Rules<'_>,
) {
    let needs_mtls = listener.protocol == "HTTPS" && parent.gateway.spec.tls.frontend.is_some();
    let by = parent.author(rules.route, listener);
    if let Some(paths) = rules.guarded_paths(needs_mtls)
        && compiler.tenancy.allows(&by, &place)
    {
        compiler.sites.close_later(place, paths, &by);
    }
}

fn serve(
    compiler: &mut Compiler<'_>,
    parent: &Name,
    place: &SiteAddress,
    host: &str,
    by: &Author,
    rules: &[&(Rank, Rule)],
) -> Result<(), SiteError> {
    let own = place.with_host(host);
    if by.name.kind == Kind::TLSRoute {
        let backends = rules.iter().flat_map(|(_, rule)| rule.backends.clone());
        return compiler.sites.open(&own, Tls::Pass(backends.collect()), by);
    }
    if own != *place
        && let Some(other) = compiler.sites.opener(&own).filter(|other| *other != parent)
    {
        return Err(own.taken_by(other));
    }
    rules
        .iter()
        .try_for_each(|(rank, rule)| compiler.sites.add(place, host, *rank, rule, by))
}

pub(super) fn admits(
    reader: &mut Reader<'_>,
    allowed: &Namespaces,
    parent: &Name,
    namespace: &str,
) -> bool {
    match (&*allowed.from, &allowed.selector) {
        ("All", _) => true,
        ("" | "Same", _) => parent.namespace == namespace,
        ("Selector", Some(selector)) => {
            let found = reader.one::<Object<IgnoredAny>>(Kind::Namespace, "", namespace);
            found.is_some_and(|found| selector.selects(&found.metadata.labels))
        }
        _ => false,
    }
}

/// The patterns for the names that both a listener and a route accept.
pub(super) fn common_hosts<'a>(listener: &'a str, route: &'a [String]) -> BTreeSet<&'a str> {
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
