//! Reading request bodies and manifests: JSON and YAML into one value, telling duplicate
//! fields by path.
//!
//! Bounded: size by the caller, depth by the parsers, maps and YAML aliases by a budget, so that no
//! small body becomes a large value.

pub(crate) mod pasted;
pub(crate) mod stored;

pub use stored::stored;

use crate::limits::{
    ALIAS_BYTES, ALIAS_GROWTH, BODY_BYTES, DOCUMENT_DEPTH, DOCUMENT_MAPS, FIELDS_NAMED, PATH_BYTES,
};
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor,
};
use serde_json::{Map, Number, Value};
use std::cell::RefCell;
use std::collections::HashSet;
use std::fmt::{self, Write as _};

/// What a body says.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Document {
    /// The value; of a field given twice, the last.
    pub value: Value,
    /// Paths of fields given more than once, such as `spec.replicas`, in order: the first
    /// [`FIELDS_NAMED`].
    pub duplicates: Vec<String>,
}

/// The bytes are not JSON or YAML.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SyntaxError(pub String);

/// Reads one JSON document.
///
/// # Errors
/// [`SyntaxError`] with line and column.
pub fn json(body: &[u8]) -> Result<Document, SyntaxError> {
    let mut reader = serde_json::Deserializer::from_slice(body);
    Record::of_body(body)
        .read(&mut reader)
        .and_then(|document| reader.end().map(|()| document))
        .map_err(|error| SyntaxError(error.to_string()))
}

/// As `serde_json::from_value`, for large types that are also read from bytes. It goes through the
/// bytes, so the type needs no second decoder (ADR 24).
///
/// # Errors
/// When the value does not fit the type.
pub fn typed<T: serde::de::DeserializeOwned>(value: &Value) -> serde_json::Result<T> {
    stored(&serde_json::to_vec(value)?)
}

/// Reads one YAML document.
///
/// # Errors
/// [`SyntaxError`] with line and column, also when aliases or nesting exceed their limits.
pub fn yaml(body: &[u8]) -> Result<Document, SyntaxError> {
    yaml_body(body, yaml_options())
        .map_err(|error| yaml_error(&error, &String::from_utf8_lossy(body)))
}

fn yaml_body(body: &[u8], options: serde_saphyr::Options) -> Result<Document, serde_saphyr::Error> {
    serde_saphyr::with_deserializer_from_slice_with_options(body, options, |reader| {
        Record::of_body(body).read(reader)
    })
}

/// Text that is copied from a web page often has no-break spaces. They look like spaces, and the
/// parser fails only at a later place.
fn yaml_error(error: &serde_saphyr::Error, text: &str) -> SyntaxError {
    let is_suspect = |line: &str| {
        line.contains(":\u{a0}") || line.trim_start_matches([' ', '-']).starts_with('\u{a0}')
    };
    SyntaxError(match crate::text::lines(text).position(is_suspect) {
        Some(index) => format!(
            "{error}; line {} has a no-break space (U+00A0): replace it with a plain space",
            index + 1
        ),
        None => error.to_string(),
    })
}

/// The first key that a YAML document has twice, with its line, as Kubernetes reports it.
#[must_use]
pub fn repeated_key(body: &[u8]) -> Option<String> {
    let mut options = yaml_options();
    options.duplicate_keys = serde_saphyr::DuplicateKeyPolicy::Error;
    match yaml_body(body, options) {
        Err(serde_saphyr::Error::DuplicateMappingKey { key, location }) => Some(format!(
            "line {}: key {:?} already set in map",
            location.line(),
            key?
        )),
        _ => None,
    }
}

/// Reads every document of a file: of a YAML stream, or of JSON values one behind the other. Empty
/// documents are left out. A file may have as many documents as its bytes hold; each has the limits
/// of [`yaml`], but for its number of fields.
///
/// # Errors
/// As [`yaml`].
pub fn documents(text: &str) -> Result<Vec<Document>, SyntaxError> {
    if text.trim_start().starts_with(['{', '[']) {
        let values = serde_json::Deserializer::from_str(text).into_iter::<Document>();
        // What only looks like JSON is YAML's flow style.
        if let Ok(found) = values.collect() {
            return Ok(found);
        }
    }
    let mut options = yaml_options();
    if let Some(budget) = &mut options.budget {
        // The file's size limits both, and a List may hold a whole cluster.
        budget.max_events = usize::MAX;
        budget.max_nodes = usize::MAX;
    }
    let mut reader = text.as_bytes();
    serde_saphyr::read_with_options::<_, Document>(&mut reader, options)
        .filter(|found| !matches!(found, Ok(document) if document.value.is_null()))
        .collect::<Result<_, _>>()
        .map_err(|error| yaml_error(&error, text))
}

/// Kubernetes reads YAML 1.1's octals (`0644`), which file modes in manifests rely on. Aliases may
/// repeat what was written, not multiply it.
fn yaml_options() -> serde_saphyr::Options {
    serde_saphyr::options! {
        duplicate_keys: serde_saphyr::DuplicateKeyPolicy::PassThrough,
        legacy_octal_numbers: true,
        with_snippet: false,
        budget: serde_saphyr::budget! {
            max_depth: DOCUMENT_DEPTH,
            max_aliases: 1_000,
            max_anchors: 1_000,
        },
        alias_limits: serde_saphyr::alias_limits! {
            max_total_replayed_events: 100_000,
            max_replay_stack_depth: 16,
            max_alias_expansions_per_anchor: 1_000,
        },
    }
}

impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Record::with_room(usize::MAX, usize::MAX).read(deserializer)
    }
}

struct Record {
    path: String,
    duplicates: Vec<String>,
    named: HashSet<String>,
    most_maps: usize,
    maps_left: usize,
    text_left: usize,
}

impl Record {
    fn with_room(maps_left: usize, text_left: usize) -> Self {
        Self {
            path: String::new(),
            duplicates: Vec::new(),
            named: HashSet::new(),
            most_maps: maps_left,
            maps_left,
            text_left,
        }
    }

    fn of_body(body: &[u8]) -> Self {
        let added = (ALIAS_GROWTH * body.len()).clamp(ALIAS_BYTES, BODY_BYTES);
        // What is longer than any request is a file, which may have as many maps as it holds.
        let maps = if body.len() > BODY_BYTES {
            usize::MAX
        } else {
            DOCUMENT_MAPS
        };
        Self::with_room(maps, body.len() + added)
    }

    fn read<'de, D: Deserializer<'de>>(self, deserializer: D) -> Result<Document, D::Error> {
        let record = RefCell::new(self);
        let value = Recorder(&record).deserialize(deserializer)?;
        Ok(Document {
            value,
            duplicates: record.into_inner().duplicates,
        })
    }

    fn note_duplicate(&mut self) {
        let path = &self.path[..self.path.floor_char_boundary(PATH_BYTES)];
        if self.duplicates.len() < FIELDS_NAMED && !self.named.contains(path) {
            self.named.insert(path.to_owned());
            self.duplicates.push(path.to_owned());
        }
    }
}

/// A step of a path.
#[derive(Clone, Copy)]
enum Step<'a> {
    Field(&'a str),
    Index(usize),
}

/// Builds a value and notes each field that comes twice.
#[derive(Clone, Copy)]
struct Recorder<'r>(&'r RefCell<Record>);

impl Recorder<'_> {
    /// Runs `read` with `step` added to the path.
    fn within<T>(self, step: Step<'_>, read: impl FnOnce() -> T) -> T {
        let length = {
            let mut record = self.0.borrow_mut();
            let length = record.path.len();
            match step {
                Step::Index(index) => _ = write!(record.path, "[{index}]"),
                Step::Field(name) if length == 0 => record.path.push_str(name),
                Step::Field(name) => record.path.extend([".", name]),
            }
            length
        };
        let read = read();
        self.0.borrow_mut().path.truncate(length);
        read
    }

    fn spend_text<E: serde::de::Error>(self, text: &str) -> Result<(), E> {
        let left = &mut self.0.borrow_mut().text_left;
        *left = left.checked_sub(text.len()).ok_or_else(|| {
            E::custom("aliases repeat too much text: write the repeated values out")
        })?;
        Ok(())
    }

    fn spend_map<E: serde::de::Error>(self) -> Result<(), E> {
        let most = self.0.borrow().most_maps;
        let left = &mut self.0.borrow_mut().maps_left;
        *left = left
            .checked_sub(1)
            .ok_or_else(|| E::custom(format_args!("there are more than {most} maps")))?;
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Recorder<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Recorder<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON value")
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<Value, E> {
        Number::from_f64(value)
            .map(Value::Number)
            .ok_or_else(|| E::custom("a number must be finite"))
    }

    fn visit_str<E: serde::de::Error>(self, value: &str) -> Result<Value, E> {
        self.spend_text::<E>(value)?;
        Ok(Value::String(value.to_owned()))
    }

    fn visit_string<E: serde::de::Error>(self, value: String) -> Result<Value, E> {
        self.spend_text::<E>(&value)?;
        Ok(Value::String(value))
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        self.deserialize(deserializer)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(value) =
            self.within(Step::Index(values.len()), || seq.next_element_seed(self))?
        {
            values.push(value);
        }
        Ok(Value::Array(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        self.spend_map::<A::Error>()?;
        let mut map = Map::new();
        while let Some(name) = access.next_key_seed(FieldName(self))? {
            let value = self.within(Step::Field(&name), || access.next_value_seed(self))?;
            if map.contains_key(&name) {
                self.within(Step::Field(&name), || self.0.borrow_mut().note_duplicate());
            }
            map.insert(name, value);
        }
        Ok(Value::Object(map))
    }
}

/// A map's key. YAML may write `8080: web` or `true: x`: they are taken as text, as
/// `sigs.k8s.io/yaml` does.
struct FieldName<'r>(Recorder<'r>);

impl<'de> DeserializeSeed<'de> for FieldName<'_> {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        let key = self.0.deserialize(deserializer)?;
        match key {
            Value::String(text) => Ok(text),
            Value::Number(number) => Ok(number.to_string()),
            Value::Bool(value) => Ok(value.to_string()),
            _ => Err(D::Error::custom("a field name must be a text")),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    #[test]
    fn json_and_yaml_of_the_same_object_are_the_same_value() {
        let from_json = json(br#"{"a":{"b":[1,2.5,"x",null,true]}}"#).unwrap();
        let from_yaml = yaml(b"a:\n  b:\n  - 1\n  - 2.5\n  - x\n  -\n  - true\n").unwrap();
        assert_eq!(from_json, from_yaml);
    }

    #[test]
    fn duplicate_fields_are_told_by_path_and_the_last_wins() {
        let found = json(br#"{"a":1,"l":[{"x":1,"x":2,"x":3}],"a":{"b":1,"b":2}}"#).unwrap();
        assert_eq!(found.duplicates, ["l[0].x", "a.b", "a"]);
        assert_eq!(found.value, json!({"a": {"b": 2}, "l": [{"x": 3}]}));
        assert_eq!(yaml(b"a: 1\na: 2\n").unwrap().duplicates, ["a"]);
    }

    #[test]
    fn of_many_duplicates_under_a_long_key_a_few_short_paths_are_kept() {
        let twice: Vec<String> = (0..1_000).map(|n| format!(r#""{n}":0,"{n}":0"#)).collect();
        let (twice, key) = (twice.join(","), "k".repeat(100_000));
        let body = format!(r#"{{"{key}":{{{twice}}},{twice}}}"#);
        let found = json(body.as_bytes()).unwrap().duplicates;
        assert_eq!(found.len(), FIELDS_NAMED);
        assert!(found.iter().all(|path| path.len() <= PATH_BYTES));
    }

    #[test]
    fn a_body_of_nothing_but_maps_is_refused() {
        let maps = |count| format!("[{}{{}}]", "{},".repeat(count));
        assert!(json(maps(DOCUMENT_MAPS - 1).as_bytes()).is_ok());
        let error = json(maps(DOCUMENT_MAPS).as_bytes()).unwrap_err().0;
        assert!(error.contains("more than 200000 maps"), "{error}");
    }

    #[test]
    fn aliases_do_not_multiply_a_long_text() {
        let body = |aliases| {
            format!(
                "a: &a {}\nb: [{}]",
                "x".repeat(20_000),
                "*a,".repeat(aliases)
            )
        };
        assert!(yaml(body(10).as_bytes()).is_ok());
        let error = yaml(body(90).as_bytes()).unwrap_err().0;
        assert!(error.contains("aliases repeat too much"), "{error}");
    }

    #[test]
    fn octal_modes_and_numeric_names_are_read_as_kubernetes_reads_them() {
        assert_eq!(
            yaml(b"mode: 0644\n8080: web\n").unwrap().value,
            json!({"mode": 420, "8080": "web"})
        );
    }

    #[test]
    fn a_stream_gives_its_documents_without_the_empty_ones() {
        let found = documents("---\na: 1\n---\n---\n# only a comment\n---\nb: 2\n").unwrap();
        assert_eq!(
            found
                .iter()
                .map(|document| document.value.clone())
                .collect::<Vec<_>>(),
            [json!({"a": 1}), json!({"b": 2})]
        );
    }

    #[test]
    fn a_file_may_have_ten_thousand_documents_each_with_anchors() {
        let stream = "---\na: &a 1\nb: *a\n".repeat(10_000);
        assert_eq!(documents(&stream).unwrap().len(), 10_000);
    }

    #[test]
    fn json_values_may_follow_each_other_and_flow_style_is_no_json() {
        let values = |text: &str| -> Vec<Value> {
            let found = documents(text).unwrap().into_iter();
            found.map(|document| document.value).collect()
        };
        assert_eq!(
            values("{\"a\": 1}\n{\"a\": 2}{\"a\": 3}"),
            [json!({"a": 1}), json!({"a": 2}), json!({"a": 3})]
        );
        assert_eq!(
            values("{a: 1}\n---\n{a: 2}\n"),
            [json!({"a": 1}), json!({"a": 2})]
        );
    }

    #[test]
    fn a_no_break_space_is_named_where_it_breaks_a_document() {
        let text = "# copied\na:\u{a0}1\nb: 2\n";
        for error in [yaml(text.as_bytes()).err(), documents(text).err()] {
            let error = error.unwrap().0;
            assert!(error.contains("line 2 has a no-break space"), "{error}");
        }
        let other = documents("a: 5\u{a0}km\nb: [").unwrap_err().0;
        assert!(!other.contains("no-break"), "{other}");
    }

    #[test]
    fn an_alias_bomb_is_refused() {
        let mut bomb = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
        for level in 1..10 {
            let aliases = vec![format!("*a{}", level - 1); 10].join(", ");
            bomb.push_str(&format!("a{level}: &a{level} [{aliases}]\n"));
        }
        assert!(yaml(bomb.as_bytes()).is_err());
    }

    #[test]
    fn deep_nesting_is_refused() {
        let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
        assert!(json(deep.as_bytes()).is_err());
        assert!(yaml(deep.as_bytes()).is_err());
    }

    #[test]
    fn the_deepest_document_fits_the_stack_that_threads_are_given() {
        let deep = |levels: usize| format!("{}1{}", "{\"a\": ".repeat(levels), "}".repeat(levels));
        let read = move || {
            for levels in [DOCUMENT_DEPTH + 1, 1_000, 100_000] {
                assert!(json(deep(levels).as_bytes()).is_err());
                assert!(yaml(deep(levels).as_bytes()).is_err());
                assert!(yaml("- ".repeat(levels).as_bytes()).is_err());
            }
            assert!(yaml(deep(DOCUMENT_DEPTH - 8).as_bytes()).is_ok());
        };
        let thread = std::thread::Builder::new().stack_size(crate::limits::DECODE_STACK_BYTES);
        thread.spawn(read).unwrap().join().unwrap();
    }

    proptest! {
        #[test]
        fn no_bytes_panic(body in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = json(&body);
            let _ = documents(&String::from_utf8_lossy(&body));
        }

        #[test]
        fn no_text_panics(body in "[a-z:&*\\-\\n \\[\\]{},\"'#|>%!?]{0,80}") {
            let _ = documents(&body);
        }
    }
}
