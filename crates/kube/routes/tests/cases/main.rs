//! The cases of `testdata/`: objects are compiled, and curl sends requests through a real gateway.
//!
//! A case begins with `## TITLE`. The lines before the first case are part of each. An indented
//! line continues the one before it. A name is `NAME` or `NAMESPACE/NAME`.
//!
//! ```text
//! KIND NAME YAML             writes an object; YAML is its spec, with metadata, status or data
//! certificate NAME HOST...   writes a TLS Secret that curl trusts; `mismatch` gives it another key
//! authority KIND NAME SERVICE…  writes the certificates of those pods, for *.pod.test, under ca.crt; `BOM` is the mark
//! delete KIND NAME
//! define WORD YAML           later lines have the YAML in place of the word
//! wait SECONDS
//! before-upgrade             no rule about owners holds until `upgrade`
//! excused => FACTS           what works only because it is older than the upgrade
//! rules => FACTS             protocol and time limit of each rule, and backends of each relay
//! permits => FACTS           the ExternalName services that nodes may follow
//! order KIND NAME HOST => FACTS   `allowed`, or why it gets no certificate
//! at ADDRESS                 later requests go to this address
//! older-gateway              later requests go to a gateway that knows no steps
//! status KIND NAME => FACTS  conditions, counts and problems
//! METHOD URL HEADER... => FACTS
//! shares URL HEADER... => FACTS   how many tenths of 100 requests each service got
//! ```
//!
//! FACTS are lines with `;` between them. A fact may end in `...`, and `!` negates it.
#![allow(clippy::unwrap_used)]

mod closing;
mod objects;
mod released_callers;
mod traffic;

use objects::Objects;
use traffic::Traffic;

fn holds(fact: &str, lines: &[String]) -> bool {
    match (fact.strip_prefix('!'), fact.strip_suffix("...")) {
        (Some(fact), _) => !holds(fact, lines),
        (None, Some(begin)) => lines.iter().any(|line| line.starts_with(begin)),
        (None, None) => lines.iter().any(|line| line == fact),
    }
}

/// Gives the facts that do not hold.
fn play_case(title: &str, steps: &str) -> Vec<String> {
    let (mut objects, mut traffic) = (Objects::default(), Traffic::start());
    objects.set_upgraded(true);
    let (mut failures, mut defined) = (Vec::new(), Vec::<(String, String)>::new());
    for line in steps
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let line = &(defined.iter()).fold(line.to_owned(), |line, (word, yaml)| {
            line.replace(word, yaml)
        });
        let (step, facts) = line.split_once(" => ").unwrap_or((line, ""));
        let words: Vec<&str> = step.split_whitespace().collect();
        let mut seen = Vec::new();
        match &words[..] {
            ["certificate", name, hosts @ ..] => objects.secret(name, traffic.certify(hosts)),
            ["mismatch", name, hosts @ ..] => {
                objects.secret(name, (traffic.certify(hosts).0, traffic.certify(hosts).1))
            }
            ["authority", kind, name, parts @ ..] => {
                let parts = parts.iter().map(|part| match *part {
                    "BOM" => "\u{feff}".to_owned(),
                    service => traffic.authority(service),
                });
                let data = serde_json::json!({"data": {"ca.crt": String::from_iter(parts)}});
                objects.write(kind, name, data);
            }
            ["delete", kind, name] => objects.delete(kind, name),
            ["define", word, yaml @ ..] => defined.push((word.to_string(), yaml.join(" "))),
            ["wait", seconds] => objects.now += seconds.parse::<i64>().unwrap(),
            ["before-upgrade"] => objects.set_upgraded(false),
            ["upgrade"] => objects.set_upgraded(true),
            ["excused"] => seen.extend(objects.compile_changes().tenancy.notices().clone()),
            ["older-gateway"] => traffic.is_older = true,
            ["rules"] => seen = objects.rules(),
            ["permits"] => seen = objects.permits(),
            ["order", kind, name, host] => seen.push(objects.order(kind, name, host)),
            ["at", address] => traffic.address = Some(address.parse().unwrap()),
            ["status", kind, name] => seen = objects.status(kind, name),
            ["shares", url, headers @ ..] => {
                seen = traffic
                    .serve(objects.compile_changes())
                    .shares(url, headers)
            }
            [kind, name, yaml @ ..] if facts.is_empty() => objects.write(
                kind,
                name,
                serde_saphyr::from_str(&yaml.join(" ")).expect(line),
            ),
            [method, url, headers @ ..] => {
                seen = traffic
                    .serve(objects.compile_changes())
                    .request(method, url, headers)
            }
            _ => panic!("{title}: {line}"),
        }
        objects.keep_records();
        let wrong = facts
            .split(';')
            .map(str::trim)
            .filter(|fact| !fact.is_empty() && !holds(fact, &seen));
        failures.extend(
            wrong.map(|fact| format!("{title}: {step}: {fact:?} does not hold in {seen:?}")),
        );
    }
    failures
}

/// Gives the number of cases.
fn play(file: &str) -> usize {
    let script = std::fs::read_to_string(format!("testdata/{file}"))
        .unwrap()
        .replace("\n  ", " ");
    let parts: Vec<&str> = script.split("\n## ").collect();
    let failures = parts[1..].iter().flat_map(|case| {
        let (title, steps) = case.split_once('\n').unwrap();
        play_case(title, &format!("{}\n{steps}", parts[0]))
    });
    let failures: Vec<String> = failures.collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    parts.len() - 1
}

#[test]
fn the_core_tests_of_the_profile_gateway_http_hold() {
    assert_eq!(play("gateway-http.txt"), 37);
}

#[test]
fn gateways_do_more_than_the_core() {
    play("gateway.txt");
}

#[test]
fn a_host_belongs_to_the_namespace_that_had_it_first() {
    play("owners.txt");
}

#[test]
fn ingresses_are_served_and_explained() {
    play("ingress.txt");
}

#[test]
fn authentication_holds_or_closes_the_ingress() {
    play("authentication.txt");
}

#[test]
fn what_is_guarded_and_not_served_is_closed() {
    play("closing.txt");
}

#[test]
fn the_middlewares_of_traefik_hold_or_close_the_ingress() {
    play("middlewares.txt");
}

#[test]
fn a_backend_with_a_tls_policy_gets_verified_tls_or_nothing() {
    play("backend-tls.txt");
}

#[test]
fn listener_sets_join_the_gateways_that_admit_them() {
    play("listener-sets.txt");
}

#[test]
fn a_tcp_or_udp_listener_has_a_whole_port() {
    play("relays.txt");
}
