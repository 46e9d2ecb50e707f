//! The certificates of Ingresses and listeners that have expired, or soon will.

use crate::{
    finding::Level,
    limits::CERTIFICATE_WARNING_SECONDS,
    lookup::Lookup,
    object::{Kind as _, Secret},
    verdict::Verdict,
    wording::{Evidence, State},
};
use std::collections::BTreeSet;

/// Each Secret is its namespace and its name.
pub(super) fn expiry(
    look: &Lookup<'_>,
    mut verdict: Verdict,
    secrets: BTreeSet<(&str, &str)>,
) -> Verdict {
    for (namespace, name) in secrets {
        let all = look.list(Secret::NAME, namespace, "type=kubernetes.io/tls");
        // The status tells of one that is missing or cannot be read.
        let Some((from, until)) = all.and_then(|all| validity(all.named(namespace, name)?)) else {
            continue;
        };
        // Renewal comes earlier, also for a certificate that lasts only days.
        verdict = match until - look.now.as_second() {
            left @ ..0 => verdict
                .but(State::certificate_expired(-left))
                .because(Evidence::secret_expired(name, -left)),
            left if left < CERTIFICATE_WARNING_SECONDS.min((until - from) / 10) => verdict
                .raise(Level::AtRisk, State::certificate_expiring(left))
                .because(Evidence::secret_expiring(name, left)),
            _ => verdict,
        };
    }
    verdict
}

/// In seconds since 1970.
fn validity(secret: &Secret) -> Option<(i64, i64)> {
    let chain = pontoon_api::text::read(&secret.spec.data.as_ref()?.get("tls.crt")?.0).ok()?;
    let (_, first) = x509_parser::pem::parse_x509_pem(chain.as_bytes()).ok()?;
    let validity = first.parse_x509().ok()?.validity().clone();
    Some((
        validity.not_before.timestamp(),
        validity.not_after.timestamp(),
    ))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, deprecated)]
    use crate::{Answer, Query, Snapshot};
    use base64::{Engine as _, engine::general_purpose::STANDARD};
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
