use super::*;
use pontoon_identity::internal::MACHINE_REMOVED;
use pontoon_state::internal::ServerName;

#[tokio::test]
async fn a_server_keeps_its_name_when_its_host_gets_another() {
    let at = office().await;
    for (setting, host, name) in [(None, "a", "a"), (None, "b", "a"), (Some("c"), "b", "c")] {
        at.registrar.register_name(setting, host).await.unwrap();
        assert_eq!(ServerName::of(&at.replica.view(), 1).unwrap(), name);
    }
}

#[tokio::test]
async fn a_token_with_a_name_replaces_that_server_only_if_it_is_silent() {
    let at = office().await;
    for (name, host) in [("two", "10.0.0.2"), ("three", "10.0.0.3")] {
        let token = at.token(Role::Server, name).await;
        at.server(&token, &"a".repeat(32), host).await.unwrap();
    }
    let (token, attempt) = (at.token(Role::Server, "three").await, "b".repeat(32));
    let join = || at.server(&token, &attempt, "10.0.0.3");
    for (second, third, refusal) in [(true, true, "still answers"), (false, false, "are needed")] {
        at.leader.knows(&[(1, true), (2, second), (3, third)]);
        let said = join().await.unwrap_err();
        assert!(said.contains(refusal), "{said}");
        assert!(!records::is_removed(&at.replica.view(), 3));
    }
    at.leader.knows(&[(1, true), (2, true), (3, false)]);
    assert_eq!(join().await.unwrap().member, 4);
    assert_eq!(join().await.unwrap().member, 4, "a repeat removes nobody");
    let view = at.replica.view();
    assert!(records::is_removed(&view, 3) && !records::is_removed(&view, 4));
    assert_eq!(ServerName::of(&view, 4).unwrap(), "three");
}

#[tokio::test]
async fn only_a_removed_machine_is_told_to_end_its_pods() {
    let at = office().await;
    for (node, reason, is_told) in [("lost", "stolen", false), ("old", MACHINE_REMOVED, true)] {
        let token = at.token(Role::Agent, "").await;
        let place = at.agent(&token, &"a".repeat(32), node).await.unwrap();
        let chain = pontoon_identity::pem::certificates("", place.certificate.as_bytes()).unwrap();
        let shown = pontoon_identity::CertificateSummary::of(&chain[0]).unwrap();
        let wanted = Revoke {
            target: Target::Node(node.into()),
            reason: reason.into(),
            expires: None,
        };
        let admin = pontoon_identity::users::administrator("root");
        at.registrar.revoke(&wanted, &admin).await.unwrap();
        let revoked = revoked(&at.replica.view());
        assert!(revoked.has(&shown));
        assert_eq!(revoked.is_replaced(&shown), is_told, "{node}");
    }
}
