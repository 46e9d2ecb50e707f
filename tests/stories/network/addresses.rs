//! Addresses that move between machines, and ranges of service addresses.

use crate::cli::Cli;
use crate::expect::until_has;
use pontoon_tests::{Lan, Servers};

const WEB: &str = "192.168.78.200";

fn fetch(lan: &Lan, url: &str) -> String {
    let words = "-s --connect-timeout 3 -m 20 -w".split(' ');
    let words = words.chain([" %{http_code}", url]);
    lan.servers.call(1, "curl", words, "").stdout
}

fn run(servers: &Servers, words: &str) -> String {
    let output = servers.kubectl(1, words.split(' ').chain(["--request-timeout=20s"]));
    output.stdout + &output.stderr
}

#[test]
fn an_address_of_a_pool_follows_the_pods_and_outlives_agent_node_and_servers() {
    let mut lan = Lan::of_nodes();
    let wrong = run(
        &lan.servers,
        "create configmap address-pools -n kube-system --from-literal default=10.0.0.1-9",
    );
    assert!(wrong.contains("data[default]"), "{wrong}");
    lan.apply(include_str!("../../testdata/balanced.yaml"));
    let health = |lan: &Lan, node: u8| fetch(lan, &format!("192.168.78.{node}:30099"));
    let served_by = |node: u8| format!("n{node} 192.168.78.100 200");
    for node in 1..=3 {
        until_has("} 200", || health(&lan, node));
    }
    lan.apply(
        "apiVersion: v1\nkind: Service\nmetadata: {name: direct, annotations: {pontoon/all-ports: 'true'}}\n\
         spec: {externalIPs: [192.168.78.2], selector: {app: web}, ports: [{port: 8123, targetPort: 8080}]}",
    );
    until_has(" 200", || fetch(&lan, "192.168.78.2:8123"));
    // The node keeps its other ports.
    until_has("} 200", || fetch(&lan, "192.168.78.2:10256/healthz"));
    run(&lan.servers, "create service loadbalancer late --tcp 80");
    until_has("pool default has no free", || {
        run(&lan.servers, "get events")
    });

    run(&lan.servers, "label node n2 pontoon/gateway=true");
    lan.apply(
        "apiVersion: v1\nkind: Service\nspec: {type: LoadBalancer, ports: [{port: 80}]}\n\
         metadata: {name: edge, labels: {pontoon/gateway: ''}, annotations: {pontoon/address-pool: edge}}",
    );
    for address in ["192.168.78.210", "fd78::210"] {
        until_has("[2]", || format!("{:?}", lan.holders(address)));
    }
    run(&lan.servers, "create ingress web --default-backend web:80");
    for url in ["http://192.168.78.210", "http://[fd78::210]"] {
        until_has(" 200", || fetch(&lan, url));
    }

    let first = lan.holder(WEB, None);
    until_has(&served_by(first), || fetch(&lan, WEB));
    run(&lan.servers, &format!("label node n{first} idle=true"));
    until_has("} 503", || health(&lan, first));
    let second = lan.holder(WEB, Some(first));
    until_has(&served_by(second), || fetch(&lan, WEB));

    let stays = |lan: &Lan| {
        let began = std::time::Instant::now();
        while began.elapsed().as_secs() < 2 {
            assert_eq!(fetch(lan, WEB), served_by(second));
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
    };
    lan.agents[usize::from(second - 1)].kill();
    stays(&lan);
    lan.run_agent(second);
    stays(&lan);
    let log = lan.agents[usize::from(second - 1)].log();
    assert!(!log.contains("gives an address up"), "{log}");

    lan.servers.kill(1);
    lan.set_port(second, "down");
    until_has(&served_by(6 - first - second), || fetch(&lan, WEB));
}

#[test]
fn kubectl_reaches_a_healthy_server_at_the_shared_address() {
    let shared = "fd78::200";
    let mut lan = Lan::of_servers(shared);
    until_has("server: https://[fd78::200]:6443", || {
        run(&lan.servers, "config view")
    });
    let first = lan.holder(shared, None);
    lan.servers.kill(first);
    let second = lan.holder(shared, Some(first));
    until_has("kube-system", || run(&lan.servers, "get namespaces"));
    // The last server has no majority.
    lan.servers.kill(6 - first - second);
    until_has("[]", || format!("{:?}", lan.holders(shared)));
}

#[test]
fn a_node_beside_the_holder_does_not_take_the_shared_address_for_its_own() {
    let shared = "192.168.78.200";
    let mut lan = Lan::of_servers(shared);
    let holder = lan.holder(shared, None);
    lan.join_agent(holder, &format!("https://{shared}:6443"));
    until_has(&format!(" 192.168.78.{holder} "), || {
        run(&lan.servers, "get nodes -o wide")
    });
}

#[test]
fn a_server_refuses_an_address_that_it_cannot_share() {
    let servers = Servers::new();
    for (address, why) in [
        ("10.0.0.1:6443", "without a port"),
        ("192.0.2.9", "no Ethernet interface"),
    ] {
        let directory = servers.data_dir(1).display().to_string();
        servers.refuses(
            &format!("server --shared-address {address} --data-dir {directory}"),
            why,
        );
    }
}

#[test]
fn a_second_range_serves_when_the_first_is_full_and_stays_while_it_is_needed() {
    let mut servers = Servers::new();
    servers.start(1, &["--service-cidr", "10.96.0.0/28"]);
    let service = |n| {
        format!(
            "apiVersion: v1\nkind: Service\nmetadata: {{name: s{n}}}\nspec: {{ports: [{{port: 80}}]}}\n---\n"
        )
    };
    servers.submit((0..12).map(service).collect::<String>());
    let create = || {
        run(
            &servers,
            "create service clusterip more --tcp 80 -o jsonpath={.spec.clusterIP}",
        )
    };
    assert!(create().contains("range is full"));
    servers.submit(
        "apiVersion: networking.k8s.io/v1\nkind: ServiceCIDR\nmetadata: {name: more}\nspec: {cidrs: [10.97.0.0/30]}\n---\n\
         apiVersion: networking.k8s.io/v1\nkind: IPAddress\nmetadata: {name: 10.97.0.1}\nspec: {parentRef: {resource: a, name: b}}",
    );
    assert_eq!(create(), "10.97.0.2");
    until_has("services/default/more", || {
        run(&servers, "get ip 10.97.0.2")
    });
    let range = || run(&servers, "get servicecidr more -o yaml");
    until_has("reason: Ready", range);
    run(&servers, "delete servicecidr more --wait=false");
    until_has("reason: Terminating", range);
    run(&servers, "delete service more");
    until_has("NotFound", range);
}
