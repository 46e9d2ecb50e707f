//! Where a draft meets [managed fields](crate::fields): server-side apply, and the record of every
//! other write.

use super::{Current, Draft, Drafted, Effect, Source, Stop};
use crate::fields::{self, Convert, Mode, Recorded, Tracker};
use crate::json::meta_text;
use crate::{Origin, Target, VerbError, show};
use pontoon_api::schema::Schema;
use pontoon_api::{Body, Part};
use serde_json::Value;

impl Draft<'_> {
    /// Applies a configuration as the request's manager. Without `current`, it creates the object.
    ///
    /// # Errors
    /// 409 for conflicts with other managers, 500 for a configuration of the wrong shape, and those
    /// of [`Draft::create`] and [`Draft::update`].
    pub fn apply(
        &mut self,
        target: &Target,
        current: Option<&Current<'_>>,
        sent: &Value,
        part: Part,
        mode: Mode,
    ) -> Result<Drafted, Stop> {
        let target = &*target.as_of(self.view)?;
        let remembered = (mode == Mode::TakeOver).then(|| fields::remembered(sent));
        let live = current.map(|current| target.shown_value(&current.value));
        let convert = |object: &Value, version: &str| self.in_version(target, object, version);
        let tracker = self.tracker(target, &convert);
        let (mut body, recorded) =
            tracker.apply(live.as_deref(), remembered.as_ref().unwrap_or(sent), mode)?;
        if current.is_none() && target.is("", "services") {
            crate::traffic::ports::recall(&mut body, sent);
        }
        let body = defaulted(target, body)?;
        // An object that only states a condition gets no new records, or two programs that rely on
        // one version would conflict.
        if let Some((current, live)) = current.zip(live.as_deref())
            && mode == Mode::TakeOver
            && !meta_text(sent, "resourceVersion").is_empty()
            && fields::same_beside_records([live, &*body])
        {
            self.require(current.object);
            return Ok(Drafted {
                key: current.object.key.clone(),
                object: current.value.clone(),
                effect: Effect::Unchanged,
                warnings: Vec::new(),
            });
        }
        match current {
            Some(current) => self.update_recorded(
                target,
                current,
                body,
                recorded,
                part,
                Source::Manifest(sent),
            ),
            None => self.create_recorded(target, body, recorded, None, None),
        }
    }

    /// Defaults a body, and records the fields that it changes. What admission adds afterwards has
    /// no manager.
    pub(super) fn record(
        &self,
        target: &Target,
        current: Option<&Current<'_>>,
        mut body: Body,
    ) -> Result<(Body, Recorded), Stop> {
        let target = &*target.as_of(self.view)?;
        let has_entries = body["metadata"].get("managedFields").is_some();
        let sent = has_entries
            .then(|| body.edit_metadata(fields::take))
            .flatten();
        let own = self.request.origin != Origin::Client;
        // The cluster's own events are many, and nobody applies to them.
        if own && target.is("", "events") {
            return Ok((body, Recorded::default()));
        }
        // A controller's update starts from the stored object, which has its defaults.
        if !own || current.is_none() {
            body = defaulted(target, body)?;
        }
        let live = current.map(|current| target.shown_value(&current.value));
        let convert = |object: &Value, version: &str| self.in_version(target, object, version);
        let recorded =
            self.tracker(target, &convert)
                .update(live.as_deref(), &body, sent.filter(|_| !own))?;
        Ok((body, recorded))
    }

    /// Records a change to the stored form of an object. As in Kubernetes, a binding is not recorded.
    pub(super) fn record_amendment(&self, target: &Target, old: &Value, object: &mut Value) {
        if target.subresource != "binding"
            && let Ok(recorded) =
                self.tracker(target, &|_, _| Ok(None))
                    .update(Some(old), object, None)
        {
            recorded.attach(object, Some(old));
        }
    }

    pub(super) fn tracker<'t>(&'t self, target: &'t Target, convert: Convert<'t>) -> Tracker<'t> {
        Tracker::new(target, &self.request.manager, self.request.now, convert)
    }

    /// An object of the target's kind in another version that is served.
    fn in_version(
        &self,
        target: &Target,
        object: &Value,
        version: &str,
    ) -> Result<Option<(Schema, Value)>, Stop> {
        // Controllers change metadata, which all versions share, and must not wait for a webhook.
        if target.definition().is_some() && self.request.origin != Origin::Client {
            return Ok(Some((target.kind.schema(), object.clone())));
        }
        let converted = show::convert(self.request, &target.kind, object, version)?;
        Ok(converted.map(|(kind, object)| (kind.schema(), object)))
    }
}

pub(super) fn defaulted(target: &Target, body: impl Into<Body>) -> Result<Body, VerbError> {
    target
        .kind
        .default_body(body.into())
        .map_err(|refusal| target.refused(refusal))
}
