//! The pod subresources that are verbs of their own: binding to a node, and eviction.

use super::{Deleted, Verbs, meta_text};
use crate::error::VerbError;
use crate::request::{Caller, DeleteOptions, Target, Verb, WriteOptions};
use pontoon_objects::json::{bind, items};
use pontoon_objects::write::Current;
use pontoon_objects::{Operation, Start, disruption};
use pontoon_types::internal::conditions;
use serde_json::{Value, json};

impl Verbs {
    /// Binds a pod to a node, once.
    ///
    /// # Errors
    /// 400, 403, 404, 409 when it is bound or being deleted.
    pub async fn bind(
        &self,
        caller: &Caller,
        target: &Target,
        binding: &Value,
        options: &WriteOptions,
    ) -> Result<(), VerbError> {
        self.permit_verb(caller, Verb::Create, target).await?;
        let node = binding["target"]["name"].as_str().unwrap_or("");
        if node.is_empty() {
            return Err(VerbError::BadRequest(
                "Binding \"\" is invalid: target.name: Required value".into(),
            ));
        }
        let name = meta_text(binding, "name");
        if !name.is_empty() && name != target.name {
            return Err(super::update::wrong_name(target, name));
        }
        let tag = caller.tag(Verb::Create, target, &target.name, caller.content(binding));
        let request = self.request(caller, Verb::Create, tag, options.dry_run);
        let written = self.write((request, tag), Start::Newest, target, |draft| {
            draft.admit(Operation::Create, target, &mut binding.clone())?;
            let current = draft.current(target)?;
            super::update::check_version(draft.view, target, binding, current.object)?;
            check_unbound(target, &current)?;
            let mut pod = current.value.clone();
            annotate(&mut pod, &binding["metadata"]["annotations"]);
            bind(&mut pod, node, draft.request.now);
            Ok(draft.amend(target, &current, pod)?)
        });
        written.await.map(|_| ())
    }

    /// Evicts a pod: deletes it, if its disruption budget allows that.
    ///
    /// # Errors
    /// 400, 403, 404, 409.
    pub async fn evict(
        &self,
        caller: &Caller,
        target: &Target,
        eviction: &Value,
        mut options: DeleteOptions,
    ) -> Result<Deleted, VerbError> {
        self.permit_verb(caller, Verb::Create, target).await?;
        let name = meta_text(eviction, "name");
        if !name.is_empty() && name != target.name {
            return Err(VerbError::BadRequest(format!(
                "name in URL does not match name in Eviction object: {} != {name}",
                target.name
            )));
        }
        options.dry_run |= eviction["deleteOptions"]["dryRun"]
            .as_array()
            .is_some_and(|dry| !dry.is_empty());
        let mut pod = target.clone();
        pod.subresource.clear();
        let message = "Eviction API: evicting";
        let condition = conditions::disruption("EvictionByEvictionAPI", message, self.world.now());
        self.delete_unchecked(caller, &pod, &options, |draft, current| {
            draft.admit(Operation::Create, target, &mut eviction.clone())?;
            disruption::guard(draft, current)?;
            Ok(Some(condition.clone()))
        })
        .await
        .map(|(deleted, _)| deleted)
    }
}

fn check_unbound(target: &Target, pod: &Current<'_>) -> Result<(), VerbError> {
    let name = &target.name;
    let detail = if let Some(node) = &pod.object.meta.node {
        format!("pod {name} is already assigned to node \"{node}\"")
    } else if pod.object.meta.deleting {
        format!("pod {name} is being deleted, cannot be assigned to a host")
    } else if items(&pod.value["spec"]["schedulingGates"]).len() > 0 {
        format!("pod {name} has non-empty .spec.schedulingGates")
    } else {
        return Ok(());
    };
    let mut resource = target.resource();
    resource.plural.to_mut().push_str("/binding");
    Err(VerbError::conflict(&resource, name, detail))
}

/// Whoever chose the node may leave notes on the pod.
fn annotate(pod: &mut Value, notes: &Value) {
    let Some(notes) = notes.as_object().filter(|notes| !notes.is_empty()) else {
        return;
    };
    let annotations = &mut pod["metadata"]["annotations"];
    if !annotations.is_object() {
        *annotations = json!({});
    }
    for (key, note) in notes {
        annotations[key] = note.clone();
    }
}
