//! The rule of a Traefik router, as far as an Ingress can say it.

use crate::limits::{DEPTH_LEVELS, RULE_ROUTES};
use pontoon_types::internal::container_dns::is_name;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PathMatch<'a> {
    /// A prefix of characters.
    Prefix(&'a str),
    Exact(&'a str),
}

/// Each has a host and a path, if the rule names them.
type Alternatives<'a> = Vec<(Option<&'a str>, Option<PathMatch<'a>>)>;

struct Parser<'a>(&'a str);

impl<'a> PathMatch<'a> {
    pub(super) fn text(self) -> &'a str {
        match self {
            Self::Prefix(text) | Self::Exact(text) => text,
        }
    }

    pub(super) fn covers(self, other: Self) -> bool {
        match self {
            Self::Prefix(prefix) => other.text().starts_with(prefix),
            Self::Exact(_) => self == other,
        }
    }
}

/// The hosts and paths of a rule of `Host`, `Path`, `PathPrefix`, `&&`, `||` and parentheses.
pub(super) fn parse(rule: &str) -> Option<Vec<(String, PathMatch<'_>)>> {
    let mut parser = Parser(rule);
    let all = parser.any(0).filter(|_| parser.0.trim().is_empty())?;
    let routes = all.into_iter().map(|(host, path)| {
        let host = host?.to_lowercase();
        let is_host =
            is_name(&host) && !host.contains('_') && host.parse::<std::net::Ipv4Addr>().is_err();
        is_host.then_some((host, path.unwrap_or(PathMatch::Prefix("/"))))
    });
    routes.collect()
}

fn is_path(text: &str) -> bool {
    text.starts_with('/')
        && text
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"/-_.~@".contains(&it))
}

impl<'a> Parser<'a> {
    fn eat(&mut self, token: &str) -> bool {
        let rest = self.0.trim_start().strip_prefix(token);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn any(&mut self, depth: usize) -> Option<Alternatives<'a>> {
        let mut all = self.every(depth)?;
        while all.len() <= RULE_ROUTES && self.eat("||") {
            all.extend(self.every(depth)?);
        }
        (all.len() <= RULE_ROUTES).then_some(all)
    }

    fn every(&mut self, depth: usize) -> Option<Alternatives<'a>> {
        let mut all = self.matcher(depth)?;
        while self.eat("&&") {
            let (right, mut both) = (self.matcher(depth)?, Vec::new());
            for (host, path) in all {
                for other in &right {
                    if host.and(other.0).is_some()
                        || path.and(other.1).is_some()
                        || both.len() == RULE_ROUTES
                    {
                        return None;
                    }
                    both.push((host.or(other.0), path.or(other.1)));
                }
            }
            all = both;
        }
        Some(all)
    }

    fn matcher(&mut self, depth: usize) -> Option<Alternatives<'a>> {
        if depth < DEPTH_LEVELS && self.eat("(") {
            let inner = self.any(depth + 1)?;
            return self.eat(")").then_some(inner);
        }
        let (name, rest) = self.0.split_once('(')?;
        let (arguments, rest) = rest.split_once(')')?;
        self.0 = rest;
        let all = arguments.split(',').take(RULE_ROUTES + 1).map(|it| {
            let text = it
                .trim()
                .strip_prefix(['`', '"'])?
                .strip_suffix(['`', '"'])?;
            match name.trim() {
                "Host" => Some((Some(text), None)),
                "PathPrefix" if is_path(text) => Some((None, Some(PathMatch::Prefix(text)))),
                "Path" if is_path(text) => Some((None, Some(PathMatch::Exact(text)))),
                _ => None,
            }
        });
        all.collect()
    }
}
