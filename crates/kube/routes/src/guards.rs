//! Which rules keep clients out, and what stands for one that cannot be served.

use crate::entry::Rule;
use crate::limits::CLOSED_PREFIX_BYTES;
use crate::steps::Step;
use crate::{Filter, Match, Text};

/// Begins the expression of an Ingress's path.
pub(crate) const ANY_CASE: &str = "(?i)^";

/// Follows the reason why a guarded object is not served.
pub(crate) const CLOSED: &str =
    "; it restricts access, so what would reach an open rule of its namespace gets 403";

pub(crate) fn restricts(filter: &Filter) -> bool {
    match filter {
        // cert-manager gives such a list to the Ingress of each challenge.
        Filter::AllowSources(ranges) => !ranges.iter().any(|it| it == "0.0.0.0/0"),
        other => matches!(other, Filter::DenySources(_) | Filter::Respond(403 | 500)),
    }
}

impl Step {
    pub(crate) fn is_guard(&self) -> bool {
        match self {
            Self::Filter(filter) => restricts(filter),
            other => matches!(other, Self::BasicAuth(_) | Self::ForwardAuth(_)),
        }
    }
}

impl Rule {
    /// Whether it keeps some clients out.
    #[must_use]
    pub fn is_guarded(&self) -> bool {
        let mut of_backends = self.backends.iter().flat_map(|it| &it.filters);
        self.steps.iter().any(Step::is_guard) || of_backends.any(restricts)
    }

    /// A rule that refuses at least the requests of this one, and needs none of its expressions.
    #[must_use]
    pub fn closed(&self) -> Self {
        Self::refusing(self.source.clone(), covering([&self.matches]))
    }

    pub(crate) fn refusing(source: String, matches: Match) -> Self {
        Self {
            source,
            matches,
            steps: vec![Step::Filter(Filter::Respond(403))],
            ..Self::default()
        }
    }
}

/// One small condition that holds wherever one of these does.
pub(crate) fn covering<'a>(all: impl IntoIterator<Item = &'a Match>) -> Match {
    let (mut common, mut one_label) = (None::<&str>, true);
    for one in all {
        let own = one.path.as_ref().map_or("", literal_prefix);
        let pairs = own.bytes().zip(common.unwrap_or(own).bytes());
        common = Some(&own[..pairs.take_while(|(a, b)| a == b).count()]);
        one_label &= one.one_label;
    }
    Match {
        one_label,
        path: common.map(beginning_with),
        ..Match::default()
    }
}

/// A valid condition for all paths that an expression may mean, also an invalid one.
pub(crate) fn widened(path: &Text) -> Text {
    beginning_with(literal_prefix(path))
}

fn beginning_with(prefix: &str) -> Text {
    Text::Regex(format!("{ANY_CASE}{prefix}"))
}

/// What each matching path begins with, in characters that need no escape in a URL or an expression.
fn literal_prefix(path: &Text) -> &str {
    let text = match path {
        Text::Exact(text) | Text::Segments(text) | Text::Prefix(text) => text.as_str(),
        Text::Regex(pattern) => {
            let whole = pattern
                .strip_prefix("^(?:")
                .and_then(|it| it.strip_suffix(")$"));
            let inner = whole.or(pattern.strip_prefix(ANY_CASE));
            inner
                .filter(|it| !has_alternatives(it))
                .unwrap_or("")
                .trim_start_matches('^')
        }
    };
    let is_plain = |it: &u8| it.is_ascii_alphanumeric() || b"/-_".contains(it);
    let end = text
        .bytes()
        .take(CLOSED_PREFIX_BYTES)
        .take_while(is_plain)
        .count();
    let is_last_optional = text[end..].starts_with(['?', '*', '{']);
    &text[..end.saturating_sub(usize::from(is_last_optional))]
}

/// Whether a `|` may be outside all groups.
fn has_alternatives(pattern: &str) -> bool {
    let (mut depth, mut rest) = (0_usize, pattern.chars());
    while let Some(next) = rest.next() {
        match next {
            '\\' => _ = rest.next(),
            // A class can hide parentheses.
            '[' => match rest.as_str().split_once(']') {
                Some((class, after)) if is_whole_class(class) => rest = after.chars(),
                _ => return rest.as_str().contains('|'),
            },
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            '|' if depth == 0 => return true,
            _ => {}
        }
    }
    false
}

/// Whether a `]` after this text certainly ends the class.
fn is_whole_class(text: &str) -> bool {
    !matches!(text, "" | "^") && !text.contains('[') && !text.ends_with('\\')
}
