//! The rules about traffic begin in a cluster that is in use. After each step a full pass must find
//! nothing.

use super::*;
use pontoon_state::level;
use pontoon_state::records::{Member, Record as _, Wish};
use std::time::Duration;

const INGRESSES: &str = "ingresses.networking.k8s.io";
const LIST: &str = "configmaps/kube-system/pontoon-excused-traffic";

impl Cluster {
    pub(super) fn settle(&mut self) {
        self.work();
        assert_eq!(self.missed(), [""; 0]);
    }

    pub(super) fn run_at(&mut self, level: u32) {
        let member = Member {
            wish: Wish::Voter,
            peer_address: String::new(),
            api_address: String::new(),
            version: String::new(),
            level,
            since: String::new(),
        };
        self.apply(Transaction::default().put(Member::key("1"), member.encoded("1")));
        self.settle();
    }

    pub(super) fn add(&mut self, version: &str, kind: &str, path: &str, mut object: Value) {
        let (namespace, name) = path.split_once('/').unwrap_or(("", path));
        (object["apiVersion"], object["kind"]) = (version.into(), kind.into());
        object["metadata"] = json!({"name": name});
        if !namespace.is_empty() {
            object["metadata"]["namespace"] = namespace.into();
        }
        assert!(self.carry_out(vec![Intent::Create(object)]), "{path}");
        self.settle();
    }

    pub(super) fn add_spec(&mut self, version: &str, kind: &str, path: &str, spec: Value) {
        self.add(version, kind, path, json!({"spec": spec}));
    }

    pub(super) fn edit_one(&mut self, path: &str, part: Part, change: impl FnOnce(&mut Value)) {
        self.commit([update(&self.at(path).unwrap(), part, change)]);
        self.settle();
    }

    pub(super) fn add_gateway(&mut self, name: &str, address: &str) {
        let status = json!({
            "nodeInfo": {"kubeletVersion": "v1.36.0-pontoon"}, "conditions": [{"type": "Ready", "status": "True"}],
            "addresses": [{"type": "InternalIP", "address": address}],
        });
        self.add("v1", "Node", name, json!({"status": status}));
    }

    pub(super) fn let_pass(&mut self, seconds: u64) {
        self.clock.advance(Duration::from_secs(seconds));
        self.woken
            .extend(std::mem::take(&mut self.timers).into_keys());
        self.settle();
    }

    pub(super) fn add_ingress(&mut self, path: &str, prefix: &str) {
        let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
        let paths = json!([{"path": prefix, "pathType": "Prefix", "backend": backend}]);
        let spec = json!({"spec": {"rules": [{"host": "x.test", "http": {"paths": paths}}]}});
        self.add("networking.k8s.io/v1", "Ingress", path, spec);
    }

    pub(super) fn add_balancer(&mut self, path: &str, port: u16) {
        let spec =
            json!({"type": "LoadBalancer", "selector": {"a": "b"}, "ports": [{"port": port}]});
        self.add("v1", "Service", path, json!({"spec": spec}));
    }

    pub(super) fn at(&self, path: &str) -> Option<Arc<Object>> {
        let parts: Vec<&str> = path.split('/').collect();
        self.view
            .get(&Key::new(parts[0], parts[1], parts[2]))
            .cloned()
    }

    pub(super) fn says(&self, path: &str, words: &str) -> bool {
        let json = |object: Arc<Object>| String::from_utf8_lossy(&object.json).into_owned();
        self.at(path).is_some_and(|it| json(it).contains(words))
    }

    pub(super) fn drop_object(&mut self, path: &str) {
        self.carry_out(vec![Intent::Remove(self.at(path).unwrap())]);
        self.settle();
    }
}

#[test]
fn an_upgrade_excuses_and_lists_what_was_there_and_nothing_else() {
    let mut cluster = Cluster::start();
    // A store without members has the newest level, and so has begun with the rules.
    cluster.run_at(level::BACKUPS);
    cluster.drop_object("traffic.pontoon//enforced");
    for name in ["kube-system", "shop"] {
        cluster.add("v1", "Namespace", name, json!({}));
    }
    cluster.add_gateway("one", "192.0.2.1");
    cluster.add_ingress("default/first", "/");
    cluster.add_ingress("shop/old", "/old");
    cluster.add_balancer("shop/old", 80);
    let container =
        json!({"name": "a", "image": "a", "ports": [{"containerPort": 1, "hostPort": 443}]});
    cluster.add_spec("v1", "Pod", "shop/old", json!({"containers": [container]}));
    assert_eq!(cluster.view.count("traffic.pontoon", None), 0);

    cluster.run_at(level::TENANTS);
    cluster.add_ingress("shop/new", "/new");
    cluster.add_balancer("shop/new", 443);
    let [old, new] = ["old", "new"].map(|name| format!("{INGRESSES}/shop/{name}"));
    assert!(
        !cluster.says(&old, "belongs to") && cluster.says(&new, "belongs to namespace default")
    );
    assert!(cluster.says("services/shop/old", "192.0.2.1"));
    assert!(cluster.says("services/shop/new", "belongs to the gateway"));
    for listed in [
        "Ingress shop/old",
        "Service shop/old has port 80",
        "Pod shop/old has port 443",
    ] {
        assert!(cluster.says(LIST, listed), "{listed}");
    }
    assert!(!cluster.says(LIST, "shop/new"));

    cluster.drop_object("services/shop/old");
    cluster.add_balancer("shop/old", 80);
    assert!(cluster.says("services/shop/old", "belongs to the gateway"));
    cluster.edit_one("namespaces//shop", Part::Main, |it| {
        it["metadata"]["labels"]["pontoon/gateway-ports"] = "allowed".into();
    });
    assert!(cluster.says("services/shop/new", "192.0.2.1"));
    cluster.drop_object(&old);
    assert!(cluster.at(LIST).is_none());

    cluster.drop_object(&format!("{INGRESSES}/default/first"));
    assert!(cluster.says(&new, "for an hour"));
    cluster.let_pass(3_600);
    assert!(!cluster.says(&new, "belongs to"));
}
