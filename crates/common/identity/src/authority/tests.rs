#![allow(clippy::unwrap_used)]
use super::*;
use crate::{Identity, Member};
use pontoon_world::manual;
use std::{fs, os::unix::fs::PermissionsExt as _};

fn start() -> Timestamp {
    "2026-11-23T12:00:00Z".parse().unwrap()
}

fn opened(directory: &Path) -> Authorities {
    Authorities::open(directory, &manual::world(start(), 1).0).unwrap()
}

fn generated() -> Authorities {
    Authorities::generate(&manual::world(start(), 1).0).unwrap()
}

#[test]
fn an_authority_is_made_once_and_read_back_after_that() {
    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().join("pki");
    let first = opened(&pki);
    let second = opened(&pki);
    assert_eq!(first.cluster.certificate(), second.cluster.certificate());
    assert_eq!(first.peers.certificate(), second.peers.certificate());
    assert_ne!(first.cluster.certificate(), first.peers.certificate());
}

#[test]
fn keys_are_their_owners_alone() {
    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().join("pki");
    opened(&pki);
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&pki), 0o700);
    assert_eq!(mode(&pki.join("cluster-ca.key")), 0o600);
    assert_eq!(mode(&pki.join("peer-ca.key")), 0o600);
    assert_eq!(mode(&pki.join("cluster-ca.crt")), 0o644);
}

fn damaged(damage: impl FnOnce(&Path)) -> String {
    let directory = tempfile::tempdir().unwrap();
    opened(directory.path());
    damage(directory.path());
    let error = Authorities::open(directory.path(), &manual::world(start(), 1).0).unwrap_err();
    error
        .to_string()
        .replace(directory.path().to_str().unwrap(), "PKI")
}

#[test]
fn garbage_is_refused_by_the_name_of_its_file() {
    let (no_certificate, no_key) = ("certificate", "private key");
    let empty = |kind| format!("-----BEGIN {kind}-----\naGVsbG8=\n-----END {kind}-----\n");
    for (name, text, lacks) in [
        ("cluster-ca.crt", "hello", no_certificate),
        ("peer-ca.key", "", no_key),
        ("peer-ca.crt", &empty("CERTIFICATE"), no_certificate),
        ("peer-ca.key", &empty("PRIVATE KEY"), no_key),
    ] {
        let error = damaged(|pki| fs::write(pki.join(name), text).unwrap());
        assert_eq!(error, format!("PKI/{name} does not hold a PEM {lacks}"));
    }
}

#[test]
fn half_an_authority_is_not_replaced() {
    let error = damaged(|pki| fs::remove_file(pki.join("cluster-ca.key")).unwrap());
    assert_eq!(
        error,
        "PKI/cluster-ca.key is missing, but PKI/cluster-ca.crt exists: restore the key from a backup"
    );
    let error = damaged(|pki| {
        fs::copy(pki.join("peer-ca.key"), pki.join("cluster-ca.key")).unwrap();
    });
    assert_eq!(
        error,
        "PKI/cluster-ca.key does not belong to PKI/cluster-ca.crt"
    );
}

#[test]
fn a_key_that_never_signed_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("cluster-ca.key"), "half written").unwrap();
    opened(directory.path());
    opened(directory.path());
}

#[test]
fn an_expired_authority_is_refused_until_the_clock_is_set_back() {
    let directory = tempfile::tempdir().unwrap();
    let first = opened(directory.path());
    let (world, clock) = manual::world(start(), 1);
    clock.advance(lifetime::AUTHORITY + Duration::from_secs(1));
    let error = Authorities::open(directory.path(), &world)
        .unwrap_err()
        .to_string();
    assert!(error.contains("cluster-ca.crt expired at 2036-"), "{error}");
    assert!(
        error.contains("or this machine's clock is ahead"),
        "{error}"
    );
    assert_eq!(opened(directory.path()).id(), first.id());
}

#[test]
fn a_clock_before_the_authority_does_not_replace_it() {
    let directory = tempfile::tempdir().unwrap();
    let first = opened(directory.path());
    let (world, _) = manual::world(Timestamp::UNIX_EPOCH, 1);
    let early = Authorities::open(directory.path(), &world).unwrap();
    assert_eq!(early.id(), first.id());
}

#[test]
fn certificates_say_who_their_bearer_is_as_kubernetes_does() {
    let authorities = generated();
    let admin = authorities.cluster.administrator(start()).unwrap();
    let identity = Identity::of_certificate(&admin.chain()[0]).unwrap();
    assert_eq!(identity.user, "pontoon-admin");
    assert_eq!(identity.groups, ["system:masters", "system:authenticated"]);
    assert_eq!(identity.node(), None);

    let node = authorities
        .cluster
        .node(&NodeName::new("edge-1"), start())
        .unwrap();
    let identity = Identity::of_certificate(&node.chain()[0]).unwrap();
    assert_eq!(identity.user, "system:node:edge-1");
    assert_eq!(identity.groups, ["system:nodes", "system:authenticated"]);
    assert_eq!(identity.node(), Some(NodeName::new("edge-1")));
}

#[test]
fn a_members_certificate_names_its_cluster_and_its_number() {
    let authorities = generated();
    let member = Member {
        cluster: "6f1c".to_owned(),
        id: 3,
    };
    let issued = authorities.peers.member(&member, start()).unwrap();
    assert_eq!(Member::of_certificate(&issued.chain()[0]).unwrap(), member);
    let node = authorities
        .cluster
        .node(&NodeName::new("edge-1"), start())
        .unwrap();
    assert!(Member::of_certificate(&node.chain()[0]).is_err());
}

#[test]
fn certificates_begin_before_their_issue_and_end_on_time() {
    let issued = generated().cluster.administrator(start()).unwrap();
    assert_eq!(issued.validity().not_before, start() - lifetime::BACKDATE);
    assert_eq!(
        issued.validity().not_after,
        start() + lifetime::ADMINISTRATOR
    );
    assert!(!issued.validity().needs_rotation(start()));
}

#[test]
fn a_server_name_that_is_none_is_refused() {
    let names = ServerNames::of_cluster("cluster.local")
        .with("10.0.0.1")
        .with("not a name");
    let error = generated().cluster.server(&names, start()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "\"not a name\" is neither a DNS name nor an IP address"
    );
}

#[test]
fn credentials_do_not_print_their_key() {
    let issued = generated().cluster.administrator(start()).unwrap();
    assert!(!format!("{issued:?}").contains("PRIVATE"));
}

#[test]
fn every_server_of_a_cluster_has_the_same_front_proxy_authority() {
    let [ours, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let authority = |directory: &Path, now| opened(directory).front_proxy(now).unwrap().0;
    let first = authority(ours.path(), start());
    assert_eq!(first, authority(ours.path(), start() + lifetime::BACKDATE));
    assert_ne!(first, authority(other.path(), start()));
}
