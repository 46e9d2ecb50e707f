//! Custom objects between the version of a request and the version in the store.

use super::{Current, Draft, Drafted, Stop};
use crate::catalogue::UNWRITTEN;
use crate::show::in_version;
use crate::{Origin, Target, VerbError};
use pontoon_custom::definitions::RESOURCE;
use pontoon_state::{Key, Object, Precondition};
use serde_json::Value;

impl Draft<'_> {
    /// A stored object as a write to the target sees it: a custom one has the target's version.
    ///
    /// # Errors
    /// As [`Draft::presented`].
    pub fn read<'o>(&self, target: &Target, object: &'o Object) -> Result<Current<'o>, Stop> {
        Ok(Current {
            object,
            value: self.presented(target, object.value()?)?,
        })
    }

    /// The same for the value of a stored object.
    ///
    /// # Errors
    /// 404 when the definition is gone; what its conversion webhook says.
    pub fn presented(&self, target: &Target, mut stored: Value) -> Result<Value, Stop> {
        let target = target.as_of(self.view)?;
        let Some(definition) = target.definition() else {
            return Ok(stored);
        };
        definition.refresh(&mut stored);
        in_version(self.request, definition, stored, &target.kind)
    }

    /// An admitted object in the version that is stored. The definition must stay as it is until
    /// the write is done.
    pub(super) fn stored(&mut self, target: &Target, object: Value) -> Result<Value, Stop> {
        let Some(definition) = target.definition() else {
            return Ok(object);
        };
        if definition.revision != UNWRITTEN {
            let key = Key::new(RESOURCE, "", &definition.name);
            self.transaction
                .preconditions
                .push(Precondition::Revision(key, definition.revision));
        }
        let storage = definition.storage().ok_or(VerbError::NoSuchResource)?;
        // Controllers leave an object in its version. So they work while a webhook is down.
        if storage.descriptor().version == target.descriptor().version
            || self.request.origin != Origin::Client
        {
            return Ok(object);
        }
        let mut object = in_version(self.request, definition, object, &storage)?;
        definition.refresh(&mut object);
        Ok(object)
    }

    /// Stores an admitted change. A custom object is compared in its stored form, so that a write
    /// without a change moves it to the present storage version.
    pub(super) fn replace(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        object: Value,
    ) -> Result<Drafted, Stop> {
        let object = self.stored(target, object)?;
        let stored = current.unconverted(target)?;
        Ok(self.store(target, stored.as_ref().unwrap_or(current), object)?)
    }

    /// A definition that is being deleted takes no new objects.
    pub(super) fn check_definition(&self, target: &Target) -> Result<(), VerbError> {
        let stored = target
            .definition()
            .and_then(|definition| self.view.get(&Key::new(RESOURCE, "", &definition.name)));
        if stored.is_some_and(|stored| stored.meta.deleting) {
            return Err(target
                .forbidden("create not allowed while custom resource definition is terminating"));
        }
        Ok(())
    }
}

impl Current<'_> {
    /// A custom object as it is stored. `None` for other kinds, which are not converted.
    pub(super) fn unconverted(&self, target: &Target) -> Result<Option<Self>, VerbError> {
        Ok(target
            .definition()
            .map(|_| Self::of(self.object))
            .transpose()?)
    }
}
