//! Requests by the Rust type of their kind: `review.creates_kind::<Pod>()`.

use crate::{Review, Target, VerbError};
use k8s_openapi::Resource;
use pontoon_api::internal::body;
use pontoon_api::{Body, Decoded, decode};
use pontoon_state::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::cell::OnceCell;
use std::sync::Arc;

/// An object of a review. It is decoded at its first use, unless its kind has done that.
pub(crate) struct Lazy<'a> {
    json: Option<&'a Value>,
    decoded: OnceCell<Result<Option<Decoded>, VerbError>>,
}

impl<'a> Lazy<'a> {
    pub(crate) fn new(json: Option<&'a Value>, decoded: Option<Decoded>) -> Self {
        let decoded = decoded.map_or_else(OnceCell::new, |it| Ok(Some(it)).into());
        Self { json, decoded }
    }

    /// `None` for a target of another kind.
    pub(crate) fn get<K: Resource + 'static>(
        &self,
        target: &Target,
    ) -> Result<Option<&K>, VerbError> {
        let Some(json) = self.json.filter(|_| target.is_kind::<K>()) else {
            return Ok(None);
        };
        let decode = || {
            target
                .kind
                .decoded(json)
                .map_err(|refusal| target.refused(refusal))
        };
        let decoded = self
            .decoded
            .get_or_init(decode)
            .as_ref()
            .map_err(Clone::clone)?;
        let object = decoded.as_ref().and_then(Decoded::get::<K>);
        let other = || VerbError::Internal(format!("{target:?} is not of {}", K::API_VERSION));
        object.map(Some).ok_or_else(other)
    }
}

impl Target {
    /// Whether it has the group and the plural of this kind, in any version.
    #[must_use]
    pub fn is_kind<K: Resource>(&self) -> bool {
        self.is(K::GROUP, K::URL_PATH_SEGMENT)
    }
}

impl<'a> Review<'a> {
    /// Gives the review the object that will be stored, and what its kind has decoded.
    pub(crate) fn with_object(
        mut self,
        json: &'a Value,
        new: Option<Decoded>,
        old: Option<Decoded>,
    ) -> Self {
        self.typed_new = Lazy::new(Some(json), new);
        self.typed_old = Lazy::new(self.old, old);
        self
    }

    /// The object that will be stored, if it is of this kind. Only validations have one. It may lack
    /// its managed fields.
    pub(crate) fn new_as<K: Resource + 'static>(&self) -> Result<Option<&K>, VerbError> {
        self.typed_new.get(self.target)
    }

    /// The stored object, if it is of this kind. It may lack its managed fields.
    pub(crate) fn old_as<K: Resource + 'static>(&self) -> Result<Option<&K>, VerbError> {
        self.typed_old.get(self.target)
    }

    /// The old and the new object of an update of this kind.
    pub(crate) fn update_of<K: Resource + 'static>(&self) -> Result<Option<[&K; 2]>, VerbError> {
        let Some(new) = self.new_as::<K>()? else {
            return Ok(None);
        };
        Ok(self.old_as::<K>()?.map(|old| [old, new]))
    }

    /// The body of a mutation, which must be of this kind.
    pub(crate) fn read<'b, K: 'static>(&self, body: &'b mut Body) -> Result<&'b K, VerbError> {
        body::read(&*self.target.kind, body).map_err(|refusal| self.target.refused(refusal))
    }

    /// Changes the body of a mutation, which must be of this kind.
    pub(crate) fn edit<K: Serialize + Send + Sync + 'static, T>(
        &self,
        body: &mut Body,
        change: impl FnOnce(&mut K) -> T,
    ) -> Result<T, VerbError> {
        body::edit(&*self.target.kind, body, change).map_err(|refusal| self.target.refused(refusal))
    }

    /// As [`Review::find`], for a kind with few objects. An object of the same apply that does not fit
    /// its kind reads as empty, because its own write refuses the apply.
    pub(crate) fn find_as<K>(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Arc<K>>, VerbError>
    where
        K: Resource + pontoon_api::Resource + DeserializeOwned + Default + Send + Sync + 'static,
    {
        if let Some(stored) = self.view.of::<K>().find(namespace, name) {
            return Ok(Some(stored.shared()?));
        }
        let brought = self.request.brought.get(&Key::of::<K>(namespace, name));
        let defaulted = |sent: &Value| {
            let kind = pontoon_api::kinds::by_kind(K::API_VERSION, K::KIND)?;
            decode::typed(&kind.defaulted(sent.clone()).ok()?).ok()
        };
        Ok(brought.map(|sent| Arc::new(defaulted(sent).unwrap_or_default())))
    }

    /// As [`Review::creates`].
    pub(crate) fn creates_kind<K: Resource>(&self) -> bool {
        self.creates(K::GROUP, K::URL_PATH_SEGMENT)
    }

    /// As [`Review::writes`].
    pub(crate) fn writes_kind<K: Resource>(&self) -> bool {
        self.writes(K::GROUP, K::URL_PATH_SEGMENT)
    }
}
