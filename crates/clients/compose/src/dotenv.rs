//! The format of `.env` and `env_file`.

use crate::budget::{Budget, NODE_BYTES};
use crate::node::{Map, Node, Place, Result};
use crate::variables::{Expander, Lookup};
use std::sync::Arc;

/// Adds a file's variables to those of earlier files. Without an expander the format is `raw`.
pub(crate) fn read(
    file: &str,
    text: &str,
    outer: Lookup<'_>,
    mut expander: Option<Expander<'_>>,
    budget: &Budget,
    into: &mut Map,
) -> Result<()> {
    let file = Arc::<str>::from(file);
    let mut lines = text.lines().flat_map(|line| line.split('\r')).zip(1..);
    while let Some((line, number)) = lines.next() {
        let (line, at) = (line.trim_start(), Place::new(file.clone(), number));
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let line = line.strip_prefix("export ").unwrap_or(line);
        let pair = line.split_once(['=', ':']);
        let name = pair.map_or(line, |(name, _)| name).trim();
        if name.is_empty()
            || !name
                .chars()
                .all(|c| c.is_alphanumeric() || "_.-[]".contains(c))
        {
            return Err(at.says("expected NAME=value"));
        }
        let value = match (pair, &mut expander) {
            (None, _) => outer(name).map(|it| at.text(it)),
            (Some((_, value)), None) => Some(at.text(value)),
            (Some((_, value)), Some(expander)) => {
                let template = unquote(value.trim_start(), lines.by_ref().map(|(line, _)| line));
                let mut node = at.text(template.map_err(|it| at.says(it))?);
                let lookup =
                    |name: &str| outer(name).or_else(|| Some(into.get(name)?.scalar()?.to_owned()));
                expander.tree(&mut node, &lookup)?;
                Some(node)
            }
        };
        let bytes = value.as_ref().and_then(Node::scalar).map_or(0, str::len);
        budget.pay(&at, NODE_BYTES + bytes)?;
        into.extend(value.map(|it| {
            (
                name.to_owned(),
                Node {
                    is_private: true,
                    ..it
                },
            )
        }));
    }
    Ok(())
}

/// A value as a text to interpolate. One in quotes may take more lines.
fn unquote<'a>(
    value: &'a str,
    mut lines: impl Iterator<Item = &'a str>,
) -> std::result::Result<String, &'static str> {
    let mut rest = value.chars();
    let Some(quote @ ('"' | '\'')) = rest.next() else {
        return Ok(value
            .split(" #")
            .next()
            .unwrap_or_default()
            .trim_end()
            .to_owned());
    };
    let mut out = String::new();
    loop {
        match rest.next() {
            None => {
                rest = lines.next().ok_or("the quote is not closed")?.chars();
                out.push('\n');
            }
            Some('\\') => match (quote, rest.next()) {
                (_, Some(c)) if c == quote => out.push(c),
                ('"', Some('$')) => out += "$$",
                ('"', Some('n')) => out.push('\n'),
                ('"', Some('r')) => out.push('\r'),
                ('"', Some('t')) => out.push('\t'),
                ('"', Some('\\')) => out.push('\\'),
                (_, other) => out.extend(std::iter::once('\\').chain(other)),
            },
            Some(c) if c == quote => break,
            Some(c) => out.push(c),
        }
    }
    match rest.find(|c| !c.is_whitespace()) {
        None | Some('#') if quote == '"' => Ok(out),
        None | Some('#') => Ok(out.replace('$', "$$")),
        _ => Err("text follows the closing quote"),
    }
}
