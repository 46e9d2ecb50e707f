//! The adapter between a kind's definition, written on k8s-openapi's types, and [`Kind`], which
//! works on JSON. What is the same for every kind (metadata, generation, who owns status) is here.

use super::duration::age;
use super::metadata;
use super::reader::{self, ManagedFields, Reading};
use super::without_effect::{self, Patterns};
use crate::body::{Body, Decoded, Validated};
use crate::kind::{Admitted, Behaviour, Column, Descriptor, Form, Kind, Part, Refusal};
use crate::overwrite::overwrite;
use crate::schema::{Definitions, Zeros};
use crate::validation::{Errors, FieldError, format};
use jiff::Timestamp;
use k8s_openapi::Metadata;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::schemars::JsonSchema;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::HashSet;
use std::marker::PhantomData;

/// What one kind adds to the rules that all kinds share.
pub(super) trait Definition: Sized + 'static {
    /// Kubernetes' type.
    type Object: Metadata<Ty = ObjectMeta>
        + serde::Serialize
        + serde::de::DeserializeOwned
        + JsonSchema
        + Clone
        + PartialEq
        + Send
        + Sync
        + 'static;

    /// Names and shape.
    const DESCRIPTOR: &'static Descriptor;
    /// How the verbs treat it.
    const BEHAVIOUR: Behaviour = Behaviour::USUAL;
    /// Whether a change of the spec is counted in `metadata.generation`.
    const GENERATION: bool = false;
    /// Whether finalizers need a domain.
    const FINALIZER_DOMAINS: bool = true;
    /// Whether a write of the status leaves labels, annotations, finalizers and owners as they are.
    const STATUS_KEEPS_METADATA: bool = false;
    /// The names [`Definition::fields`] gives.
    const FIELDS: &'static [&'static str] = &[];

    /// Set where its objects are another form of another kind's.
    const FORM: Option<Form> = None;
    /// What every request for it is told, if it is deprecated.
    const DEPRECATION: Option<&'static str> = None;

    /// Fields that are accepted and not acted on.
    const WITHOUT_EFFECT: &'static [Patterns] = &[];

    /// What is wrong with a name, in Kubernetes' words.
    fn name(name: &str) -> Vec<String> {
        format::dns_subdomain(name)
    }

    /// Another body in place of one that Kubernetes reads and k8s-openapi does not.
    fn repaired(_body: &Value) -> Option<Value> {
        None
    }

    /// Finds zero values that Kubernetes refuses, before they are dropped. If it finds any, only
    /// these are reported.
    fn refused_zeros(_body: &Value) -> Errors {
        Errors::new()
    }

    /// Fills in what the author left out. Idempotent; also run on updates.
    fn default(_object: &mut Self::Object) {}

    /// Clears what a client may not set at creation, such as status, and sets what only the server
    /// sets.
    fn prepare_create(_object: &mut Self::Object) {}

    /// Takes from `old` what a write of `part` may not change.
    fn prepare_update(_object: &mut Self::Object, _old: &Self::Object, _part: Part) {}

    /// Fills in fields that follow from other fields or from the cluster, before validation. If it
    /// finds errors, only these are reported. Idempotent.
    fn complete(_object: &mut Self::Object, _old: Option<&Self::Object>) -> Errors {
        Errors::new()
    }

    /// Whether `new` asks for something else than `old`: what `generation` counts.
    fn spec_changed(_new: &Self::Object, _old: &Self::Object) -> bool {
        false
    }

    /// Finds everything wrong with an object.
    fn validate(_object: &Self::Object, _errors: &mut Errors) {}

    /// Finds everything wrong with a status that was written by itself.
    fn validate_status(_object: &Self::Object, _errors: &mut Errors) {}

    /// What the author of an object should be told, beside what [`Definition::WITHOUT_EFFECT`]
    /// finds.
    fn warnings(_object: &Self::Object) -> Vec<String> {
        Vec::new()
    }

    /// Finds what is asked of a new object beside that.
    fn validate_create(_object: &Self::Object, _errors: &mut Errors) {}

    /// Finds what an update may not change. The object itself has been validated by
    /// [`Definition::validate`] if `part` is [`Part::Main`].
    fn validate_update(
        _new: &Self::Object,
        _old: &Self::Object,
        _part: Part,
        _errors: &mut Errors,
    ) {
    }

    /// The values field selectors ask for, read from JSON: lists filter by them without decoding
    /// objects.
    fn fields(_object: &Value) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    /// The Table cells in the order of the columns, without Name and Age.
    fn cells(_object: &Self::Object) -> Vec<Value> {
        Vec::new()
    }

    /// The cells of all columns. Written in place of [`Definition::cells`] by a kind that needs the
    /// time, or adds to its name.
    fn row(object: &Self::Object, now: Timestamp) -> Vec<Value> {
        let mut own = Self::cells(object).into_iter();
        let cell = |column: &Column| match column.name {
            "Name" => Some(object.metadata().name.clone().into()),
            "Age" => Some(age(object.metadata(), now)),
            _ => own.next(),
        };
        let mut row: Vec<Value> = Self::DESCRIPTOR.columns.iter().filter_map(cell).collect();
        row.extend(own);
        row
    }
}

/// A kind made of its definition.
pub(super) struct Typed<D>(PhantomData<fn() -> D>);

impl<D: Definition> Typed<D> {
    pub(super) const fn new() -> Self {
        Self(PhantomData)
    }

    /// Decodes a body. Where it spells out zero values that Kubernetes' encoding leaves out, they
    /// are dropped, so that `hostPort: 0` and no `hostPort` are one and the same.
    fn decode(body: &mut Body) -> Result<Reading<D::Object>, Refusal> {
        if let Some(known) = Self::already_decoded(body) {
            return Ok(known);
        }
        let (schema, json) = (Self::new().schema(), &mut body.json);
        let zeros = schema.zeros(json);
        if zeros == Zeros::Doubtful {
            Self::read(json, ManagedFields::Read)?;
        }
        if zeros != Zeros::Nothing {
            let errors = D::refused_zeros(json);
            if !errors.is_empty() {
                return Err(Refusal::Invalid(errors));
            }
            schema.drop_zeros(json);
        }
        Self::read(json, ManagedFields::Read)
    }

    /// `None` also for wrong metadata: the decoder of the whole body words the refusal.
    fn already_decoded(body: &mut Body) -> Option<Reading<D::Object>> {
        let mut object: Box<D::Object> = body.decoded.take()?.into_inner()?;
        let mut is_stable = true;
        if body.is_metadata_stale {
            let json = &body.json["metadata"];
            if Self::new().schema().member("metadata").zeros(json) != Zeros::Nothing {
                return None;
            }
            let metadata = reader::read_with::<ObjectMeta>(json, ManagedFields::Read).ok()?;
            *object.metadata_mut() = *metadata.object;
            is_stable = metadata.is_stable;
        }
        Some(Reading {
            object,
            unknown: Vec::new(),
            is_stable,
        })
    }

    fn decode_stored(stored: &Value, managed: ManagedFields) -> Result<Box<D::Object>, Refusal> {
        let mut json = match D::FORM {
            Some(form) => Cow::Owned((form.show)(without_managed_fields(stored))),
            None => Cow::Borrowed(stored),
        };
        // An earlier version may have stored zero values.
        let schema = Self::new().schema();
        if schema.zeros(&json) != Zeros::Nothing {
            if let (Cow::Borrowed(_), ManagedFields::Skipped) = (&json, managed) {
                json = Cow::Owned(without_managed_fields(stored));
            }
            schema.drop_zeros(json.to_mut());
        }
        Ok(Self::read(&json, managed)?.object)
    }

    /// Reuses the memory of `json`. Also tells whether the JSON leaves out zero values that the
    /// object has.
    fn encode(object: &D::Object, mut json: Value) -> Result<(Value, bool), Refusal> {
        overwrite(&mut json, object).map_err(|error| Refusal::Malformed(error.to_string()))?;
        let has_dropped = Self::new().schema().drop_zeros(&mut json);
        Ok((json, has_dropped))
    }

    fn read(body: &Value, managed: ManagedFields) -> Result<Reading<D::Object>, Refusal> {
        reader::read_with(D::repaired(body).as_ref().unwrap_or(body), managed)
            .map_err(|error| super::untyped::malformed(D::DESCRIPTOR, &error))
    }

    /// What is wrong with the part of an object that was written.
    fn mistakes(object: &D::Object, part: Part) -> Errors {
        let mut errors = Errors::new();
        metadata::validate(object.metadata(), D::DESCRIPTOR.scope, D::name, &mut errors);
        if D::FINALIZER_DOMAINS {
            metadata::finalizer_domains(object.metadata(), &mut errors);
        }
        match part {
            Part::Status => D::validate_status(object, &mut errors),
            Part::Main | Part::Resize | Part::EphemeralContainers => {
                D::validate(object, &mut errors);
            }
        }
        errors
    }

    /// Leaves out mistakes that the stored object has too. It was valid when it was written, so a
    /// later rule must not keep its author from changing something else.
    pub(super) fn forgive(errors: &mut Errors, old: impl FnOnce() -> Errors) {
        if !errors.is_empty() {
            let known = old();
            let known: HashSet<_> = known.iter().map(|it| (&it.field, &it.message)).collect();
            errors.retain(|error| !known.contains(&(&error.field, &error.message)));
        }
    }

    /// `asked` is whether what the object asks for is new, and so is what there is to tell of it.
    fn admit(
        object: &D::Object,
        json: Value,
        asked: bool,
        errors: Vec<FieldError>,
    ) -> Result<Admitted, Refusal> {
        if !errors.is_empty() {
            return Err(Refusal::Invalid(errors));
        }
        let mut warnings: Vec<String> = D::DEPRECATION.map(str::to_owned).into_iter().collect();
        if asked {
            warnings.extend(D::warnings(object));
        }
        let (mut object, _) = Self::encode(object, json)?;
        Self::new().schema().write_unset(&mut object);
        if let Some(form) = D::FORM {
            object = (form.store)(object);
        }
        warnings.extend(without_effect::warnings(&object, D::WITHOUT_EFFECT));
        Ok(Admitted { object, warnings })
    }
}

impl<D: Definition> Kind for Typed<D> {
    fn descriptor(&self) -> &Descriptor {
        D::DESCRIPTOR
    }

    fn behaviour(&self) -> Behaviour {
        D::BEHAVIOUR
    }

    fn form(&self) -> Option<Form> {
        D::FORM
    }

    fn deprecation(&self) -> Option<&'static str> {
        D::DEPRECATION
    }

    fn unknown_fields(&self, body: &Value) -> Result<Vec<String>, Refusal> {
        Ok(Self::read(body, ManagedFields::Read)?.unknown)
    }

    fn defaulted(&self, body: Value) -> Result<Value, Refusal> {
        Ok(self.default_body(body.into())?.json)
    }

    fn create(&self, body: Value) -> Result<Admitted, Refusal> {
        Ok(self.create_body(body.into(), &|_| false)?.admitted)
    }

    fn update(&self, body: Value, current: &Value, part: Part) -> Result<Admitted, Refusal> {
        Ok(self.update_body(body.into(), current, part)?.admitted)
    }

    fn check_body(&self, body: &mut Body) -> Result<Vec<String>, Refusal> {
        let reading = Self::read(body, ManagedFields::Read)?;
        if reading.is_stable && self.schema().zeros(body) == Zeros::Nothing {
            body.decoded = Some(Decoded::new(reading.object));
        }
        Ok(reading.unknown)
    }

    fn default_body(&self, mut body: Body) -> Result<Body, Refusal> {
        let mut reading = Self::decode(&mut body)?;
        D::default(&mut reading.object);
        let (json, has_dropped) = Self::encode(&reading.object, body.json)?;
        let mut body = Body::from(json);
        if reading.is_stable && !has_dropped {
            body.decoded = Some(Decoded::new(reading.object));
        }
        Ok(body)
    }

    fn create_body(
        &self,
        mut body: Body,
        forgives: &dyn Fn(&FieldError) -> bool,
    ) -> Result<Validated, Refusal> {
        let mut object = Self::decode(&mut body)?.object;
        metadata::prepare_create(object.metadata_mut(), D::GENERATION);
        D::default(&mut object);
        D::prepare_create(&mut object);
        let conflicts = D::complete(&mut object, None);
        if !conflicts.is_empty() {
            return Err(Refusal::Invalid(conflicts));
        }
        let mut errors = Self::mistakes(&object, Part::Main);
        D::validate_create(&object, &mut errors);
        errors.retain(|error| !forgives(error));
        Ok(Validated {
            admitted: Self::admit(&object, body.json, true, errors)?,
            new: Some(Decoded::new(object)),
            old: None,
        })
    }

    fn update_body(
        &self,
        mut body: Body,
        current: &Value,
        part: Part,
    ) -> Result<Validated, Refusal> {
        let mut object = Self::decode(&mut body)?.object;
        let managed = match part {
            Part::Main | Part::Status => ManagedFields::Skipped,
            // These keep the stored metadata.
            Part::Resize | Part::EphemeralContainers => ManagedFields::Read,
        };
        let mut old = Self::decode_stored(current, managed)?;
        // Some defaults may have come after the object was stored.
        D::default(&mut old);
        metadata::prepare_update(object.metadata_mut(), old.metadata());
        if D::STATUS_KEEPS_METADATA && part == Part::Status {
            metadata::keep(object.metadata_mut(), old.metadata());
        }
        D::default(&mut object);
        D::prepare_update(&mut object, &old, part);
        if part == Part::Main {
            let mut conflicts = D::complete(&mut object, Some(&old));
            Self::forgive(&mut conflicts, || D::complete(&mut old.clone(), Some(&old)));
            if !conflicts.is_empty() {
                return Err(Refusal::Invalid(conflicts));
            }
        }
        let changed = D::GENERATION && part != Part::Status && D::spec_changed(&object, &old);
        let generation = old.metadata().generation;
        object.metadata_mut().generation = if changed {
            Some(generation.unwrap_or(0) + 1)
        } else {
            generation
        };
        let mut errors = Self::mistakes(&object, part);
        Self::forgive(&mut errors, || Self::mistakes(&old, part));
        metadata::validate_update(object.metadata(), old.metadata(), &mut errors);
        D::validate_update(&object, &old, part, &mut errors);
        Ok(Validated {
            admitted: Self::admit(&object, body.json, changed, errors)?,
            new: Some(Decoded::new(object)),
            old: Some(Decoded::new(old)),
        })
    }

    fn decoded(&self, stored: &Value) -> Result<Option<Decoded>, Refusal> {
        let object = Self::decode_stored(stored, ManagedFields::Skipped)?;
        Ok(Some(Decoded::new(object)))
    }

    fn fields(&self, object: &Value) -> Vec<(&'static str, String)> {
        D::fields(object)
    }

    fn field_names(&self) -> &'static [&'static str] {
        D::FIELDS
    }

    fn cells(&self, object: &Value, now: Timestamp) -> Vec<Value> {
        match Self::read(object, ManagedFields::Read) {
            Ok(reading) => D::row(&reading.object, now),
            Err(_) => D::DESCRIPTOR
                .columns
                .iter()
                .map(|_| Value::from("<invalid>"))
                .collect(),
        }
    }

    fn define(&self, definitions: &mut Definitions) -> String {
        definitions.kind::<D::Object>(D::DESCRIPTOR)
    }
}

/// A copy without the managed fields.
fn without_managed_fields(object: &Value) -> Value {
    let Some(members) = object.as_object() else {
        return object.clone();
    };
    let copy = |(name, value): (&String, &Value)| match value.as_object() {
        Some(metadata) if name == "metadata" => {
            let kept = metadata.iter().filter(|(name, _)| *name != "managedFields");
            let kept = kept.map(|(name, value)| (name.clone(), value.clone()));
            (name.clone(), kept.collect())
        }
        _ => (name.clone(), value.clone()),
    };
    members.iter().map(copy).collect()
}

/// Makes the hooks of a kind whose object is `spec` and `status`: a write of one part leaves the
/// other as it was.
macro_rules! spec_and_status {
    () => {
        fn prepare_create(object: &mut Self::Object) {
            object.status = Some(Default::default());
        }

        fn prepare_update(object: &mut Self::Object, old: &Self::Object, part: $crate::kind::Part) {
            match part {
                $crate::kind::Part::Status => object.spec = old.spec.clone(),
                _ => object.status = old.status.clone(),
            }
        }

        fn spec_changed(new: &Self::Object, old: &Self::Object) -> bool {
            new.spec != old.spec
        }
    };
}
pub(super) use spec_and_status;

/// Refuses a change of these fields, each given as `"path" => field`.
macro_rules! immutable_fields {
    ($new:ident, $old:ident, $errors:ident; $($path:literal => $($field:ident).+,)+) => {$(
        let path = $crate::validation::Path::new($path);
        $crate::validation::immutable($errors, &path, &$new$(.$field)+, &$old$(.$field)+);
    )+};
}
pub(super) use immutable_fields;

/// The text at a JSON pointer, empty when absent: what field selectors compare with.
pub(super) fn text_at(object: &Value, pointer: &str) -> String {
    match object.pointer(pointer) {
        Some(Value::String(text)) => text.clone(),
        Some(Value::Null) | None => String::new(),
        Some(other) => other.to_string(),
    }
}

/// Declares the selectable fields of a kind as `"name" => "/json/pointer" or "default"`. With `else
/// "/other"` the text there is taken where the first is empty.
macro_rules! selectable {
    ($($name:literal => $pointer:literal $(else $other:literal)? $(or $default:literal)?),+ $(,)?) => {
        const FIELDS: &'static [&'static str] = &[$($name),+];

        fn fields(object: &serde_json::Value) -> Vec<(&'static str, String)> {
            vec![$({
                let text = $crate::kinds::typed::text_at(object, $pointer);
                $(let text = if text.is_empty() { $crate::kinds::typed::text_at(object, $other) } else { text };)?
                $(let text = if text.is_empty() { $default.to_owned() } else { text };)?
                ($name, text)
            }),+]
        }
    };
}
pub(super) use selectable;
