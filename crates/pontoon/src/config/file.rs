//! The file of settings. Its values are text as typed: `off` is not `false`, and `010` is not 8. So
//! it is read from the events of the YAML parser, which also have the lines.

use super::settings;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};
use std::collections::BTreeMap;
use std::path::Path;

/// What the file says of one setting.
pub(super) struct Entry {
    /// The entries of a list are joined with commas. `None` for a key without a value.
    pub(super) value: Option<String>,
    pub(super) line: usize,
}

pub(super) type Entries = BTreeMap<&'static str, Entry>;

enum Token {
    Map,
    List,
    End,
    Null,
    Text(String),
}

pub(super) fn read(path: &Path) -> Result<Entries, String> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    let text = pontoon_api::text::read(&bytes).map_err(|error| error.to_string())?;
    let mut tokens = tokens(&text)?.into_iter();
    match tokens.find(|(token, _)| !matches!(token, Token::Null)) {
        Some((Token::Map, _)) => {}
        Some((_, line)) => {
            return Err(format!(
                "line {line}: not a map of settings: write lines such as `data-dir: /data`"
            ));
        }
        None => return Err("it is empty. For the defaults, write {}".into()),
    }
    let entries = entries(&mut tokens)?;
    match tokens.find(|(token, _)| !matches!(token, Token::Null)) {
        Some((_, line)) => Err(format!(
            "line {line}: a second document begins: remove the ---"
        )),
        None => Ok(entries),
    }
}

fn entries(tokens: &mut impl Iterator<Item = (Token, usize)>) -> Result<Entries, String> {
    let mut entries = Entries::new();
    while let Some((token, line)) = tokens.next() {
        let name = match token {
            Token::End => break,
            Token::Text(key) => {
                settings::named(&key)
                    .ok_or_else(|| unknown(&key, line))?
                    .name
            }
            _ => return Err(format!("line {line}: a key must be the name of a setting")),
        };
        let nested = || format!("line {line}: {name} takes a value or a list of values");
        let value = match tokens.next() {
            Some((Token::Null, _)) => None,
            Some((Token::Text(text), _)) => Some(text),
            Some((Token::List, _)) => Some(list(tokens).ok_or_else(nested)?),
            _ => return Err(nested()),
        };
        if let Some(Entry { line: first, .. }) = entries.insert(name, Entry { value, line }) {
            return Err(format!(
                "line {line}: {name} is given twice, also in line {first}"
            ));
        }
    }
    Ok(entries)
}

fn list(tokens: &mut impl Iterator<Item = (Token, usize)>) -> Option<String> {
    let mut items = Vec::new();
    loop {
        match tokens.next()?.0 {
            Token::Text(text) => items.push(text),
            Token::Null => {}
            Token::End => return Some(items.join(",")),
            Token::Map | Token::List => return None,
        }
    }
}

fn unknown(key: &str, line: usize) -> String {
    let letters = |name: &str| name.replace(['-', '_'], "").to_lowercase();
    let hint = match settings::all().find(|setting| letters(setting.name) == letters(key)) {
        Some(meant) => format!("write {}", meant.name),
        None => "`pontoon config show --help` lists all".to_owned(),
    };
    format!("line {line}: no setting is named {key:?}: {hint}")
}

fn tokens(text: &str) -> Result<Vec<(Token, usize)>, String> {
    let mut anchors: BTreeMap<usize, String> = BTreeMap::new();
    let mut tokens = Vec::new();
    for event in Parser::new_from_str(text) {
        // The reader of manifests knows more causes, such as no-break spaces.
        let (event, span) =
            event.map_err(|error| match pontoon_api::decode::yaml(text.as_bytes()) {
                Err(explained) => explained.to_string(),
                Ok(_) => error.to_string(),
            })?;
        let line = span.start.line();
        let bad_alias = || format!("line {line}: an alias must stand for one value");
        let token = match event {
            Event::MappingStart { .. } => Token::Map,
            Event::SequenceStart { .. } => Token::List,
            Event::MappingEnd { .. } | Event::SequenceEnd { .. } => Token::End,
            Event::Scalar {
                value,
                style: ScalarStyle::Plain { .. },
                ..
            } if is_null(&value) => Token::Null,
            Event::Scalar {
                value,
                anchor_id: anchor,
                ..
            } => {
                anchors.insert(anchor, value.to_string());
                Token::Text(value.into_owned())
            }
            Event::Alias {
                anchor_id: anchor, ..
            } => Token::Text(anchors.get(&anchor).ok_or_else(bad_alias)?.clone()),
            Event::UnresolvedAlias { .. } => return Err(bad_alias()),
            _ => continue,
        };
        tokens.push((token, line));
    }
    Ok(tokens)
}

fn is_null(plain: &str) -> bool {
    matches!(plain, "" | "~" | "null" | "Null" | "NULL")
}
