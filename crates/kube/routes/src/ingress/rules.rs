//! The rules for one path of an Ingress.

use super::{Action, Claim, redirects};
use crate::entry::Rule;
use crate::limits::TRAEFIK_IDLE_MILLIS;
use crate::steps::Step;
use crate::{Backend, Filter, Match, PathChange, Text};

impl Claim<'_> {
    /// A rule without a backend.
    pub(super) fn rule(&self, filters: Vec<Filter>) -> Rule {
        let mut options = self.by.settings.options.clone();
        if self.by.is_of_class("traefik") {
            options.idle_millis.get_or_insert(TRAEFIK_IDLE_MILLIS);
        }
        Rule {
            source: self.by.name.source(),
            matches: Match {
                one_label: self.host.starts_with('*'),
                path: self.path.clone(),
                ..Match::default()
            },
            steps: filters.into_iter().map(Step::Filter).collect(),
            backends: Vec::new(),
            options,
        }
    }

    pub(super) fn rules(&self, canary: Option<&Self>) -> Vec<Rule> {
        let spoken = |backend: &Backend| Backend {
            protocol: self.by.settings.protocol.unwrap_or(backend.protocol),
            ..backend.clone()
        };
        let mut rule = self.rule(Vec::new());
        rule.steps = self.steps();
        if let Action::Forward(backend, sticky) = &self.action {
            rule.backends.push(spoken(backend));
            rule.options.sticky = rule.options.sticky.take().or_else(|| sticky.clone());
        }
        let mut rules = if let Some(Claim {
            by,
            action: Action::Forward(backend, _),
            ..
        }) = canary
            && let Some(canary) = &by.settings.canary
        {
            let backend = Backend {
                filters: by.settings.guards.clone(),
                ..spoken(backend)
            };
            canary.split(&rule, &backend)
        } else {
            vec![rule]
        };
        rules.extend(self.to_directory());
        rules
    }

    fn steps(&self) -> Vec<Step> {
        let settings = &self.by.settings;
        let mut steps = Vec::from_iter(settings.guards.iter().cloned().map(Step::Filter));
        steps.extend_from_slice(&settings.answers);
        // As in ingress-nginx, a target that equals the path changes nothing.
        let target = (settings.rewrite.as_deref()).filter(|target| *target != self.written);
        let target = target.filter(|_| self.path.is_some());
        let redirect = target.and_then(redirects::of_rewrite);
        if let Action::Answer(filter) = &self.action {
            steps.extend_from_slice(&settings.checks);
            steps.push(Step::Filter(filter.clone()));
        } else if let Some(redirect) = redirect {
            steps.push(redirect);
        } else {
            steps.extend_from_slice(&settings.checks);
            steps.extend_from_slice(&settings.changes);
            let change = target.and_then(|target| self.rewrite(target.to_owned()));
            steps.extend(change.map(|change| Step::Filter(Filter::RewritePath(change))));
            let buffers = settings
                .buffers_body
                .unwrap_or(self.by.is_of_class("nginx"));
            steps.extend(buffers.then_some(Step::BufferBody));
        }
        steps
    }

    fn rewrite(&self, target: String) -> Option<PathChange> {
        match self.path.as_ref()? {
            Text::Regex(_) => Some(PathChange::Captures(target)),
            _ => (!target.contains('$')).then_some(PathChange::Full(target)),
        }
    }

    /// The rule for `/app` that a prefix `/app/` has in the class `nginx`.
    fn to_directory(&self) -> Option<Rule> {
        let Some(Text::Prefix(path)) = self.path.as_ref().filter(|_| self.by.is_of_class("nginx"))
        else {
            return None;
        };
        let bare = path.strip_suffix('/').filter(|bare| !bare.is_empty())?;
        let mut rule = self.rule(vec![redirects::to_directory(path)]);
        rule.matches.path = Some(Text::Exact(bare.to_owned()));
        Some(rule)
    }
}
