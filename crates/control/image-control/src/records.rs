//! Reads and writes the records of image names, within their limits.

use crate::limits::{IMAGE_GRANTS, IMAGE_NAME_BYTES, IMAGE_RECORDS};
use pontoon_objects::{Draft, VerbError};
use pontoon_state::records::Record;
use pontoon_state::{Precondition, View, Write};

/// These texts are stored, and reach terminals.
pub(crate) fn check(
    name: &str,
    digest: Option<&String>,
    grants: &[String],
) -> Result<(), VerbError> {
    const DIGEST_BYTES: usize = "sha256:".len() + 64;
    let fits = |text: &str, most: usize| {
        (1..=most).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_graphic())
    };
    if fits(name, IMAGE_NAME_BYTES)
        && grants.len() <= IMAGE_GRANTS
        && grants.iter().chain(digest).all(|it| fits(it, DIGEST_BYTES))
    {
        return Ok(());
    }
    Err(VerbError::BadRequest(
        "the name, digest or grants of an image are malformed".into(),
    ))
}

pub(crate) fn stored<R: Record + Default>(view: &View, name: &str) -> R {
    R::find(view, name).map(|it| it.0).unwrap_or_default()
}

/// Writes only a change. An empty record is deleted. Beyond the limit, a new one replaces the oldest.
pub(crate) fn change<R: Record + Default + Clone + PartialEq, T>(
    draft: &mut Draft<'_>,
    name: &str,
    edit: impl FnOnce(&mut R) -> T,
) -> T {
    let (view, key) = (draft.view, R::key(name));
    let before: R = stored(view, name);
    let mut record = before.clone();
    let result = edit(&mut record);
    if record == before {
        return result;
    }
    let transaction = &mut draft.transaction;
    if let Some(object) = view.get(&key) {
        transaction
            .preconditions
            .push(Precondition::Revision(key.clone(), object.revision));
    } else {
        transaction
            .preconditions
            .push(Precondition::Absent(key.clone()));
        if view.count(R::RESOURCE, None) >= IMAGE_RECORDS
            && let Some(oldest) = view.list(R::RESOURCE, None).min_by_key(|it| it.revision)
        {
            transaction
                .preconditions
                .push(Precondition::Revision(oldest.key.clone(), oldest.revision));
            transaction.writes.push(Write::Delete(oldest.key.clone()));
        }
    }
    transaction.writes.push(match record == R::default() {
        true => Write::Delete(key),
        false => Write::Put(key, record.encoded(name)),
    });
    result
}
