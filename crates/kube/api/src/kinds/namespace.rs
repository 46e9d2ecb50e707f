//! Namespace: a set of names.

use super::metadata;
use super::typed::{Definition, selectable};
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource, Verb};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::{Namespace, NamespaceStatus};
use serde_json::Value;
use std::collections::BTreeSet;

/// Names the namespace in its own labels, so that selectors can choose it by name (KEP-2161).
const NAME_LABEL: &str = "kubernetes.io/metadata.name";
/// Kept until the namespace is empty.
const FINALIZER: &str = "kubernetes";

pub(super) struct Namespaces;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["ns"],
    verbs: &[
        Verb::Create,
        Verb::Delete,
        Verb::Get,
        Verb::List,
        Verb::Patch,
        Verb::Update,
        Verb::Watch,
    ],
    subresources: &[
        Subresource::new("finalize", "Namespace", &[Verb::Update]),
        Subresource::status("Namespace"),
    ],
    columns: &[
        Column::NAME,
        Column::text("Status", "The state it is in."),
        Column::AGE,
    ],
    ..Descriptor::of::<Namespace>("namespace")
};

impl Definition for Namespaces {
    type Object = Namespace;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour::ORIGINAL;

    fn name(name: &str) -> Vec<String> {
        format::dns_label(name)
    }

    fn default(object: &mut Namespace) {
        if let Some(name) = object.metadata.name.clone() {
            object
                .metadata
                .labels
                .get_or_insert_default()
                .insert(NAME_LABEL.to_owned(), name);
        }
    }

    fn prepare_create(object: &mut Namespace) {
        let finalizers = object
            .spec
            .get_or_insert_default()
            .finalizers
            .get_or_insert_default();
        if !finalizers.iter().any(|name| name == FINALIZER) {
            finalizers.push(FINALIZER.to_owned());
        }
        object.status = Some(NamespaceStatus {
            phase: Some("Active".to_owned()),
            conditions: None,
        });
    }

    fn prepare_update(object: &mut Namespace, old: &Namespace, part: Part) {
        // The finalizers of the spec change through the `finalize` subresource only.
        object.spec.clone_from(&old.spec);
        if part == Part::Main {
            object.status.clone_from(&old.status);
        } else {
            let phase = &mut object.status.get_or_insert_default().phase;
            phase.get_or_insert_with(|| "Active".to_owned());
        }
    }

    fn validate(object: &Namespace, errors: &mut Errors) {
        let field = Path::new("spec.finalizers");
        for name in object
            .spec
            .iter()
            .flat_map(|it| it.finalizers.iter().flatten())
        {
            finalizer(name, &field, errors);
        }
    }

    fn validate_status(object: &Namespace, errors: &mut Errors) {
        let phase = object.status.as_ref().and_then(|it| it.phase.as_deref());
        let (wanted, when) = match object.metadata.deletion_timestamp {
            None => ("Active", "empty"),
            Some(_) => ("Terminating", "not empty"),
        };
        if phase.unwrap_or("Active") != wanted {
            let detail = format!("may only be '{wanted}' if `deletionTimestamp` is {when}");
            errors.invalid(&Path::new("status.Phase"), phase, detail);
        }
    }

    selectable! {
        "status.phase" => "/status/phase",
    }

    fn cells(object: &Namespace) -> Vec<Value> {
        let phase = object
            .status
            .as_ref()
            .and_then(|status| status.phase.clone());
        vec![phase.unwrap_or_default().into()]
    }
}

/// Finds what is wrong with the finalizers that a write to a namespace's `finalize` adds.
#[must_use]
pub fn added_finalizers(new: &[&str], old: &[&str]) -> Errors {
    let (list, mut errors) = (Path::new("spec.finalizers"), Errors::new());
    let old: BTreeSet<_> = old.iter().collect();
    for (index, name) in new.iter().enumerate().filter(|(_, it)| !old.contains(it)) {
        finalizer(name, &list.index(index), &mut errors);
    }
    errors
}

fn finalizer(name: &str, field: &Path<'_>, errors: &mut Errors) {
    errors.check_format(field, name, format::qualified_name);
    metadata::finalizer_domain(name, field, errors);
}
