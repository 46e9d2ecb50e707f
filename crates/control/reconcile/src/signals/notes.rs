//! The state of controllers leaves the annotations of users' objects, and can return. After each step
//! a full pass must find nothing.

mod records;

use super::*;
use pontoon_objects::notes::{CONFIG, LABEL, ROUTING};
use pontoon_state::level;

const INGRESS: &str = "ingresses.networking.k8s.io/default/web";
const SERVED: &str = "services/default/served";
const REFUSED: &str = "services/default/refused";
const WORKLOAD: &str = "deployments.apps/default/o1";

impl Cluster {
    /// A cluster in which each controller has something to remember.
    fn annotated() -> Self {
        let mut cluster = Self::start();
        cluster.add_subjects();
        cluster
    }

    fn add_subjects(&mut self) {
        self.add("v1", "Namespace", "kube-system", json!({}));
        self.add_gateway("one", "192.0.2.1");
        self.add_ingress("default/web", "/");
        self.add_balancer("default/served", 8_080);
        self.add_balancer("default/refused", 22);
        let mut workload = self.made("Deployment", 1, true);
        workload["metadata"]["annotations"] = json!({"rollout.pontoon/on-config-change": "true"});
        workload["spec"]["template"]["spec"]["containers"][0]["envFrom"] =
            json!([{"configMapRef": {"name": "conf"}}]);
        self.add("v1", "ConfigMap", "default/conf", json!({}));
        self.commit([Intent::Create(workload)]);
        self.settle();
    }

    /// Changes an object, and lets no controller work yet.
    fn rewrite(&mut self, path: &str, change: impl FnOnce(&mut Value)) {
        let base = self.at(path).unwrap();
        let mut object = base.value().unwrap();
        change(&mut object);
        self.put(base.key.clone(), &object);
    }

    fn switch(&mut self, value: &str) {
        self.rewrite("namespaces//kube-system", |it| {
            it["metadata"]["labels"][LABEL] = value.into();
        });
        self.settle();
    }

    /// The annotations that Pontoon has put on the users' objects.
    fn own_annotations(&self) -> Vec<(String, Value)> {
        let objects = [INGRESS, SERVED, REFUSED, WORKLOAD].map(|it| self.json(it));
        let all = objects
            .iter()
            .filter_map(|it| it["metadata"]["annotations"].as_object());
        let all = all
            .flatten()
            .filter(|(name, _)| name.contains("pontoon/") && !name.ends_with("on-config-change"));
        all.map(|(name, text)| (name.clone(), text.clone()))
            .collect()
    }

    fn json(&self, path: &str) -> Value {
        self.at(path).unwrap().value().unwrap()
    }

    fn routing(&self) -> String {
        let note = ROUTING.read(&self.view, &self.at(INGRESS).unwrap(), &self.json(INGRESS));
        note.unwrap()
    }

    fn is_rolled(&self) -> bool {
        !self.json(WORKLOAD)["spec"]["template"]["metadata"]["annotations"].is_null()
    }
}

#[test]
fn annotations_end_with_the_setting_and_the_last_older_server_and_nothing_is_lost() {
    let mut cluster = Cluster::annotated();
    let (before, routing) = (cluster.own_annotations(), cluster.routing());
    assert_eq!(before.len(), 4, "{before:?}");
    cluster.run_at(level::ANY_KIND);
    cluster.switch("off");
    assert_eq!(cluster.own_annotations(), before);

    cluster.run_at(level::LEVEL);
    assert_eq!(cluster.own_annotations(), []);
    assert_eq!(cluster.routing(), routing);
    assert!(cluster.says(SERVED, "192.0.2.1") && cluster.says(REFUSED, "belongs to SSH"));

    cluster.switch("on");
    assert_eq!(cluster.own_annotations(), before);
    assert_eq!(cluster.view.count("events", None), 0);
    assert!(!cluster.says(SERVED, "pontoon/LoadBalancer") && !cluster.is_rolled());
}

#[test]
fn controllers_work_without_annotations() {
    let mut cluster = Cluster::annotated();
    // The data changes in the moment in which the digests move.
    cluster.rewrite("configmaps/default/conf", |it| {
        it["data"] = json!({"a": "b"})
    });
    cluster.switch("off");
    assert!(cluster.is_rolled());
    let template = cluster.json(WORKLOAD)["spec"]["template"].clone();
    cluster.rewrite("configmaps/default/conf", |it| {
        it["data"] = json!({"a": "c"})
    });
    cluster.settle();
    assert_ne!(cluster.json(WORKLOAD)["spec"]["template"], template);

    // Only the notes say that the address of a node that is gone was Pontoon's.
    cluster.add_gateway("two", "192.0.2.2");
    cluster.drop_object("nodes//one");
    for path in [INGRESS, SERVED] {
        assert!(cluster.says(path, "192.0.2.2") && !cluster.says(path, "192.0.2.1"));
    }
    assert!(
        cluster
            .routing()
            .contains("Service default/web does not exist")
    );
    let spec = json!({"spec": {"ports": [{"port": 80}]}});
    cluster.add("v1", "Service", "default/web", spec);
    assert!(!cluster.routing().contains("does not exist"));
    assert_eq!(cluster.own_annotations(), []);
}

#[test]
fn a_note_lasts_as_long_as_its_object_needs_it() {
    let mut cluster = Cluster::annotated();
    cluster.switch("off");
    let events = |cluster: &Cluster| Vec::from_iter(cluster.view.list("events", None).cloned());
    let first = events(&cluster);
    assert_eq!(first.len(), 2);
    cluster.let_pass(3_700);
    assert_eq!(events(&cluster), first);

    assert!(cluster.carry_out(first.into_iter().map(Intent::Remove).collect()));
    cluster.settle();
    assert_eq!(events(&cluster).len(), 2);

    cluster.rewrite(WORKLOAD, |it| it["metadata"]["annotations"] = json!({}));
    cluster.drop_object(INGRESS);
    let workload = cluster.at(WORKLOAD).unwrap();
    assert!(CONFIG.event(&cluster.view, &workload).is_none());
    cluster.let_pass(3_700);
    assert_eq!(events(&cluster), []);
}
