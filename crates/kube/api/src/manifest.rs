//! Files of manifests: their objects, and the file and line of what is wrong with one.
//!
//! The API answers in Kubernetes' words. This is for the programs that have the file.

mod mistakes;
mod outline;

pub use mistakes::in_plain_words;

use crate::decode::{self, SyntaxError};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use outline::Outline;
use serde_json::Value;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// Namespace and name of the ConfigMap in which servers say how their `manifests-dir` stands. The key
/// is a member id, and the value is JSON with a list of `problems`.
pub const FOLDERS: (&str, &str) = ("kube-system", "pontoon-manifests");

/// Where an object is written. It is shown as `FILE:LINE`.
#[derive(Clone, Default)]
pub struct Place {
    file: Arc<File>,
    document: usize,
    /// The path of an item of a List, with a dot behind it.
    within: String,
}

#[derive(Default)]
struct File {
    name: String,
    text: String,
    /// One for each document. Only a mistake pays for the second reading.
    outlines: OnceLock<Vec<Outline>>,
}

/// The documents of a file.
///
/// # Errors
/// With file and line, when it is not YAML or JSON, or has a field twice: one would be lost.
pub fn documents(name: &str, text: &str) -> Result<Vec<(Value, Place)>, SyntaxError> {
    let found = decode::documents(text).map_err(|error| SyntaxError(format!("{name}: {error}")))?;
    let file = Arc::new(File {
        name: name.to_owned(),
        text: text.to_owned(),
        outlines: OnceLock::new(),
    });
    let placed = found.into_iter().enumerate().map(|(document, found)| {
        let place = Place {
            file: file.clone(),
            document,
            within: String::new(),
        };
        match found.duplicates.first() {
            None => Ok((found.value, place)),
            Some(field) => Err(SyntaxError(format!(
                "{}: field {field:?} is given twice",
                place.of(field)
            ))),
        }
    });
    placed.collect()
}

/// The objects of a file. A List stands for its items.
///
/// # Errors
/// As [`documents`].
pub fn objects(name: &str, text: &str) -> Result<Vec<(Value, Place)>, SyntaxError> {
    let mut objects = Vec::new();
    for (document, place) in documents(name, text)? {
        flatten(document, place, &mut objects);
    }
    Ok(objects)
}

fn flatten(mut value: Value, place: Place, objects: &mut Vec<(Value, Place)>) {
    let is_list = value["kind"]
        .as_str()
        .is_some_and(|it| it.ends_with("List"));
    match value.get_mut("items") {
        Some(Value::Array(items)) if is_list => {
            for (index, item) in std::mem::take(items).into_iter().enumerate() {
                let mut inner = place.clone();
                inner.within += &format!("items[{index}].");
                flatten(item, inner, objects);
            }
        }
        _ => objects.push((value, place)),
    }
}

impl Place {
    /// Of an object that was made from what begins at a line. All its fields have that line.
    #[must_use]
    pub fn at(file: &str, line: usize) -> Self {
        Self {
            file: Arc::new(File {
                name: file.to_owned(),
                text: String::new(),
                outlines: vec![Outline::at(line)].into(),
            }),
            ..Self::default()
        }
    }

    /// The name of the file.
    #[must_use]
    pub fn file(&self) -> &str {
        &self.file.name
    }

    /// `FILE:LINE` of a field such as `spec.ports[0].name`, or of its nearest parent in the file.
    #[must_use]
    pub fn of(&self, field: &str) -> String {
        let file = &self.file;
        let outlines = file.outlines.get_or_init(|| outline::of_file(&file.text));
        let path = format!("{}{field}", self.within);
        match outlines.get(self.document) {
            Some(outline) => format!("{}:{}", file.name, outline.line_of(&path)),
            None => file.name.clone(),
        }
    }

    /// One message for each field that a refusal of the object names. Empty if it names none.
    #[must_use]
    pub fn mistakes(&self, object: &Value, refusal: &Status) -> Vec<String> {
        let [kind, name] = ["/kind", "/metadata/name"]
            .map(|it| object.pointer(it).and_then(Value::as_str).unwrap_or(""));
        let told = |(field, what): (String, String)| {
            let (at, colon) = (self.of(&field), if field.is_empty() { "" } else { ": " });
            format!("{at}: The {kind} {name:?} is invalid: {field}{colon}{what}")
        };
        mistakes::of(object, refusal)
            .into_iter()
            .map(told)
            .collect()
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.of(""))
    }
}

/// Without the text, which may hold secrets.
impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl PartialEq for Place {
    fn eq(&self, other: &Self) -> bool {
        (self.file(), self.document, &self.within) == (other.file(), other.document, &other.within)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::kind::Refusal;

    fn places(text: &str, field: &str) -> Vec<String> {
        let found = objects("x", text).unwrap();
        found.iter().map(|(_, place)| place.of(field)).collect()
    }

    #[test]
    fn objects_keep_their_lines_behind_empty_documents_and_in_lists() {
        let text = "kind: A\n---\n# nothing\n---\nkind: List\nitems:\n- kind: B\n- kind: C\n---\nkind: D\n";
        for text in [text.to_owned(), text.replace('\n', "\r\n")] {
            assert_eq!(places(&text, ""), ["x:1", "x:7", "x:8", "x:10"]);
        }
        assert_eq!(places("{\"a\": 1}\n{\n\"a\": 2}", "a"), ["x:1", "x:3"]);
    }

    #[test]
    fn a_path_leads_through_keys_with_dots_and_as_far_as_the_file_goes() {
        let text = "kind: A\ndata:\n  a: 1\n  a.b: &one 2\n  c: *one\n  d: 3\n";
        for (field, line) in [
            ("data.a.b", 4),
            ("data[a.b]", 4),
            ("data.d", 6),
            ("data.ab", 2),
        ] {
            assert_eq!(places(text, field), [format!("x:{line}")], "{field}");
        }
    }

    #[test]
    fn a_value_that_cannot_be_read_is_found_among_its_like() {
        let pod = "kind: Pod\napiVersion: v1\nmetadata: {name: p}\nspec:\n  containers:\n  - env: [{name: A, value: a}]\n  - name: b\n    ";
        for (field, told) in [
            (
                "env: [{name: B, value: 1}]",
                "env[0].value: must be a string, not a number",
            ),
            ("env: {B: b}", "env: must be a list, not a map"),
            (
                "resources: {limits: {memory: 1GB}}",
                "resources.limits.memory: ",
            ),
        ] {
            let (object, place) = objects("x", &format!("{pod}{field}\n")).unwrap().remove(0);
            let kind = crate::kinds::by_kind("v1", "Pod").unwrap();
            let Err(Refusal::Malformed(message)) = kind.unknown_fields(&object) else {
                panic!("{field} was read");
            };
            let refusal = Status {
                message: Some(message),
                ..Status::default()
            };
            let found = place.mistakes(&object, &refusal).concat();
            let wanted = format!("x:8: The Pod \"p\" is invalid: spec.containers[1].{told}");
            assert!(found.starts_with(&wanted), "{found}");
        }
    }
}
