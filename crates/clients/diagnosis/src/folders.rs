//! The folders of manifests that servers keep applied. Each server stores its own problems.

use crate::{
    Subject,
    finding::{Finding, Level},
    lookup::Lookup,
    object::{ConfigMap, Kind as _},
    verdict::Verdict,
    wording::State,
};
use pontoon_api::manifest::FOLDERS;
use pontoon_types::internal::suggest;

#[derive(serde::Deserialize)]
struct Inventory {
    problems: Vec<String>,
}

/// One finding for each folder with problems. Whoever may not read them is not told.
pub(crate) fn findings(look: &Lookup<'_>) -> Option<Vec<Finding>> {
    let (namespace, name) = FOLDERS;
    let only = format!("metadata.name={name}");
    let all = look.separate().list(ConfigMap::NAME, namespace, &only)?;
    let folders: &ConfigMap = all.named(namespace, name)?;
    let inventories = folders.spec.data.iter().flatten();
    Some(inventories.filter_map(finding).collect())
}

fn finding((member, inventory): (&String, &String)) -> Option<Finding> {
    let Inventory { problems } = serde_json::from_slice(inventory.as_bytes()).ok()?;
    let verdict = problems.iter().fold(Verdict::open(), |verdict, problem| {
        verdict
            .raise(Level::AtRisk, State::ManifestsNotApplied)
            .quoting(problem)
    });
    let verdict = verdict.fault()?.next(suggest!("pontoon cluster status"));
    Some(verdict.about(Subject::new("Server", "", member)))
}
