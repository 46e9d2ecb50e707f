//! `why` about servers that fail while a quorum remains, and about pods that share a network.

use crate::cli::Cli;
use crate::expect::until_succeeds;
use crate::files::binary_ahead;
use pontoon_tests::Servers;

/// Server 3 crashes, and starts with its clock ahead.
fn restart_ahead(servers: &mut Servers, offset: &str) {
    let program = binary_ahead(servers, offset);
    servers.install(&program);
    servers.kill(3);
    servers.launch(3, &[]);
}

#[test]
fn why_names_a_server_that_keeps_crashing_has_a_wrong_clock_or_is_down() {
    let mut servers = Servers::of(3);
    for _ in 0..4 {
        servers.kill(3);
        servers.start(3, &[]);
    }
    servers.until("why", "is in a crash loop");
    // From five minutes on, its peers would refuse the certificate that it issues at its start.
    restart_ahead(&mut servers, "3m");
    servers.until("why", "s ahead of that of member 1");
    restart_ahead(&mut servers, "400d");
    servers.until("why", "s ahead of this machine's");
    servers.kill(3);
    servers.until("why", "does not answer the leader at 127.0.1.3:6444.");
}

#[test]
fn a_pod_in_the_network_of_another_is_judged_by_the_policies_of_that_one() {
    let servers = Servers::of(1);
    let apply = |manifest: String| {
        until_succeeds("the object is applied", || {
            servers.feed("apply -f -", &manifest)
        });
    };
    for (name, annotation, rules) in [
        ("vpn", "pontoon/share-network: vpn", "egress: [{}]"),
        ("app", "pontoon/network-of: vpn", "egress: []"),
        (
            "db",
            "",
            "egress: [{}], ingress: [{from: [{podSelector: {matchLabels: {app: app}}}]}]",
        ),
    ] {
        apply(format!(
            "apiVersion: v1
kind: Pod
metadata: {{name: {name}, labels: {{app: {name}}}, annotations: {{{annotation}}}}}
spec: {{containers: [{{name: main, image: host, command: [sleep, infinity]}}]}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{name: {name}}}
spec: {{podSelector: {{matchLabels: {{app: {name}}}}}, policyTypes: [Ingress, Egress], {rules}}}"
        ));
    }
    for ends in ["app --to db", "vpn --to db", "app --to vpn"] {
        servers.until(&format!("why {ends} --port 80"), "is allowed");
    }
    servers.until(
        "why app --from db --port 80",
        "isolated by NetworkPolicy vpn",
    );
}
