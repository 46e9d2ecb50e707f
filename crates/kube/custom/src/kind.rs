//! One version of a definition as a [`Kind`]. Bodies and current objects are in that version;
//! [`crate::conversion`] is the way to and from the stored one.

use crate::columns::PrinterColumn;
use crate::definition::{Definition, Version};
use crate::openapi;
use crate::scale::{ScalePaths, at};
use jiff::Timestamp;
use pontoon_api::kind::Refusal;
use pontoon_api::kinds::untyped;
use pontoon_api::schema::{Definitions, Schema};
use pontoon_api::validation::Errors;
use pontoon_api::{Admitted, Behaviour, Descriptor, Kind, KindRef, Part};
use serde_json::Value;
use std::any::Any;
use std::sync::Arc;

/// A kind that comes from a definition.
#[derive(Debug)]
pub struct CustomKind {
    definition: Arc<Definition>,
    index: usize,
}

impl CustomKind {
    /// The kind as a custom one, if it is one.
    #[must_use]
    pub fn of(kind: &dyn Kind) -> Option<&Self> {
        (kind as &dyn Any).downcast_ref()
    }

    /// Where it comes from.
    #[must_use]
    pub const fn definition(&self) -> &Arc<Definition> {
        &self.definition
    }

    /// Set if it has the subresource `scale`.
    #[must_use]
    pub fn scale(&self) -> Option<&ScalePaths> {
        self.version().scale.as_ref()
    }

    /// The columns after the name.
    #[must_use]
    pub fn columns(&self) -> &[PrinterColumn] {
        &self.version().columns
    }

    pub(crate) fn make(definition: &Arc<Definition>, index: usize) -> KindRef {
        let kind = Self {
            definition: definition.clone(),
            index,
        };
        KindRef::Custom(kind.version().descriptor, Arc::new(kind))
    }

    pub(crate) fn version(&self) -> &Version {
        &self.definition.versions[self.index]
    }

    fn malformed(&self, why: String) -> Refusal {
        untyped::malformed(self.descriptor(), &why)
    }

    fn admit(
        &self,
        object: Value,
        old: Option<&Value>,
        mut errors: Errors,
    ) -> Result<Admitted, Refusal> {
        if let Some(scale) = self.scale() {
            scale.validate(&object, old, &mut errors);
        }
        let warnings = self
            .version()
            .compiled()
            .validate(&object, old, &mut errors);
        if errors.is_empty() {
            Ok(Admitted { object, warnings })
        } else {
            Err(Refusal::Invalid(errors))
        }
    }
}

impl Kind for CustomKind {
    fn descriptor(&self) -> &Descriptor {
        self.version().descriptor
    }

    fn behaviour(&self) -> Behaviour {
        Behaviour {
            needs_version: true,
            custom: true,
            ..Behaviour::USUAL
        }
    }

    fn list_kind(&self) -> String {
        self.definition.accepted.list_kind.clone()
    }

    fn deprecation(&self) -> Option<&'static str> {
        self.version().deprecation
    }

    fn schema(&self) -> Schema {
        self.version().compiled().tree.clone()
    }

    fn unknown_fields(&self, body: &Value) -> Result<Vec<String>, Refusal> {
        self.version()
            .compiled()
            .prune(&mut body.clone())
            .map_err(|why| self.malformed(why))
    }

    fn defaulted(&self, mut body: Value) -> Result<Value, Refusal> {
        let schema = self.version().compiled();
        schema.prune(&mut body).map_err(|why| self.malformed(why))?;
        schema.fill(&mut body).map_err(|why| self.malformed(why))?;
        // Whatever admission has made of them, the store finds the schema by these.
        body["apiVersion"] = self.descriptor().api_version().into();
        body["kind"] = self.descriptor().kind.into();
        Ok(body)
    }

    fn create(&self, body: Value) -> Result<Admitted, Refusal> {
        let mut object = self.defaulted(body)?;
        if self.version().has_status {
            untyped::copy(&mut object, &Value::Null, "status");
        }
        let errors = untyped::create(self.descriptor(), &mut object)?;
        let mut admitted = self.admit(object, None, errors)?;
        if self.version().has_status {
            // The status that was dropped may have a default.
            self.version()
                .compiled()
                .fill(&mut admitted.object)
                .map_err(|why| self.malformed(why))?;
        }
        Ok(admitted)
    }

    fn update(&self, body: Value, current: &Value, part: Part) -> Result<Admitted, Refusal> {
        let mut object = self.defaulted(body)?;
        let errors = untyped::update(self.descriptor(), &mut object, current, part)?;
        self.admit(object, Some(current), errors)
    }

    fn fields(&self, object: &Value) -> Vec<(&'static str, String)> {
        let field = |name: &&'static str| match at(object, name) {
            Value::Null => (*name, String::new()),
            Value::String(text) => (*name, text.clone()),
            other => (*name, other.to_string()),
        };
        self.field_names().iter().map(field).collect()
    }

    fn field_names(&self) -> &'static [&'static str] {
        self.version().fields
    }

    fn cells(&self, object: &Value, now: Timestamp) -> Vec<Value> {
        let cells = self.columns().iter().map(|column| column.cell(object, now));
        [object["metadata"]["name"].clone()]
            .into_iter()
            .chain(cells)
            .collect()
    }

    fn define(&self, definitions: &mut Definitions) -> String {
        definitions.custom(
            self.descriptor(),
            openapi::name(self.descriptor()),
            openapi::version3(self),
        )
    }
}
