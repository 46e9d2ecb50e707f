#![allow(clippy::unwrap_used)]
use super::*;

const STAGES: [Stage; 7] = [
    Stage::Handing,
    Stage::PeersSwitching,
    Stage::PeersRedialling,
    Stage::PeersRetiring,
    Stage::Announcing,
    Stage::Switching,
    Stage::Retiring,
];

/// A server that holds a next generation, and the id of that.
fn begun(directory: &Path) -> (Generations, String) {
    let world = World::real();
    let generations = Generations::open(directory, &world).unwrap();
    let next = Authorities::generate(&world).unwrap();
    let id = next.id();
    generations.accept(next).unwrap();
    (generations, id)
}

fn uses(held: &Held) -> [String; 4] {
    let ids = [held.for_peers(), held.for_clients(), held.for_server()].map(|it| it.id());
    let [peers, clients, server] = ids;
    [peers, clients, server, held.bundle()]
}

#[test]
fn every_stage_survives_a_restart_and_fits_the_one_before() {
    let directory = tempfile::tempdir().unwrap();
    let (generations, id) = begun(directory.path());
    let old = generations.held().current().hand_over();
    for stage in STAGES {
        let before = generations.held();
        generations.advance(&id, stage).unwrap();
        assert!(!generations.advance(&id, Stage::Handing).unwrap());
        let after = Generations::open(directory.path(), &World::real())
            .unwrap()
            .held();
        assert_eq!(uses(&after), uses(&generations.held()), "{stage:?}");
        for (one, other) in [(&before, &after), (&after, &before)] {
            let member = one.for_peers().peers.certificate();
            assert!(other.peer_roots().any(|root| root == member), "{stage:?}");
            let client = one.for_clients().cluster.certificate();
            assert!(other.client_roots().any(|root| root == client), "{stage:?}");
            let server = one.for_server().cluster.certificate_pem();
            assert!(other.bundle().contains(server), "{stage:?}");
        }
    }
    assert_eq!(generations.held().current().id(), id);
    assert_eq!(generations.client_roots().certificates().len(), 1);
    assert_eq!(generations.peer_roots().certificates().len(), 1);
    for file in std::fs::read_dir(directory.path()).unwrap() {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        assert!(text != old.0.key && text != old.1.key);
    }
}

#[test]
fn a_promotion_that_was_cut_short_is_completed_at_the_next_start() {
    let directory = tempfile::tempdir().unwrap();
    let (generations, id) = begun(directory.path());
    let next = generations.held().find(&id).unwrap().hand_over();
    std::fs::write(directory.path().join("cluster-ca.key"), &next.0.key).unwrap();
    store(directory.path(), next, Stage::Retiring).unwrap();
    let started = Generations::open(directory.path(), &World::real()).unwrap();
    assert_eq!(started.held().current().id(), id);
}

#[test]
fn keys_that_have_signed_are_not_exchanged_for_others() {
    let directory = tempfile::tempdir().unwrap();
    let (generations, first) = begun(directory.path());
    let another = || Authorities::generate(&World::real()).unwrap();
    let second = another();
    let id = second.id();
    generations.accept(second).unwrap();
    let lost = generations.advance(&first, Stage::PeersSwitching);
    assert!(matches!(lost, Err(GenerationError::NotHeld)));
    generations.advance(&id, Stage::PeersSwitching).unwrap();
    assert!(matches!(
        generations.accept(another()),
        Err(GenerationError::Another)
    ));
}

#[test]
fn a_backup_from_the_middle_of_a_replacement_has_both_generations() {
    let [first, restored] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (generations, id) = begun(first.path());
    generations.advance(&id, Stage::Announcing).unwrap();
    let (cluster, peers) = generations.held().hand_over();
    Generations::install(restored.path(), &cluster, &peers).unwrap();
    let restored = Generations::open(restored.path(), &World::real()).unwrap();
    restored.advance(&id, Stage::Announcing).unwrap();
    assert_eq!(uses(&restored.held()), uses(&generations.held()));
}
