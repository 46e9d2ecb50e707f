//! The hosts of all Ingresses: who has which path, and which certificate fits.

use super::{Action, Claim, Served};
use crate::compile::Compiler;
use crate::sites::{Rank, SiteAddress};
use crate::{Backend, Filter, Match, PathChange, Redirect, Rule, Text, Tls};
use std::collections::BTreeMap;

/// Another ACME client must be able to answer here before there is a certificate.
const ACME_PATH: &str = "/.well-known/acme-challenge";

#[derive(Default)]
pub(super) struct Hosts<'a> {
    hosts: BTreeMap<&'a str, Host<'a>>,
    /// The names in `spec.tls`, with the oldest certificate that can be used.
    secured: BTreeMap<&'a str, Option<String>>,
}

#[derive(Default)]
struct Host<'a> {
    /// The oldest first, each with its canary.
    claims: Vec<(Claim<'a>, Option<Claim<'a>>)>,
    /// Positions in `claims`, by exactness and path.
    index: BTreeMap<(bool, &'a str), usize>,
}

impl<'a> Hosts<'a> {
    /// An item of `spec.tls` without hosts is for all hosts of its Ingress.
    pub(super) fn secure(
        &mut self,
        compiler: &mut Compiler<'_>,
        by: &'a Served,
        claims: &[Claim<'a>],
    ) {
        let mut all_hosts = claims.iter().map(|claim| claim.host);
        for tls in &by.ingress.spec.tls {
            let found = (!tls.secret_name.is_empty())
                .then(|| compiler.certificate(&by.name.namespace, &tls.secret_name));
            let key = found.and_then(|found| {
                found
                    .map_err(|problem| compiler.complain(&by.name, problem))
                    .ok()
            });
            let hosts: Vec<&str> = match &tls.hosts[..] {
                [] => all_hosts.by_ref().collect(),
                named => named
                    .iter()
                    .chain(&by.settings.aliases)
                    .map(String::as_str)
                    .collect(),
            };
            for host in hosts {
                let known = self.secured.entry(host).or_default();
                *known = known.take().or_else(|| key.clone());
            }
        }
    }

    pub(super) fn claim(&mut self, claim: Claim<'a>) -> Result<(), String> {
        let Claim {
            by,
            host,
            written,
            rank,
            ..
        } = claim;
        let key = (
            rank.exact,
            if rank.exact {
                written
            } else {
                written.trim_end_matches('/')
            },
        );
        let Host { claims, index } = self.hosts.entry(host).or_default();
        let taken = |older: &Claim<'_>| {
            if older.by.name == by.name {
                return Ok(());
            }
            Err(format!(
                "{host}{written} belongs to the older {}: remove it from one of them",
                older.by.name
            ))
        };
        match (
            index.get(&key).map(|at| &mut claims[*at]),
            &by.settings.canary,
        ) {
            (Some((older, _)), None) | (Some((_, Some(older))), Some(_)) => return taken(older),
            (None, None) => {
                index.insert(key, claims.len());
                claims.push((claim, None));
            }
            (Some((main, canary)), Some(_)) if main.by.name.namespace == by.name.namespace => {
                *canary = Some(claim)
            }
            (_, Some(_)) => {
                return Err(format!(
                    "it is a canary, but no other Ingress of its namespace serves {host}{written}"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn publish(mut self, compiler: &mut Compiler<'_>) {
        self.hosts.retain(|_, host| !host.claims.is_empty());
        // A name that only `spec.tls` has is served by the rules that cover it.
        let mut only_named: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (name, key) in self
            .secured
            .iter()
            .filter(|(name, _)| !self.hosts.contains_key(*name))
        {
            let covering = self
                .hosts
                .get_key_value(&*wildcard(name))
                .map_or("", |(name, _)| name);
            only_named.entry(covering).or_default().extend(key.clone());
        }
        for (name, host) in &self.hosts {
            let mut certificates = self.certificate(name);
            certificates.extend(only_named.remove(name).unwrap_or_default());
            let oldest = &host.claims[0].0;
            let tls = match &oldest.action {
                Action::Forward(backend) if oldest.by.settings.passthrough => {
                    Tls::Pass(vec![backend.clone()])
                }
                _ => Tls::Terminate(certificates),
            };
            for (port, tls) in [(80, Tls::None), (443, tls)] {
                self.publish_site(compiler, &SiteAddress::shared(port, name), tls, host);
            }
            if let Some((claim, _)) = host.claims.iter().find(|(claim, _)| claim.by.settings.www)
                && let Err(problem) = self.redirect_www(compiler, claim)
            {
                compiler.complain(&claim.by.name, problem);
            }
        }
    }

    fn certificate(&self, host: &str) -> Vec<String> {
        let of = |host: &str| self.secured.get(host).cloned().flatten();
        of(host)
            .or_else(|| of(&wildcard(host)))
            .into_iter()
            .collect()
    }

    fn publish_site(
        &self,
        compiler: &mut Compiler<'_>,
        place: &SiteAddress,
        tls: Tls,
        host: &Host<'_>,
    ) {
        let oldest = &host.claims[0].0.by.name;
        let (plain, passes) = (tls == Tls::None, matches!(tls, Tls::Pass(_)));
        let opened = compiler.sites.open(place, tls, oldest);
        for (claim, canary) in &host.claims {
            let added = opened.clone().and_then(|()| {
                let mut rules = if plain && self.needs_tls(claim) {
                    let to = Redirect {
                        status: 308,
                        scheme: Some("https".to_owned()),
                        ..Redirect::default()
                    };
                    vec![claim.rule(vec![Filter::Redirect(to)])]
                } else if !plain && claim.by.settings.passthrough != passes {
                    return Err(place.taken_by(oldest));
                } else {
                    claim.rules(canary.as_ref())
                };
                rules.retain(|_| !passes);
                rules
                    .iter()
                    .try_for_each(|rule| compiler.sites.add(place, claim.host, claim.rank, rule))
            });
            if let Err(problem) = added {
                compiler.complain(&claim.by.name, problem);
            }
        }
    }

    fn needs_tls(&self, claim: &Claim<'_>) -> bool {
        let Served {
            settings, ingress, ..
        } = claim.by;
        let wildcard = wildcard(claim.host);
        let has_tls = settings.passthrough
            || self.secured.contains_key(claim.host)
            || ingress
                .spec
                .tls
                .iter()
                .any(|tls| tls.hosts.contains(&wildcard));
        // ingress-nginx redirects unless it is told not to. Traefik does not.
        let redirects = settings
            .ssl_redirect
            .unwrap_or(ingress.class() != Some("traefik"));
        (settings.force_ssl || (has_tls && redirects)) && !claim.written.starts_with(ACME_PATH)
    }

    fn redirect_www(&self, compiler: &mut Compiler<'_>, claim: &Claim<'_>) -> Result<(), String> {
        let host = claim.host;
        let other = host
            .strip_prefix("www.")
            .map_or_else(|| format!("www.{host}"), str::to_owned);
        if host.is_empty() || host.starts_with('*') || self.hosts.contains_key(&*other) {
            return Ok(());
        }
        let to = Redirect {
            status: 308,
            host: Some(host.to_owned()),
            ..Redirect::default()
        };
        let rule = Rule {
            matches: Match::default(),
            ..claim.rule(vec![Filter::Redirect(to)])
        };
        for (port, tls) in [
            (80, Tls::None),
            (443, Tls::Terminate(self.certificate(&other))),
        ] {
            let place = SiteAddress::shared(port, &other);
            compiler.sites.open(&place, tls, &claim.by.name)?;
            compiler.sites.add(&place, &other, Rank::default(), &rule)?;
        }
        Ok(())
    }
}

impl Claim<'_> {
    fn rule(&self, filters: Vec<Filter>) -> Rule {
        Rule {
            source: self.by.name.source(),
            matches: Match {
                one_label: self.host.starts_with('*'),
                path: self.path.clone(),
                ..Match::default()
            },
            filters,
            backends: Vec::new(),
            options: self.by.settings.options.clone(),
        }
    }

    fn rules(&self, canary: Option<&Self>) -> Vec<Rule> {
        let settings = &self.by.settings;
        let mut rule = self.rule([&settings.guards[..], &settings.filters].concat());
        let spoken = |backend: &Backend| Backend {
            protocol: settings.protocol.unwrap_or(backend.protocol),
            ..backend.clone()
        };
        match &self.action {
            Action::Answer(filter) => rule.filters.push(filter.clone()),
            Action::Forward(backend) => rule.backends.push(spoken(backend)),
        }
        rule.filters.extend(self.rewrite().map(Filter::RewritePath));
        if let Some(Claim {
            by,
            action: Action::Forward(backend),
            ..
        }) = canary
            && let Some(canary) = &by.settings.canary
        {
            return canary.split(
                &rule,
                &Backend {
                    filters: by.settings.guards.clone(),
                    ..spoken(backend)
                },
            );
        }
        vec![rule]
    }

    /// As in ingress-nginx, a target that equals the path changes nothing.
    fn rewrite(&self) -> Option<PathChange> {
        let target = self
            .by
            .settings
            .rewrite
            .clone()
            .filter(|target| target != self.written)?;
        match self.path.as_ref()? {
            Text::Regex(_) => Some(PathChange::Captures(target)),
            _ => (!target.contains('$')).then_some(PathChange::Full(target)),
        }
    }
}

/// The pattern that covers a host in an Ingress and in a certificate.
fn wildcard(host: &str) -> String {
    format!(
        "*.{}",
        host.split_once('.').map_or("", |(_, parent)| parent)
    )
}
