//! Writes that bring an earlier state back. They pass admission as any write does, but their fields
//! go to the managers who had them. So the next apply of those managers works as it would have.

use super::managed::defaulted;
use super::{Current, Draft, Drafted, Stop};
use crate::Target;
use crate::fields::Recorded;
use pontoon_api::Part;
use serde_json::Value;

impl Draft<'_> {
    /// Creates an object that was deleted. With `status`, it begins with that status.
    pub(crate) fn create_again(
        &mut self,
        target: &Target,
        mut body: Value,
        status: Option<Value>,
    ) -> Result<Drafted, Stop> {
        let recorded = Recorded::taken_from(&mut body);
        let amend = |mut object: Value| {
            if let Some(status) = status {
                object["status"] = status;
            }
            Ok(object)
        };
        self.create_recorded(
            target,
            defaulted(target, body)?,
            recorded,
            Some(Box::new(amend)),
        )
    }

    /// Replaces an object by a body that has its own managed fields.
    pub(crate) fn change_back(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        mut body: Value,
        part: Part,
    ) -> Result<Drafted, Stop> {
        let recorded = Recorded::taken_from(&mut body);
        self.update_recorded(target, current, defaulted(target, body)?, recorded, part)
    }
}
