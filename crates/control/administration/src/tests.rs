#![allow(clippy::unwrap_used)]
use super::*;
use pontoon_api::NodeName;
use pontoon_fixtures::Store as _;
use pontoon_identity::authority::node_request;
use pontoon_identity::{JoinToken, Pin, Role, Target};
use pontoon_state::level::{self, LEVEL};
use pontoon_state::records::{self, Token};
use pontoon_state::{Progress, Solo};
use pontoon_world::manual::{ManualClock, world};
use std::time::Duration;

mod late_renewal;
mod names;

const DAY: Duration = Duration::from_hours(24);

/// A leader that knows what it is told here.
#[derive(Default)]
struct Leader(parking_lot::Mutex<Vec<Progress>>);

#[async_trait::async_trait]
impl Membership for Leader {
    fn me(&self) -> u64 {
        1
    }

    async fn progress(&self) -> Result<Vec<Progress>, MembershipError> {
        // Others are asked meanwhile.
        tokio::task::yield_now().await;
        Ok(self.0.lock().clone())
    }

    async fn transfer(&self, _: Option<u64>) -> Result<u64, MembershipError> {
        Err(MembershipError::Refused("nobody else leads".into()))
    }
}

impl Leader {
    /// These vote; who is heard answers.
    fn knows(&self, voters: &[(u64, bool)]) {
        let progress = |(id, heard): &(u64, bool)| Progress {
            id: *id,
            matched: 1,
            heard_ms: heard.then_some(1),
            voter: true,
        };
        *self.0.lock() = voters.iter().map(progress).collect();
    }
}

struct Office {
    registrar: Registrar,
    leader: Arc<Leader>,
    replica: Arc<Solo>,
    clock: Arc<ManualClock>,
    _pki: tempfile::TempDir,
}

/// A cluster whose first member is known.
async fn office() -> Office {
    let (world, clock) = world(Timestamp::from_second(1_800_000_000).unwrap(), 7);
    let pki = tempfile::tempdir().unwrap();
    let authorities = Arc::new(Authorities::open(pki.path(), &world).unwrap());
    let replica = Solo::new();
    let settings = Settings {
        service_cidr: "10.96.0.0/16".into(),
        pod_cidr: "10.244.0.0/16".into(),
        cluster_domain: "cluster.local".into(),
    };
    let leader = Arc::new(Leader::default());
    let registrar = Registrar::new(
        replica.clone(),
        leader.clone(),
        Arc::new(pontoon_state::keys::Keyless),
        Some(authorities),
        world,
        "c1".into(),
        settings,
    );
    registrar
        .register("10.0.0.1:6444", "10.0.0.1:6443", "1", LEVEL)
        .await
        .unwrap();
    Office {
        registrar,
        leader,
        replica,
        clock,
        _pki: pki,
    }
}

impl Office {
    fn put_node(&self, name: &str) {
        let node =
            serde_json::json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}});
        self.replica.put(node);
    }

    async fn revoke(&self, target: Target) {
        let wanted = Revoke {
            target,
            reason: String::new(),
            expires: None,
        };
        let admin = pontoon_identity::users::administrator("root");
        self.registrar.revoke(&wanted, &admin).await.unwrap();
    }

    async fn token(&self, role: Role, node_name: &str) -> String {
        let wanted = Wanted {
            role,
            ttl: Duration::ZERO,
            node_name: node_name.into(),
        };
        self.registrar
            .create_token(&wanted)
            .await
            .unwrap()
            .token
            .reveal()
    }

    async fn server(&self, token: &str, attempt: &str, host: &str) -> Result<ServerPlace, String> {
        self.server_of(LEVEL, token, attempt, host).await
    }

    /// As [`Office::server`], by a program of this level.
    async fn server_of(
        &self,
        level: u32,
        token: &str,
        attempt: &str,
        host: &str,
    ) -> Result<ServerPlace, String> {
        let request = ServerRequest {
            token: token.into(),
            attempt: attempt.into(),
            peer_address: format!("{host}:6444"),
            api_address: format!("{host}:6443"),
            version: "1".into(),
            level,
        };
        let place = self.registrar.join_server(&request).await;
        place.map_err(|error| error.to_string())
    }

    async fn agent(&self, token: &str, attempt: &str, name: &str) -> Result<AgentPlace, String> {
        let (_, csr) = node_request(&NodeName::new(name)).unwrap();
        let request = AgentRequest {
            token: token.into(),
            attempt: attempt.into(),
            node_name: name.into(),
            csr,
        };
        let place = self.registrar.join_agent(&request).await;
        place.map_err(|error| error.to_string())
    }
}

const FIRST: &str = "attempt-of-the-first";
const SECOND: &str = "attempt-of-the-second";

#[tokio::test]
async fn a_token_gives_one_server_one_place_however_often_it_asks() {
    let office = office().await;
    let token = office.token(Role::Server, "").await;
    let place = office.server(&token, FIRST, "10.0.0.2").await.unwrap();
    assert_eq!((place.member, place.cluster.as_str()), (2, "c1"));
    assert_eq!(place.members.len(), 2);
    let again = office.server(&token, FIRST, "10.0.0.2").await.unwrap();
    assert_eq!((again.member, again.members.len()), (2, 2));
    let other = office.server(&token, SECOND, "10.0.0.3").await.unwrap_err();
    assert!(other.contains("was used already, by member/2"), "{other}");
}

#[tokio::test]
async fn two_servers_that_come_at_once_with_one_token_are_not_both_let_in() {
    let office = office().await;
    let token = office.token(Role::Server, "").await;
    let (one, two) = tokio::join!(
        office.server(&token, FIRST, "10.0.0.2"),
        office.server(&token, SECOND, "10.0.0.3")
    );
    assert!(one.is_ok() != two.is_ok(), "{one:?} {two:?}");
}

#[tokio::test]
async fn what_is_wrong_with_a_token_is_said() {
    let office = office().await;
    let unknown = JoinToken::generate(
        Role::Server,
        office.registrar.authorities().unwrap().cluster.pin(),
    );
    let other_pin = Pin::of(&rustls::pki_types::CertificateDer::from_slice(b"another"));
    let elsewhere = JoinToken::generate(Role::Server, other_pin)
        .unwrap()
        .reveal();
    let agents = office.token(Role::Agent, "").await;
    let good = office.token(Role::Server, "").await;
    // Of the right id and another secret.
    let forged = {
        let mut parts: Vec<&str> = good.split('.').collect();
        parts[3] = "00000000000000000000000000000000";
        parts.join(".")
    };
    for (token, words) in [
        (unknown.unwrap().reveal(), "is not known here"),
        (elsewhere, "belongs to another cluster"),
        (agents, "is for an agent, not for a server"),
        (forged, "is not known here"),
        ("rubbish".to_owned(), "not a join token"),
    ] {
        let error = office.server(&token, FIRST, "10.0.0.2").await.unwrap_err();
        assert!(error.contains(words), "{error}");
    }
    office.clock.advance(DAY);
    let error = office.server(&good, FIRST, "10.0.0.2").await.unwrap_err();
    assert!(error.contains("expired at"), "{error}");
    let (_, record) = office.registrar.list_tokens().await.unwrap().remove(0);
    assert!(!record.hash.is_empty() && !good.contains(&record.hash));
}

#[tokio::test]
async fn an_id_is_never_given_again() {
    let office = office().await;
    let token = office.token(Role::Server, "").await;
    let first = office.server(&token, FIRST, "10.0.0.2").await.unwrap();
    assert_eq!(first.member, 2);
    office.registrar.dismiss(2, false).await.unwrap();
    let back = office.server(&token, FIRST, "10.0.0.2").await.unwrap_err();
    assert!(
        back.contains("member 2, which joined with this token, was removed"),
        "{back}"
    );
    let token = office.token(Role::Server, "").await;
    let second = office.server(&token, SECOND, "10.0.0.2").await.unwrap();
    assert_eq!(second.member, 3);
}

#[tokio::test]
async fn two_that_are_to_go_at_once_do_not_both_count_on_the_other() {
    let office = office().await;
    office.leader.knows(&[(1, true), (2, true)]);
    let (one, two) = tokio::join!(
        office.registrar.dismiss(1, false),
        office.registrar.dismiss(2, false)
    );
    assert!(one.is_ok() != two.is_ok(), "{one:?}, {two:?}");
    let view = office.replica.view();
    assert!(records::is_removed(&view, 1) != records::is_removed(&view, 2));
}

#[tokio::test]
async fn a_founder_that_never_made_itself_known_can_be_removed() {
    let office = office().await;
    office.leader.knows(&[(1, true), (2, true), (3, false)]);
    office.registrar.dismiss(3, false).await.unwrap();
    assert!(records::is_removed(&office.replica.view(), 3));
    let nobody = office.registrar.dismiss(4, false).await.unwrap_err();
    assert!(matches!(nobody, RegistrarError::NotFound(_)), "{nobody}");
}

#[tokio::test]
async fn the_last_server_to_be_upgraded_raises_the_level_and_nobody_comes_below_it() {
    let office = office().await;
    let registered = async |level| {
        let register = office
            .registrar
            .register("10.0.0.1:6444", "10.0.0.1:6443", "1", level);
        register.await.map_err(|error| error.to_string())
    };
    let level = || level::of(&office.replica.view());
    // A majority of the others must answer for a replacement.
    office.leader.knows(&[(1, true), (2, true)]);
    let token = office.token(Role::Server, "").await;
    let newer = office.server_of(LEVEL + 1, &token, FIRST, "10.0.0.2").await;
    assert_eq!(newer.unwrap().member, 2);
    assert_eq!(level(), LEVEL, "the first server is as it was");
    registered(LEVEL + 1).await.unwrap();
    assert_eq!(level(), LEVEL + 1);
    let token = office.token(Role::Server, "").await;
    for refused in [
        office.server(&token, SECOND, "10.0.0.3").await.map(|_| ()),
        registered(LEVEL).await,
        office
            .replace(2, FIRST)
            .await
            .map(|_| ())
            .map_err(|error| error.to_string()),
    ] {
        let refused = refused.unwrap_err();
        assert!(refused.contains("too old for the cluster"), "{refused}");
    }
    assert_eq!(level(), LEVEL + 1);
    // The token is as good as before.
    let third = office
        .server_of(LEVEL + 2, &token, SECOND, "10.0.0.3")
        .await;
    assert_eq!(third.unwrap().member, 3);
}

#[tokio::test]
async fn a_server_needs_addresses_of_its_own_that_can_be_dialled() {
    let office = office().await;
    let token = office.token(Role::Server, "").await;
    for (host, words) in [
        ("10.0.0.1", "member 1 has the peer address"),
        ("0.0.0.0", "--peer-advertise"),
        ("", "is not HOST:PORT"),
    ] {
        let error = office.server(&token, FIRST, host).await.unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[tokio::test]
async fn tokens_that_nobody_can_ask_for_any_more_are_forgotten() {
    let office = office().await;
    office.token(Role::Server, "").await;
    office.clock.advance(9 * DAY);
    let token = office.token(Role::Server, "").await;
    let kept = office.registrar.list_tokens().await.unwrap();
    assert_eq!(kept.len(), 1);
    office.registrar.revoke_token(&token).await.unwrap();
    assert!(office.registrar.list_tokens().await.unwrap().is_empty());
    assert!(office.registrar.revoke_token(&kept[0].0).await.is_err());
}

#[tokio::test]
async fn a_token_lasts_a_week_at_most_and_names_only_a_valid_machine() {
    let office = office().await;
    let wanted = |ttl, role, node_name: &str| Wanted {
        role,
        ttl,
        node_name: node_name.into(),
    };
    for wrong in [
        wanted(8 * DAY, Role::Server, ""),
        wanted(DAY, Role::Server, "A B"),
        wanted(DAY, Role::Agent, "A B"),
    ] {
        let error = office.registrar.create_token(&wrong).await.unwrap_err();
        assert!(matches!(error, RegistrarError::Invalid(_)), "{error}");
    }
}

#[tokio::test]
async fn an_agent_gets_a_certificate_for_the_node_that_its_token_allows() {
    let office = office().await;
    let bound = office.token(Role::Agent, "edge-1").await;
    let error = office.agent(&bound, FIRST, "edge-2").await.unwrap_err();
    assert!(error.contains("is for node edge-1"), "{error}");
    let place = office.agent(&bound, FIRST, "edge-1").await.unwrap();
    assert_eq!(place.servers, ["https://10.0.0.1:6443"]);
    let shown = pontoon_identity::pem::certificates("a", place.certificate.as_bytes()).unwrap();
    let identity = Identity::of_certificate(&shown[0]).unwrap();
    assert_eq!(identity.node(), Some(NodeName::new("edge-1")));
    office.agent(&bound, FIRST, "edge-1").await.unwrap();
    assert!(
        office.agent(&bound, SECOND, "edge-1").await.is_err(),
        "a token works only once"
    );
    // A name that is taken needs a token that says so.
    office.put_node("edge-3");
    let any = office.token(Role::Agent, "").await;
    let error = office.agent(&any, FIRST, "edge-3").await.unwrap_err();
    assert!(error.contains("there is a node edge-3 already"), "{error}");
    let renewed = office
        .registrar
        .renew(&identity, &node_request(&NodeName::new("x")).unwrap().1)
        .unwrap();
    let shown = pontoon_identity::pem::certificates("a", renewed.certificate.as_bytes()).unwrap();
    assert_eq!(
        Identity::of_certificate(&shown[0]).unwrap(),
        identity,
        "whatever the request says"
    );
    let admin = pontoon_identity::users::administrator("root");
    assert!(office.registrar.renew(&admin, "").is_err());
}

#[tokio::test]
async fn a_record_of_a_token_holds_no_secret() {
    let office = office().await;
    let token = office.token(Role::Server, "").await;
    let secret = token.split('.').nth(3).unwrap();
    let view = office.replica.view();
    for object in view.list(Token::RESOURCE, None) {
        assert!(!String::from_utf8_lossy(&object.json).contains(secret));
    }
}

impl Office {
    /// Asks for another place for a damaged member, which keeps its address.
    async fn replace(&self, member: u64, attempt: &str) -> Result<ServerPlace, RegistrarError> {
        let request = ReplaceRequest {
            member,
            attempt: attempt.into(),
            peer_address: format!("10.0.0.{member}:6444"),
            api_address: format!("10.0.0.{member}:6443"),
            version: "1".into(),
            level: LEVEL,
            reason: "a bit is wrong".into(),
        };
        self.registrar.replace(&request).await
    }

    /// Servers 2 and 3 join.
    async fn of_three() -> Self {
        let office = office().await;
        for (attempt, host) in [(FIRST, "10.0.0.2"), (SECOND, "10.0.0.3")] {
            let token = office.token(Role::Server, "").await;
            office.server(&token, attempt, host).await.unwrap();
        }
        office.leader.knows(&[(1, true), (2, true), (3, false)]);
        office
    }
}

#[tokio::test]
async fn a_damaged_member_is_replaced_once_however_often_it_asks() {
    let office = Office::of_three().await;
    let place = office.replace(3, FIRST).await.unwrap();
    assert_eq!(place.member, 4);
    let members: Vec<u64> = place.members.iter().map(|(id, _)| *id).collect();
    assert_eq!(members, [1, 2, 4]);
    let view = office.replica.view();
    assert!(records::is_removed(&view, 3));
    assert_eq!(
        records::members(&view)[3].1.peer_address,
        "10.0.0.3:6444",
        "its address goes over"
    );
    // Also when nobody else answers any more: the place is given.
    office.leader.knows(&[]);
    assert_eq!(office.replace(3, FIRST).await.unwrap().member, 4);
    let other = office.replace(3, SECOND).await.unwrap_err();
    assert!(
        matches!(&other, RegistrarError::Denied(why) if why.contains("replaced by member 4")),
        "{other}"
    );
    // What replaced it may be damaged as well.
    office.leader.knows(&[(1, true), (2, true), (4, false)]);
    assert_eq!(office.replace(4, SECOND).await.unwrap().member, 5);
    let late = office.replace(3, FIRST).await.unwrap_err();
    assert!(matches!(late, RegistrarError::Denied(_)), "{late}");
}

#[tokio::test]
async fn nobody_is_replaced_without_a_working_majority_of_the_others() {
    let office = Office::of_three().await;
    for voters in [&[(1, true), (2, false), (3, true)][..], &[(3, true)], &[]] {
        office.leader.knows(voters);
        let refused = office.replace(3, FIRST).await.unwrap_err();
        assert!(matches!(refused, RegistrarError::Refused(_)), "{refused}");
    }
    assert!(!records::is_removed(&office.replica.view(), 3));
}

#[tokio::test]
async fn who_was_removed_or_never_was_is_not_replaced() {
    let office = Office::of_three().await;
    office.registrar.dismiss(3, false).await.unwrap();
    let removed = office.replace(3, FIRST).await.unwrap_err();
    assert!(matches!(removed, RegistrarError::Denied(_)), "{removed}");
    let unknown = office.replace(9, FIRST).await.unwrap_err();
    assert!(matches!(unknown, RegistrarError::NotFound(_)), "{unknown}");
    let careless = office.replace(2, "short").await.unwrap_err();
    assert!(matches!(careless, RegistrarError::Invalid(_)), "{careless}");
}

#[tokio::test]
async fn a_server_does_not_join_with_an_address_of_pods_or_services() {
    let office = office().await;
    let token = office.token(Role::Server, "").await;
    for (host, range) in [("10.96.5.1", "service range"), ("10.244.0.9", "pod range")] {
        let error = office.server(&token, FIRST, host).await.unwrap_err();
        assert!(error.contains(range) && error.contains(host), "{error}");
    }
    office.server(&token, FIRST, "10.0.0.2").await.unwrap();
}

fn summary(place: &AgentPlace) -> pontoon_identity::CertificateSummary {
    let chain = pontoon_identity::pem::certificates("a", place.certificate.as_bytes()).unwrap();
    pontoon_identity::CertificateSummary::of(&chain[0]).unwrap()
}

impl Office {
    fn is_replaced(&self, place: &AgentPlace) -> bool {
        revoked(&self.replica.view()).is_replaced(&summary(place))
    }

    async fn renew(&self, place: &AgentPlace) -> Result<AgentPlace, RegistrarError> {
        let (_, csr) = node_request(&NodeName::new("n1")).unwrap();
        let (node, shown) = (pontoon_identity::users::agent("n1"), summary(place));
        self.registrar.renew_shown(&node, &shown, &csr).await
    }
}

#[tokio::test]
async fn a_machine_that_is_replaced_has_no_way_back_to_its_name() {
    let office = office().await;
    let used = office.token(Role::Agent, "").await;
    let joined = office.agent(&used, FIRST, "n1").await.unwrap();
    office.put_node("n1");
    office.clock.advance(Duration::from_secs(600));
    let renewed = office.renew(&joined).await.unwrap();
    assert!(!office.is_replaced(&joined) && !office.is_replaced(&renewed));
    // A server whose clock is ahead has signed this one.
    let ahead = office.registrar.world.now() + Duration::from_secs(30);
    let authority = &office.registrar.authorities().unwrap().cluster;
    let early = AgentPlace {
        certificate: authority
            .node(&NodeName::new("n1"), ahead)
            .unwrap()
            .certificate_pem()
            .to_owned(),
        ..joined.clone()
    };

    let bound = office.token(Role::Agent, "n1").await;
    let successor = office.agent(&bound, SECOND, "n1").await.unwrap();
    for old in [&joined, &renewed, &early] {
        assert!(office.is_replaced(old));
        let error = office.renew(old).await.unwrap_err().to_string();
        assert!(error.contains("was revoked"), "{error}");
    }
    let error = office.agent(&used, FIRST, "n1").await.unwrap_err();
    assert!(error.contains("is not known here"), "{error}");
    let repeated = office.agent(&bound, SECOND, "n1").await.unwrap();
    for new in [
        &successor,
        &repeated,
        &office.renew(&successor).await.unwrap(),
    ] {
        assert!(!office.is_replaced(new));
        assert!(summary(new).validity.not_before < office.registrar.world.now());
    }
    let listed = office.registrar.list_revocations().await.unwrap();
    assert_eq!(listed[0].1.reason, "another machine joined under this name");
}

#[tokio::test]
async fn a_join_also_replaces_a_machine_of_which_the_cluster_has_no_trace() {
    let office = office().await;
    let token = office.token(Role::Agent, "").await;
    let first = office.agent(&token, FIRST, "n1").await.unwrap();
    assert!(
        office
            .registrar
            .list_revocations()
            .await
            .unwrap()
            .is_empty()
    );
    office.replica.remove(records::Revocation::key("node/n1"));
    office.clock.advance(DAY);
    let token = office.token(Role::Agent, "").await;
    let second = office.agent(&token, SECOND, "n1").await.unwrap();
    assert!(office.is_replaced(&first) && !office.is_replaced(&second));

    office.revoke(Target::Node("n1".into())).await;
    assert!(office.renew(&second).await.is_err() && !office.is_replaced(&second));
}
