//! A [`Body`] in the type of its kind, for admission. The body keeps the decoded object, so the
//! kind's validation does not decode it again. It must be free of managed fields.

use crate::kind::Refusal;
use crate::overwrite::overwrite;
use crate::{Body, Decoded, Kind};
use serde::Serialize;
use std::any::{Any, type_name};

/// The object in a body.
///
/// # Errors
/// The body does not fit the kind, or `K` is not the kind's type.
pub fn read<'a, K: Any>(kind: &dyn Kind, body: &'a mut Body) -> Result<&'a K, Refusal> {
    let decoded = decoded(kind, body)?.as_ref();
    decoded.and_then(Decoded::get).ok_or_else(other_type::<K>)
}

/// Changes the object in a body. That encodes it, so a caller reads first whether it must.
///
/// # Errors
/// As [`read`].
pub fn edit<K: Any + Serialize + Send + Sync, T>(
    kind: &dyn Kind,
    body: &mut Body,
    change: impl FnOnce(&mut K) -> T,
) -> Result<T, Refusal> {
    let object = decoded(kind, body)?.take().and_then(Decoded::into_inner);
    let mut object: Box<K> = object.ok_or_else(other_type::<K>)?;
    let result = change(&mut object);
    overwrite(&mut body.json, &*object).map_err(|error| Refusal::Malformed(error.to_string()))?;
    if !kind.schema().drop_zeros(&mut body.json) {
        body.decoded = Some(Decoded::new(object));
    }
    Ok(result)
}

fn decoded<'a>(kind: &dyn Kind, body: &'a mut Body) -> Result<&'a mut Option<Decoded>, Refusal> {
    if body.decoded.is_none() || body.is_metadata_stale {
        (body.decoded, body.is_metadata_stale) = (kind.decoded(&body.json)?, false);
    }
    Ok(&mut body.decoded)
}

fn other_type<K>() -> Refusal {
    Refusal::Malformed(format!("the object is not a {}", type_name::<K>()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::admission::plugins;
    use k8s_openapi::api::core::v1::Pod;
    use serde_json::json;

    #[test]
    fn an_admitted_pod_stays_decoded_and_agrees_with_its_json() {
        let kind = crate::kinds::by_kind("v1", "Pod").unwrap();
        let container = json!({"name": "c", "image": "i", "resources": {"limits": {"cpu": 0.5}}});
        let sent = json!({"metadata": {"namespace": "n"}, "spec": {"containers": [container]}});
        let mut body = kind.default_body(sent.into()).unwrap();
        body.edit_metadata(|pod| pod["metadata"]["name"] = json!("p"));
        let admit = |pod: &mut Pod| {
            plugins::service_account(pod, "n", Some("abcde"), None).unwrap();
            plugins::create(pod.spec.as_mut().unwrap(), None, None).unwrap();
        };
        edit(kind, &mut body, admit).unwrap();
        assert!(body.decoded.is_some());
        assert_eq!(body["spec"]["volumes"][0]["name"], "kube-api-access-abcde");
        let from_json = kind.create(body.json.clone()).unwrap();
        assert_eq!(
            kind.create_body(body, &|_| false).unwrap().admitted,
            from_json
        );
    }
}
