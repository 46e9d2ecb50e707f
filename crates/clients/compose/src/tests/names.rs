//! Names, shared networks, constraints, Traefik's labels and Docker's socket.

use super::*;

fn rendered(keys: &str, more: &str) -> (Manifests, String) {
    let target = Target {
        server_nodes: ["n1".to_owned()].into(),
        ..from_node(Some("n1"))
    };
    let (made, warnings) = Files(&[]).render(&file_with(keys, more), &target).unwrap();
    (made, warnings.concat())
}

#[test]
fn a_service_has_dockers_names_and_its_own_resolver() {
    let made = convert(
        "networks: {p: {aliases: [My_A.b]}}, links: ['b:db'], dns: [127.0.0.11, 192.0.2.1], extra_hosts: ['h.internal:host-gateway']",
        "  b: {image: i}\nnetworks: {p: {external: true}}",
    );
    let service = &made.find("Service", "a").unwrap().0["metadata"];
    assert_eq!(
        service["annotations"]["pontoon/dns-names"],
        "a,my_a.b@p,shop-a-1"
    );
    assert_eq!(
        service["labels"]["network.compose.pontoon/p"],
        "all.projects"
    );
    let pod = &template(&made, "a")["metadata"]["annotations"];
    assert_eq!(pod["pontoon/dns-links"], "db=b");
    assert_eq!(pod["pontoon/dns-servers"], "192.0.2.1");
    assert_eq!(pod["pontoon/node-aliases"], "h.internal");
}

#[test]
fn a_project_joins_the_default_network_of_another_by_dockers_name() {
    let guest = convert(
        "networks: [shop_default]",
        "name: blog\nnetworks: {shop_default: {external: true}}",
    );
    let mark = "network.compose.pontoon/shop-default";
    for made in [convert("", ""), guest] {
        assert_eq!(
            template(&made, "a")["metadata"]["labels"][mark],
            "all.projects"
        );
        assert!(all(&made, "NetworkPolicy")[0].to_string().contains(mark));
    }
}

#[test]
fn swarms_constraints_choose_nodes() {
    let constraints = "node.role == manager, node.labels.disk != hdd, node.platform.arch==x86_64";
    let (made, _) = rendered(
        &format!("deploy: {{placement: {{constraints: [{constraints}]}}}}"),
        "",
    );
    let pod = &template(&made, "a")["spec"];
    assert_eq!(
        pod["nodeSelector"],
        json!({"kubernetes.io/arch": "amd64", "kubernetes.io/hostname": "n1"})
    );
    assert!(
        pod["affinity"]["nodeAffinity"]
            .to_string()
            .contains("NotIn")
    );
}

#[test]
fn a_host_gets_traefiks_routes_with_their_guards_or_none() {
    let routes = |rule: &str, middleware: &str| {
        let labels = [
            "routers.all.rule=Host(`a.test`)",
            &format!("routers.admin.rule=Host(`a.test`) && {rule}(`/admin`)"),
            "routers.admin.middlewares=guard@docker",
            &format!("middlewares.{middleware}"),
        ]
        .map(|it| format!("traefik.http.{it}"));
        rendered(
            &format!("expose: [81], labels: {labels:?}"),
            "x-pontoon: {traefik: true}",
        )
    };
    let ingresses = all(
        &routes("PathPrefix", "guard.basicAuth.users=ann:x").0,
        "Ingress",
    );
    let guarded = Vec::from_iter(
        ingresses
            .iter()
            .map(|it| it.to_string().contains("auth-secret")),
    );
    assert_eq!(guarded, [true, false]);
    for (rule, middleware) in [
        ("PathRegexp", "guard.basicauth.users=ann:x"),
        ("Path", "guard.plugin.any=1"),
        ("Path", "guard.basicauth.realm=r"),
        ("Path", "guard.ipallowlist.sourcerange="),
        ("Path", "guard.chain.middlewares=guard"),
        ("Path", "other.compress=true"),
    ] {
        let (made, warnings) = routes(rule, middleware);
        assert!(
            all(&made, "Ingress").is_empty() && warnings.contains("no route"),
            "{middleware}"
        );
    }
}

#[test]
fn a_missing_docker_socket_is_named_and_holds_nobody_back() {
    let (made, warnings) = rendered(
        "volumes: ['/run/docker.sock:/run/docker.sock']",
        "  b: {image: i, depends_on: [a]}",
    );
    assert!(
        warnings.contains("c.yaml:2: a needs Docker's socket"),
        "{warnings}"
    );
    assert!(
        warnings.contains("c.yaml:3: b does not wait for a"),
        "{warnings}"
    );
    let workloads = json!(all(&made, "Deployment")).to_string();
    assert!(!workloads.contains("hostPath") && !workloads.contains("start-after"));
}

#[test]
fn traefiks_labels_publish_nothing_without_the_option() {
    let (made, warnings) = rendered("labels: ['traefik.http.routers.a.rule=Host(`a.test`)']", "");
    assert!(all(&made, "Ingress").is_empty());
    assert!(
        warnings.contains("x-pontoon: {traefik: true}"),
        "{warnings}"
    );
}

#[test]
fn networks_with_one_dns_label_stay_apart_and_admit_earlier_members() {
    let mark = "spelling.compose.pontoon/a-b-c";
    let [owner, guest, stranger] = [
        "name: a-b\nnetworks: {c: {}}",
        "networks: {c: {name: a-b_c, external: true}}",
        "networks: {c: {name: a_b-c}}",
    ]
    .map(|more| convert("networks: [c]", more));
    let policy = all(&guest, "NetworkPolicy").remove(0);
    let peers = &policy["spec"]["ingress"][0]["from"];
    let admitted = &peers[0]["podSelector"]["matchLabels"][mark];
    assert_eq!(&template(&owner, "a")["metadata"]["labels"][mark], admitted);
    assert_ne!(
        &template(&stranger, "a")["metadata"]["labels"][mark],
        admitted
    );
    assert_eq!(peers[2]["podSelector"]["matchExpressions"][0]["key"], mark);
}
