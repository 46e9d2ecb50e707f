//! The rules of one route, in the form of the table.

use super::conditions::Fault;
use super::grants::Grants;
use super::spec::{
    BackendRef, FilterSpec, GrpcMethod, HeaderChanges, MatchSpec, Method, PathModifier, Reference,
    RouteSpec, RuleSpec, Typed,
};
use super::tls_policies::TlsPolicies;
use crate::compile::Compiler;
use crate::entry::Rule;
use crate::guards::widened;
use crate::object::{Kind, Name};
use crate::services::PortName;
use crate::sites::{ClosedPaths, Rank, exact, segments};
use crate::steps::Step;
use crate::store::{PatternError, Reader};
use crate::{Backend, Cors, Filter, Headers, Match, Options, PathChange, Protocol, Redirect, Text};
use pontoon_types::internal::duration::parse_go;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::{cell::OnceCell, rc::Rc};

pub(super) struct Rules<'a> {
    pub(super) route: &'a Name,
    grants: &'a Grants,
    policies: &'a TlsPolicies,
    /// Those of its backends.
    pub(super) services: BTreeSet<Name>,
    /// One for each match.
    pub(super) ranked: Vec<(Rank, Rule)>,
    /// The first reference that leads nowhere. Its requests get 500.
    pub(super) unresolved: Option<Fault>,
    /// The first part that is left out.
    pub(super) dropped: Option<Fault>,
    /// The paths of the guarded rules, and those of all.
    closed: [OnceCell<Option<Rc<ClosedPaths>>>; 2],
}

impl<'a> Rules<'a> {
    pub(super) fn of(
        compiler: &mut Compiler<'_>,
        grants: &'a Grants,
        policies: &'a TlsPolicies,
        route: &'a Name,
        spec: &RouteSpec,
    ) -> Self {
        let mut rules = Self {
            route,
            grants,
            policies,
            services: BTreeSet::new(),
            ranked: Vec::new(),
            unresolved: None,
            dropped: None,
            closed: Default::default(),
        };
        for rule in &spec.rules {
            rules.add(compiler, rule);
        }
        rules
    }

    /// What must be closed where the route is not served.
    pub(super) fn guarded_paths(&self, is_listener_guarded: bool) -> Option<Rc<ClosedPaths>> {
        let paths = self.closed[usize::from(is_listener_guarded)].get_or_init(|| {
            let guarded = self
                .ranked
                .iter()
                .filter(|it| is_listener_guarded || it.1.is_guarded());
            ClosedPaths::new(guarded.map(|it| (it.0, it.1.matches.clone())).collect())
        });
        paths.clone()
    }

    fn add(&mut self, compiler: &mut Compiler<'_>, spec: &RuleSpec) {
        if spec.retry.or(spec.session_persistence).is_some() {
            self.leave_out("retry and sessionPersistence are not supported");
        }
        let backends = spec
            .backend_refs
            .iter()
            .map(|backend| self.backend(compiler, backend));
        let mut rule = Rule {
            backends: backends.filter(|backend| backend.weight > 0).collect(),
            source: self.route.source(),
            matches: Match::default(),
            steps: Vec::from_iter(self.filters(&spec.filters).into_iter().map(Step::Filter)),
            options: Options {
                request_millis: millis(&spec.timeouts.request),
                backend_millis: millis(&spec.timeouts.backend_request),
                ..Options::default()
            },
        };
        self.secure(&mut rule);
        let everything = spec.matches.is_empty().then(MatchSpec::default);
        for one in spec.matches.iter().chain(&everything) {
            match matches(&mut compiler.reader, one) {
                Ok((rank, matches)) => self.ranked.push((
                    rank,
                    Rule {
                        matches,
                        ..rule.clone()
                    },
                )),
                Err(problem) => {
                    self.leave_out(problem);
                    if rule.is_guarded() {
                        let (rank, matches) = loosened(&mut compiler.reader, one);
                        self.ranked
                            .push((rank, Rule::refusing(self.route.source(), matches)));
                    }
                }
            }
        }
    }

    /// Applies BackendTLSPolicies.
    fn secure(&mut self, rule: &mut Rule) {
        let policies = self.policies;
        for backend in &mut rule.backends {
            let Some(target) = backend.target.clone() else {
                continue;
            };
            self.services
                .insert(Name::new(Kind::Service, &target.namespace, &target.service));
            match policies.of(self.route.kind, &target) {
                Ok(None) => {}
                Ok(Some(tls)) => {
                    backend.protocol = match backend.protocol {
                        Protocol::Http1 | Protocol::Https => Protocol::Https,
                        Protocol::Http2 | Protocol::Https2 => Protocol::Https2,
                    };
                    rule.steps.push(Step::BackendTls(target, tls.clone()));
                }
                Err(why) => {
                    backend.target = None;
                    self.leave_out(&why);
                }
            }
        }
    }

    /// The specification prescribes the first two words.
    fn leave_out(&mut self, why: impl Display) {
        self.dropped.get_or_insert_with(|| {
            Fault::new("UnsupportedValue", format!("Dropped Rule part: {why}"))
        });
    }

    fn backend(&mut self, compiler: &mut Compiler<'_>, spec: &BackendRef) -> Backend {
        let found = self.resolve(compiler, &spec.to).unwrap_or_else(|fault| {
            self.unresolved.get_or_insert(fault);
            Backend::default()
        });
        Backend {
            weight: spec.weight.unwrap_or(1),
            filters: self.filters(&spec.filters),
            ..found
        }
    }

    fn resolve(&self, compiler: &mut Compiler<'_>, to: &Reference) -> Result<Backend, Fault> {
        if !to.is("", Kind::Service) {
            return Err(Fault::new(
                "InvalidKind",
                format!("the backend {} is not a Service", to.name),
            ));
        }
        let namespace = self.grants.follow(self.route, Kind::Service, to)?;
        let port = PortName {
            name: String::new(),
            number: to.port.unwrap_or(0),
        };
        compiler
            .backend(self.route.kind, namespace, &to.name, &port)
            .map_err(|problem| Fault::new("BackendNotFound", problem))
    }

    fn filters(&mut self, specs: &[FilterSpec]) -> Vec<Filter> {
        let mut filters = Vec::new();
        for spec in specs {
            let FilterSpec {
                request_redirect: to,
                url_rewrite,
                cors,
                ..
            } = spec;
            match &*spec.r#type {
                "RequestHeaderModifier" => filters.push(Filter::RequestHeaders(headers(
                    &spec.request_header_modifier,
                ))),
                "ResponseHeaderModifier" => filters.push(Filter::ResponseHeaders(headers(
                    &spec.response_header_modifier,
                ))),
                "RequestRedirect" => filters.push(Filter::Redirect(Redirect {
                    status: to.status_code.unwrap_or(302),
                    url: None,
                    scheme: to.scheme.clone(),
                    host: to.hostname.clone(),
                    port: to.port,
                    path: path_change(&to.path),
                })),
                "URLRewrite" => {
                    filters.extend(url_rewrite.hostname.clone().map(Filter::RewriteHost));
                    filters.extend(path_change(&url_rewrite.path).map(Filter::RewritePath));
                }
                "CORS" => filters.push(Filter::Cors(Cors {
                    origins: cors.allow_origins.clone(),
                    methods: cors.allow_methods.clone(),
                    headers: cors.allow_headers.clone(),
                    expose: cors.expose_headers.clone(),
                    credentials: cors.allow_credentials,
                    max_age_seconds: cors.max_age.unwrap_or(5),
                })),
                "RequestMirror" => self.leave_out("the filter RequestMirror is not supported"),
                // An unknown filter may restrict access, so it cannot be skipped.
                other => {
                    let message =
                        format!("the filter {other} is not supported, so its requests get 500");
                    self.unresolved
                        .get_or_insert(Fault::new("InvalidKind", message));
                    return vec![Filter::Respond(500)];
                }
            }
        }
        filters
    }
}

fn path_of(reader: &mut Reader<'_>, spec: &MatchSpec) -> Result<(Text, Rank), PatternError> {
    let value = &spec.path.value;
    Ok(match (&spec.method, &*spec.path.r#type) {
        (Some(Method::Grpc(method)), _) => grpc_path(reader, method)?,
        (_, "Exact") => exact(value),
        (_, "RegularExpression") => (
            whole(reader, value)?,
            Rank {
                regex: true,
                path: value.len(),
                ..Rank::default()
            },
        ),
        _ => segments(value),
    })
}

/// At least the requests that a match with an invalid expression may mean.
fn loosened(reader: &mut Reader<'_>, spec: &MatchSpec) -> (Rank, Match) {
    let (path, mut rank) = path_of(reader, spec).unwrap_or_else(|_| {
        let pattern = match &spec.method {
            Some(Method::Grpc(method)) => format!("/{}", method.service),
            _ => spec.path.value.clone(),
        };
        let rank = Rank {
            regex: true,
            path: pattern.len(),
            ..Rank::default()
        };
        (widened(&Text::Regex(format!("^(?:{pattern})$"))), rank)
    });
    rank.method += usize::from(matches!(spec.method, Some(Method::Http(_))));
    (rank.headers, rank.query) = (spec.headers.len(), spec.query_params.len());
    (
        rank,
        Match {
            path: Some(path),
            ..Match::default()
        },
    )
}

fn matches(reader: &mut Reader<'_>, spec: &MatchSpec) -> Result<(Rank, Match), PatternError> {
    let (path, mut rank) = path_of(reader, spec)?;
    let mut matches = Match {
        path: Some(path),
        headers: conditions(reader, &spec.headers, str::to_ascii_lowercase)?,
        query: conditions(reader, &spec.query_params, str::to_owned)?,
        ..Match::default()
    };
    if let Some(Method::Http(method)) = &spec.method {
        (matches.method, rank.method) = (Some(method.clone()), 1);
    }
    (rank.headers, rank.query) = (matches.headers.len(), matches.query.len());
    Ok((rank, matches))
}

fn grpc_path(reader: &mut Reader<'_>, spec: &GrpcMethod) -> Result<(Text, Rank), PatternError> {
    let GrpcMethod {
        r#type,
        service,
        method,
    } = spec;
    // An exact method has only letters, digits and underscores, so it is its own expression.
    let path = if r#type == "RegularExpression" || service.is_empty() {
        let [service, method] = [service, method].map(|part| {
            if part.is_empty() {
                "[^/]+"
            } else {
                part.as_str()
            }
        });
        whole(reader, &format!("/(?:{service})/(?:{method})"))?
    } else if method.is_empty() {
        Text::Prefix(format!("/{service}/"))
    } else {
        Text::Exact(format!("/{service}/{method}"))
    };
    Ok((
        path,
        Rank {
            path: 1 + service.len(),
            method: method.len(),
            ..Rank::default()
        },
    ))
}

/// Of several conditions with one name, only the first counts.
fn conditions(
    reader: &mut Reader<'_>,
    specs: &[Typed],
    spelled: fn(&str) -> String,
) -> Result<Vec<(String, Text)>, PatternError> {
    let mut all: Vec<(String, Text)> = Vec::new();
    for spec in specs {
        let name = spelled(&spec.name);
        if all.iter().all(|(known, _)| *known != name) {
            let text = match &*spec.r#type {
                "RegularExpression" => whole(reader, &spec.value)?,
                _ => Text::Exact(spec.value.clone()),
            };
            all.push((name, text));
        }
    }
    Ok(all)
}

fn whole(reader: &mut Reader<'_>, pattern: &str) -> Result<Text, PatternError> {
    let anchored = format!("^(?:{pattern})$");
    reader.check_pattern(&anchored)?;
    Ok(Text::Regex(anchored))
}

fn headers(changes: &HeaderChanges) -> Headers {
    let pairs = |list: &[Typed]| {
        list.iter()
            .map(|header| (header.name.to_ascii_lowercase(), header.value.clone()))
            .collect()
    };
    Headers {
        set: pairs(&changes.set),
        add: pairs(&changes.add),
        remove: changes
            .remove
            .iter()
            .map(|name| name.to_ascii_lowercase())
            .collect(),
    }
}

fn path_change(path: &PathModifier) -> Option<PathChange> {
    let full = path.replace_full_path.clone().map(PathChange::Full);
    full.or(path.replace_prefix_match.clone().map(PathChange::Prefix))
}

/// A duration such as `1m30s` (GEP-2257).
fn millis(text: &str) -> Option<u64> {
    let duration = parse_go(text, &["h", "m", "s", "ms"]).filter(|_| !text.contains('.'))?;
    duration.as_millis().try_into().ok()
}
