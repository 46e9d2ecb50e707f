//! The certificates of Ingresses and listeners that clients refuse, or soon will.

use crate::{
    finding::Level,
    limits::{CERTIFICATE_WARNING_SECONDS, NAMED_COUNT},
    lookup::Lookup,
    object::{Kind as _, Secret},
    verdict::Verdict,
    wording::{Evidence, State},
};
use std::collections::{BTreeMap, BTreeSet};
use x509_parser::extensions::GeneralName;

/// A Secret's namespace and name.
type SecretName<'a> = (&'a str, &'a str);

/// What clients check of a certificate. Times are seconds since 1970.
struct Leaf {
    from: i64,
    until: i64,
    names: Vec<String>,
}

/// Each item is the host names of one listener or TLS section, with the Secrets that serve them.
pub(super) fn check<'a>(
    look: &Lookup<'_>,
    mut verdict: Verdict,
    sections: impl Iterator<Item = (Vec<&'a str>, Vec<SecretName<'a>>)>,
) -> Verdict {
    let sections = Vec::from_iter(sections);
    let secrets = BTreeSet::from_iter(sections.iter().flat_map(|it| it.1.iter().copied()));
    // The status tells of one that is missing or cannot be read.
    let leaves = BTreeMap::from_iter(secrets.into_iter().filter_map(|(namespace, name)| {
        let all = look.list(Secret::NAME, namespace, "type=kubernetes.io/tls")?;
        Some(((namespace, name), Leaf::of(all.named(namespace, name)?)?))
    }));
    for (hosts, secrets) in &sections {
        // Another section for the same host can have the right certificate.
        let is_served = |host: &&&str| {
            let all = sections
                .iter()
                .filter(|it| it.0.contains(host))
                .flat_map(|it| &it.1);
            all.map(|it| leaves.get(it))
                .any(|it| it.is_none_or(|leaf| leaf.covers(host)))
        };
        if let Some(host) = hosts.iter().find(|it| !is_served(it))
            && let Some(secret) = secrets.first()
            && let Some(leaf) = leaves.get(secret)
        {
            let names = Vec::from_iter(leaf.names.iter().take(NAMED_COUNT).cloned());
            verdict = verdict
                .but(State::certificate_mismatch(*host))
                .because(Evidence::secret_for_other_hosts(secret.1, names));
        }
    }
    for ((_, name), Leaf { from, until, .. }) in leaves {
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

impl Leaf {
    fn of(secret: &Secret) -> Option<Self> {
        let chain = pontoon_api::text::read(&secret.spec.data.as_ref()?.get("tls.crt")?.0).ok()?;
        let (_, first) = x509_parser::pem::parse_x509_pem(chain.as_bytes()).ok()?;
        let first = first.parse_x509().ok()?;
        let names = first.subject_alternative_name().ok()?;
        let names = names.iter().flat_map(|it| &it.value.general_names);
        let names = names.filter_map(|it| match it {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            _ => None,
        });
        Some(Self {
            from: first.validity().not_before.timestamp(),
            until: first.validity().not_after.timestamp(),
            names: names.collect(),
        })
    }

    /// A wildcard of a certificate stands for one label (RFC 9525). A wildcard host needs only some name below it.
    fn covers(&self, host: &str) -> bool {
        let parent = host.split_once('.').map(|it| it.1);
        self.names.iter().any(|name| {
            name == host
                || name.strip_prefix("*.").is_some_and(|it| Some(it) == parent)
                || host.strip_prefix('*').is_some_and(|it| name.ends_with(it))
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, deprecated)]
    use crate::{Answer, Query, Snapshot};
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use serde_json::json;

    /// Of an Ingress whose certificate is valid from 1 January to 1 April 2026.
    fn said(day: &str, hosts: &[&str]) -> String {
        let metadata = json!({"namespace": "a", "name": "web"});
        let certificate = STANDARD.encode(include_str!("../../testdata/site.crt"));
        let secret = json!({"metadata": metadata, "data": {"tls.crt": certificate}});
        let ingress = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata,
            "spec": {"tls": [{"secretName": "web", "hosts": hosts}]},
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
    fn a_certificate_for_another_host_is_a_fault() {
        assert!(!said("02-01", &[]).contains("certificate"));
        let text = said("02-01", &["shop.other.test"]);
        assert!(
            text.contains("The certificate in Secret web is for no host"),
            "{text}"
        );
    }

    #[test]
    fn a_wildcard_covers_one_label() {
        let names = vec!["*.a.test".to_owned(), "www.b.test".to_owned()];
        let leaf = super::Leaf {
            from: 0,
            until: 0,
            names,
        };
        for host in ["x.a.test", "*.a.test", "www.b.test", "*.b.test"] {
            assert!(leaf.covers(host), "{host}");
        }
        for host in ["a.test", "x.y.a.test", "b.test", "*.ab.test"] {
            assert!(!leaf.covers(host), "{host}");
        }
    }

    #[test]
    fn a_certificate_is_a_fault_from_its_last_week_on() {
        assert!(!said("03-20", &[]).contains("certificate"));
        assert!(said("03-29", &[]).contains("expires in 3d"));
        assert!(said("04-11", &[]).contains("expired 10d ago"));
    }
}
