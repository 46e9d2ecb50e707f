//! Validation of a definition's versions.

use super::spec::is_short;
use crate::limits::{PATH_BYTES, PATH_COMMAS, SELECTABLE_FIELDS, STEPS, WARNING_BYTES};
use crate::schema::rules::resolve;
use crate::schema::{Check, Programs, list, text};
use pontoon_api::internal::checks::Checks as _;
use pontoon_api::validation::{Errors, Path, format};
use serde_json::Value;
use std::collections::BTreeSet;

const COLUMN_TYPES: [&str; 5] = ["boolean", "date", "integer", "number", "string"];
const COLUMN_FORMATS: [&str; 8] = [
    "byte",
    "date",
    "date-time",
    "double",
    "float",
    "int32",
    "int64",
    "password",
];

pub(super) fn validate(versions: &[Value], errors: &mut Errors) {
    let path = Path::new("spec.versions");
    let names: Vec<&str> = versions
        .iter()
        .map(|version| text(&version["name"]))
        .collect();
    if names.iter().collect::<BTreeSet<_>>().len() < names.len() {
        errors.invalid(&path, &names, "must contain unique version names");
    }
    if versions
        .iter()
        .filter(|version| version["storage"] == true)
        .count()
        != 1
    {
        errors.invalid(
            &path,
            &names,
            "must have exactly one version marked as storage version",
        );
    }
    for (index, (version, name)) in versions.iter().zip(names).enumerate() {
        let path = path.index(index);
        errors.check_format(&path.child("name"), name, format::dns1035_label);
        if index == 0 && !name.is_empty() {
            // Kubernetes' internal type has the first name twice.
            errors.check_format(&Path::new("spec.version"), name, format::dns1035_label);
        }
        if let Some(warning) = version["deprecationWarning"].as_str()
            && (version["deprecated"] != true
                || warning.len() > WARNING_BYTES
                || warning.contains(char::is_control))
        {
            let detail =
                format!("needs deprecated: true, and at most {WARNING_BYTES} printable characters");
            errors.invalid(&path.child("deprecationWarning"), warning, detail);
        }
        if schema(version).is_null() {
            errors.required(&path.child("schema.openAPIV3Schema"), "");
        }
    }
    schemas(versions, errors);
    for (version, path) in distinct(versions, "subresources") {
        if let Some(paths) = version["subresources"].get("scale") {
            scale(paths, &Path::new(&path).child("scale"), errors);
        }
    }
    for (version, path) in distinct(versions, "additionalPrinterColumns") {
        columns(
            &version["additionalPrinterColumns"],
            &Path::new(&path),
            errors,
        );
    }
    for (version, path) in distinct(versions, "selectableFields") {
        selectable(version, &Path::new(&path), errors);
    }
}

pub(super) fn schema(version: &Value) -> &Value {
    &version["schema"]["openAPIV3Schema"]
}

/// The versions in which to check a member, with its path. Kubernetes reports a member that all
/// versions share once, as a member of `spec`.
pub(super) fn distinct<'a>(versions: &'a [Value], member: &str) -> Vec<(&'a Value, String)> {
    match versions {
        [first, rest @ ..] if rest.iter().all(|other| other[member] == first[member]) => {
            let shared = match member {
                "schema" => "validation",
                _ => member,
            };
            vec![(first, format!("spec.{shared}"))]
        }
        _ => versions
            .iter()
            .enumerate()
            .map(|(index, version)| (version, format!("spec.versions[{index}].{member}")))
            .collect(),
    }
}

fn schemas(versions: &[Value], errors: &mut Errors) {
    let mut distinct = distinct(versions, "schema");
    distinct.retain(|(version, _)| schema(version).is_object());
    let mut programs = Programs::default();
    distinct
        .iter()
        .for_each(|(version, _)| programs.add(schema(version)));
    let mut check = Check::new(&programs);
    for (version, path) in distinct {
        check.schema(schema(version), &Path::new(&path).child("openAPIV3Schema"));
    }
    if check.steps == 0 {
        let detail = format!(
            "checking the schemas takes more than {STEPS} steps; make their defaults smaller"
        );
        errors.forbidden(&Path::new("spec.versions"), detail);
    }
    errors.append(&mut check.errors);
}

fn json_path(value: &Value, starts: &[&str], path: &Path<'_>, errors: &mut Errors) {
    let given = text(value);
    let detail = match given {
        "" => return errors.required(path, ""),
        _ if given.len() > PATH_BYTES => return errors.too_long(path, PATH_BYTES),
        _ if given.matches("..").count() > 1 || given.matches(',').count() > PATH_COMMAS => {
            format!("may have one '..' and {PATH_COMMAS} commas at most")
        }
        _ if starts.iter().any(|start| given.starts_with(start)) => return,
        _ => format!("must be a json path starting with {}", starts.join(" or ")),
    };
    errors.invalid(path, given, detail);
}

fn scale(scale: &Value, path: &Path<'_>, errors: &mut Errors) {
    for (member, start) in [
        ("specReplicasPath", ".spec."),
        ("statusReplicasPath", ".status."),
    ] {
        json_path(&scale[member], &[start], &path.child(member), errors);
    }
    if let Some(selector) = scale.get("labelSelectorPath").filter(|path| *path != "") {
        json_path(
            selector,
            &[".spec.", ".status."],
            &path.child("labelSelectorPath"),
            errors,
        );
    }
}

fn columns(columns: &Value, path: &Path<'_>, errors: &mut Errors) {
    if !is_short(columns, path, errors) {
        return;
    }
    for (index, column) in list(columns).iter().enumerate() {
        let path = path.index(index);
        for member in ["name", "type"] {
            errors.require_text(&path.child(member), text(&column[member]));
        }
        for (member, choices) in [("type", &COLUMN_TYPES[..]), ("format", &COLUMN_FORMATS)] {
            let given = text(&column[member]);
            if !given.is_empty() && !choices.contains(&given) {
                errors.invalid(
                    &path.child(member),
                    given,
                    format!("must be one of {}", choices.join(",")),
                );
            }
        }
        json_path(&column["jsonPath"], &["."], &path.child("JSONPath"), errors);
    }
}

fn selectable(version: &Value, path: &Path<'_>, errors: &mut Errors) {
    let fields = list(&version["selectableFields"]);
    if fields.len() > SELECTABLE_FIELDS {
        return errors.too_many(path, fields.len(), SELECTABLE_FIELDS);
    }
    if !fields.is_empty() && schema(version).is_null() {
        return errors.invalid(path, "", "needs a schema");
    }
    for (index, field) in fields.iter().enumerate() {
        let item = path.index(index);
        let path = item.child("jsonPath");
        let given = text(&field["jsonPath"]);
        if given.is_empty() {
            errors.required(&path, "");
            continue;
        }
        if fields[..index].contains(field) {
            errors.duplicate(&path, given);
        }
        let detail = match resolve(schema(version), given).filter(|_| !given.contains('[')) {
            _ if given.starts_with(".metadata.") => "must not point to fields in metadata",
            None => "must name a field of the schema, such as .spec.color",
            Some((_, node)) if matches!(text(&node["type"]), "string" | "boolean" | "integer") => {
                continue;
            }
            Some(_) => "must point to a field of type string, boolean or integer",
        };
        errors.invalid(&path, given, detail);
    }
}
