//! What a TLS Secret holds, and when it needs a new certificate.

use crate::failure::Failure;
use crate::wishes::Wish;
use crate::{MANAGED, Store, secret};
use jiff::Timestamp;
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::collections::BTreeSet;
use x509_parser::extensions::GeneralName;

/// The annotation with the directory that the certificate came from.
const DIRECTORY: &str = "acme.pontoon/directory";

/// The dates of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Life {
    /// When two thirds of it are over.
    pub(crate) renewal: Timestamp,
    pub(crate) end: Timestamp,
}

/// The wildcard that stands for a host.
pub(crate) fn wildcard_of(host: &str) -> String {
    format!("*.{}", host.split_once('.').unwrap_or_default().1)
}

/// The life of the first certificate of a chain, if it fits the key and has all these hosts.
pub(crate) fn life(chain: &str, key: &str, hosts: &BTreeSet<String>) -> Option<Life> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(chain.as_bytes()).ok()?;
    let leaf = pem.parse_x509().ok()?;
    let names = &leaf.subject_alternative_name().ok()??.value.general_names;
    let has = |host: &str| {
        names.iter().any(
            |name| matches!(name, GeneralName::DNSName(name) if name.eq_ignore_ascii_case(host)),
        )
    };
    let key = rcgen::KeyPair::from_pem(key).ok()?;
    let fits = *leaf.public_key().subject_public_key.data == *key.public_key_raw();
    let (start, end) = (
        leaf.validity().not_before.timestamp(),
        leaf.validity().not_after.timestamp(),
    );
    let life = Life {
        renewal: Timestamp::from_second(end - (end - start) / 3).ok()?,
        end: Timestamp::from_second(end).ok()?,
    };
    (fits
        && hosts
            .iter()
            .all(|host| has(host) || has(&wildcard_of(host))))
    .then_some(life)
}

/// The life of the certificate in a Secret, if it is the one that is wished for.
pub(crate) fn held(object: &Value, wish: &Wish) -> Option<Life> {
    let from = object["metadata"]["annotations"][DIRECTORY].as_str();
    if from.is_some_and(|from| from != wish.authority.directory.as_str()) {
        return None;
    }
    life(
        &secret::get(object, "tls.crt")?,
        &secret::get(object, "tls.key")?,
        &wish.hosts,
    )
}

/// The Secret of a wish, as it is stored or else blank. Fails for one that belongs to somebody else.
pub(crate) fn secret_of(store: &dyn Store, wish: &Wish) -> Result<Value, Failure> {
    let (namespace, name) = (&wish.namespace, &wish.secret);
    match store.secret(namespace, name) {
        Some(object) if secret::has_label(&object, MANAGED) => Ok(object),
        Some(_) => Err(Failure::new(format!(
            "Pontoon did not make this Secret and leaves it alone. To hand it over, run `{command}`",
            command = suggest!(
                "pontoon label -n {} secret/{} {}=true",
                namespace,
                name,
                MANAGED
            )
        ))),
        None => {
            let mut object = secret::blank(namespace, name, MANAGED);
            object["type"] = "kubernetes.io/tls".into();
            Ok(object)
        }
    }
}

pub(crate) async fn keep(
    store: &dyn Store,
    wish: &Wish,
    chain: &str,
    key: &str,
) -> Result<(), Failure> {
    let mut object = secret_of(store, wish)?;
    object["metadata"]["annotations"][DIRECTORY] = wish.authority.directory.as_str().into();
    secret::set(&mut object, "tls.crt", chain);
    secret::set(&mut object, "tls.key", key);
    Ok(store.put(object).await?)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    #[test]
    fn a_certificate_counts_with_its_key_and_hosts_and_for_two_thirds_of_its_life() {
        let (key, other) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
        let mut params = CertificateParams::new(["*.a.test".to_owned()]).unwrap();
        (params.not_before, params.not_after) =
            (date_time_ymd(2030, 1, 1), date_time_ymd(2030, 1, 31));
        let chain = params.self_signed(&key).unwrap().pem();
        let of = |key: &KeyPair, host: &str| {
            life(&chain, &key.serialize_pem(), &[host.to_owned()].into())
        };
        assert_eq!(
            of(&key, "b.a.test").unwrap().renewal.to_string(),
            "2030-01-21T00:00:00Z"
        );
        assert_eq!(
            [
                of(&key, "a.test"),
                of(&key, "c.b.a.test"),
                of(&other, "b.a.test")
            ],
            [None; 3]
        );
    }
}
