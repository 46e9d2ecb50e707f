//! Ingresses become sites on the ports 80 and 443. The Ingresses that may use a host share it,
//! and each path belongs to the oldest one that names it.

mod annotations;
mod authentication;
mod canary;
mod client_limits;
mod error;
mod hosts;
pub(crate) mod middlewares;
mod pod_tls;
mod redirects;
mod rules;
mod spec;
mod traefik;
mod unserved;
mod url;
pub(crate) mod wishes;

use crate::compile::Compiler;
use crate::guards::{ANY_CASE, widened};
use crate::limits::{CANARY_RULES, PATHS, REPEATED_BYTES};
use crate::object::{Kind, Name};
use crate::sites::{Rank, SiteAddress, exact, segments};
use crate::steps::Step;
use crate::store::Reader;
use crate::tenancy::{Author, OwnHosts, TenancyError};
use crate::{Backend, Filter, Redirect, Sticky, Store, Text, services};
use annotations::Settings;
use error::IngressError;
use hosts::Hosts;
use middlewares::Middlewares;
use serde::Deserialize as _;
use serde_json::json;
use spec::{BackendRef, Classes, Ingress, PathRule};
use std::collections::BTreeSet;
use std::sync::Arc;

/// An Ingress that Pontoon serves.
struct Served {
    name: Name,
    ingress: Arc<Ingress>,
    settings: Settings,
}

/// One path of one host of an Ingress.
#[derive(Clone)]
struct Claim<'a> {
    by: &'a Served,
    host: &'a str,
    /// The path as its author wrote it.
    written: &'a str,
    /// `None` is the default backend.
    path: Option<Text>,
    rank: Rank,
    action: Action,
}

#[derive(Clone)]
enum Action {
    /// With the cookie that the service asks for.
    Forward(Backend, Option<Sticky>),
    Answer(Filter),
}

/// What the author of an Ingress is told when it is written: the annotations that do not work.
#[must_use]
pub fn ingress_warnings(store: &dyn Store, ingress: &serde_json::Value) -> Vec<String> {
    let mut reader = Reader::new(store, None);
    let classes = Classes::read(&mut reader);
    let served = Ingress::deserialize(ingress)
        .ok()
        .filter(|ingress| classes.serve(ingress));
    let settings = served
        .map(|it| Settings::of(&it.metadata))
        .unwrap_or_default();
    let all = Middlewares::read(&mut reader, !settings.middlewares.is_empty());
    let missing = settings.middlewares.iter().find(|name| !all.has(name));
    let missing = missing.map(|name| {
        format!("Middleware {name} does not exist; until it does, the Ingress answers 403")
    });
    // Harmless ones come last, because lists of warnings are cut off.
    let warnings = settings.warnings.into_iter().chain(settings.ignored);
    missing.into_iter().chain(warnings).collect()
}

pub(crate) fn compile(compiler: &mut Compiler<'_>) {
    let classes = Classes::read(&mut compiler.reader);
    let all = compiler.reader.all::<spec::Spec>(Kind::Ingress).into_iter();
    let served = all
        .filter(|ingress| classes.serve(ingress))
        .map(|ingress| Served {
            name: Name::of(Kind::Ingress, &ingress.metadata),
            settings: Settings::of(&ingress.metadata),
            ingress,
        });
    let mut served: Vec<Served> = served.collect();
    served.sort_by_key(|one| one.settings.canary.is_some());
    let own_hosts: OwnHosts = served.iter().flat_map(Served::hosts).collect();
    let has_middlewares = served
        .iter()
        .any(|one| !one.settings.middlewares.is_empty());
    let middlewares = Middlewares::read(&mut compiler.reader, has_middlewares);
    let canaries = served.iter().filter(|one| one.settings.canary.is_some());
    let split: BTreeSet<String> = canaries.map(|one| one.name.namespace.clone()).collect();
    for one in &mut served {
        let resolved = one.resolve(compiler, &own_hosts, &middlewares);
        if let Err(problem) = resolved.and_then(|()| one.fits(split.contains(&one.name.namespace)))
        {
            compiler.complain(&one.name, format!("{problem}; so the Ingress answers 403"));
            one.settings.close();
        }
    }
    let mut hosts = Hosts::default();
    for one in &served {
        compiler.report(&one.name).classless = one.ingress.class().is_none();
        for warning in &one.settings.warnings {
            compiler.complain(&one.name, warning.clone());
        }
        for warning in &one.settings.ignored {
            compiler.ignore(&one.name, warning.clone());
        }
        one.close_aliases(compiler, &hosts, &one.settings.lost_aliases);
        if let Err(problem) = one.check(compiler) {
            one.report_unserved(compiler, format!("it is not served: {problem}"));
            one.close_all(compiler, &hosts);
            continue;
        }
        let mut claims = one.claims(compiler);
        claims.retain(|claim| {
            // A path that an older Ingress has is not served today, so it needs no excuse.
            let is_idle = !compiler.tenancy.is_enforced() && hosts.is_taken(claim);
            is_idle || claim.admit(compiler)
        });
        hosts.secure(compiler, one, &claims);
        for claim in claims {
            if let Err(problem) = hosts.claim(claim.clone()) {
                if one.settings.canary.is_some()
                    && hosts.has_path(claim.host, claim.rank, claim.written)
                {
                    compiler.complain(&one.name, problem);
                } else {
                    claim.close(compiler, &[80, 443], problem);
                }
            }
        }
    }
    hosts.publish(compiler);
}

impl Served {
    fn is_of_class(&self, class: &str) -> bool {
        self.ingress.class() == Some(class)
    }

    fn hosts(&self) -> impl Iterator<Item = (String, String)> {
        let rules = self.ingress.spec.rules.iter();
        rules.map(|rule| (self.name.namespace.clone(), rule.host.clone()))
    }

    /// Adds the steps that need other objects.
    fn resolve(
        &mut self,
        compiler: &mut Compiler<'_>,
        own_hosts: &OwnHosts,
        middlewares: &Middlewares,
    ) -> Result<(), IngressError> {
        let settings = &mut self.settings;
        if let Some(tls) = &settings.pod_tls {
            let tls = tls.resolve(compiler, &self.name.namespace)?;
            settings.changes.push(Step::PodTls(tls));
        }
        settings.checks = (settings.authentication).resolve(compiler, &self.name, own_hosts)?;
        let steps = middlewares.steps(compiler, &self.name, &settings.middlewares, own_hosts)?;
        settings.checks.extend(steps);
        Ok(())
    }

    /// Whether its rules have room, if they protect something. `may_split` if a canary may repeat them.
    fn fits(&self, may_split: bool) -> Result<(), IngressError> {
        let (settings, spec) = (&self.settings, &self.ingress.spec);
        if settings.checks.is_empty() && settings.pod_tls.is_none() {
            return Ok(());
        }
        // As a rule carries them: JSON in a string.
        let steps = json!([
            settings.guards,
            settings.answers,
            settings.checks,
            settings.changes
        ]);
        let bytes = json!(steps.to_string()).to_string().len();
        let for_each_host =
            usize::from(spec.default_backend.is_some()) + usize::from(settings.app_root.is_some());
        let claims = self.paths() + for_each_host * (spec.rules.len() + settings.aliases.len());
        if bytes * claims * 2 * if may_split { CANARY_RULES } else { 1 } > REPEATED_BYTES {
            return Err(IngressError::TooLarge);
        }
        Ok(())
    }

    fn paths(&self) -> usize {
        let rules = self.ingress.spec.rules.iter();
        let paths: usize = rules.map(|rule| rule.http.paths.len().max(1)).sum();
        paths * (1 + self.settings.aliases.len())
    }

    /// Whether it may use a host. If not, it is told why.
    fn may_use(&self, compiler: &mut Compiler<'_>, host: &str, detail: &str) -> bool {
        let checked = self.check_host(compiler, host, detail);
        (checked.map_err(|objection| compiler.complain(&self.name, objection))).is_ok()
    }

    fn check_host(
        &self,
        compiler: &mut Compiler<'_>,
        host: &str,
        detail: &str,
    ) -> Result<(), TenancyError> {
        let by = Author::of(&self.name);
        [80, 443].into_iter().try_for_each(|port| {
            let place = SiteAddress::shared(port, host);
            compiler.tenancy.check(&by, &place, || detail.to_owned())
        })
    }

    fn check(&self, compiler: &mut Compiler<'_>) -> Result<(), IngressError> {
        if self.paths() > PATHS {
            return Err(IngressError::TooManyPaths);
        }
        let pattern = self
            .settings
            .canary
            .as_ref()
            .and_then(|canary| canary.pattern.as_ref());
        pattern.map_or(Ok(()), |pattern| {
            Ok(compiler.reader.check_pattern(pattern)?)
        })
    }

    fn claims(&self, compiler: &mut Compiler<'_>) -> Vec<Claim<'_>> {
        let spec = &self.ingress.spec;
        let mut claims = Vec::new();
        let mut hosts: BTreeSet<&str> = spec.rules.iter().map(|rule| &*rule.host).collect();
        if hosts.is_empty() {
            hosts.insert("");
        }
        for host in hosts {
            if let Some(root) = self.settings.app_root.clone() {
                let (path, rank) = exact("/");
                let action = Action::Answer(Filter::Redirect(Redirect {
                    status: 302,
                    url: Some(root),
                    ..Redirect::default()
                }));
                claims.push(Claim {
                    by: self,
                    host,
                    written: " (app-root)",
                    path: Some(path),
                    rank,
                    action,
                });
            }
            let action = match &spec.default_backend {
                Some(backend) => Some(self.forward(compiler, backend)),
                None => self
                    .only_redirects(host)
                    .then_some(Action::Answer(Filter::Respond(404))),
            };
            if let Some(action) = action {
                claims.push(Claim {
                    by: self,
                    host,
                    written: " (defaultBackend)",
                    path: None,
                    rank: Rank::default(),
                    action,
                });
            }
        }
        for rule in &spec.rules {
            claims.extend(
                rule.http
                    .paths
                    .iter()
                    .filter_map(|path| self.claim(compiler, &rule.host, path)),
            );
        }
        let first = spec.rules.first().map_or("", |rule| &rule.host);
        let aliased = claims
            .iter()
            .filter(|claim| claim.host == first)
            .flat_map(|claim| {
                self.settings.aliases.iter().map(|host| Claim {
                    host,
                    ..claim.clone()
                })
            });
        claims.extend(aliased.collect::<Vec<_>>());
        claims
    }

    /// A host that has moved needs no path and no service.
    fn only_redirects(&self, host: &str) -> bool {
        let rules = || self.ingress.spec.rules.iter().filter(|it| it.host == host);
        let is_redirect = |step: &Step| {
            matches!(
                step,
                Step::Redirect { .. } | Step::Filter(Filter::Redirect(_))
            )
        };
        !host.is_empty()
            && self.settings.answers.iter().any(is_redirect)
            && rules().all(|rule| rule.http.paths.is_empty())
    }

    /// A path as it is written, its condition and its rank.
    fn path<'a>(&self, rule: &'a PathRule) -> (&'a str, Text, Rank) {
        let written = if rule.path.is_empty() {
            "/"
        } else {
            &rule.path
        };
        let by_length = Rank {
            path: written.len(),
            ..Rank::default()
        };
        let is_regex = self.settings.regex
            || (self.settings.may_be_regex && self.settings.restricts())
            || self
                .settings
                .rewrite
                .as_ref()
                .is_some_and(|target| target != written);
        let (path, rank) = match &*rule.path_type {
            "Exact" => exact(written),
            _ if is_regex => (Text::Regex(format!("{ANY_CASE}{written}")), by_length),
            "Prefix" => segments(written),
            _ => (Text::Prefix(written.to_owned()), by_length),
        };
        (written, path, rank)
    }

    fn claim<'a>(
        &'a self,
        compiler: &mut Compiler<'_>,
        host: &'a str,
        rule: &'a PathRule,
    ) -> Option<Claim<'a>> {
        let (written, mut path, rank) = self.path(rule);
        let mut action = self.forward(compiler, &rule.backend);
        if let Text::Regex(pattern) = &path
            && let Err(problem) = compiler.reader.check_pattern(pattern)
        {
            compiler.complain(&self.name, problem);
            if !self.settings.is_guarded() {
                return None;
            }
            // Otherwise a shorter path of an open Ingress would get the guarded requests.
            (path, action) = (widened(&path), Action::Answer(Filter::Respond(403)));
        }
        Some(Claim {
            by: self,
            host,
            written,
            path: Some(path),
            rank,
            action,
        })
    }

    fn forward(&self, compiler: &mut Compiler<'_>, backend: &BackendRef) -> Action {
        let Some(service) = &backend.service else {
            compiler.complain(
                &self.name,
                "backend.resource is not supported: name a service".to_owned(),
            );
            return Action::Answer(Filter::Respond(503));
        };
        let namespace = &self.name.namespace;
        let found = compiler.backend(Kind::Ingress, namespace, &service.name, &service.port);
        let mut backend = found.unwrap_or_else(|problem| {
            compiler.complain(&self.name, problem);
            // It has no endpoints, so the answer is 503.
            services::backend(namespace, &service.name, service.port.text())
        });
        if let Some(target) = &backend.target
            && let Err(objection) = compiler.check_external_name(&self.name, target)
        {
            compiler.complain(&self.name, objection);
            return Action::Answer(Filter::Respond(503));
        }
        if self.is_of_class("nginx") {
            return Action::Forward(backend, None);
        }
        let sticky = traefik::adapt(
            compiler,
            &self.name,
            &mut backend,
            self.is_of_class("traefik"),
        );
        Action::Forward(backend, sticky)
    }
}
