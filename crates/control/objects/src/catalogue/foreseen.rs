//! Definitions that are written in the same transaction as objects of their kinds.

use super::Catalogue;
use crate::fields::LAST_APPLIED;
use crate::{Target, VerbError};
use pontoon_api::patch::three_way_with;
use pontoon_api::{KindRef, Part, Revision};
use pontoon_custom::Definition;
use pontoon_state::View;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The revision of a definition that is not stored yet. Its own write guards the transaction.
pub(crate) const UNWRITTEN: Revision = Revision(0);

/// The kinds of a view as they will be after an apply.
#[derive(Debug, Default)]
pub struct Foreseen {
    stored: Arc<Catalogue>,
    brought: Vec<Arc<Definition>>,
}

impl Foreseen {
    /// The kinds of a view. The default has the built-in ones.
    #[must_use]
    pub fn of(view: &View) -> Self {
        Self {
            stored: Catalogue::of(view),
            brought: Vec::new(),
        }
    }

    /// Takes an applied definition for established. The caller has checked the right to write it,
    /// and writes it together with its objects.
    ///
    /// # Errors
    /// 422 when it is not valid, 409 when another definition has one of its names.
    pub fn bring(&mut self, target: &Target, sent: &Value) -> Result<(), VerbError> {
        let admitted = match self.stored.definitions.get(&*target.name) {
            None => target.kind.create(sent.clone()),
            Some((object, _)) => {
                let stored = object.value()?;
                let last = stored["metadata"]["annotations"][LAST_APPLIED].as_str();
                let last: Value = last.and_then(|text| text.parse().ok()).unwrap_or_default();
                let merged = three_way_with(&target.kind.schema(), &last, sent, &stored);
                target.kind.update(merged, &stored, Part::Main)
            }
        };
        let mut object = admitted.map_err(|refusal| target.refused(refusal))?.object;
        object["status"] = json!({
            "acceptedNames": object["spec"]["names"],
            "conditions": [{"type": "Established", "status": "True"}],
        });
        let definition = Definition::read(&object.to_string().into(), UNWRITTEN)
            .map_err(|error| VerbError::Internal(error.to_string()))?;
        let wanted: BTreeSet<_> = definition.wanted.claims().map(|(_, claim)| claim).collect();
        for other in self.stored.definitions().chain(&self.brought) {
            if other.group == definition.group
                && other.name != definition.name
                && let Some((_, (_, name))) = other
                    .accepted
                    .claims()
                    .find(|(_, claim)| wanted.contains(claim))
            {
                return Err(
                    target.conflict(format!("{name:?} is already in use by {}", other.name))
                );
            }
        }
        self.brought.push(Arc::new(definition));
        Ok(())
    }

    /// By `apiVersion` and `kind`, as bodies name it.
    #[must_use]
    pub fn by_kind(&self, api_version: &str, kind: &str) -> Option<KindRef> {
        let (group, version) = super::split(api_version);
        match self
            .brought
            .iter()
            .find(|found| found.wanted.kind == kind && found.group == group)
        {
            Some(definition) => definition
                .served()
                .find(|kind| kind.descriptor().version == version),
            None => self.stored.by_kind(api_version, kind),
        }
    }
}
