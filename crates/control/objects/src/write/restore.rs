//! Writes that bring an earlier state back. They pass admission as any write does, but their fields
//! go to the managers who had them. So the next apply of those managers works as it would have.

use super::managed::defaulted;
use super::{Current, Draft, Drafted, Source, Stop};
use crate::Target;
use crate::fields::Recorded;
use pontoon_api::Part;
use serde_json::Value;

impl Draft<'_> {
    /// Creates an object that was deleted as `earlier`, under a new uid. With `status`, it begins with
    /// that status.
    pub(crate) fn create_again(
        &mut self,
        target: &Target,
        mut body: Value,
        status: Option<Value>,
        (earlier, uid): (&Value, &str),
    ) -> Result<Drafted, Stop> {
        let recorded = Recorded::taken_from(&mut body);
        let amend = |mut object: Value| {
            if let Some(status) = status {
                object["status"] = status;
                // Otherwise `observedGeneration` would be about another spec.
                if let Some(generation) = earlier["metadata"].get("generation") {
                    object["metadata"]["generation"] = generation.clone();
                }
            }
            Ok(object)
        };
        self.create_recorded(
            target,
            defaulted(target, body)?,
            recorded,
            Some(Box::new(amend)),
            Some((earlier, uid)),
        )
    }

    /// Replaces an object by a body that has its own managed fields, and values of `earlier`.
    pub(crate) fn change_back(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        mut body: Value,
        part: Part,
        earlier: &Value,
    ) -> Result<Drafted, Stop> {
        let recorded = Recorded::taken_from(&mut body);
        self.update_recorded(
            target,
            current,
            defaulted(target, body)?,
            recorded,
            part,
            Source::Earlier(earlier),
        )
    }
}
