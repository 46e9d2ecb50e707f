//! The lines of the fields of a file. The file was decoded before, so its depth is within limits.

use serde::de::IgnoredAny;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

/// A value with its fields, or with its items under their indexes.
pub(super) struct Outline {
    line: usize,
    children: Vec<(String, Self)>,
}

/// An event of the parser that begins or ends a value.
enum Token {
    Null,
    Scalar(String),
    Map,
    List,
    End,
}

/// One outline for each document that [`crate::decode::documents`] gives.
pub(super) fn of_file(text: &str) -> Vec<Outline> {
    of_json(text).unwrap_or_else(|| of_yaml(text, 0))
}

/// Each JSON value is YAML, but several in a row are not.
fn of_json(text: &str) -> Option<Vec<Outline>> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let (mut outlines, mut start, mut lines) = (Vec::new(), 0, 0);
    while values.next().transpose().ok()?.is_some() {
        let part = text.get(start..values.byte_offset())?;
        let outline = of_yaml(part, lines).pop();
        outlines.push(outline.unwrap_or_else(|| Outline::at(lines + 1)));
        start += part.len();
        lines += part.matches('\n').count();
    }
    Some(outlines)
}

fn of_yaml(text: &str, lines_before: usize) -> Vec<Outline> {
    let mut tokens = Parser::new_from_str(text)
        .map_while(Result::ok)
        .filter_map(|(event, span)| Some((token(event)?, lines_before + span.start.line())));
    let mut outlines = Vec::new();
    while let Some((first, line)) = tokens.next() {
        if !matches!(first, Token::Null) {
            outlines.push(Outline::read(&first, line, &mut tokens));
        }
    }
    outlines
}

fn token(event: Event<'_>) -> Option<Token> {
    Some(match event {
        Event::Scalar {
            value: text,
            style: ScalarStyle::Plain { .. },
            ..
        } if matches!(&*text, "" | "~" | "null" | "Null" | "NULL") => Token::Null,
        Event::Scalar { value: text, .. } => Token::Scalar(text.into_owned()),
        Event::Alias { .. } => Token::Null,
        Event::MappingStart { .. } => Token::Map,
        Event::SequenceStart { .. } => Token::List,
        Event::MappingEnd { .. } | Event::SequenceEnd { .. } => Token::End,
        _ => return None,
    })
}

impl Outline {
    pub(super) const fn at(line: usize) -> Self {
        Self {
            line,
            children: Vec::new(),
        }
    }

    /// Keys may have dots, so the longest key wins. Of equal keys it is the last.
    pub(super) fn line_of(&self, path: &str) -> usize {
        let path = path.strip_prefix('.').unwrap_or(path);
        let fitting = self.children.iter().filter_map(|(key, child)| {
            let rest = match path.strip_prefix('[') {
                Some(inner) => inner.strip_prefix(key.as_str())?.strip_prefix(']')?,
                None => path.strip_prefix(key.as_str())?,
            };
            (rest.is_empty() || rest.starts_with(['.', '['])).then_some((key.len(), child, rest))
        });
        let best = fitting.max_by_key(|(length, ..)| *length);
        best.map_or(self.line, |(_, child, rest)| child.line_of(rest))
    }

    /// A field has the line of its key.
    fn read(first: &Token, line: usize, tokens: &mut impl Iterator<Item = (Token, usize)>) -> Self {
        let mut outline = Self::at(line);
        if !matches!(first, Token::Map | Token::List) {
            return outline;
        }
        while let Some((next, line)) = tokens.next() {
            let mut value = || tokens.next().map_or(Token::Null, |(value, _)| value);
            let (key, value) = match (first, next) {
                (_, Token::End) => break,
                (Token::List, item) => (outline.children.len().to_string(), item),
                (_, Token::Scalar(key)) => (key, value()),
                _ => ("~".to_owned(), value()),
            };
            outline
                .children
                .push((key, Self::read(&value, line, tokens)));
        }
        outline
    }
}
