//! The class of local volumes, and the protection of attributes classes.

use super::{Stored, hold, keys_of};
use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::summaries::{Binding, may};
use k8s_openapi::api::storage::v1::VolumeAttributesClass;
use pontoon_api::Part;
use pontoon_api::volume::{self, ATTRIBUTES_CLASSES, CLAIMS, CLASSES, VOLUMES, local};
use pontoon_objects::admission::claims::default_class;
use pontoon_state::records::MEMBERS;
use pontoon_state::{Change, Key, View, level};
use serde_json::json;

const LOCAL_CLASS: &str = "pontoon-local";
/// The class for claims that are larger than the disks.
pub(super) const DIRECTORY_CLASS: &str = "pontoon-directory";

/// Makes the classes `pontoon-local` and `pontoon-directory` once a node keeps volumes. The first
/// becomes the default unless there is one.
#[derive(Debug, Clone, Copy)]
pub struct LocalClass;

/// Keeps a volume attributes class while a claim or a volume names it.
#[derive(Debug, Clone, Copy)]
pub struct AttributesProtection;

impl Controller for LocalClass {
    fn name(&self) -> &'static str {
        "local-storage-class"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        if matches!(&*change.object().key.resource, "nodes" | CLASSES | MEMBERS) {
            self.keys(view).into_iter().for_each(wake);
        }
    }

    fn keys(&self, _view: &View) -> Vec<Key> {
        [LOCAL_CLASS, DIRECTORY_CLASS]
            .map(|name| Key::new(CLASSES, "", name))
            .into()
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let mut nodes = view.labelled("nodes", None, local::NODE_KEEPS, "true");
        if view.get(key).is_none() && nodes.next().is_some() && level::of(view) >= level::ANY_KIND {
            let mut class = json!({
                "apiVersion": "storage.k8s.io/v1",
                "kind": "StorageClass",
                "metadata": {"name": &*key.name},
                "provisioner": local::DRIVER,
                "volumeBindingMode": "WaitForFirstConsumer",
                "allowVolumeExpansion": true,
            });
            if &*key.name == LOCAL_CLASS {
                let is_default = default_class(view).is_none().to_string();
                class["metadata"]["annotations"] = json!({volume::DEFAULT_CLASS: is_default});
            } else {
                class["parameters"] = json!({local::ENFORCE_SIZE: "false"});
            }
            plan.writes.push(Intent::Create(class));
        }
        Ok(plan)
    }
}

impl Controller for AttributesProtection {
    fn name(&self) -> &'static str {
        "volumeattributesclass-protection-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        match &*key.resource {
            ATTRIBUTES_CLASSES => wake(key.clone()),
            CLAIMS | VOLUMES => {
                let going = view
                    .list(ATTRIBUTES_CLASSES, None)
                    .filter(|it| it.meta.deleting);
                going.for_each(|class| wake(class.key.clone()));
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, ATTRIBUTES_CLASSES)
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let Some(mut class) = Stored::<VolumeAttributesClass>::get(view, key)? else {
            return Ok(Plan::default());
        };
        let uses = |it: &Binding| it.uses_attributes(&key.name);
        let mut users = view.list(CLAIMS, None).chain(view.list(VOLUMES, None));
        let stays = !class.base.meta.deleting || users.any(|user| may(view, user, uses));
        if hold(
            &mut class.object.metadata,
            volume::ATTRIBUTES_PROTECTION,
            stays,
        ) {
            return class.write(Part::Main);
        }
        Ok(Plan::default())
    }
}
