use super::{DAY, FIRST, Office, SECOND, office, summary};
use crate::{AgentRequest, revoked};
use pontoon_api::NodeName;
use pontoon_fixtures::Store as _;
use pontoon_identity::authority::node_request;
use pontoon_identity::internal::KeyProof;
use pontoon_identity::{CertificateSummary, Credentials, Role, Target};
use pontoon_state::records::{Record as _, Revocation};
use pontoon_state::{Key, Replica as _};

fn proof(credentials: &Credentials) -> KeyProof {
    KeyProof::new(credentials, node_request(&NodeName::new("n1")).unwrap().1).unwrap()
}

async fn join(office: &Office, attempt: &str) -> Credentials {
    let (key, csr) = node_request(&NodeName::new("n1")).unwrap();
    let request = AgentRequest {
        token: office.token(Role::Agent, "n1").await,
        attempt: attempt.into(),
        node_name: "n1".into(),
        csr,
    };
    let place = office.registrar.join_agent(&request).await.unwrap();
    office.put_node("n1");
    Credentials::from_pem("test", place.certificate, key).unwrap()
}

async fn assert_refused(office: &Office, proof: &KeyProof, words: &str) {
    let error = office.registrar.renew_with_key(proof).await.unwrap_err();
    assert!(error.to_string().contains(words), "{error}");
}

#[tokio::test]
async fn a_node_renews_with_its_key_after_the_clock_moved_either_way() {
    for days in [400, -70] {
        let office = office().await;
        let proof = proof(&join(&office, FIRST).await);
        let now = office.registrar.world.now() + jiff::SignedDuration::from_hours(days * 24);
        office.clock.set(now);
        let renewed = summary(&office.registrar.renew_with_key(&proof).await.unwrap());
        assert!(!renewed.validity.needs_rotation(now), "{days}");
        assert!(!revoked(&office.replica.view()).has(&renewed), "{days}");
    }
}

#[tokio::test]
async fn only_the_key_of_an_existing_node_of_this_cluster_renews() {
    let (office, other) = (office().await, office().await);
    let own = join(&office, FIRST).await;
    let swapped = KeyProof {
        csr: proof(&own).csr,
        ..proof(&own)
    };
    let signer = office.registrar.authorities().unwrap();
    let admin = signer.cluster.administrator(office.registrar.world.now());
    let foreign = join(&other, FIRST).await;
    for wrong in [swapped, proof(&admin.unwrap()), proof(&foreign)] {
        assert_refused(&office, &wrong, "not signed by a node").await;
    }
    office.replica.remove(Key::new("nodes", "", "n1"));
    assert_refused(&office, &proof(&own), "was deleted").await;
}

#[tokio::test]
async fn revocations_outlive_the_certificate() {
    let office = office().await;
    let (replaced, present) = (join(&office, FIRST).await, join(&office, SECOND).await);
    let serial = CertificateSummary::of(&present.chain()[0]).unwrap().serial;
    office.revoke(Target::Serial(serial)).await;
    office.clock.advance(800 * DAY);
    // Each revocation deletes old records.
    office.revoke(Target::User("ann".into())).await;
    for credentials in [replaced, present] {
        assert_refused(&office, &proof(&credentials), "revoked or replaced").await;
    }
}

#[tokio::test]
async fn a_future_certificate_is_not_renewed_after_a_revocation_or_replacement() {
    let office = office().await;
    join(&office, FIRST).await;
    let signer = office.registrar.authorities().unwrap();
    let ahead = office.registrar.world.now() + 70 * DAY;
    let proof = proof(&signer.cluster.node(&NodeName::new("n1"), ahead).unwrap());
    office.registrar.renew_with_key(&proof).await.unwrap();
    office.revoke(Target::Node("n1".into())).await;
    assert_refused(&office, &proof, "revoked or replaced").await;
    join(&office, SECOND).await;
    assert_refused(&office, &proof, "dated in the future").await;
}

#[tokio::test]
async fn a_machine_stays_out_after_an_older_server_deleted_its_revocation() {
    let office = office().await;
    let replaced = join(&office, FIRST).await;
    join(&office, SECOND).await;
    let signer = office.registrar.authorities().unwrap();
    let renewed_at = office.registrar.world.now() + 200 * DAY;
    let present = signer.cluster.node(&NodeName::new("n1"), renewed_at);
    office.clock.advance(367 * DAY);
    office.replica.remove(Revocation::key("node/n1"));
    assert_refused(&office, &proof(&replaced), "too old").await;
    let present = proof(&present.unwrap());
    office.registrar.renew_with_key(&present).await.unwrap();
}
