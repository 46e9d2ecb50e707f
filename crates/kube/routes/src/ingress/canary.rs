//! A canary Ingress takes a part of the requests of another one: by header, by cookie, by weight.

use super::annotations::Annotations;
use crate::entry::Rule;
use crate::{Backend, Text};

pub(super) struct Canary {
    header: Option<String>,
    value: Option<String>,
    pub(super) pattern: Option<String>,
    cookie: Option<String>,
    weight: u32,
    total: u32,
}

impl Canary {
    pub(super) fn read(given: &mut Annotations<'_>) -> Option<Self> {
        let text = |text: &str| Some(text.to_owned());
        let canary = Self {
            header: given
                .token("canary-by-header")
                .map(|name| name.to_ascii_lowercase()),
            value: given.take("canary-by-header-value", "text", text),
            pattern: given.take("canary-by-header-pattern", "text", text),
            cookie: given.token("canary-by-cookie"),
            weight: given.number("canary-weight").unwrap_or(0),
            total: given
                .number("canary-weight-total")
                .filter(|total| *total > 0)
                .unwrap_or(100),
        };
        given.is_on("canary").then_some(canary)
    }

    /// The rules that replace `main`, in order. They keep its filters and options.
    pub(super) fn split(&self, main: &Rule, canary: &Backend) -> Vec<Rule> {
        let with_share = |share: u32| {
            let usual = main
                .backends
                .iter()
                .map(|backend| (backend, self.total - share));
            let shares = usual
                .chain([(canary, share)])
                .filter(|(_, weight)| *weight > 0);
            let backends = shares.map(|(backend, weight)| Backend {
                weight,
                ..backend.clone()
            });
            Rule {
                backends: backends.collect(),
                ..main.clone()
            }
        };
        let switch = || {
            [("always", self.total), ("never", 0)]
                .map(|(word, share)| (Text::Exact(word.to_owned()), share))
        };
        let mut rules = Vec::new();
        if let Some(name) = &self.header {
            let chosen = self
                .value
                .clone()
                .map(Text::Exact)
                .or(self.pattern.clone().map(Text::Regex));
            for (text, share) in
                chosen.map_or_else(|| switch().into(), |text| vec![(text, self.total)])
            {
                let mut rule = with_share(share);
                rule.matches.headers.push((name.clone(), text));
                rules.push(rule);
            }
        }
        if let Some(name) = &self.cookie {
            for (text, share) in switch() {
                let mut rule = with_share(share);
                rule.matches.cookies.push((name.clone(), text));
                rules.push(rule);
            }
        }
        rules.push(with_share(self.weight.min(self.total)));
        rules
    }
}
