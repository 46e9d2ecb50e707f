//! The hosts of all Ingresses: who has which path, and which certificate fits.

use super::{Action, Claim, IngressError, Served};
use crate::compile::Compiler;
use crate::entry::Rule;
use crate::sites::{Rank, SiteAddress};
use crate::tenancy::Author;
use crate::{Filter, Match, Redirect, Tls};
use std::collections::{BTreeMap, BTreeSet};

/// Another ACME client must be able to answer here before there is a certificate.
const ACME_PATH: &str = "/.well-known/acme-challenge";

/// The use of a host in `spec.tls`.
const TLS: &str = "tls";

#[derive(Default)]
pub(super) struct Hosts<'a> {
    hosts: BTreeMap<&'a str, Host<'a>>,
    /// The names in `spec.tls`, with each Ingress that has them and its certificate, the oldest first.
    secured: BTreeMap<&'a str, Vec<(&'a Served, Option<String>)>>,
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
            for host in BTreeSet::from_iter(hosts) {
                // The certificate of a wildcard is checked for each host that would show it.
                if host.starts_with('*') || by.may_use(compiler, host, TLS) {
                    self.secured
                        .entry(host)
                        .or_default()
                        .push((by, key.clone()));
                }
            }
        }
    }

    /// Whether an older Ingress has the path of this one.
    pub(super) fn is_taken(&self, claim: &Claim<'a>) -> bool {
        claim.by.settings.canary.is_none() && self.has_path(claim.host, claim.rank, claim.written)
    }

    pub(super) fn has_path(&self, host: &str, rank: Rank, written: &str) -> bool {
        let host = self.hosts.get(host);
        host.is_some_and(|host| host.index.contains_key(&path_key(rank, written)))
    }

    pub(super) fn claim(&mut self, claim: Claim<'a>) -> Result<(), IngressError> {
        let Claim {
            by, host, written, ..
        } = claim;
        let key = path_key(claim.rank, written);
        let Host { claims, index } = self.hosts.entry(host).or_default();
        let taken = |older: &Claim<'_>| {
            if older.by.name == by.name {
                return Ok(());
            }
            Err(IngressError::PathTaken {
                host: host.to_owned(),
                written: written.to_owned(),
                older: older.by.name.clone(),
            })
        };
        match (
            index.get(&key).map(|at| &mut claims[*at]),
            &by.settings.canary,
        ) {
            // Two types of one path match different requests, and a guard must cover both.
            (Some((older, _)), None)
                if older.by.name == by.name
                    && older.path != claim.path
                    && by.settings.restricts() =>
            {
                claims.push((claim, None))
            }
            (Some((older, _)), None) | (Some((_, Some(older))), Some(_)) => return taken(older),
            (None, None) => {
                index.insert(key, claims.len());
                claims.push((claim, None));
            }
            (Some((main, canary)), Some(_)) if main.by.name.namespace == by.name.namespace => {
                // The steps of the main Ingress hold for both.
                let checks = &by.settings.checks;
                if !checks.is_empty() && *checks != main.by.settings.checks {
                    return Err(IngressError::CanaryAuthentication {
                        main: main.by.name.clone(),
                    });
                }
                *canary = Some(claim)
            }
            (_, Some(_)) => {
                return Err(IngressError::CanaryAlone {
                    host: host.to_owned(),
                    written: written.to_owned(),
                });
            }
        }
        Ok(())
    }

    pub(super) fn publish(mut self, compiler: &mut Compiler<'_>) {
        self.hosts.retain(|_, host| !host.claims.is_empty());
        // A name that only `spec.tls` has is served by the rules that cover it.
        let mut only_named: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for name in (self.secured.keys()).filter(|name| !self.hosts.contains_key(*name)) {
            let covering = self
                .hosts
                .get_key_value(&*wildcard(name))
                .map_or("", |(name, _)| name);
            if self.hosts.contains_key(covering) {
                let key = self.key_of(compiler, name, covering);
                only_named.entry(covering).or_default().extend(key);
            }
        }
        for (name, host) in &self.hosts {
            let mut certificates = self.certificate(compiler, name);
            certificates.extend(only_named.remove(name).unwrap_or_default());
            let oldest = &host.claims[0].0;
            let tls = match &oldest.action {
                Action::Forward(backend, _) if oldest.by.settings.passthrough => {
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

    fn certificate(&self, compiler: &mut Compiler<'_>, host: &str) -> Vec<String> {
        let own = self.key_of(compiler, host, host);
        Vec::from_iter(own.or_else(|| self.key_of(compiler, &wildcard(host), host)))
    }

    /// The oldest certificate for a name in `spec.tls` that the site of `host` may show.
    fn key_of(&self, compiler: &mut Compiler<'_>, name: &str, host: &str) -> Option<String> {
        self.secured.get(name)?.iter().find_map(|(by, key)| {
            (key.clone()).filter(|_| by.check_host(compiler, host, TLS).is_ok())
        })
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
        let opened = compiler.sites.open(place, tls, &Author::of(oldest));
        for (claim, canary) in &host.claims {
            let added = opened.clone().and_then(|()| {
                let mut rules = if plain && self.needs_tls(compiler, claim) {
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
                let by = Author::of(&claim.by.name);
                rules.iter().try_for_each(|rule| {
                    compiler.sites.add(place, claim.host, claim.rank, rule, &by)
                })
            });
            if let Err(problem) = added {
                claim.close(compiler, &[place.port], problem);
            }
        }
    }

    fn needs_tls(&self, compiler: &mut Compiler<'_>, claim: &Claim<'_>) -> bool {
        let Served {
            settings, ingress, ..
        } = claim.by;
        let wildcard = wildcard(claim.host);
        let mut securers = self.secured.get(claim.host).into_iter().flatten();
        let has_tls = settings.passthrough
            || securers.any(|(by, _)| by.check_host(compiler, claim.host, TLS).is_ok())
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

    fn redirect_www(
        &self,
        compiler: &mut Compiler<'_>,
        claim: &Claim<'_>,
    ) -> Result<(), IngressError> {
        let host = claim.host;
        let Some(other) = www_twin(host).filter(|it| !self.hosts.contains_key(it.as_str())) else {
            return Ok(());
        };
        claim.by.check_host(compiler, &other, "www")?;
        let by = Author::of(&claim.by.name);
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
            (443, Tls::Terminate(self.certificate(compiler, &other))),
        ] {
            let place = SiteAddress::shared(port, &other);
            compiler.sites.open(&place, tls, &by)?;
            compiler
                .sites
                .add(&place, &other, Rank::default(), &rule, &by)?;
        }
        Ok(())
    }
}

fn path_key(rank: Rank, written: &str) -> (bool, &str) {
    if rank.exact {
        (true, written)
    } else {
        (false, written.trim_end_matches('/'))
    }
}

/// The name that `from-to-www-redirect` leads to a host.
pub(super) fn www_twin(host: &str) -> Option<String> {
    let twin = host.strip_prefix("www.");
    (!host.is_empty() && !host.starts_with('*'))
        .then(|| twin.map_or_else(|| format!("www.{host}"), str::to_owned))
}

/// The pattern that covers a host in an Ingress and in a certificate.
fn wildcard(host: &str) -> String {
    format!(
        "*.{}",
        host.split_once('.').map_or("", |(_, parent)| parent)
    )
}
