//! The certificates of Ingresses and listeners that have expired, or soon will.

use crate::{
    collection::Key,
    fields::{self, list, text},
    limits::CERTIFICATE_WARNING_SECONDS,
    lookup::Look,
    verdict::Story,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use pontoon_api::kinds::duration::human;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) fn expiry(look: &Look<'_>, mut story: Story, object: &Value) -> Story {
    for (namespace, name) in secrets(object) {
        let all = look.all(("v1", "Secret"), namespace, "type=kubernetes.io/tls");
        let secret = all.and_then(|all| all.by(&Key::Name(namespace.into(), name.into())).next());
        // The status tells of one that is missing or cannot be read.
        let Some((from, until)) = secret.and_then(validity) else {
            continue;
        };
        let left = until - look.now.as_second();
        // Renewal comes earlier, also for a certificate that lasts only days.
        let when = match left {
            ..0 => format!("expired {} ago", human(-left)),
            _ if left < CERTIFICATE_WARNING_SECONDS.min((until - from) / 10) => {
                format!("expires in {}", human(left))
            }
            _ => continue,
        };
        story = story
            .but(format!("has a certificate that {when}."))
            .because(format!(
                "Secret {name} needs a new certificate: its own {when}."
            ));
    }
    story
}

fn secrets(object: &Value) -> BTreeSet<(&str, &str)> {
    let of_ingress = list(object, "/spec/tls")
        .iter()
        .map(|it| (fields::namespace(object), text(it, "/secretName")));
    let references = list(object, "/spec/listeners")
        .iter()
        .flat_map(|it| list(it, "/tls/certificateRefs"));
    of_ingress
        .chain(references.map(|it| super::referent(object, it)))
        .collect()
}

/// In seconds since 1970.
fn validity(secret: &Value) -> Option<(i64, i64)> {
    let bytes = STANDARD.decode(text(secret, "/data/tls.crt")).ok()?;
    let chain = pontoon_api::text::read(&bytes).ok()?;
    let (_, first) = x509_parser::pem::parse_x509_pem(chain.as_bytes()).ok()?;
    let validity = first.parse_x509().ok()?.validity().clone();
    Some((
        validity.not_before.timestamp(),
        validity.not_after.timestamp(),
    ))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Answer, Query, Snapshot};
    use serde_json::json;

    /// Of an Ingress whose certificate is valid from 1 January to 1 April 2026.
    fn said(day: &str) -> String {
        let metadata = json!({"namespace": "a", "name": "web"});
        let certificate = STANDARD.encode(include_str!("../../testdata/site.crt"));
        let secret = json!({"metadata": metadata, "data": {"tls.crt": certificate}});
        let ingress = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata,
            "spec": {"tls": [{"secretName": "web"}]},
        });
        let (mut known, now) = (
            Snapshot::default(),
            format!("2026-{day}T00:00:00Z").parse().unwrap(),
        );
        while let Err(queries) = known.diagnose(&ingress, now) {
            for query in queries {
                let is_secret = matches!(&query, Query::List { kind, .. } if kind == "Secret");
                known.insert(
                    query,
                    Answer::Objects(Vec::from_iter(is_secret.then(|| secret.clone()))),
                );
            }
        }
        known.diagnose(&ingress, now).unwrap().to_string()
    }

    #[test]
    fn a_certificate_is_a_fault_from_its_last_week_on() {
        assert!(!said("03-20").contains("certificate"));
        assert!(said("03-29").contains("expires in 3d"));
        assert!(said("04-11").contains("expired 10d ago"));
    }
}
