//! The folders of manifests that servers keep applied. Each server stores its own problems.

use crate::{
    Finding, Health, Subject, fields,
    lookup::{Look, Pass},
};
use pontoon_api::manifest::FOLDERS;
use serde_json::Value;

/// One finding for each folder with problems. Whoever may not read them is not told.
pub(crate) fn findings<'a>(pass: &'a Pass<'a>) -> Vec<Finding> {
    let (namespace, name) = FOLDERS;
    let only = format!("metadata.name={name}");
    let Some(all) = Look::new(pass).all(("v1", "ConfigMap"), namespace, &only) else {
        return Vec::new();
    };
    (all.items.iter())
        .filter(|it| (fields::namespace(it), fields::name(it)) == FOLDERS)
        .flat_map(|it| fields::entries(it, "/data"))
        .filter_map(|(member, inventory)| finding(member, inventory))
        .collect()
}

fn finding(member: &str, inventory: &Value) -> Option<Finding> {
    let inventory: Value = inventory.as_str()?.parse().ok()?;
    let problems = fields::list(&inventory, "/problems");
    (!problems.is_empty()).then(|| Finding {
        subject: Subject {
            kind: "Server".to_owned(),
            namespace: String::new(),
            name: member.to_owned(),
        },
        health: Health::Ill,
        summary: "cannot keep its manifests-dir applied.".to_owned(),
        evidence: problems.iter().map(fields::plain).collect(),
        next: vec!["pontoon cluster members".to_owned()],
        unchecked: Vec::new(),
        cause: None,
        workload: None,
        is_on_trial: false,
    })
}
