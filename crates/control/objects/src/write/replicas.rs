//! The pods of one template are admitted once for each transaction.

use super::{Draft, Stop};
use crate::admission::is_configured_for;
use crate::json::{meta_mut, meta_text};
use crate::limits::GENERATE_ATTEMPTS;
use crate::{Operation, Review, Target};
use pontoon_state::encoding::{Encoded, encode};
use pontoon_state::{Key, Precondition, RawJson, Write};
use serde_json::Value;

/// The last body that asked for a generated name, and what became of it.
pub(super) struct Template {
    body: Value,
    stored: Value,
    /// The first copy.
    encoded: Option<Encoded>,
}

impl Draft<'_> {
    /// As [`Draft::create`]. A pod that equals the one before it gets only another name and uid, unless
    /// a policy, a webhook or a plugin would see it.
    ///
    /// # Errors
    /// As [`Draft::create`].
    pub fn create_replica(&mut self, target: &Target, body: &Value) -> Result<Key, Stop> {
        if let Some(mut template) = self.template.take().filter(|it| it.body == *body) {
            let key = self.copy(target.clone(), &mut template)?;
            self.template = Some(template);
            return Ok(key);
        }
        let drafted = self.create(target, body.clone())?;
        let review = Review::new(self.view, self.request, Operation::Create, target, None);
        let is_copyable = target.is("", "pods")
            && meta_text(body, "name").is_empty()
            && self.request.plugin.is_none()
            && self.request.attribution.is_none()
            && !is_configured_for(&review);
        self.template = is_copyable.then(|| Template {
            body: body.clone(),
            stored: drafted.object,
            encoded: None,
        });
        Ok(drafted.key)
    }

    fn copy(&mut self, mut target: Target, template: &mut Template) -> Result<Key, Stop> {
        let pod = &mut template.stored;
        for _ in 0..GENERATE_ATTEMPTS {
            meta_mut(pod)?.remove("name");
            self.name(&mut target, pod)?;
            if (self.transaction.writes.iter()).all(|it| *it.key().name != *target.name) {
                break;
            }
        }
        self.charges.add(self.view, &target, None, pod)?;
        let key = target.key();
        (self.transaction.preconditions).push(Precondition::Absent(key.clone()));
        (self.transaction.writes).push(Write::Put(key.clone(), template.encoded()));
        Ok(key)
    }
}

impl Template {
    /// It has the length of the first pod, which was not too large.
    fn encoded(&mut self) -> Encoded {
        let first =
            (self.encoded).get_or_insert_with(|| encode(&self.stored).expect("it has a name"));
        let whole = RawJson::new(&first.json);
        let metadata = whole.get("metadata");
        let [name, uid] = ["name", "uid"].map(|member| {
            let old = metadata.and_then(|it| it.get(member));
            let new = self.stored["metadata"][member].to_string();
            (old.expect("a created object has both"), new)
        });
        let json = whole.replaced(&[(name.0, name.1.as_bytes()), (uid.0, uid.1.as_bytes())]);
        Encoded {
            json: json.into(),
            splice: first.splice,
        }
    }
}
