//! Ingresses. Their status has no conditions, so their controller publishes a note.

use super::{CONTROLLER, certificates, failing, ports, with_backends};
use crate::{
    Subject, compat,
    lookup::Lookup,
    notes,
    object::{Ingress, IngressClass, Items as _, Kind as _, Service, Text as _},
    service,
    verdict::Verdict,
    wording::{Evidence, Scope, State, Unavailable, Wait},
};
use k8s_openapi::api::networking::v1::IngressServiceBackend;
use pontoon_types::internal::suggest;
use std::collections::BTreeSet;

const AUTH_URL: &str = "nginx.ingress.kubernetes.io/auth-url";

#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct Note {
    addresses: Vec<String>,
    problems: Vec<String>,
    /// Those of the problems that are only a setting without effect.
    ignored: Option<Vec<String>>,
}

impl Note {
    /// `None` if notes cannot be read.
    fn read(look: &Lookup<'_>, ingress: &Ingress) -> Option<Option<Self>> {
        let text = notes::read(look, ingress, notes::ROUTING)?;
        Some(text.and_then(|text| serde_json::from_slice(text.as_bytes()).ok()))
    }

    fn is_harmful(&self, problem: &String) -> bool {
        match &self.ignored {
            Some(ignored) => !ignored.contains(problem),
            None => !compat::reports::is_ignored_setting(problem),
        }
    }
}

pub(crate) fn verdict(look: &Lookup<'_>, ingress: &Ingress) -> Verdict {
    let verdict = match Note::read(look, ingress) {
        None => Verdict::open(),
        Some(None) if is_foreign(look, ingress) => Verdict::unknown(State::OtherController),
        Some(None) => Verdict::unhealthy(State::IngressClassUnknown)
            .because(class(ingress).map(Evidence::requested_ingress_class))
            .because(Evidence::UseOwnClass)
            .next(suggest!("pontoon get ingressclasses")),
        Some(Some(note)) => served(look, ingress, &note),
    };
    let (namespace, tls) = (&*ingress.namespace, ingress.spec.tls.items());
    let sections = tls.map(|it| {
        let hosts = it.hosts.items().map(String::as_str).collect();
        (hosts, vec![(namespace, it.secret_name.text())])
    });
    let verdict = certificates::check(look, verdict, sections);
    let verdict = with_backends(look, verdict, namespace, backends(ingress));
    with_auth_server(look, verdict, ingress)
}

/// What keeps an Ingress from being served as it was written.
pub(crate) fn awaited(look: &Lookup<'_>, ingress: &Ingress) -> Option<Wait> {
    // Who may not read notes goes by the status, in which an address counts.
    let Some(note) = Note::read(look, ingress).flatten() else {
        return (!is_foreign(look, ingress)).then_some(Wait::NoController);
    };
    // The note may be of the time before the change.
    let mut absent = backends(ingress);
    absent.retain(|name| matches!(look.get::<Service>(&ingress.namespace, name), Some(None)));
    let problem = note.problems.iter().find(|it| note.is_harmful(it));
    (absent.pop_first().map(Wait::service_missing))
        .or(problem.map(Wait::routing_problem))
        .or(note.addresses.is_empty().then_some(Wait::NoGatewayNode))
}

fn served(look: &Lookup<'_>, ingress: &Ingress, note: &Note) -> Verdict {
    let https = ingress.spec.tls.items().next().map(|_| 443);
    let ports = https.into_iter().chain([80]).collect();
    let verdict = match &note.addresses[..] {
        [] => Verdict::unhealthy(State::NoGatewayNode),
        addresses => ports::served(look, addresses, ports),
    };
    let problems = note.problems.iter();
    problems.fold(verdict, |verdict, it| match note.is_harmful(it) {
        true => failing(verdict, Evidence::routing_problem(it)),
        false => verdict.because(Evidence::routing_problem(it)),
    })
}

fn backends(ingress: &Ingress) -> BTreeSet<&str> {
    service_backends(ingress).map(|it| &*it.name).collect()
}

pub(crate) fn service_backends(ingress: &Ingress) -> impl Iterator<Item = &IngressServiceBackend> {
    let rules = ingress.spec.rules.items().flat_map(|it| &it.http);
    let backends = rules.flat_map(|it| &it.paths).map(|it| &it.backend);
    let all = backends.chain(&ingress.spec.default_backend);
    all.flat_map(|it| &it.service)
}

/// Whether an Ingress without a note is another controller's.
fn is_foreign(look: &Lookup<'_>, ingress: &Ingress) -> bool {
    let is_theirs = |name| match look.get::<IngressClass>("", name) {
        Some(class) => class
            .and_then(|it| it.spec.spec.as_ref())
            .is_some_and(|it| it.controller.text() != CONTROLLER),
        None => name != "pontoon",
    };
    let mut balancer = ingress.status.load_balancer.iter();
    balancer.any(|it| it.ingress.items().len() > 0) || class(ingress).is_some_and(is_theirs)
}

fn class(ingress: &Ingress) -> Option<&str> {
    let annotated = ingress.annotation("kubernetes.io/ingress.class");
    ingress.spec.ingress_class_name.as_deref().or(annotated)
}

/// Without the server that it asks about each request, an Ingress is closed.
fn with_auth_server(look: &Lookup<'_>, verdict: Verdict, ingress: &Ingress) -> Verdict {
    let url = ingress.annotation(AUTH_URL).unwrap_or_default();
    let Some((_, rest)) = url.split_once("://") else {
        return verdict;
    };
    let host = rest.split([':', '/', '?']).next().unwrap_or(rest);
    let labels: Vec<&str> = host.split('.').collect();
    let found = match labels[..] {
        [name, namespace] | [name, namespace, "svc", ..] => {
            look.object(Service::NAME, namespace, name)
        }
        _ => None,
    };
    match found {
        Some(Some(server)) if let Some(state) = service::fault(look, server) => {
            let verdict = verdict.or_caused_by(server.head()).see(server.head());
            failing(verdict, Evidence::auth_server_unhealthy(host, state)).for_all_backends()
        }
        Some(Some(_)) => verdict,
        // Two labels can also be a name outside the cluster.
        Some(None) if labels.len() > 2 => failing(verdict, Evidence::auth_server_missing(host))
            .for_all_backends()
            .involving(Subject::new(Service::NAME.1, labels[1], labels[0])),
        _ => {
            look.not_checked(Scope::auth_server(host), Unavailable::NotProbed);
            verdict
        }
    }
}
