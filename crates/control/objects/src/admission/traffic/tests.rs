//! Ports, addresses and names of others, as a team and an administrator meet them.

#![allow(clippy::unwrap_used)]

mod external_ips;

use crate::tests::Who::{Administrator, Ann};
use crate::tests::{Cluster, Who, namespace, object, refused, target};
use crate::traffic::ports;
use crate::{Drafted, routing};
use pontoon_api::Part;
use pontoon_fixtures::Edit as _;
use pontoon_routes::tenancy::Record;
use pontoon_state::Replica as _;
use serde_json::{Value, json};

/// The namespaces `shop` and `bank`, which are kept apart.
fn two_teams() -> Cluster {
    let cluster = Cluster::with_namespaces(&["shop", "bank"]);
    cluster.record(&Record::Enforced);
    cluster
}

impl Cluster {
    fn record(&self, record: &Record) {
        let written = self.write(Administrator, |draft| {
            Ok(draft.put_traffic_record(&record.object())?)
        });
        written.unwrap();
    }

    /// Stores who has which host, as the controller does.
    fn record_hosts(&self) {
        for (_, record) in routing::compilation(&self.0.view()).tenancy.changes(0) {
            self.record(&record.unwrap());
        }
    }

    /// Sets the field at a JSON pointer, through the subresource that has it.
    fn set(&self, who: Who, object: &Value, field: &str, value: Value) -> Result<Drafted, String> {
        let part = if field.starts_with("/status") {
            Part::Status
        } else {
            Part::Main
        };
        self.change_part(who, object, part, |it| *it = it.take().set(field, value))
    }

    fn label_shop(&self, who: Who, key: &str, value: &str) -> Result<Drafted, String> {
        if key.ends_with("hosts") {
            self.annotate_shop(who, key, value)
        } else {
            self.label(who, "shop", key, value)
        }
    }

    fn annotate_shop(&self, who: Who, key: &str, value: &str) -> Result<Drafted, String> {
        self.change(who, &namespace("shop"), |shop| {
            shop["metadata"]["annotations"][key] = value.into();
        })
    }

    fn is_refused(&self, service: &Drafted) -> bool {
        ports::refusal(&self.0.view(), &service.object).is_some()
    }
}

#[test]
fn a_team_joins_a_network_of_other_namespaces_only_with_a_grant() {
    const MARK: &str = "network.compose.pontoon/proxy";
    let cluster = two_teams();
    let scope = |who: Who, name: &str| {
        let mut member = service(name, json!({}), 81);
        member["metadata"]["labels"][MARK] = json!("all.projects");
        cluster.add(who, &member).object["metadata"]["labels"][MARK].clone()
    };
    assert_eq!(scope(Administrator, "bank/a"), "all.projects");
    assert_eq!(scope(Ann, "shop/a"), "this.namespace");
    let grant = |who| cluster.annotate_shop(who, "pontoon/shared-networks", "proxy");
    assert!(grant(Ann).is_err());
    grant(Administrator).unwrap();
    assert_eq!(scope(Ann, "shop/b"), "all.projects");
}

fn service(name: &str, mut spec: Value, port: u16) -> Value {
    spec["ports"] = json!([{"port": port, "targetPort": 8080}]);
    object("Service", name, json!({"spec": spec}))
}

fn balancer(name: &str, port: u16) -> Value {
    service(
        name,
        json!({"type": "LoadBalancer", "selector": {"app": "web"}}),
        port,
    )
}

fn pod(ports: Value) -> Value {
    json!({"metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "web", "image": "web", "ports": ports}]}})
}

fn daemon_set(name: &str, template: Value) -> Value {
    let spec = json!({"selector": {"matchLabels": {"app": "web"}}, "template": template});
    object("DaemonSet", name, json!({"spec": spec}))
}

fn ingress(name: &str, backend: &str) -> Value {
    let backend = json!({"service": {"name": backend, "port": {"number": 80}}});
    let spec = json!({"rules": [{"host": "bank.test"}], "defaultBackend": backend});
    object("Ingress", name, json!({"spec": spec}))
}

#[test]
fn a_service_gets_a_port_of_the_gateway_only_by_an_administrators_word() {
    let cluster = two_teams();
    let anns = cluster.add(Ann, &balancer("shop/ann", 443));
    assert!(anns.warnings[0].contains("port 443/TCP of the nodes belongs to the gateway"));
    assert!(!cluster.is_refused(&cluster.add(Ann, &balancer("shop/db", 5432))));
    let touched = cluster.set(
        Administrator,
        &anns.object,
        "/metadata/labels/seen",
        "yes".into(),
    );
    assert!(cluster.is_refused(&touched.unwrap()));

    let roots = cluster.add(Administrator, &balancer("shop/root", 80));
    assert!(!cluster.is_refused(&roots));
    let moved = cluster.set(Ann, &roots.object, "/spec/ports", json!([{"port": 443}]));
    assert!(cluster.is_refused(&moved.unwrap()));

    for (name, given, is_refused) in [
        ("shop/a", "port 80/TCP of the nodes", true),
        ("shop/b", "192.0.2.1", false),
    ] {
        let exported = |way: &str| {
            let mut service = balancer(&format!("{name}-{way}"), 80);
            service["status"]["conditions"] = json!([{
                "type": ports::CONDITION, "status": "True", "reason": "Any", "message": given,
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            }]);
            service
        };
        let created = cluster.add(Administrator, &exported("created"));
        assert_eq!(cluster.is_refused(&created), is_refused);
        let (sent, mode) = (exported("applied"), crate::fields::Mode::TakeOver);
        let applied = cluster.write(Administrator, |draft| {
            draft.apply(&target(&sent), None, &sent, Part::Main, mode)
        });
        assert_eq!(cluster.is_refused(&applied.unwrap()), is_refused);
        let mut restored = balancer(name, 80);
        restored["metadata"]["annotations"][ports::GIVEN] = given.into();
        assert_eq!(
            cluster.is_refused(&cluster.add(Administrator, &restored)),
            is_refused
        );
    }
    cluster
        .label_shop(Administrator, ports::LABEL, "allowed")
        .unwrap();
    assert!(!cluster.is_refused(&anns));
}

#[test]
fn a_port_that_a_service_gives_up_is_no_longer_granted() {
    let port = |number: u16| json!([{"port": number}]);
    for (field, away, back) in [
        ("/spec/type", json!("NodePort"), json!("LoadBalancer")),
        ("/spec/ports", port(81), port(80)),
    ] {
        let (cluster, web) = (two_teams(), balancer("shop/web", 80));
        assert!(!cluster.is_refused(&cluster.add(Administrator, &web)));
        cluster.set(Administrator, &web, field, away).unwrap();
        cluster.add(Administrator, &ingress("bank/site", "web"));
        let again = cluster.set(Ann, &web, field, back).unwrap();
        assert!(cluster.is_refused(&again), "{field}");
    }
}

#[test]
fn what_an_administrator_installs_takes_no_port_from_a_site() {
    let cluster = two_teams();
    let earlier = cluster.add(Administrator, &balancer("shop/earlier", 80));
    cluster.add(Administrator, &ingress("bank/site", "web"));
    assert!(!cluster.is_refused(&earlier));
    let hub = cluster.add(Administrator, &balancer("shop/hub", 80));
    assert!(hub.warnings[0].contains("port 80/TCP of the nodes belongs to the gateway"));
    assert!(cluster.is_refused(&hub));
    let proxy = daemon_set(
        "shop/proxy",
        pod(json!([{"containerPort": 80, "hostPort": 80}])),
    );
    let install = || {
        cluster.write(Administrator, |draft| {
            draft.create(&target(&proxy), proxy.clone())
        })
    };
    refused(install(), "belongs to the gateway");
    cluster
        .label_shop(Administrator, ports::LABEL, "allowed")
        .unwrap();
    assert!(!cluster.is_refused(&hub) && install().is_ok());
}

#[test]
fn a_port_that_cannot_be_had_costs_a_service_none_of_those_that_it_has() {
    let cluster = two_teams();
    let serving = |name: &str, port: u16| {
        let made = cluster.add(Administrator, &balancer(name, port)).object;
        let entry = json!([{"ip": "192.0.2.1", "ports": [{"port": port, "protocol": "TCP"}]}]);
        let field = "/status/loadBalancer/ingress";
        cluster.set(Administrator, &made, field, entry).unwrap();
        made
    };
    let web = serving("shop/web", 80);
    serving("bank/db", 5432);
    let mut site = ingress("bank/site", "web");
    site["spec"]["tls"] = json!([{"hosts": ["bank.test"]}]);
    cluster.add(Administrator, &site);
    let add = |port: u16| {
        let ports = json!([{"name": "a", "port": 80}, {"name": "b", "port": port}]);
        cluster.set(Administrator, &web, "/spec/ports", ports)
    };
    refused(add(443), "would lose port 80/TCP: port 443/TCP");
    refused(add(5432), "belongs to service bank/db");
    assert!(!cluster.is_refused(&add(8443).unwrap()));
}

#[test]
fn an_administrators_apply_completes_no_port_that_a_team_has_prepared() {
    let cluster = two_teams();
    let apply = |sent: Value| {
        cluster.write(Administrator, |draft| {
            let (target, mode) = (target(&sent), crate::fields::Mode::TakeOver);
            let current = draft.current(&target)?;
            draft.apply(&target, Some(&current), &sent, Part::Main, mode)
        })
    };
    for (name, is_named) in [("shop/a", false), ("shop/b", true)] {
        cluster.add(Ann, &service(name, json!({}), 80));
        let mut sent = object("Service", name, json!({"spec": {"type": "LoadBalancer"}}));
        if is_named {
            sent["spec"]["ports"] = json!([{"port": 80}]);
        }
        assert_eq!(cluster.is_refused(&apply(sent).unwrap()), !is_named);
    }

    let set = |port: u16| daemon_set("shop/a", pod(json!([{"containerPort": port}])));
    let mut prepared = set(81);
    prepared["spec"]["template"]["spec"]["hostNetwork"] = true.into();
    cluster.add(Ann, &prepared);
    refused(apply(set(80)), "belongs to the gateway");
}

#[test]
fn only_an_administrator_writes_the_words_on_a_namespace() {
    let cluster = two_teams();
    for (key, value) in [
        (ports::LABEL, "allowed"),
        ("pontoon/external-names", "anywhere"),
        ("pontoon/hosts", "a.test, *.b.test,_"),
    ] {
        refused(cluster.label_shop(Ann, key, value), "only a cluster admin");
        refused(cluster.label_shop(Administrator, key, "a..b"), "must be");
        cluster.label_shop(Administrator, key, value).unwrap();
    }
}

#[test]
fn a_team_adds_no_host_port_of_the_gateway() {
    let cluster = two_teams();
    let on = |port: u16| pod(json!([{"containerPort": 8080, "hostPort": port}]));
    let mut on_node = pod(json!([{"containerPort": 443}]));
    on_node["spec"]["hostNetwork"] = true.into();
    for taking in [
        object("Pod", "shop/a", on(80)),
        daemon_set("shop/a", on(443)),
        daemon_set("shop/a", on_node),
    ] {
        refused(cluster.create(Ann, &taking), "belongs to the gateway");
    }
    cluster.add(Ann, &daemon_set("shop/free", on(81)));
    let old = cluster
        .add(Administrator, &daemon_set("shop/old", on(80)))
        .object;
    cluster
        .set(Ann, &old, "/spec/minReadySeconds", 1.into())
        .unwrap();
    assert!(cluster.set(Ann, &old, "/spec/template", on(443)).is_err());
}

#[test]
fn a_team_gets_a_built_in_priority_class_only_with_a_quota_for_it() {
    let cluster = two_teams();
    let class = "system-node-critical";
    let mut critical = pod(json!([]));
    critical["spec"]["priorityClassName"] = class.into();
    let set = |name| daemon_set(name, critical.clone());
    for taking in [object("Pod", "shop/a", critical.clone()), set("shop/a")] {
        refused(cluster.create(Ann, &taking), "evicts those of other");
    }
    let old = cluster.add(Administrator, &set("shop/old")).object;
    let field = "/spec/minReadySeconds";
    cluster.set(Ann, &old, field, 1.into()).unwrap();
    let scope = json!({"scopeName": "PriorityClass", "operator": "In", "values": [class]});
    let spec = json!({"hard": {"pods": "3"}, "scopeSelector": {"matchExpressions": [scope]}});
    let quota = object("ResourceQuota", "shop/q", json!({"spec": spec}));
    cluster.add(Administrator, &quota);
    cluster.add(Ann, &set("shop/a"));
    assert!(cluster.create(Ann, &set("bank/a")).is_err());
}

#[test]
fn a_right_in_one_namespace_writes_no_address_of_others() {
    let cluster = two_teams();
    let node = json!({"spec": {"podCIDR": "10.244.1.0/24"},
        "status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]}});
    cluster.add(Administrator, &object("Node", "one", node));
    cluster.add(
        Administrator,
        &service("bank/web", json!({"clusterIP": "10.96.0.7"}), 80),
    );
    let web = cluster.add(Ann, &balancer("shop/web", 81)).object;
    let own = cluster
        .add(Ann, &object("Pod", "shop/web", pod(json!([]))))
        .object;
    for (object, path, value) in [
        (
            &web,
            "/status/loadBalancer",
            json!({"ingress": [{"ip": "10.96.0.7"}]}),
        ),
        (&own, "/status/podIP", json!("10.244.1.2")),
    ] {
        refused(
            cluster.set(Ann, object, path, value.clone()),
            "in all namespaces",
        );
        cluster.set(Administrator, object, path, value).unwrap();
    }
    let addresses = [
        ("10.244.1.3", false),
        ("192.0.2.1", false),
        ("10.96.0.7", false),
        ("10.244.1.2", true),
        ("198.51.100.1", true),
    ];
    for (at, (ip, is_taken)) in addresses.into_iter().enumerate() {
        let name = format!("shop/e{at}");
        let listed = json!({"subsets": [{"addresses": [{"ip": ip}], "ports": [{"port": 80}]}]});
        let sliced = json!({"addressType": "IPv4", "endpoints": [{"addresses": [ip]}]});
        for endpoints in [
            object("Endpoints", &name, listed),
            object("EndpointSlice", &name, sliced),
        ] {
            assert_eq!(cluster.create(Ann, &endpoints).is_ok(), is_taken, "{ip}");
            assert!(is_taken || cluster.create(Administrator, &endpoints).is_ok());
        }
    }
}

#[test]
fn a_port_that_an_ipv6_node_does_not_serve_gets_one_warning() {
    let warns = |done: &Drafted| done.warnings.iter().any(|it| it.contains("only IPv4"));
    let host_port = pod(json!([{"containerPort": 82, "hostPort": 82}]));
    let mut host_network = host_port.clone();
    host_network["spec"]["hostNetwork"] = true.into();
    for (ipv4, is_ipv6_node) in [("10.244.1.1", true), ("192.0.2.1", false)] {
        let cluster = two_teams();
        let addresses =
            [ipv4, "2001:db8::1"].map(|it| json!({"type": "InternalIP", "address": it}));
        let node =
            json!({"spec": {"podCIDR": "10.244.1.0/24"}, "status": {"addresses": addresses}});
        cluster.add(Administrator, &object("Node", "one", node));
        for (body, is_exposed) in [
            (balancer("shop/a", 81), true),
            (service("shop/b", json!({"type": "NodePort"}), 81), true),
            (service("shop/c", json!({}), 81), false),
            (object("Pod", "shop/d", host_port.clone()), true),
            (object("Pod", "shop/e", host_network.clone()), false),
        ] {
            let made = cluster.add(Administrator, &body);
            assert_eq!(warns(&made), is_exposed && is_ipv6_node, "{ipv4} {body}");
            let changed = cluster.set(Administrator, &body, "/metadata/labels", json!({"a": "b"}));
            assert!(!warns(&changed.unwrap()), "{body}");
        }
    }
}

#[test]
fn the_writer_of_anothers_host_is_warned() {
    let cluster = two_teams();
    let warnings = |name| cluster.add(Ann, &ingress(name, "web")).warnings;
    assert_eq!(warnings("bank/a"), [""; 0]);
    cluster.record_hosts();
    assert_eq!(warnings("bank/b"), [""; 0]);
    assert!(warnings("shop/a")[0].starts_with("host bank.test belongs to namespace bank"));
}

#[test]
fn a_namespace_inherits_no_host_from_an_earlier_one_of_its_name() {
    let cluster = two_teams();
    let site = cluster.add(Ann, &ingress("bank/a", "web"));
    cluster.record_hosts();
    let bank = namespace("bank");
    for gone in [&site.object, &bank] {
        let removed = cluster.write(Administrator, |draft| {
            let current = draft.current(&target(gone))?;
            draft.remove(current.object);
            Ok(())
        });
        removed.unwrap();
    }
    cluster.add(Administrator, &bank);
    let other = cluster.add(Ann, &ingress("shop/a", "web"));
    assert_eq!(other.warnings, [""; 0]);
}

#[test]
fn a_warning_spares_the_elder_under_a_wildcard_and_its_command_keeps_reserved_names() {
    let cluster = two_teams();
    let warnings = |name: &str, host: &str| {
        let mut ingress = ingress(name, "web");
        ingress["spec"]["rules"][0]["host"] = host.into();
        let warnings = cluster.add(Ann, &ingress).warnings;
        cluster.record_hosts();
        warnings.into_iter().find(|it| it.contains(host))
    };
    assert_eq!(warnings("shop/a", "old.site.test"), None);
    warnings("bank/a", "*.site.test");
    assert_eq!(warnings("shop/b", "new.site.test"), None);
    cluster
        .label_shop(Administrator, "pontoon/hosts", "own.test")
        .unwrap();
    warnings("bank/b", "bank.test");
    let warning = warnings("shop/c", "bank.test").unwrap();
    let command = "shop --overwrite 'pontoon/hosts=own.test,bank.test'";
    assert!(warning.contains(command), "{warning}");
}

#[test]
fn an_external_name_leads_only_where_the_pods_of_its_namespace_may_go() {
    let of = |name: &str| json!({"matchLabels": {"kubernetes.io/metadata.name": name}});
    let admits = |from: Value, port: u16| json!([{"from": [from], "ports": [{"port": port}]}]);
    let shop = json!({"namespaceSelector": of("shop")});
    let expression = json!({"matchExpressions": [{"key": "tier", "operator": "Exists"}]});
    for (pods, rules, is_open) in [
        (
            json!({}),
            admits(json!({"namespaceSelector": of("kube-system")}), 8080),
            false,
        ),
        (json!({"matchLabels": {"tier": "front"}}), json!([]), false),
        (expression, json!([]), false),
        (json!({}), admits(shop.clone(), 9090), false),
        (
            json!({}),
            admits(
                json!({"namespaceSelector": of("shop"), "podSelector": of("x")}),
                8080,
            ),
            false,
        ),
        (json!({"matchLabels": {"app": "db"}}), json!([]), true),
        (json!({}), admits(shop, 8080), true),
    ] {
        let cluster = two_teams();
        let alias = json!({"type": "ExternalName", "externalName": "web.bank.svc.cluster.local"});
        for made in [
            balancer("bank/web", 80),
            service("shop/alias", alias, 80),
            ingress("shop/a", "alias"),
        ] {
            cluster.add(Ann, &made);
        }
        let permits = || {
            routing::compilation(&cluster.0.view())
                .tenancy
                .permits()
                .len()
        };
        assert_eq!(permits(), 1);
        let spec =
            json!({"spec": {"podSelector": pods, "policyTypes": ["Ingress"], "ingress": rules}});
        let policy = object("NetworkPolicy", "bank/p", spec);
        cluster.add(Ann, &policy);
        assert_eq!(permits() == 1, is_open, "{policy}");
    }
}

#[test]
fn only_the_released_compilation_copies_the_table() {
    let cluster = two_teams();
    cluster.add(Ann, &ingress("bank/a", "web"));
    let view = cluster.0.view();
    let (own, released) = (routing::compilation(&view), routing::compiled(&view));
    let table = pontoon_routes::internal::table(&own);
    assert!(own.entries.is_empty() && !table.is_empty());
    assert!(released.entries.keys().eq(table.keys()));
}
