//! Machines that have only IPv6.

use crate::cli::{Cli, both_outputs};
use crate::expect::until_equals;
use pontoon_tests::{Lan, root, shop_images};
use std::fs;

/// Succeeds if a server shows its certificate behind the Service `kubernetes`.
const CALL_API: &str = r"
import socket, ssl, sys
name = 'kubernetes.default.svc.cluster.local'
context = ssl.create_default_context(cadata=sys.argv[1])
context.verify_flags &= ~ssl.VERIFY_X509_STRICT
context.wrap_socket(socket.create_connection((name, 443), 10), server_hostname=name)
";

/// The tutorial's compose file, with plain HTTP, the API on n2 and the database on n3.
fn compose_file() -> String {
    let page = fs::read_to_string(root().join("docs/getting-started/tutorial.md")).unwrap();
    let (_, rest) = page.split_once("cat >compose.yaml <<'EOF'\n").unwrap();
    let mut file = rest.split_once("EOF\n").unwrap().0.to_owned();
    for (service, node) in [("api", "n2"), ("db", "n3")] {
        let head = format!("\n  {service}:\n");
        let place = format!("{{placement: {{constraints: ['node.hostname == {node}']}}}}");
        assert!(file.contains(&head), "{file}");
        file = file.replace(&head, &format!("{head}    deploy: {place}\n"));
    }
    file.replace("\"${SITE}\"", "shop.example.test, authority: none")
        .replace("${DB_PASSWORD}", "secret")
}

#[test]
fn three_machines_with_only_ipv6_run_the_tutorials_application_across_nodes() {
    let (images, lan) = (shop_images(), Lan::of_ipv6_nodes());
    let servers = &lan.servers;
    servers.must("wait --for=condition=Ready nodes --all --timeout=60s");
    for (node, image) in [("n2", "api.tar"), ("n3", "db.tar")] {
        let archive = images.join(image).display().to_string();
        let load = ["image", "load", "--node", node, &archive];
        let _ = servers.pontoon(1, load).ok();
    }
    let project = servers.directory().join("shop");
    fs::create_dir(&project).unwrap();
    let file = project.join("compose.yaml").display().to_string();
    fs::write(&file, compose_file()).unwrap();
    let _ = servers.pontoon(1, ["apply", "-f", &file, "--wait"]).ok();

    // The gateway of n1 has neither pod.
    let orders = |more: &[&str]| {
        let request = [
            "-gsS",
            "-m10",
            "-HHost: shop.example.test",
            "http://[fd78::1]/orders",
        ];
        both_outputs(&servers.call(1, "curl", request.iter().chain(more), ""))
    };
    until_equals("the shop answers", "[]", || orders(&[]));
    // It fills several packets on each way.
    let order = "tea".repeat(4_000);
    assert_eq!(orders(&["-d", &order]), format!("[\"{order}\"]"));

    let get = r"get configmap kube-root-ca.crt -o=jsonpath={.data.ca\.crt}";
    let authority = servers.kubectl(1, get.split(' ')).ok();
    let exec = "exec -n shop deploy/api -- python3 -c".split(' ');
    let _ = servers
        .pontoon(1, exec.chain([CALL_API, authority.as_str()]))
        .ok();
    let why = "why -n shop deploy/api --to fd78::100 --port 80".split(' ');
    let said = servers.pontoon(1, why).stdout;
    assert!(said.contains("Pods have only IPv4"), "{said}");
}
