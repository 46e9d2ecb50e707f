//! In each case requests to Ingress `site` fail. Times are seconds after the fault began.

use super::*;
use pontoon_types::internal::signals::{EndpointTraffic, Signals, Tally};

const SITE: &str = "Ingress/site";

fn annotate(revision: u64, second: i64, name: &str) -> Change {
    let path = format!("metadata annotations nginx.ingress.kubernetes.io/{name}");
    edit(revision, second, SITE, &path)
}

fn traffic(service: &str) -> RouteTraffic {
    RouteTraffic {
        kind: "Ingress".into(),
        namespace: "shop".into(),
        name: "site".into(),
        service: service.into(),
        ..RouteTraffic::default()
    }
}

fn failing(service: &str) -> RouteTraffic {
    let errors = Tally {
        recent: 40,
        total: 40,
        first_ago: 40,
        last_ago: 0,
    };
    RouteTraffic {
        requests: errors,
        errors,
        statuses: [(500, 40)].into(),
        ..traffic(service)
    }
}

pub(super) fn with_traffic(routes: Vec<RouteTraffic>) -> Snapshot {
    let mut snapshot = Snapshot::default();
    let signals = Signals {
        routes,
        ..Signals::default()
    };
    snapshot.insert(
        Query::Signals {
            namespace: String::new(),
        },
        Answer::Signals(Some(Box::new(signals))),
    );
    snapshot
}

/// The changes that are named, and whether an undo is suggested.
fn named(snapshot: &Snapshot, state: State, mut history: Vec<Change>) -> (Vec<u64>, bool) {
    let route = site(&json!({}));
    let mut finding = Verdict::unhealthy(state)
        .began(at(0))
        .involving(Subject::new("Deployment", "shop", "web"))
        .involving(Subject::new("Deployment", "shop", "api"))
        .about(route.head().subject());
    history.reverse();
    Inquiry::of_finding(snapshot, &route, &finding).explain(&history, vec![&mut finding]);
    let revisions = finding.evidence.iter().filter_map(|it| match it {
        Evidence::BeganAfterChange { revision, .. } => Some(*revision),
        _ => None,
    });
    (revisions.collect(), !finding.next.is_empty())
}

#[test]
fn the_undo_of_a_guard_is_never_suggested() {
    let mut with_backend = edit(1, -1, SITE, "spec defaultBackend service name");
    let guard = annotate(1, -1, "limit-rps").objects[0].fields.clone();
    with_backend.objects[0].fields.extend(guard);
    for (change, is_undone) in [
        (annotate(1, -1, "auth-url"), false),
        (annotate(1, -1, "auth-tls-secret"), false),
        (annotate(1, -1, "whitelist-source-range"), false),
        (annotate(1, -1, "force-ssl-redirect"), false),
        (edit(1, -1, SITE, "spec tls [0] secretName"), false),
        (with_backend, false),
        (annotate(1, -1, "rewrite-target"), true),
    ] {
        let state = State::RouteRejects { status: 403 };
        let found = named(&Snapshot::default(), state, vec![change.clone()]);
        assert_eq!(found, (vec![1], is_undone), "{change:?}");
    }
    for (filter, is_guard) in [("externalAuth", true), ("urlRewrite", false)] {
        let path = format!("spec rules [0] filters [0] {filter} any");
        let change = edit(1, -1, "HTTPRoute/site", &path);
        assert_eq!(guards::may_guard(&change.objects[0]), is_guard);
    }
}

#[test]
fn a_list_of_addresses_or_a_rate_limit_causes_no_errors() {
    for name in ["denylist-source-range", "limit-rpm"] {
        let history = vec![annotate(1, -1, name)];
        let found = named(&Snapshot::default(), State::RouteDown, history);
        assert_eq!(found, (vec![], false));
    }
}

#[test]
fn a_change_of_a_route_that_went_on_working_is_not_named() {
    for (last_ago, expected) in [(41, vec![]), (90, vec![1]), (0, vec![1])] {
        let successes = Tally {
            recent: 0,
            total: 100,
            first_ago: 300,
            last_ago,
        };
        let served = RouteTraffic {
            requests: successes,
            successes,
            ..traffic("shop/web")
        };
        let snapshot = with_traffic(vec![served, failing("")]);
        let history = vec![annotate(1, -49, "auth-url")];
        assert_eq!(named(&snapshot, State::RouteDown, history).0, expected);
    }
}

#[test]
fn changes_of_two_objects_are_both_named_and_none_is_undone_on_a_guess() {
    let successes = Tally {
        recent: 19,
        total: 200,
        first_ago: 300,
        last_ago: 41,
    };
    let snapshot = with_traffic(vec![RouteTraffic {
        successes,
        ..failing("shop/web")
    }]);
    for (second, expected) in [(-5, (vec![1, 2], false)), (-200, (vec![2], true))] {
        let history = vec![edit(1, second, "Deployment/api", ENV), edit(2, 0, WEB, ENV)];
        assert_eq!(named(&snapshot, State::RouteDown, history), expected);
    }
}

#[test]
fn no_undo_is_suggested_back_to_a_release_that_failed_requests() {
    let releases = || vec![edit(1, -36, WEB, ENV), edit(2, -1, WEB, ENV)];
    let mut case = Case::new().with_good_pod(-35);
    case.pods[1]["status"]["podIP"] = json!("10.0.0.7");
    assert_eq!(case.named(releases()), Some((2, true)));
    let old = EndpointTraffic {
        address: [10, 0, 0, 7].into(),
        requests: 40,
        errors: 40,
        rejections: 0,
    };
    case.traffic = vec![RouteTraffic {
        endpoints: vec![old],
        ..failing("shop/web")
    }];
    assert_eq!(case.named(releases()), Some((2, false)));
    for (second, is_undone) in [(-30, false), (0, true)] {
        let mut case = Case::new();
        let down = Verdict::unhealthy(State::RouteDown).began(at(second));
        case.effects = vec![down.about(Subject::new("Ingress", "shop", "site"))];
        assert_eq!(case.named(releases()), Some((2, is_undone)));
    }
}
