//! create: one new object.

use super::attempts::Attempts;
use super::{Verbs, check_body, fit_to_target, meta_text};
use crate::audit;
use crate::error::VerbError;
use crate::limits::GENERATE_PREFIX_BYTES;
use crate::request::{Caller, Target, Verb, WriteOptions, Written};
use pontoon_api::Body;
use pontoon_api::decode::Document;
use pontoon_objects::Start;

impl Verbs {
    /// Creates an object.
    ///
    /// # Errors
    /// 400, 403, 404 for its namespace, 409 when the name is taken, 413, 422.
    pub async fn create(
        &self,
        caller: &Caller,
        target: &Target,
        body: Document,
        options: &WriteOptions,
    ) -> Result<Written, VerbError> {
        self.permit_verb(caller, Verb::Create, target).await?;
        audit::sent(Verb::Create, target, &body.value);
        let mut object = body.value;
        let content = caller.content(&object);
        fit_to_target(target, &mut object)?;
        let mut object = Body::from(object);
        let warnings = check_body(target, &mut object, &body.duplicates, options.validation)?;
        let mut made = target.clone();
        meta_text(&object, "name").clone_into(&mut made.name);
        let stem = meta_text(&object, "generateName");
        let name = match made.name.as_str() {
            "" => &stem[..stem.floor_char_boundary(GENERATE_PREFIX_BYTES)],
            name => name,
        };
        let tag = caller.tag(Verb::Create, target, name, content);
        let request = self.request(caller, Verb::Create, tag, options.dry_run);
        let mut attempts = Attempts::new(object);
        let written = self.write((request, tag), Start::Local, &made, |draft| {
            draft.create_body(&made, attempts.body())
        });
        let mut written = written.await?;
        audit::created(&written.json);
        written.warnings.splice(0..0, warnings);
        (self.answer(target, written).await)
            .inspect(|written| audit::answered(Verb::Create, target, &written.json))
    }
}
