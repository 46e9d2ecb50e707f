//! The steps of an undo as writes of a [`Draft`].

use super::pending::cancel_deletion;
use super::revive::{named_owner, revive};
use super::{Deed, Step, Undo};
use crate::json::{encoded, meta_text};
use crate::namespaces::is_of_present_namespace;
use crate::{Catalogue, Draft, Effect, Foreseen, Stop, Target, VerbError, fields};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod, Service};
use pontoon_api::deletion::{Options, Propagation};
use pontoon_api::volume::{CLAIMS, VOLUMES, local};
use pontoon_api::{Part, Verb};
use pontoon_custom::definitions::RESOURCE as DEFINITIONS;
use pontoon_state::{Key, Object, Owner, Transaction, View};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Refuses what the caller's roles do not allow.
type Permit<'a> = &'a (dyn Fn(Verb, &Target) -> Result<(), VerbError> + Sync);

/// Drafts the steps of one undo, in their order.
pub struct Reversal<'a> {
    undo: &'a Undo,
    permit: Permit<'a>,
    kinds: Foreseen,
    brought: BTreeMap<Key, Arc<Value>>,
    /// The new uids by the old ones. They are chosen first, so owners can come in any order.
    uids: BTreeMap<Arc<str>, String>,
    /// The same by key.
    new_uids: BTreeMap<Key, String>,
    first_due: Option<Key>,
}

/// What a step comes to.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Outcome {
    /// The object as it would be. `None` if it goes, or stays as it is.
    pub object: Option<Value>,
    /// Why the kind does not take the old values.
    pub refusal: Option<String>,
    /// What the caller should know.
    pub notes: Vec<String>,
    /// What admission says.
    pub warnings: Vec<String>,
}

impl<'a> Reversal<'a> {
    /// Checks the caller's rights for all steps, also for those of further transactions.
    ///
    /// # Errors
    /// 403; 409 when the names of a definition are taken; 422 when a kind is no longer served.
    pub fn new(
        undo: &'a Undo,
        view: &View,
        steps: &[Step],
        permit: Permit<'a>,
    ) -> Result<Self, VerbError> {
        let mut reversal = Self {
            undo,
            permit,
            kinds: Foreseen::of(view),
            brought: BTreeMap::new(),
            uids: BTreeMap::new(),
            new_uids: BTreeMap::new(),
            first_due: steps.iter().find(|it| it.is_due()).map(|it| it.key.clone()),
        };
        for step in steps.iter().filter(|step| step.deed != Deed::Keep) {
            let stored = reversal.object(view, step)?;
            let object = stored.value()?;
            let target = reversal.target(view, &step.key, &object)?;
            let verbs: &[Verb] = match step.deed {
                Deed::Create => &[Verb::Create],
                Deed::Delete => &[Verb::Delete],
                Deed::Replace => &[Verb::Delete, Verb::Create],
                // As if its deletion had ended.
                Deed::Change if stored.meta.deleting => &[Verb::Create],
                // The right to change depends on the fields, and is checked with them.
                Deed::Change | Deed::Keep => &[],
            };
            for verb in verbs {
                // As in any creation, a rule with names gives no right.
                let name = if *verb == Verb::Create {
                    ""
                } else {
                    &target.name
                };
                permit(
                    *verb,
                    &Target::new(target.kind.clone(), &target.namespace, name),
                )?;
            }
            if step.deed == Deed::Create {
                let empty = Transaction::default();
                let body = revive(view, &empty, (&step.key, object), |_| false).body;
                if &*step.key.resource == DEFINITIONS && view.get(&step.key).is_none() {
                    reversal.kinds.bring(&target, &body)?;
                }
                if step.is_due() {
                    reversal.brought.insert(step.key.clone(), Arc::new(body));
                }
            }
        }
        Ok(reversal)
    }

    /// The objects that the transaction creates, for [`Request::brought`](crate::Request::brought).
    #[must_use]
    pub fn brought(&self) -> BTreeMap<Key, Arc<Value>> {
        self.brought.clone()
    }

    /// What a step would come to, as far as that is known before it is drafted.
    ///
    /// # Errors
    /// 500 when an old object cannot be read.
    pub fn preview(&self, view: &View, step: &Step) -> Result<Outcome, VerbError> {
        let before = self.undo.subjects[&step.key].before.as_ref();
        let Some(before) = before.filter(|_| !matches!(step.deed, Deed::Keep | Deed::Delete))
        else {
            return Ok(Outcome::default());
        };
        // Which addresses are free for a service is known only when its turn has come.
        if step.deed == Deed::Change || step.key.is::<Service>() {
            return Ok(Outcome {
                object: Some(before.value()?),
                ..Outcome::default()
            });
        }
        let brings = |key: &Key| self.brought.contains_key(key);
        let empty = Transaction::default();
        let revived = revive(view, &empty, (&step.key, before.value()?), brings);
        Ok(Outcome {
            object: Some(revived.body),
            notes: revived.notes,
            ..Outcome::default()
        })
    }

    /// Drafts a step that is due, and previews any other.
    ///
    /// # Errors
    /// What roles, admission and quotas say.
    pub fn draft(&mut self, draft: &mut Draft<'_>, step: &Step) -> Result<Outcome, Stop> {
        let view = draft.view;
        if !step.is_due() {
            return Ok(self.preview(view, step)?);
        }
        if self.first_due.as_ref() == Some(&step.key) {
            self.choose_uids(draft);
        }
        let object = self.object(view, step)?;
        let value = object.value()?;
        let target = self.target(view, &step.key, &value)?;
        match step.deed {
            Deed::Create => self.create(draft, &target, &value),
            Deed::Change if object.meta.deleting => {
                let current = draft.current(&target)?;
                let mut kept = current.value.clone();
                cancel_deletion(&mut kept);
                Ok(Outcome {
                    object: Some(draft.amend(&target, &current, kept)?.object),
                    ..Outcome::default()
                })
            }
            Deed::Change if let Some(volume) = &step.returns_to => {
                self.permit_change(&target)?;
                let mut claim: PersistentVolumeClaim = object.decode()?;
                claim.spec.get_or_insert_default().volume_name = Some(volume.clone());
                Ok(Outcome {
                    object: serde_json::to_value(claim).ok(),
                    ..Outcome::default()
                })
            }
            Deed::Change => self.change(draft, &target),
            Deed::Delete | Deed::Replace | Deed::Keep => {
                let options = Options {
                    grace_seconds: None,
                    propagation: Some(Propagation::Background),
                };
                let deleted = draft.delete(&target, &draft.current(&target)?, options, None)?;
                Ok(Outcome {
                    warnings: deleted.warnings,
                    ..self.preview(view, step)?
                })
            }
        }
    }

    /// Each round of webhook calls draws the same numbers.
    fn choose_uids(&mut self, draft: &Draft<'_>) {
        for key in self.brought.keys() {
            let uid = draft.request.entropy().uuid().to_string();
            if let Some(old) = &self.undo.subjects[key].before {
                self.uids.insert(old.meta.uid.clone(), uid.clone());
            }
            self.new_uids.insert(key.clone(), uid);
        }
    }

    fn create(&self, draft: &mut Draft<'_>, target: &Target, old: &Value) -> Result<Outcome, Stop> {
        let (view, key, mut notes) = (draft.view, target.key(), Vec::new());
        let uid = self.new_uids.get(&key).ok_or_else(|| {
            VerbError::Internal(format!("{key} is drafted before the first step"))
        })?;
        let brings = |key: &Key| self.brought.contains_key(key);
        let mut revived = revive(view, &draft.transaction, (&key, old.clone()), brings);
        self.tie_owners(view, &key, &mut revived.body, &mut notes);
        if &*key.resource == VOLUMES
            && let Some(claim) = revived.body.pointer_mut("/spec/claimRef/uid")
            && let Some(new) = claim.as_str().and_then(|old| self.uids.get(old))
        {
            *claim = new.as_str().into();
        }
        let status = revived
            .status
            .or_else(|| self.custom_status(target, old, &mut notes));
        let made = draft.create_again(target, revived.body, status, (old, uid.as_str()))?;
        if &*key.resource == CLAIMS
            && let Some(obstacle) = self.hand_over_volume(draft, &key, &made.object)?
        {
            revived.notes = vec![obstacle];
        }
        Ok(Outcome {
            object: Some(made.object),
            refusal: None,
            notes: [revived.notes, notes].concat(),
            warnings: made.warnings,
        })
    }

    /// The status of a custom resource, in which its operator may keep the only record of its work.
    /// An old status can hold an approval that was withdrawn since, so it needs the right to write one.
    fn custom_status(
        &self,
        target: &Target,
        old: &Value,
        notes: &mut Vec<String>,
    ) -> Option<Value> {
        let mut parts = target.descriptor().subresources.iter();
        let is_apart = target.kind.behaviour().custom && parts.any(|it| it.name == "status");
        let status = old.get("status").filter(|_| is_apart)?;
        if self.permit_change(&target.clone().part("status")).is_ok() {
            return Some(status.clone());
        }
        notes.push(format!(
            "ITS STATUS DOES NOT COME BACK, because you may not write {}/status. An administrator's undo keeps it",
            target.descriptor().plural
        ));
        None
    }

    /// Reserves the volume that a deleted claim had for the new one. Else it says what is in the way.
    fn hand_over_volume(
        &self,
        draft: &mut Draft<'_>,
        claim_key: &Key,
        claim: &Value,
    ) -> Result<Option<String>, Stop> {
        let name = claim["spec"]["volumeName"].as_str().unwrap_or("");
        let (view, key) = (draft.view, Key::new(VOLUMES, "", name));
        let Some(object) = view.get(&key).filter(|it| !it.meta.deleting) else {
            return Ok(None);
        };
        let stored: PersistentVolume = object.content()?;
        let reference = stored.spec.as_ref().and_then(|it| it.claim_ref.as_ref());
        let namesake = reference.filter(|it| {
            it.namespace.as_deref() == Some(meta_text(claim, "namespace"))
                && it.name.as_deref() == Some(meta_text(claim, "name"))
        });
        let Some(last_uid) = namesake.and_then(|it| it.uid.as_deref()) else {
            return Ok(None);
        };
        let pending = Some(format!(
            "it stays Pending until an administrator removes spec.claimRef.uid of volume {name}"
        ));
        // Anybody can name a volume in a claim, and delete that claim.
        let was_its_own = self.undo.subjects[claim_key].had_uid(last_uid);
        let has_own_step = self.undo.subjects.contains_key(&key);
        let mut volume = object.value()?;
        volume["spec"]["claimRef"]["uid"] = claim["metadata"]["uid"].clone();
        if local::is_local(&stored) {
            if !was_its_own || has_own_step {
                return Ok(pending.filter(|_| !is_of_present_namespace(view, &stored)));
            }
            // This is the binder's work, so it needs no right and stays out of the history.
            draft.put(&key, encoded(&volume)?);
            return Ok(None);
        }
        if has_own_step {
            return Ok(None);
        }
        let phase = stored.status.as_ref().and_then(|it| it.phase.as_deref());
        let has_others_data =
            !was_its_own && matches!(phase, Some("Bound" | "Released" | "Failed"));
        let target = self.target(view, &key, &volume)?;
        if has_others_data || (self.permit)(Verb::Patch, &target).is_err() {
            return Ok(pending);
        }
        draft.update(&target, &draft.current(&target)?, volume, Part::Main)?;
        Ok(None)
    }

    fn change(&self, draft: &mut Draft<'_>, target: &Target) -> Result<Outcome, Stop> {
        let (key, current) = (target.key(), draft.current(target)?);
        let (schema, mut body) = (target.kind.schema(), current.value.clone());
        for (before, after) in self.undo.subjects[&key].edits.iter().rev() {
            let [before, after] = [before, after].map(|json| {
                let stored = serde_json::from_slice(json);
                draft.presented(
                    target,
                    stored.map_err(|it| VerbError::Internal(it.to_string()))?,
                )
            });
            body = fields::revert(&schema, &before?, &after?, &body);
        }
        let mut outcome = Outcome::default();
        let is_owned_anew =
            body["metadata"]["ownerReferences"] != current.value["metadata"]["ownerReferences"];
        if is_owned_anew {
            self.tie_owners(draft.view, &key, &mut body, &mut outcome.notes);
        }
        let (target, part) = self.way_to_change(target, &current.value, &body)?;
        let earlier = self.undo.subjects[&key].before.as_ref().map(Object::value);
        let earlier = earlier.transpose()?.unwrap_or_default();
        match draft.change_back(&target, &current, body, part, &earlier) {
            Ok(changed) => {
                outcome.object = (changed.effect != Effect::Unchanged).then_some(changed.object);
                outcome.warnings = changed.warnings;
            }
            // The kind refuses before anything is added to the transaction.
            Err(Stop::Refused(error @ VerbError::Invalid { .. })) => {
                outcome.refusal = Some(error.to_string());
            }
            Err(stop) => return Err(stop),
        }
        Ok(outcome)
    }

    fn permit_change(&self, target: &Target) -> Result<(), VerbError> {
        let permitted = (self.permit)(Verb::Patch, target);
        permitted.or_else(|no| (self.permit)(Verb::Update, target).or(Err(no)))
    }

    /// The subresource through which the caller may make a change.
    fn way_to_change(
        &self,
        target: &Target,
        old: &Value,
        new: &Value,
    ) -> Result<(Target, Part), VerbError> {
        let permit = |target: Target, part| self.permit_change(&target).map(|()| (target, part));
        let resources = |pod: &Value| -> Vec<Value> {
            let lists = ["initContainers", "containers"].map(|list| &pod["spec"][list]);
            let containers = lists.into_iter().flat_map(crate::json::items);
            containers.map(|it| it["resources"].clone()).collect()
        };
        if target.is_kind::<Pod>() && resources(old) != resources(new) {
            return permit(target.clone().part("resize"), Part::Resize);
        }
        permit(target.clone(), Part::Main).or_else(|refusal| {
            let (scaled, mut only_scaled) = (target.clone().part("scale"), old.clone());
            let mut parts = target.descriptor().subresources.iter();
            let is_scale = parts.any(|part| part.name == "scale")
                && crate::scale::apply(&scaled, &mut only_scaled, &crate::scale::of(&scaled, new))
                    .is_ok()
                && fields::same_content(&only_scaled, new);
            if is_scale {
                permit(scaled, Part::Main)
            } else {
                Err(refusal)
            }
        })
    }

    /// Points owner references to the objects that have these names, or will. The garbage collector
    /// would delete an object whose owners are gone.
    fn tie_owners(&self, view: &View, key: &Key, body: &mut Value, notes: &mut Vec<String>) {
        let Some(Value::Array(references)) = body.pointer_mut("/metadata/ownerReferences") else {
            return;
        };
        references.retain_mut(|reference| {
            let Ok(owner) = serde_json::from_value::<Owner>(reference.clone()) else {
                return true;
            };
            match (self.uids.get(&owner.uid), named_owner(view, key, &owner)) {
                (Some(uid), _) => reference["uid"] = uid.as_str().into(),
                (None, Some(Some(living))) => reference["uid"] = (*living.meta.uid).into(),
                (None, Some(None)) => {
                    let (kind, name) = (&owner.kind, &owner.name);
                    notes.push(format!(
                        "its owner {kind} {name} is gone, so it loses that owner"
                    ));
                    return false;
                }
                (None, None) => {}
            }
            true
        });
    }

    /// The object that a step is about: the old one if it is created, else the present one.
    fn object<'o>(&self, view: &'o View, step: &Step) -> Result<&'o Object, VerbError>
    where
        'a: 'o,
    {
        let old = self.undo.subjects[&step.key].before.as_ref();
        let present = view.get(&step.key).map(|it| &**it);
        let found = if step.deed == Deed::Create {
            old
        } else {
            present
        };
        found
            .ok_or_else(|| VerbError::Internal(format!("{} was planned on another view", step.key)))
    }

    fn target(&self, view: &View, key: &Key, object: &Value) -> Result<Target, VerbError> {
        let [version, kind] = ["apiVersion", "kind"].map(|it| object[it].as_str().unwrap_or(""));
        let stored = Catalogue::of(view).by_storage(&key.resource, version);
        let stored = stored.filter(|it| it.descriptor().api_version() == version);
        let kind = self.kinds.by_kind(version, kind).or(stored).ok_or_else(|| {
            VerbError::Unprocessable(format!(
                "{key} cannot be written: the cluster does not serve {kind} in {version}. Bring its CRD back first"
            ))
        })?;
        Ok(Target::new(kind, &key.namespace, &key.name))
    }
}
