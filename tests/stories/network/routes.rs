//! From an Ingress or a route to an answer, with the statuses and explanations on the way.

use crate::cli::{Cli, Kubectl};
use crate::expect::{assert_has, until_equals, until_has};
use pontoon_tests::{Cluster, binary, client_program, root, testdata};
use serde_json::{Value, json};
use std::fs;
use std::process::Command;

fn fetch(cluster: &Cluster, url: &str) -> String {
    let words = format!(
        "-qs -m 5 --noproxy * -w exit=%{{exitcode}},status=%{{http_code}} --connect-to ::127.0.0.1: {url}"
    );
    cluster.call("curl", words.split(' '), "").stdout
}

#[test]
fn ingresses_and_routes_are_served_and_explained() {
    let cluster = Cluster::start();
    let says = |words: &str, wanted: &str| until_has(wanted, || cluster.must(words));
    cluster.must("cluster enable-gateway-api");
    let applied = cluster.kubectl(["apply", "-f", testdata("routes.yaml").to_str().unwrap()]);
    assert_has(&applied.stderr, "limit-rate is not supported");
    says("why ingress/web", "Service default/late does not exist");
    says("events", "Service default/late does not exist");
    cluster.must("expose pod web --name late --port 8080");
    until_has("hello", || fetch(&cluster, "http://ingress.test/"));

    cluster.wait("condition=Programmed", "gateway/web");
    says("why gateway/web", "Listener http has 1 route.");
    says("why httproute/web", "is accepted by 1 parent.");
    says("why listenerset/more", "does not admit it");
    says("why tcproute/web", "ListenerSet default/more is not served");
    let admits = r#"{"spec":{"allowedListeners":{"namespaces":{"from":"Same"}}}}"#;
    cluster.must(&format!("patch gateway web --type merge -p {admits}"));
    until_has("hello", || fetch(&cluster, "http://any.test:5000/"));
    says("why listenerset/more", "Listener tcp has 1 route.");
    let pod = cluster.must("get pod web -o jsonpath={.status.podIP}");
    for name in ["manual", "both"] {
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            "ports": [{"port": 8080}], "endpoints": [{"addresses": [pod.trim()]}],
        });
        let _ = cluster.apply(&slice.to_string());
    }
    for name in ["headless", "manual", "both"] {
        until_has("hello", || {
            fetch(&cluster, &format!("http://route.test/?to={name}"))
        });
    }

    let _ = cluster.apply(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: BackendTLSPolicy\nmetadata: {name: tls}\n\
         spec: {targetRefs: [{group: '', kind: Service, name: manual}], \
         validation: {hostname: pod.test, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}",
    );
    says("why backendtlspolicy/tls", "default/ca does not exist");
    until_has("status=500", || {
        fetch(&cluster, "http://route.test/?to=manual")
    });
    let root = cluster.must("get configmap kube-root-ca.crt -o json");
    let root: Value = serde_json::from_str(&root).unwrap();
    let ca = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "ca"}, "data": root["data"]});
    let _ = cluster.apply(&ca.to_string());
    // The pod speaks no TLS.
    until_has("status=502", || {
        fetch(&cluster, "http://route.test/?to=manual")
    });

    // Another node is chosen, so this one closes its ports.
    let _ = cluster.apply(
        "apiVersion: v1\nkind: Node\nmetadata: {name: other, labels: {pontoon/gateway: 'true'}}",
    );
    until_has("exit=7", || fetch(&cluster, "http://ingress.test/"));
    says("why gateway/web", "no node serves gateways");
    cluster.must("delete node other");
    until_has("hello", || fetch(&cluster, "http://ingress.test/"));

    let holders = || {
        cluster
            .must("get services -l pontoon/gateway -o name")
            .lines()
            .count()
    };
    cluster.must(r#"patch gateway web --type merge -p {"spec":{"addresses":[{}]}}"#);
    until_equals("Services that hold an address", 1_usize, holders);
    says("why gateway/web", "waits for an address from a pool");
    cluster.must(r#"patch gateway web --type merge -p {"spec":{"addresses":null}}"#);
    until_equals("Services that hold an address", 0_usize, holders);

    cluster.must("delete gateway/web pod/web");
    says("why httproute/web", "Gateway default/web does not exist");
    says("why ingress/web", "Service late has no ready endpoint");
}

#[test]
fn a_team_takes_no_host_port_or_guarded_service_of_another() {
    let cluster = Cluster::start();
    let says = |words: &str, wanted: &str| until_has(wanted, || cluster.must(words));
    let bob = |words: &str| cluster.kubectl(format!("--as=bob -n b {words}").split(' '));
    let (own, foreign) = ("http://ingress.test/", "http://b.test/");
    cluster.must("cluster enable-gateway-api");
    cluster.must("create namespace b");
    Kubectl(&cluster).must("-n b create rolebinding bob --clusterrole=edit --user=bob");
    let _ = bob("create service externalname alias --external-name=late.default.svc.cluster.local")
        .ok();
    let _ = bob("create ingress alias --rule=b.test/*=alias:8080").ok();
    let _ = (cluster.kubectl(["apply", "-f", testdata("routes.yaml").to_str().unwrap()])).ok();
    cluster.must("expose pod web --name late --port 8080");
    for url in [own, foreign] {
        until_has("hello", || fetch(&cluster, url));
    }

    let taken = bob("create ingress mine --rule=ingress.test/*=none:80").stderr;
    assert!(taken.contains("belongs to namespace default"), "{taken}");
    says("why ingress/mine -n b", "belongs to namespace default");
    let _ = bob("create service loadbalancer mine --tcp=80").ok();
    says(
        "events -n b",
        "port 80/TCP of the nodes belongs to the gateway",
    );
    let udp = bob(
        r#"patch service mine --type merge -p {"spec":{"ports":[{"port":5000,"protocol":"UDP"}]}}"#,
    )
    .stderr;
    assert!(udp.contains("port 5000/UDP of the nodes belongs"), "{udp}");

    let _ = cluster.apply(
        "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: gate}\nspec: {podSelector: {}, \
         ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}}]}]}",
    );
    says(
        "why ingress/alias -n b",
        "NetworkPolicy gate keeps namespace b out",
    );
    until_has("status=503", || fetch(&cluster, foreign));
    for address in [
        "pod/web -o jsonpath={.status.podIP}",
        "service/late -o jsonpath={.spec.clusterIP}",
    ] {
        let address = cluster.must(&format!("get {address}"));
        let patch = json!({"spec": {"externalName": address.trim()}});
        let _ = bob(&format!("patch service alias -p {patch}")).ok();
        says(
            "why service/alias -n b",
            "has only addresses of pods, services or nodes",
        );
        until_has("status=503", || fetch(&cluster, foreign));
    }
    cluster.must("label namespace b pontoon/external-names=anywhere");
    for url in [own, foreign] {
        until_has("hello", || fetch(&cluster, url));
    }
}

#[test]
fn the_site_of_the_examples_loses_no_request() {
    let output = Command::new(root().join("examples/site/demo.sh"))
        .env("PONTOON", binary())
        .env("PYTHON", client_program("python3"))
        .output()
        .unwrap();
    let [said, errors] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(
        output.status.success() && said.contains("Done:"),
        "{said}\n{errors}"
    );
}

#[test]
fn a_site_moves_from_k3s_with_its_volume() {
    let cluster = Cluster::start();
    let [old, new] = ["k3s", "copies"].map(|name| cluster.directory().join(name));
    let volume = old.join("pvc-u2_blog_data-web-0");
    fs::create_dir_all(&volume).unwrap();
    fs::write(volume.join("index.html"), "written under k3s").unwrap();
    let node = cluster.must("get nodes -o jsonpath={.items[0].metadata.name}");
    let export = fs::read_to_string(testdata("k3s.yaml")).unwrap();
    let export = export
        .replace("NODE", &format!("{:?}", node.trim()))
        .replace("STORAGE", old.to_str().unwrap());
    let export: Value = serde_saphyr::from_str(&export).unwrap();

    let converted = cluster.call(
        root().join("deploy/from-k3s.py"),
        ["--volumes", new.to_str().unwrap()],
        &export.to_string(),
    );
    let notes = converted.stderr.clone();
    for left in ["Middleware blog/login", "Job blog/reset"] {
        assert!(notes.contains(&format!("{left}: left out")), "{notes}");
    }
    cluster.submit(converted.ok());
    // Whoever forgets the copy gets no pod with an empty volume.
    until_has("FailedMount", || cluster.must("events -n blog"));
    let (_, copy) = notes
        .lines()
        .find_map(|line| line.split_once(" run: "))
        .unwrap();
    let _ = cluster.call("sh", ["-c", copy], "").ok();
    fs::remove_dir_all(old).unwrap();
    until_has("written under k3s", || fetch(&cluster, "http://blog.test/"));

    // New claims of the class of k3s get volumes too.
    cluster.must("scale -n blog statefulset/web --replicas 2");
    cluster.must("rollout status -n blog statefulset/web --timeout 60s");
}
