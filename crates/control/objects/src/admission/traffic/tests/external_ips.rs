use super::{balancer, ingress, service, two_teams};
use crate::fields::Mode;
use crate::tests::Who::{Administrator, Ann};
use crate::tests::{Cluster, object, target};
use crate::traffic::external_ips::Grants;
use pontoon_api::Part;
use pontoon_state::Replica as _;
use serde_json::{Value, json};

const OUTSIDE: &str = "203.0.113.9";
const NODE: &str = "192.0.2.1";
const ADDRESSES: &str = "/spec/externalIPs";
const PORTS: &str = "/spec/ports";

fn external(name: &str, address: &str, port: u16) -> Value {
    service(name, json!({"externalIPs": [address]}), port)
}

fn ports(numbers: &[u16]) -> Value {
    numbers
        .iter()
        .map(|it| json!({"name": format!("p{it}"), "port": it}))
        .collect()
}

fn granted(cluster: &Cluster) -> Vec<u16> {
    let grants = Grants::of(&cluster.0.view());
    grants
        .addresses()
        .flat_map(|it| it.2)
        .map(|it| it.number())
        .collect()
}

#[test]
fn only_what_an_administrator_adds_is_granted() {
    let (cluster, web) = (two_teams(), external("shop/web", OUTSIDE, 80));
    let made = cluster.add(Ann, &web);
    assert!(made.warnings.concat().contains("203.0.113.9 is not served"));
    for (step, (who, path, value, expected)) in [
        (Administrator, PORTS, ports(&[81]), vec![]),
        (Administrator, ADDRESSES, json!([]), vec![]),
        (Administrator, ADDRESSES, json!([OUTSIDE]), vec![81_u16]),
        (Ann, PORTS, ports(&[81, 443]), vec![81]),
        (Administrator, PORTS, ports(&[81, 82, 443]), vec![81, 82]),
        (Ann, ADDRESSES, json!([OUTSIDE, NODE]), vec![81, 82]),
        (Administrator, ADDRESSES, json!([NODE]), vec![]),
        (Ann, ADDRESSES, json!([OUTSIDE]), vec![]),
    ]
    .into_iter()
    .enumerate()
    {
        cluster.set(who, &web, path, value).unwrap();
        assert_eq!(granted(&cluster), expected, "step {step}");
    }
}

#[test]
fn an_apply_grants_no_port_that_a_tenant_has_added() {
    let (cluster, mut web) = (two_teams(), service("shop/web", json!({}), 81));
    web["spec"]["ports"] = ports(&[443]);
    cluster.add(Ann, &web);
    web["spec"] = json!({"externalIPs": [OUTSIDE], "ports": ports(&[81])});
    let target = target(&web);
    let applied = cluster.write(Administrator, |draft| {
        let current = draft.current(&target)?;
        draft.apply(&target, Some(&current), &web, Part::Main, Mode::TakeOver)
    });
    applied.unwrap();
    assert_eq!(granted(&cluster), [81]);
}

#[test]
fn nobody_grants_what_is_in_use() {
    let cluster = two_teams();
    let node = json!({"spec": {"podCIDR": "10.1.0.0/24"}, "status": {"addresses": [{"type": "InternalIP", "address": NODE}]}});
    cluster.add(Administrator, &object("Node", "n1", node));
    cluster.add(Administrator, &external("bank/git", OUTSIDE, 22));
    cluster.add(Administrator, &ingress("bank/site", "web"));
    let db = cluster.add(Ann, &balancer("bank/db", 5432));
    let given = json!({"ingress": [{"ip": NODE}]});
    cluster
        .set(Administrator, &db.object, "/status/loadBalancer", given)
        .unwrap();
    for (at, (address, port, holder)) in [
        (OUTSIDE, 22, "service bank/git"),
        (OUTSIDE, 6443, "the servers"),
        (NODE, 22, "SSH"),
        (NODE, 80, "the gateway's sites"),
        (NODE, 10_250, "the nodes' metrics"),
        (NODE, 30_080, "the range of node ports"),
        (NODE, 5432, "service bank/db"),
        ("10.1.0.7", 80, "the pod network"),
    ]
    .into_iter()
    .enumerate()
    {
        let made = cluster.create(
            Administrator,
            &external(&format!("shop/s{at}"), address, port),
        );
        let warnings = made.unwrap().warnings.concat();
        assert!(warnings.contains(holder), "{holder}: {warnings}");
    }
    cluster.add(Administrator, &external("shop/web", NODE, 8123));
    assert_eq!(granted(&cluster), [22, 8123]);
}

#[test]
fn a_tenants_endpoints_cannot_name_a_granted_address() {
    let cluster = two_teams();
    let subsets = json!({"subsets": [{"addresses": [{"ip": OUTSIDE}], "ports": [{"port": 80}]}]});
    let create = |name: &str| cluster.create(Ann, &object("Endpoints", name, subsets.clone()));
    assert!(create("shop/before").is_ok());
    cluster.add(Administrator, &external("bank/web", OUTSIDE, 80));
    assert!(create("shop/after").is_err());
}

#[test]
fn a_tenant_cannot_bring_back_what_an_earlier_release_removed() {
    let (cluster, web) = (two_teams(), external("shop/web", OUTSIDE, 81));
    cluster.add(Administrator, &web);
    let target = target(&web);
    let removed = cluster.write(Administrator, |draft| {
        let current = draft.current(&target)?;
        let mut without = current.value.clone();
        without["spec"]["externalIPs"] = json!([]);
        Ok(draft.amend(&target, &current, without)?)
    });
    removed.unwrap();
    assert_eq!(granted(&cluster), [81]);
    cluster.set(Ann, &web, ADDRESSES, json!([OUTSIDE])).unwrap();
    assert!(granted(&cluster).is_empty());
}
