//! Traefik's labels as Ingresses.
//!
//! A host gets all its routes or none. Otherwise an open router for `/` would get the requests of a
//! guarded one for `/admin` that was left out.

mod labels;
mod middlewares;
mod router;
mod rule;

use super::{Draft, Renderer};
use crate::budget::MAP_BYTES;
use crate::limits::RULE_ROUTES;
use crate::node::{Node, Result};
use crate::object::annotate;
use crate::units::{digest, label};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use labels::{Options, Section};
use router::Router;
use rule::PathMatch;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

type Route<'a> = (PathMatch<'a>, Rc<Router<'a>>);
type Hosts<'a> = BTreeMap<String, Vec<Route<'a>>>;

/// Routes are opt-in, because protections in Traefik's own files are not seen.
pub(super) const OPTION: &str = "x-pontoon.traefik";

const NO_ROUTES: &str = "Traefik's labels give this project no routes";

pub(super) fn has_router(service: &Node) -> bool {
    labels::of(service)
        .keys()
        .any(|it| it.starts_with("http.routers."))
}

impl<'a> Renderer<'a> {
    pub(super) fn traefik_routes(&mut self, drafts: &[Draft<'a>]) -> Result<()> {
        if !self.model.root.flag(OPTION)? {
            let is_undecided = self.model.root.get(OPTION).is_none();
            for draft in drafts {
                self.warn_of_other_labels(draft.service);
                if is_undecided && let Some(line) = labels::of(draft.service).into_values().next() {
                    self.warn(line, "Traefik's labels are ignored; the top-level key x-pontoon: {traefik: true} publishes their hosts, without any protection from Traefik's own files");
                }
            }
            return Ok(());
        }
        let middlewares = defined_middlewares(drafts);
        let (mut hosts, mut is_understood) = (Hosts::new(), true);
        for draft in drafts {
            self.warn_of_labels(draft.service);
            is_understood &= self.routers(draft, &middlewares, &mut hosts)?;
        }
        if hosts.is_empty() || !is_understood {
            return Ok(());
        }
        if let Some(line) = drafts.iter().find_map(|it| entry_point_guard(it.service)) {
            self.warn(line, format!("{NO_ROUTES}: this protection of an entry point cannot be enforced; move it to the routers"));
            return Ok(());
        }
        if let Some(at) = &self.out.gateway_port {
            self.warnings.insert(at.says(format!("{NO_ROUTES}, and Traefik does not see its services; remove the service with this port, and the gateway serves the labels")));
            return Ok(());
        }
        for (host, routes) in hosts {
            match self.reachable(&host, routes) {
                Ok(routes) => {
                    let wants_certificate = routes.iter().any(|it| it.1.wants_certificate);
                    for (number, route) in routes.iter().enumerate() {
                        self.route(&host, route, wants_certificate && number == 0)?;
                    }
                }
                Err(why) => {
                    let message = format!(
                        "{host} gets no route from Traefik's labels: {}; change that, or write an Ingress",
                        why.message
                    );
                    self.warnings.insert(why.at.says(message));
                }
            }
        }
        Ok(())
    }

    fn warn_of_other_labels(&mut self, service: &Node) {
        let mut all = service
            .entries("labels")
            .chain(service.entries("deploy.labels"));
        if let Some((_, node)) = all.find(|it| !it.0.to_lowercase().starts_with("traefik.")) {
            self.warn(
                node,
                "labels are ignored; for a host name with HTTPS, use x-pontoon: {host: NAME}",
            );
        }
    }

    fn warn_of_labels(&mut self, service: &Node) {
        self.warn_of_other_labels(service);
        let labels = labels::of(service);
        let read = [
            "enable",
            "docker.",
            "swarm.",
            "http.routers.",
            "http.services.",
            "http.middlewares.",
        ];
        for (key, node) in &labels {
            if !read.iter().any(|it| key.starts_with(it)) {
                self.warn(
                    node,
                    format!("traefik.{key} has no counterpart, and is ignored"),
                );
            }
        }
        if let Some(node) = labels.get("enable").filter(|_| !has_router(service)) {
            self.warn(
                node,
                "the service gets no route without the label traefik.http.routers.NAME.rule",
            );
        }
    }

    /// Adds the routes of a service. Returns `false` if a router may guard hosts that are not known.
    fn routers(
        &mut self,
        draft: &Draft<'a>,
        middlewares: &Section<'a>,
        hosts: &mut Hosts<'a>,
    ) -> Result<bool> {
        let (labels, mut is_understood) = (labels::of(draft.service), true);
        let services = labels::section(&labels, "http.services.");
        for (name, options) in labels::section(&labels, "http.routers.") {
            let line = options
                .get("rule")
                .or(options.values().next())
                .copied()
                .unwrap_or(draft.service);
            let router = Rc::new(Router::read(draft, line, &options, &services, middlewares));
            let Some(routes) = rule::parse(labels::word(&options, "rule")) else {
                let is_open = router
                    .backend
                    .as_ref()
                    .is_ok_and(|(_, it)| !it.may_guard() && !it.needs_tls);
                is_understood &= is_open;
                let effect = if is_open {
                    "the router is ignored"
                } else {
                    NO_ROUTES
                };
                self.warn(line, format!("{effect}: the rule of {name} needs a Host, and can add only Path or PathPrefix"));
                continue;
            };
            self.budget.pay(&line.at, routes.len() * MAP_BYTES)?;
            for (host, path) in routes {
                hosts
                    .entry(host)
                    .or_default()
                    .push((path, Rc::clone(&router)));
            }
        }
        Ok(is_understood)
    }

    /// The routes that Traefik would use. The gateway takes the longest path, and Traefik the highest
    /// priority; both agree once the hidden routes are gone.
    fn reachable(&mut self, host: &str, mut routes: Vec<Route<'a>>) -> Result<Vec<Route<'a>>> {
        if let Some((_, router)) = routes.get(RULE_ROUTES) {
            return router
                .rule
                .refuse(format!("a host has at most {RULE_ROUTES} paths"));
        }
        let has_tls = routes.iter().any(|it| it.1.has_tls);
        routes.sort_by_key(|(path, router)| Reverse((router.priority, path.text().len())));
        let mut kept = Vec::<Route<'a>>::new();
        for (path, router) in routes {
            if self.index.hosts.contains_key(host) {
                return router
                    .rule
                    .refuse("x-pontoon serves this host, without any middleware");
            }
            if has_tls && !router.has_tls {
                if router
                    .backend
                    .as_ref()
                    .is_ok_and(|it| it.1.needs_tls && !it.1.may_guard())
                {
                    continue;
                } else if router.is_plain_only {
                    self.warn(router.rule, format!("this router and its middlewares are ignored: {host} redirects HTTP to HTTPS"));
                    continue;
                }
                // An entry point may give it TLS, and then its middlewares count.
                return router
                    .rule
                    .refuse("this router has no TLS, and others of the host have it");
            }
            let (_, steps) = router.backend.as_ref().map_err(Clone::clone)?;
            if steps.needs_tls && !has_tls {
                return router
                    .rule
                    .refuse("a middleware asks for HTTPS, and no router has TLS");
            }
            if let Some(prefix) = steps.stripped_prefix
                && (path != PathMatch::Prefix(prefix) || kept.iter().any(|it| path.covers(it.0)))
            {
                return router.rule.refuse(
                    "stripprefix must name the router's PathPrefix, with no other route below it",
                );
            }
            match kept.iter().find(|it| it.0.covers(path)) {
                Some((_, other)) if Rc::ptr_eq(other, &router) => {}
                Some((_, other)) if other.priority == router.priority => {
                    return router.rule.refuse("another router has the same path and priority");
                }
                Some(_) => self.warn(router.rule, "this router and its middlewares are ignored: one with a higher priority gets its requests"),
                None => kept.push((path, router)),
            }
        }
        Ok(kept)
    }

    fn route(
        &mut self,
        host: &str,
        (path, router): &Route<'a>,
        orders_certificate: bool,
    ) -> Result<()> {
        let (port, steps) = router.backend.as_ref().map_err(Clone::clone)?;
        let (key, line, own) = (router.service, router.rule, label(router.service));
        let service = format!("{own}-to-{port}");
        let spec =
            json!({"selector": self.selector(&own), "ports": [{"name": "http", "port": port}]});
        self.add_for(key, line, "Service", &service, json!({"spec": spec}))?;
        let (kind, mut text) = match *path {
            PathMatch::Exact(text) => ("Exact", text.to_owned()),
            PathMatch::Prefix("/") => ("Prefix", "/".to_owned()),
            PathMatch::Prefix(text) => ("ImplementationSpecific", text.to_owned()),
        };
        let name = format!("{own}-{}", digest(&format!("{kind} {host}{text}")));
        let mut annotations: BTreeMap<&str, &str> = steps.annotations.clone();
        if let Some(users) = steps.users {
            let lines = Vec::from_iter(labels::list(users)).join("\n");
            self.add(
                line,
                "Secret",
                &name,
                json!({"data": {"auth": STANDARD.encode(lines)}}),
            )?;
            annotations.extend([("auth-type", "basic"), ("auth-secret", name.as_str())]);
        }
        if let Some(prefix) = steps.stripped_prefix {
            text = format!("{}/?(.*)", text.replace('.', "\\."));
            annotations.extend([
                ("use-regex", "true"),
                ("rewrite-target", "/$1"),
                ("x-forwarded-prefix", prefix),
            ]);
        }
        let backend = json!({"service": {"name": service, "port": {"number": port}}});
        let http = json!({"paths": [{"path": text, "pathType": kind, "backend": backend}]});
        let mut ingress = json!({"spec": {"ingressClassName": "pontoon", "rules": [{"host": host, "http": http}]}});
        for (annotation, value) in annotations {
            let key = format!("nginx.ingress.kubernetes.io/{annotation}");
            annotate(&mut ingress, &key, value);
        }
        if router.has_tls {
            ingress["spec"]["tls"] =
                json!([{"hosts": [host], "secretName": format!("{host}-tls")}]);
        }
        if orders_certificate {
            annotate(&mut ingress, "acme.pontoon/authority", "default");
        }
        let scheme = if router.has_tls { "https" } else { "http" };
        self.out.addresses.push(format!(
            "{key} answers at {scheme}://{host}{}, by its Traefik labels. Traefik's own configuration files do not apply.",
            path.text()
        ));
        self.add_for(key, line, "Ingress", &name, ingress)
    }
}

/// A middleware with two different definitions is empty.
fn defined_middlewares<'a>(drafts: &[Draft<'a>]) -> Section<'a> {
    let mut all = Section::new();
    for draft in drafts {
        for (name, options) in labels::section(&labels::of(draft.service), "http.middlewares.") {
            let is_same = |known: &Options<'_>| {
                known.keys().eq(options.keys())
                    && known
                        .keys()
                        .all(|it| labels::word(known, it) == labels::word(&options, it))
            };
            let is_unique = all.get(&name).is_none_or(is_same);
            all.insert(name, if is_unique { options } else { Options::new() });
        }
    }
    all
}

/// A flag or a variable by which a Traefik protects all routers of an entry point.
fn entry_point_guard(service: &Node) -> Option<&Node> {
    let flags = service
        .items("command")
        .iter()
        .map(|it| (it.scalar().unwrap_or_default(), it));
    let variables = service
        .entries("environment")
        .map(|(name, it)| (name.as_str(), it));
    let found = flags.chain(variables).find(|(text, _)| {
        let text = text.to_lowercase().replace('_', ".");
        text.contains("entrypoints.")
            && (text.contains(".http.middlewares") || text.contains(".http.tls.options"))
    });
    found.map(|it| it.1)
}
