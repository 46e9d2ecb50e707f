//! Values that know their file and line. Scalars stay text until a key gives them a type.

use serde_json::Value;
use std::{collections::BTreeMap, fmt, str::FromStr, sync::Arc};

pub(crate) type Result<T> = std::result::Result<T, Remark>;
pub(crate) type Map = BTreeMap<String, Node>;

/// A line of a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Place {
    /// The file.
    pub file: Arc<str>,
    /// Counted from 1.
    pub line: usize,
}

/// A warning, or the reason of a refusal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Remark {
    /// Where.
    pub at: Place,
    /// What.
    pub message: String,
}

#[derive(Debug, Clone)]
pub(crate) enum Content {
    Null,
    Text(String),
    List(Vec<Node>),
    Map(Map),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tag {
    Reset,
    Override,
}

#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub content: Content,
    pub at: Place,
    pub tag: Option<Tag>,
    /// The text has parts from outside the compose file, where people keep passwords.
    pub is_private: bool,
}

impl fmt::Display for Remark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.at.file, self.at.line, self.message)
    }
}

impl std::error::Error for Remark {}

impl Place {
    pub(crate) fn new(file: impl Into<Arc<str>>, line: usize) -> Self {
        Self {
            file: file.into(),
            line,
        }
    }

    /// A remark about this line.
    pub fn says(&self, message: impl Into<String>) -> Remark {
        Remark {
            at: self.clone(),
            message: message.into(),
        }
    }

    pub(crate) fn node(&self, content: Content) -> Node {
        Node {
            content,
            at: self.clone(),
            tag: None,
            is_private: false,
        }
    }

    pub(crate) fn text(&self, text: impl Into<String>) -> Node {
        self.node(Content::Text(text.into()))
    }

    /// A mapping of those fields that are not empty.
    pub(crate) fn fields(&self, fields: &[(&str, &str)]) -> Node {
        let set = fields.iter().filter(|(_, text)| !text.is_empty());
        self.node(Content::Map(
            set.map(|&(key, text)| (key.to_owned(), self.text(text)))
                .collect(),
        ))
    }
}

impl Node {
    pub fn refuse<T>(&self, message: impl Into<String>) -> Result<T> {
        Err(self.at.says(message))
    }

    pub fn is_null(&self) -> bool {
        matches!(self.content, Content::Null)
    }

    pub fn scalar(&self) -> Option<&str> {
        match &self.content {
            Content::Text(text) => Some(text),
            _ => None,
        }
    }

    pub fn text(&self) -> Result<&str> {
        self.scalar().ok_or_else(|| {
            self.at
                .says("expected a single value; put text with \": \" in quotes")
        })
    }

    pub fn number<T: FromStr>(&self) -> Result<T> {
        let text = self.text()?;
        text.parse()
            .or_else(|_| self.refuse(format!("{text:?} is not a valid number here")))
    }

    pub fn map(&self) -> Result<&Map> {
        static EMPTY: Map = Map::new();
        match &self.content {
            Content::Map(map) => Ok(map),
            Content::Null => Ok(&EMPTY),
            _ => self.refuse("expected a mapping of keys to values"),
        }
    }

    /// The value at keys with dots between them, unless it is null.
    pub fn get(&self, keys: &str) -> Option<&Self> {
        let found = keys
            .split('.')
            .try_fold(self, |node, key| node.map().ok()?.get(key));
        found.filter(|node| !node.is_null())
    }

    pub fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        self.map_mut()?.get_mut(key)
    }

    /// An entry of a section, also a null one. Its name may have dots.
    pub fn member(&self, section: &str, name: &str) -> Option<&Self> {
        self.get(section)?.map().ok()?.get(name)
    }

    pub fn need(&self, key: &str) -> Result<&Self> {
        self.get(key)
            .ok_or_else(|| self.at.says(format!("{key} is missing")))
    }

    /// The text at a key; empty if there is none.
    pub fn word(&self, keys: &str) -> Result<&str> {
        self.get(keys).map_or(Ok(""), Self::text)
    }

    pub fn flag(&self, keys: &str) -> Result<bool> {
        let Some(node) = self.get(keys) else {
            return Ok(false);
        };
        match &*node.text()?.to_lowercase() {
            "true" | "yes" | "y" | "on" => Ok(true),
            "false" | "no" | "n" | "off" => Ok(false),
            other => node.refuse(format!("{keys} is true or false, not {other:?}")),
        }
    }

    pub fn is_required(&self) -> Result<bool> {
        Ok(self.get("required").is_none() || self.flag("required")?)
    }

    /// The items of a list. Another value counts as a list of one.
    pub fn as_list(&self) -> &[Self] {
        match &self.content {
            Content::List(items) => items,
            Content::Null => &[],
            _ => std::slice::from_ref(self),
        }
    }

    pub fn items(&self, keys: &str) -> &[Self] {
        self.get(keys).map_or(&[], Self::as_list)
    }

    pub fn words(&self, keys: &str) -> Result<Vec<&str>> {
        self.items(keys).iter().map(Self::text).collect()
    }

    pub fn entries<'a>(
        &'a self,
        keys: &str,
    ) -> impl Iterator<Item = (&'a String, &'a Self)> + use<'a> {
        self.get(keys)
            .and_then(|node| node.map().ok())
            .into_iter()
            .flatten()
    }

    pub fn entries_mut(&mut self) -> impl Iterator<Item = (&String, &mut Self)> {
        self.map_mut().into_iter().flatten()
    }

    pub fn map_mut(&mut self) -> Option<&mut Map> {
        match &mut self.content {
            Content::Map(map) => Some(map),
            _ => None,
        }
    }

    pub fn set(&mut self, key: &str, value: Self) {
        if let Some(map) = self.map_mut() {
            map.insert(key.to_owned(), value);
        }
    }

    pub fn take(&mut self, key: &str) -> Option<Self> {
        self.map_mut()?.remove(key)
    }

    pub fn json(&self) -> Value {
        match &self.content {
            Content::Null => Value::Null,
            Content::Text(text) => text.as_str().into(),
            Content::List(items) => items.iter().map(Self::json).collect(),
            Content::Map(map) => map.iter().map(|(key, node)| (key, node.json())).collect(),
        }
    }
}
