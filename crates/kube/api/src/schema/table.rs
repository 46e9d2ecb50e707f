//! The built-in types, read from `types.txt`. `generate.py` writes that file from the source of
//! Kubernetes; nobody edits it.
//!
//! The first paragraph has a line `APIVERSION KIND TYPE` for each kind, where `*` is any version.
//! Each other paragraph is a structure, in the order of their names: a line `TYPE FACTS`, then a
//! line `NUMBER NAME TYPE FACTS` for each field.
//! - The name `-` embeds a structure, as Go's `json:",inline"` does.
//! - Before a type, `*` is a pointer, `[]` a list and `{}` a map. Behind it, `!` says that JSON has
//!   the zero value too. That of a pointer or a time is `null`.
//! - A fact is `NAME=VALUE`. The name is `enum`, `default`, or that of an `x-kubernetes-` extension
//!   of OpenAPI. In `enum`, `~` is a space. A list without `list-type` is atomic.

use super::{Field, Members, Object, Scalar, Schema, Source, Zero};
use std::sync::{LazyLock, OnceLock};

struct Table {
    kinds: Vec<[&'static str; 3]>,
    structures: Vec<Structure>,
}

struct Structure {
    name: &'static str,
    facts: &'static str,
    lines: &'static str,
    members: OnceLock<Members>,
}

static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let mut paragraphs = include_str!("types.txt").split("\n\n");
    let kinds = paragraphs.next().unwrap_or_default().lines().skip(1);
    let structures = paragraphs.map(|text| {
        let [head, lines] = split(text, '\n');
        let [name, facts] = split(head, ' ');
        Structure {
            name,
            facts,
            lines,
            members: OnceLock::new(),
        }
    });
    Table {
        kinds: kinds.map(|line| split(line, ' ')).collect(),
        structures: structures.collect(),
    }
});

/// The API version, name and type of every kind.
pub(crate) fn kinds() -> &'static [[&'static str; 3]] {
    &TABLE.kinds
}

pub(super) fn kind(api_version: Option<&str>, kind: &str) -> Option<Object> {
    static TYPES: LazyLock<Vec<Option<Object>>> =
        LazyLock::new(|| kinds().iter().map(|[_, _, name]| structure(name)).collect());
    let place = kinds().iter().position(|[version, name, _]| {
        *name == kind && api_version.is_none_or(|asked| asked == *version || *version == "*")
    })?;
    TYPES[place].clone()
}

/// A structure by its name, such as `meta.v1.ObjectMeta`.
pub(crate) fn structure(name: &str) -> Option<Object> {
    let all = &TABLE.structures;
    let place = all.binary_search_by(|found| found.name.cmp(name)).ok()?;
    Some(Object {
        source: Source::Table(place),
        atomic: fact(all[place].facts, "map-type") == Some("atomic"),
    })
}

pub(super) fn members(place: usize) -> &'static Members {
    let Structure { lines, members, .. } = &TABLE.structures[place];
    members.get_or_init(|| read(lines).expect("a test reads every structure of the table"))
}

pub(super) fn facts(words: &str) -> impl Iterator<Item = (&str, &str)> {
    words.split(' ').filter_map(|word| word.split_once('='))
}

pub(super) fn fact<'a>(words: &'a str, name: &str) -> Option<&'a str> {
    facts(words).find_map(|(found, value)| (found == name).then_some(value))
}

/// The last part has the rest of the text, and missing parts are empty.
fn split<const N: usize>(text: &str, separator: char) -> [&str; N] {
    let mut parts = text.splitn(N, separator);
    std::array::from_fn(|_| parts.next().unwrap_or_default())
}

fn read(lines: &'static str) -> Option<Members> {
    let mut members = Members::default();
    for line in lines.lines() {
        let [number, name, spelled, facts] = split(line, ' ');
        let number = number.parse().ok()?;
        if name == "-" {
            let inner = structure(spelled)?;
            let fields = inner.fields().iter().cloned();
            members
                .fields
                .extend(fields.map(|field| Field { number: 0, ..field }));
            // The envelope of protobuf carries `apiVersion` and `kind`.
            members
                .embedded
                .extend((number != 0).then_some((number, inner)));
            continue;
        }
        let schema = schema(spelled.trim_matches(['*', '!']), facts)?;
        let is_always_written = spelled.ends_with('!') || structure(spelled).is_some();
        let zero = if spelled.starts_with('*') {
            Zero::Distinct
        } else if is_always_written && !schema.is_time() {
            Zero::Written
        } else {
            Zero::Omitted
        };
        let default = fact(facts, "default").map(serde_json::from_str);
        members.fields.push(Field {
            name: name.into(),
            schema,
            zero,
            is_always_written,
            default: default.transpose().ok()?,
            number,
            facts,
        });
    }
    members.fields.sort_by(|a, b| a.name.cmp(&b.name));
    let always_written = members.fields.iter().filter(|it| it.is_always_written);
    members.always_written = always_written.cloned().collect();
    Some(members)
}

fn schema(spelled: &str, facts: &str) -> Option<Schema> {
    let map_type = fact(facts, "map-type");
    if let Some(items) = spelled.strip_prefix("[]") {
        let keys = fact(facts, "list-map-keys").unwrap_or_default();
        let keys = keys.split_terminator(',').map(str::to_owned).collect();
        return Some(Schema::list(
            schema(items, "")?,
            fact(facts, "list-type"),
            keys,
        ));
    }
    if let Some(values) = spelled.strip_prefix("{}") {
        return Some(Schema::object(
            Vec::new(),
            Some(schema(values, "")?),
            map_type,
        ));
    }
    Some(Schema::Scalar(match spelled {
        "string" => Scalar::Text,
        "bool" => Scalar::Flag,
        "int32" => Scalar::Int32,
        "int64" => Scalar::Int64,
        "float64" => Scalar::Float,
        "bytes" => Scalar::Bytes,
        "Quantity" => Scalar::Quantity,
        "IntOrString" => Scalar::IntOrText,
        "Time" => Scalar::Time,
        "MicroTime" => Scalar::MicroTime,
        "json" => Scalar::Json,
        name if name.contains(".JSONSchemaPropsOr") => return structure(name).map(Schema::OneOf),
        name => {
            let mut object = structure(name)?;
            object.atomic = map_type.map_or(object.atomic, |own| own == "atomic");
            return Some(Schema::Object(object));
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_structure_can_be_read_and_has_no_name_or_number_twice() {
        assert!(TABLE.structures.is_sorted_by_key(|found| found.name));
        for (place, Structure { name, .. }) in TABLE.structures.iter().enumerate() {
            let Members {
                fields, embedded, ..
            } = members(place);
            assert!(fields.is_sorted_by(|a, b| a.name < b.name), "{name}");
            let mut seen: BTreeSet<u32> = embedded.iter().map(|(number, _)| *number).collect();
            let unique = |field: &Field| field.number == 0 || seen.insert(field.number);
            assert!(fields.iter().all(unique), "{name}");
        }
    }
}
