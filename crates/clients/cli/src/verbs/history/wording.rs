//! What a change did to an object, in the words of both `history` and the console.

use super::printable;
use pontoon_api::rollout::PROMOTE;
use pontoon_client::internal::messages::HistoryObject;
use pontoon_operations::internal::changed_fields;
use pontoon_types::internal::{ACKNOWLEDGED, changes::FieldChange};

/// Such as `deleted` or `scaled`.
#[must_use]
pub fn history_action(object: &HistoryObject) -> &str {
    match (object.action.as_str(), changed_fields(object).as_slice()) {
        ("cascaded", _) => "deleted",
        (_, [only]) if only.is_restart() => "restarted",
        (_, [only]) if only.path == ["spec", "replicas"] => "scaled",
        (_, [only])
            if only.path == ["metadata", "annotations", PROMOTE] && only.after.is_some() =>
        {
            "promoted"
        }
        (_, [only]) if is_acknowledgement(only) => match (&only.before, &only.after) {
            (None, Some(_)) => "acknowledged",
            (Some(_), None) => "removed the acknowledgements of",
            _ => "changed the acknowledgements of",
        },
        (action, _) => action,
    }
}

/// What follows the object in a row, such as ` (spec.replicas: 1 -> 2)`. It may be empty.
#[must_use]
pub fn first_field(object: &HistoryObject) -> String {
    let fields = changed_fields(object);
    match (
        fields
            .iter()
            .find(|it| !it.is_restart() && !is_acknowledgement(it)),
        object.field_count,
    ) {
        (None, _) => String::new(),
        (Some(field), ..=1) => printable(&format!(" ({field})")),
        (Some(field), count) => printable(&format!(" ({field}, 1 of {count} fields)")),
    }
}

/// A line for each field.
#[must_use]
pub fn field_lines(object: &HistoryObject) -> Vec<String> {
    let mut lines = Vec::from_iter(changed_fields(object).iter().map(field_line));
    let more = (object.field_count as usize).saturating_sub(lines.len());
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines
}

fn field_line(field: &FieldChange) -> String {
    if is_acknowledgement(field) {
        "acknowledgements of findings".to_owned()
    } else {
        printable(&field.to_string())
    }
}

/// Its value is JSON, of which the history has only an excerpt.
fn is_acknowledgement(field: &FieldChange) -> bool {
    field.path == ["metadata", "annotations", ACKNOWLEDGED]
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_client::internal::messages::HistoryField;

    /// An object in which one field has changed. Spaces divide its path.
    fn changed(path: &str, before: Option<&str>, after: Option<&str>) -> HistoryObject {
        let field = HistoryField {
            path: path.split(' ').map(str::to_owned).collect(),
            before: before.map(str::to_owned),
            after: after.map(str::to_owned),
        };
        HistoryObject {
            action: "changed".into(),
            fields: vec![field],
            field_count: 1,
            ..Default::default()
        }
    }

    #[test]
    fn an_acknowledgement_shows_no_json() {
        for (before, after, expected) in [
            (None, Some("[{"), "acknowledged"),
            (Some("[{"), None, "removed the acknowledgements of"),
            (Some("[{"), Some("[{"), "changed the acknowledgements of"),
        ] {
            let path = format!("metadata annotations {ACKNOWLEDGED}");
            let object = changed(&path, before, after);
            assert_eq!(history_action(&object), expected);
            assert_eq!(first_field(&object), "");
            assert_eq!(field_lines(&object), ["acknowledgements of findings"]);
        }
    }

    #[test]
    fn scale_restart_promote_and_edit_read_differently() {
        for (path, expected) in [
            ("spec replicas", "scaled (spec.replicas: 1 -> 2)"),
            (
                "spec template metadata annotations kubectl.kubernetes.io/restartedAt",
                "restarted",
            ),
            ("metadata annotations rollout.pontoon/promote", "promoted"),
            ("data a\tb", "changed (data.a\u{fffd}b: 1 -> 2)"),
        ] {
            let object = changed(path, Some("1"), Some("2"));
            let row = format!("{}{}", history_action(&object), first_field(&object));
            assert!(row.starts_with(expected), "{row}");
        }
    }
}
