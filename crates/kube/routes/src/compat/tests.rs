#![allow(clippy::unwrap_used)]

use super::*;
use crate::steps::{ForwardAuth, PodTls};

#[derive(serde::Deserialize)]
enum OlderEntry {
    Site {},
}

#[test]
fn an_older_agent_does_not_take_a_relay_for_a_site() {
    let relay = Site::relay(None, Port::Udp(443), Vec::new());
    for (site, is_known) in [(relay, false), (Site::default(), true)] {
        let entry = Entry::Site(site);
        let json = entry.encode();
        assert_eq!(serde_json::from_slice::<Entry>(&json).unwrap(), entry);
        assert_eq!(
            serde_json::from_slice::<OlderEntry>(&json).is_ok(),
            is_known
        );
    }
}

#[test]
fn a_rule_with_an_unknown_step_or_field_keeps_its_stand_ins() {
    let verified = Step::PodTls(PodTls {
        roots: Some("PEM".into()),
        ..PodTls::default()
    });
    let steps = [Step::Filter(Filter::RewriteHost("a".into())), verified];
    let mut rule = Rule::default();
    rule.set_steps(&steps);
    let json = serde_json::to_string(&rule).unwrap();
    let read = |json: &str| serde_json::from_str::<Rule>(json).unwrap().take_steps();
    assert_eq!(read(&json), steps);
    for known in ["PodTls", "sends_name"] {
        let closed = [steps[0].clone(), Step::Filter(Filter::Respond(403))];
        assert_eq!(read(&json.replace(known, "later")), closed);
    }
}

fn backend() -> Backend {
    Backend {
        weight: 1,
        target: Some(Target::of_host("a", "web", 80)),
        ..Backend::default()
    }
}

fn site(guard: Step) -> entry::Entry {
    let rule = entry::Rule {
        steps: vec![Step::Filter(Filter::RewriteHost("a".into())), guard],
        backends: vec![backend()],
        ..entry::Rule::default()
    };
    entry::Entry::Site(entry::Site {
        hosts: [(String::new(), vec![rule])].into(),
        ..entry::Site::default()
    })
}

fn guarded() -> entry::Entry {
    site(Step::ForwardAuth(Box::new(ForwardAuth {
        server: Some(Target::of_host("a", "auth", 80)),
        ..ForwardAuth::default()
    })))
}

fn closed() -> entry::Entry {
    site(Step::Filter(Filter::Respond(403)))
}

fn relay() -> entry::Entry {
    entry::Entry::Relay(entry::Relay {
        address: None,
        port: Port::Udp(53),
        backends: vec![backend()],
    })
}

fn read(json: impl AsRef<[u8]>) -> entry::Entry {
    serde_json::from_slice(json.as_ref()).unwrap()
}

#[test]
fn an_agent_reads_the_same_from_a_current_and_from_an_older_server() {
    for entry in [guarded(), closed(), relay()] {
        let (json, released) = (json!(entry).to_string(), Entry::from(&entry));
        assert!(
            !json.contains("DenySources") && !json.contains(UDP_HOST),
            "{json}"
        );
        assert!(json.len() <= released.encode().len());
        assert_eq!(read(json), entry);
        assert_eq!(read(released.encode()), entry);
        let Entry::Site(site) = &released else {
            panic!("{released:?}")
        };
        assert_eq!(entry.targets(), site.targets().collect());
        assert_eq!(entry::Entry::from(released), entry);
    }
}

#[test]
fn an_older_reader_of_the_current_form_closes_guarded_rules_and_relays() {
    let read = |entry| serde_json::from_value::<Entry>(json!(entry)).ok();
    assert_eq!(read(guarded()), Some(Entry::from(&closed())));
    assert_eq!(read(relay()), None);
}

#[test]
fn a_step_or_field_of_a_later_release_closes_its_rule() {
    for known in ["ForwardAuth", "sign_in"] {
        assert_eq!(
            read(json!(guarded()).to_string().replace(known, "later")),
            closed()
        );
    }
}
