#![allow(clippy::unwrap_used)]

use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd,
};
use std::time::Duration;

use super::*;

const HOST: &str = "registry.test";

/// Valid during 2030.
fn params(common_name: &str, is_ca: IsCa) -> CertificateParams {
    let mut params = CertificateParams::new([HOST.to_owned()]).unwrap();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.not_before = date_time_ymd(2030, 1, 1);
    params.not_after = date_time_ymd(2031, 1, 1);
    params.is_ca = is_ca;
    params
}

fn authority() -> IsCa {
    IsCa::Ca(BasicConstraints::Unconstrained)
}

fn self_signed(is_ca: IsCa) -> Certificate {
    let key = KeyPair::generate().unwrap();
    params("self", is_ca).self_signed(&key).unwrap()
}

fn trusting(certificate: &Certificate) -> Trust {
    Trust::from_pem(certificate.pem().as_bytes()).unwrap()
}

/// The verdict in the summer of a year.
fn verify(trust: &Trust, own: &Certificate, host: &str, year: i32) -> Result<(), String> {
    let seconds = date_time_ymd(year, 7, 1).unix_timestamp().unsigned_abs();
    let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
    let name = ServerName::try_from(host).unwrap();
    let verdict = trust.verify_server_cert(own.der(), &[], &name, &[], now);
    verdict.map(drop).map_err(|error| format!("{error:?}"))
}

#[test]
fn a_named_certificate_is_trusted_for_its_names_and_its_time() {
    for is_ca in [authority(), IsCa::ExplicitNoCa, IsCa::NoCa] {
        let own = self_signed(is_ca);
        let trust = trusting(&own);
        assert_eq!(verify(&trust, &own, HOST, 2030), Ok(()));
        for (host, year, cause) in [
            ("other.test", 2030, "NotValidForName"),
            (HOST, 2029, "NotValidYet"),
            (HOST, 2031, "Expired"),
        ] {
            let error = verify(&trust, &own, host, year).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }
}

#[test]
fn another_certificate_with_the_same_names_is_refused() {
    let (named, other) = (self_signed(authority()), self_signed(authority()));
    let error = verify(&trusting(&named), &other, HOST, 2030).unwrap_err();
    assert!(error.contains("UnknownIssuer"), "{error}");
    let both = trusting(&named).or(trusting(&other));
    assert_eq!(verify(&both, &other, HOST, 2030), Ok(()));
    assert_eq!(verify(&Trust::unverified(), &other, "x", 2040), Ok(()));
}

#[test]
fn an_authority_vouches_for_what_it_signed() {
    let (key, root) = (KeyPair::generate().unwrap(), params("root", authority()));
    let trust = trusting(&root.self_signed(&key).unwrap());
    let leaf = params("leaf", IsCa::NoCa)
        .signed_by(&KeyPair::generate().unwrap(), &Issuer::new(root, key))
        .unwrap();
    assert_eq!(verify(&trust, &leaf, HOST, 2030), Ok(()));
    assert!(verify(&trust, &leaf, "other.test", 2030).is_err());
    assert!(verify(&trust, &leaf, HOST, 2031).is_err());
}

#[test]
fn a_bundle_needs_one_certificate_that_can_be_read() {
    let damaged = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let unfinished = "-----BEGIN CERTIFICATE-----\nAAAA";
    for text in ["", "words", damaged, unfinished] {
        assert!(Trust::from_pem(text.as_bytes()).is_err(), "{text}");
    }
    let bundle = format!("{damaged}{}", self_signed(authority()).pem());
    assert!(Trust::from_pem(bundle.as_bytes()).is_ok());
}
