//! From YAML to nodes, with anchors, merge keys and the tags of Compose.

use crate::budget::{Budget, MAP_BYTES};
use crate::limits::BASE_BYTES;
use crate::node::{Content, Map, Node, Place, Result, Tag};
use granit_parser::{Event, Parser, ScalarStyle, StrInput};
use std::{collections::BTreeMap, sync::Arc};

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    file: Arc<str>,
    anchors: BTreeMap<usize, Node>,
    budget: &'a Budget,
}

/// Whether a text is a compose file, also a broken one, and not a manifest.
#[must_use]
pub fn is_compose(text: &str) -> bool {
    const KEYS: [&str; 6] = [
        "services", "include", "volumes", "networks", "secrets", "configs",
    ];
    let begins = |key: &str| {
        text.lines()
            .any(|line| line.split_once(':').is_some_and(|(it, _)| it == key))
    };
    if begins("apiVersion") || begins("kind") {
        return false;
    }
    let fits = |root: &Node| root.get("kind").is_none() && root.get("services").is_some();
    KEYS.into_iter().any(begins)
        || text.contains("services")
            && parse("", text, &Budget::new(0, 0, BASE_BYTES))
                .is_ok_and(|all| all.first().is_some_and(fits))
}

/// The documents of a file that are not empty.
pub(crate) fn parse(file: &str, text: &str, budget: &Budget) -> Result<Vec<Node>> {
    let mut reader = Reader {
        parser: Parser::new_from_str(text),
        file: file.into(),
        anchors: BTreeMap::new(),
        budget,
    };
    let mut documents = Vec::new();
    while let Some(document) = reader.node(0)? {
        if !document.map()?.is_empty() {
            documents.push(document);
        }
    }
    Ok(documents)
}

impl Reader<'_> {
    /// The next node; `None` at the end of a collection or of the file.
    fn node(&mut self, depth: usize) -> Result<Option<Node>> {
        while let Some(next) = self.parser.next() {
            let place = |line| Place::new(self.file.clone(), line);
            let (event, span) = next.map_err(|it| place(it.marker().line()).says(it.info()))?;
            let at = place(span.start.line());
            self.budget
                .pay_for_copy(&at, &at.node(Content::Null), depth)?;
            let content = match &event {
                Event::Scalar {
                    value: text,
                    style: ScalarStyle::Plain { .. },
                    tag,
                    ..
                } if tag.as_ref().is_none_or(|it| it.suffix() != "str") => plain(text),
                Event::Scalar { value: text, .. } => Content::Text(text.to_string()),
                Event::SequenceStart { .. } => {
                    let items = std::iter::from_fn(|| self.node(depth + 1).transpose());
                    Content::List(items.collect::<Result<_>>()?)
                }
                Event::MappingStart { .. } => {
                    self.budget.pay(&at, MAP_BYTES)?;
                    Content::Map(self.mapping(depth + 1)?)
                }
                Event::Alias { anchor_id: id, .. } => {
                    let node = self
                        .anchors
                        .get(id)
                        .ok_or_else(|| at.says("an anchor contains its own alias"))?;
                    self.budget.pay_for_copy(&at, node, depth)?;
                    return Ok(Some(node.clone()));
                }
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } => break,
                _ => continue,
            };
            let mut node = at.node(content);
            node.tag = match event
                .tag()
                .filter(|it| it.handle() == "!")
                .map(|it| it.suffix())
            {
                None => None,
                Some("reset") => Some(Tag::Reset),
                Some("override") => Some(Tag::Override),
                Some(_) => return node.refuse(
                    "the only tags are !reset and !override; put text that begins with ! in quotes",
                ),
            };
            if let Some(id) = event.anchor_id() {
                self.budget.pay_for_copy(&at, &node, depth)?;
                self.anchors.insert(id, node.clone());
            }
            return Ok(Some(node));
        }
        Ok(None)
    }

    fn mapping(&mut self, depth: usize) -> Result<Map> {
        let mut map = Map::new();
        while let Some(key) = self.node(depth)? {
            let mut value = self
                .node(depth)?
                .unwrap_or_else(|| key.at.node(Content::Null));
            value.at = key.at.clone();
            if let Some(first) = map.insert(key.text()?.to_owned(), value) {
                return key.refuse(format!(
                    "{} is already set in line {}",
                    key.text()?,
                    first.at.line
                ));
            }
        }
        for merged in map.remove("<<").iter().flat_map(Node::as_list) {
            for (key, value) in merged.map()? {
                map.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
        Ok(map)
    }
}

fn plain(text: &str) -> Content {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Content::Null,
        "True" | "TRUE" | "False" | "FALSE" => Content::Text(text.to_lowercase()),
        _ => Content::Text(text.to_owned()),
    }
}
