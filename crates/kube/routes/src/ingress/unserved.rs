//! The paths of a guarded Ingress that get no rule. They are closed.

use super::{Claim, Hosts, Served};
use crate::compile::Compiler;
use crate::guards::{CLOSED, widened};
use crate::sites::{ClosedPaths, MeantAddress, Rank, RefusedPaths, SiteAddress};
use crate::tenancy::Author;
use crate::{Match, Text};
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;

impl Claim<'_> {
    /// Reports why it is not served at these ports, and closes it if it is guarded.
    pub(super) fn close(&self, compiler: &mut Compiler<'_>, ports: &[u16], problem: impl Display) {
        self.by.report_unserved(compiler, problem);
        if let Some(paths) = self.guarded_path() {
            self.by.close_at(compiler, self.host, ports, &paths);
        }
    }

    /// Whether it may use its host. If not, its namespace may still serve that at a listener.
    pub(super) fn admit(&self, compiler: &mut Compiler<'_>) -> bool {
        let detail = json!([self.path]).to_string();
        let Err(objection) = self.by.check_host(compiler, self.host, &detail) else {
            return true;
        };
        self.by.report_unserved(compiler, objection);
        compiler
            .sites
            .refused
            .extend(self.guarded_path().map(|paths| RefusedPaths {
                by: self.by.name.clone(),
                address: MeantAddress::Known(None),
                host: self.host.to_owned(),
                paths,
            }));
        false
    }

    fn guarded_path(&self) -> Option<Rc<ClosedPaths>> {
        let rule = self
            .by
            .settings
            .restricts()
            .then(|| self.rule(Vec::new()))?;
        ClosedPaths::new(vec![(self.rank, rule.matches)])
    }
}

impl Served {
    pub(super) fn report_unserved(&self, compiler: &mut Compiler<'_>, problem: impl Display) {
        let mut problem = problem.to_string();
        if self.settings.restricts() {
            problem += CLOSED;
        }
        compiler.complain(&self.name, problem);
    }

    pub(super) fn close_all(&self, compiler: &mut Compiler<'_>, hosts: &Hosts<'_>) {
        for (host, paths) in self.guarded_paths(hosts) {
            self.close_host(compiler, host, &paths);
        }
        self.close_aliases(compiler, hosts, &self.settings.aliases);
    }

    pub(super) fn close_aliases(
        &self,
        compiler: &mut Compiler<'_>,
        hosts: &Hosts<'_>,
        aliases: &[String],
    ) {
        let first = self
            .ingress
            .spec
            .rules
            .first()
            .map_or("", |rule| &rule.host);
        if !aliases.is_empty()
            && let Some(paths) = self.guarded_paths(hosts).get(first)
        {
            for alias in aliases {
                self.close_host(compiler, alias, paths);
            }
        }
    }

    /// By host. There may be very many, so no expression is compiled.
    fn guarded_paths(&self, hosts: &Hosts<'_>) -> BTreeMap<&str, Rc<ClosedPaths>> {
        let (spec, is_canary) = (&self.ingress.spec, self.settings.canary.is_some());
        let mut all = BTreeMap::<&str, Vec<(Rank, Match)>>::new();
        for rule in spec.rules.iter().filter(|_| self.settings.restricts()) {
            let matching = |path| Match {
                one_label: rule.host.starts_with('*'),
                path,
                ..Match::default()
            };
            let paths = all.entry(rule.host.as_str()).or_default();
            if paths.is_empty() && spec.default_backend.is_some() && !is_canary {
                paths.push((Rank::default(), matching(None)));
            }
            for (written, mut path, rank) in rule.http.paths.iter().map(|it| self.path(it)) {
                if matches!(path, Text::Regex(_)) {
                    path = widened(&path);
                }
                // The requests that a canary does not get are the main Ingress's.
                if !(is_canary && hosts.has_path(&rule.host, rank, written)) {
                    paths.push((rank, matching(Some(path))));
                }
            }
        }
        all.into_iter()
            .filter_map(|(host, paths)| Some((host, ClosedPaths::new(paths)?)))
            .collect()
    }

    fn close_host(&self, compiler: &mut Compiler<'_>, host: &str, paths: &Rc<ClosedPaths>) {
        let mut is_refused = false;
        for port in [80, 443] {
            if compiler
                .tenancy
                .allows(&Author::of(&self.name), &SiteAddress::shared(port, host))
            {
                self.close_at(compiler, host, &[port], paths);
            } else {
                is_refused = true;
            }
        }
        if is_refused {
            compiler.sites.refused.push(RefusedPaths {
                by: self.name.clone(),
                address: MeantAddress::Known(None),
                host: host.to_owned(),
                paths: paths.clone(),
            });
        }
    }

    fn close_at(
        &self,
        compiler: &mut Compiler<'_>,
        host: &str,
        ports: &[u16],
        paths: &Rc<ClosedPaths>,
    ) {
        for port in ports {
            let place = SiteAddress::shared(*port, host);
            compiler
                .sites
                .close_later(place, paths.clone(), &Author::of(&self.name));
        }
    }
}
