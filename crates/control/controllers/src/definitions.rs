//! Definitions of custom resources: their names are accepted, they are established, and their
//! objects go before they do.

use crate::controller::{Context, Controller, Intent, Plan, PlanError, keys_of};
use crate::garbage_collector::{has_finalizer, owner_key, without_finalizer};
use crate::limits::PLAN_BYTES;
use pontoon_api::deletion::CLEANUP;
use pontoon_custom::definitions::RESOURCE;
use pontoon_custom::{Definition, Names};
use pontoon_objects::Catalogue;
use pontoon_objects::json::set_condition;
use pontoon_state::{Change, Key, Object, View};
use pontoon_types::internal::conditions;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Objects deleted in one plan.
const CONTENT: usize = 500;

/// How often a deletion looks whether the garbage collector has finished.
const COLLECTOR_POLL: Duration = Duration::from_secs(1);

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct DefinitionController;

impl Controller for DefinitionController {
    fn name(&self) -> &'static str {
        "definition-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let changed = &change.object().key;
        if &*changed.resource == RESOURCE {
            wake(changed.clone());
            // A name that another one waits for may be free.
            let catalogue = Catalogue::of(view);
            let near = catalogue
                .definitions()
                .filter(|other| changed.name.ends_with(&other.group));
            near.filter(|other| other.accepted != other.wanted)
                .for_each(|other| wake(key(&other.name)));
        } else if change
            .after
            .as_ref()
            .is_none_or(|after| after.meta.deleting)
            && let Some(definition) = view
                .get(&key(&changed.resource))
                .filter(|found| found.meta.deleting)
        {
            wake(definition.key.clone());
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let Some(object) = view.get(key) else {
            return Ok(Plan::default());
        };
        let catalogue = Catalogue::of(view);
        let definition = catalogue.definition(&key.name);
        let mut plan = match definition {
            Some(definition) => status(view, object, definition, context)?,
            None => Plan::default(),
        };
        if plan.writes.is_empty() && object.meta.deleting && has_finalizer(object, CLEANUP) {
            let has_kind = definition.is_some_and(|definition| definition.storage().is_some());
            if has_kind && view.list(&key.name, None).next().is_some() {
                return Ok(delete_content(view, &key.name).only_while(object));
            } else if has_kind && has_dependents(view, &key.name) {
                plan.look_again(COLLECTOR_POLL);
            } else {
                plan.writes.push(without_finalizer(object, CLEANUP)?);
            }
        }
        Ok(plan)
    }
}

fn key(name: &str) -> Key {
    Key::new(RESOURCE, "", name)
}

fn status(
    view: &View,
    object: &Arc<Object>,
    definition: &Definition,
    context: &Context<'_>,
) -> Result<Plan, PlanError> {
    let catalogue = Catalogue::of(view);
    let mut others = Vec::new();
    if definition.accepted != definition.wanted {
        others.extend(
            catalogue
                .definitions()
                .filter(|other| other.group == definition.group && other.name != definition.name),
        );
    }
    let taken: BTreeSet<_> = others
        .iter()
        .flat_map(|other| other.accepted.claims())
        .map(|(_, claim)| claim)
        .collect();
    let conflict = definition
        .wanted
        .claims()
        .find(|(_, claim)| taken.contains(claim));
    let accepted = granted(definition, &taken);
    let condition = |kind: &str, status: &str, reason: &str, message: &str| -> Value {
        conditions::new(kind, status, reason, message, context.now)
    };
    let mut conditions = vec![
        match conflict {
            Some((reason, (_, name))) => condition(
                "NamesAccepted",
                "False",
                reason,
                &format!("{name:?} is already in use"),
            ),
            None => condition("NamesAccepted", "True", "NoConflicts", "no conflicts found"),
        },
        if conflict.is_none() || definition.holds("Established") {
            condition(
                "Established",
                "True",
                "InitialNamesAccepted",
                "the initial names have been accepted",
            )
        } else {
            condition(
                "Established",
                "False",
                "NotAccepted",
                "not all names are accepted",
            )
        },
    ];
    if object.meta.deleting {
        conditions.push(condition(
            "Terminating",
            "True",
            "InstanceDeletionInProgress",
            "its objects, and what they own, are being deleted",
        ));
    }
    let is_same = |one: &Value, other: &Value| {
        ["type", "status", "message"]
            .iter()
            .all(|member| one[member] == other[member])
    };
    conditions.retain(|wanted| {
        !definition
            .conditions
            .iter()
            .any(|found| is_same(found, wanted))
    });
    let mut plan = Plan::default();
    if conditions.is_empty() && accepted == definition.accepted {
        return Ok(plan);
    }
    let mut value = object.value()?;
    value["status"]["acceptedNames"] = serde_json::to_value(accepted)?;
    for condition in conditions {
        set_condition(&mut value, condition);
    }
    plan.writes.push(Intent::update_status(object, value));
    // Of two definitions that ask for one name at the same time, only one may get it.
    let wanted: BTreeSet<_> = definition.wanted.claims().map(|(_, claim)| claim).collect();
    let rivals = others.iter().filter(|other| {
        other
            .wanted
            .claims()
            .any(|(_, claim)| wanted.contains(&claim))
    });
    plan.writes.extend(
        rivals
            .filter_map(|rival| view.get(&key(&rival.name)))
            .cloned()
            .map(Intent::Unchanged),
    );
    Ok(plan)
}

/// Each name that is free, and the present one in place of each other. Short names go together.
fn granted(definition: &Definition, taken: &BTreeSet<(&str, &String)>) -> Names {
    let (wanted, held) = (&definition.wanted, &definition.accepted);
    let free = |set: &str, wanted: &String, held: &String| match taken.contains(&(set, wanted)) {
        true => held.clone(),
        false => wanted.clone(),
    };
    let has_rival = wanted
        .short_names
        .iter()
        .any(|it| taken.contains(&("resource", it)));
    let short = if has_rival { held } else { wanted };
    Names {
        plural: free("resource", &wanted.plural, &held.plural),
        singular: free("resource", &wanted.singular, &held.singular),
        short_names: short.short_names.clone(),
        kind: free("kind", &wanted.kind, &held.kind),
        list_kind: free("kind", &wanted.list_kind, &held.list_kind),
        categories: wanted.categories.clone(),
    }
}

fn delete_content(view: &View, resource: &str) -> Plan {
    let (mut plan, mut bytes) = (Plan::default(), 0);
    for object in view
        .list(resource, None)
        .filter(|object| !object.meta.deleting)
        .take(CONTENT)
    {
        plan.writes.push(Intent::delete(object));
        bytes += object.json.len();
        if bytes > PLAN_BYTES {
            break;
        }
    }
    plan
}

/// Whether something still names an owner of this resource. Without the definition, the garbage
/// collector could no longer tell that the owner is gone.
fn has_dependents(view: &View, resource: &str) -> bool {
    let group = resource.split_once('.').map_or("", |(_, group)| group);
    view.stored_after(None)
        .filter(|object| !object.meta().deleting)
        .any(|object| {
            let near = object
                .meta()
                .owners
                .iter()
                .filter(|owner| owner.api_version.starts_with(group));
            near.filter_map(|owner| owner_key(view, object.key(), owner))
                .any(|key| &*key.resource == resource)
        })
}
