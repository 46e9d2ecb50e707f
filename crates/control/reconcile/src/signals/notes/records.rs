//! Controllers decide from their records, whatever happens to Events, and an upgrade loses nothing.

use super::*;
use pontoon_api::usage::{Query, Report, Reports, Values};
use pontoon_controllers::autoscaler::Autoscaler;
use pontoon_objects::internal::memory::{self, migration};
use pontoon_objects::notes::{SCALING, Topic};
use pontoon_objects::{Origin, Stop};
use std::time::Duration;

const SCALER: &str = "horizontalpodautoscalers.autoscaling/default/web";
const FORGED: &str = "configmaps/conf=forged";

/// An adapter whose external metric is the number in its name.
struct Adapter;

impl Reports for Adapter {
    fn of(&self, _: &str) -> Option<Arc<Report>> {
        None
    }

    fn ask(&self, query: &Query) -> Option<Result<Values, String>> {
        let value: i64 = query.path[2].parse().unwrap();
        Some(Ok(Arc::new([(String::new(), value * 1000)].into())))
    }
}

impl Cluster {
    /// A cluster with a server of 0.2.0, and this value of `pontoon/state-annotations`.
    fn mixed(setting: &str) -> Self {
        let mut cluster = Self::start();
        // A store without members has the newest level, and so has migrated.
        cluster.run_at(migration::LEVEL - 1);
        cluster.apply(Transaction::default().delete(migration::key()));
        cluster
            .controllers
            .push(Box::new(Autoscaler::new(Arc::new(Adapter))));
        cluster.add_subjects();
        cluster.switch(setting);
        cluster
    }

    fn upgraded() -> Self {
        let mut cluster = Self::mixed("off");
        cluster.run_at(migration::LEVEL);
        cluster
    }

    /// Upgrades the last server, and lets no controller work yet.
    fn raise_level(&mut self) {
        self.rewrite("members.pontoon//1", |it| {
            it["record"]["level"] = migration::LEVEL.into()
        });
    }

    fn planned(&self, controller: &str, key: Key) -> Transaction {
        let index = self
            .controllers
            .iter()
            .position(|it| it.name() == controller);
        let writes = self.plan(&(index.unwrap(), key)).writes;
        assert!(!writes.is_empty(), "{controller}");
        transaction::build(writes, Term(1), &self.view, &self.world).unwrap()
    }

    fn migrate_one_step(&mut self) {
        assert!(self.apply(self.planned("memory-records", migration::key())));
    }

    fn add_scaler(&mut self, wanted: &str) {
        let metric = json!({"metric": {"name": wanted}, "target": {"type": "AverageValue", "averageValue": "1"}});
        let spec = json!({
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "o1"},
            "maxReplicas": 9, "metrics": [{"type": "External", "external": metric}],
        });
        let scaler = json!({
            "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler",
            "metadata": {"namespace": "default", "name": "web"}, "spec": spec,
        });
        assert!(self.carry_out(vec![Intent::Create(scaler)]));
        self.work();
        // It sees the replicas that it has asked for only in its next period.
        self.let_pass(20);
    }

    fn configure(&mut self, value: &str) {
        self.rewrite("configmaps/default/conf", |it| {
            it["data"] = json!({"a": value})
        });
    }

    fn rollouts(&self) -> usize {
        self.view.count("replicasets.apps", None) - 1
    }

    fn replicas(&self) -> Value {
        self.json(WORKLOAD)["spec"]["replicas"].take()
    }

    fn memories(&self) -> usize {
        let all = self.view.list(memory::RESOURCE, None);
        all.filter(|it| it.key != migration::key()).count()
    }

    fn note(&self, topic: Topic, path: &str) -> Arc<Object> {
        topic
            .event(&self.view, &self.at(path).unwrap())
            .unwrap()
            .clone()
    }

    /// Writes a note past admission, as an older server does.
    fn overwrite(&mut self, topic: Topic, note: &Object, text: &str) {
        let mut event = note.value().unwrap();
        topic.annotate(&mut event, Some(text));
        self.put(note.key.clone(), &event);
    }

    fn delete_events(&mut self) {
        let events = self.view.list("events", None).cloned();
        assert!(self.carry_out(events.map(Intent::Remove).collect()));
    }

    fn refusal_of_client(&self, intent: Intent) -> Option<String> {
        let mut request = transaction::request("tenant", Term(1), &self.world);
        request.origin = Origin::Client;
        match transaction::draft(&[intent], &request, &self.view).err()? {
            Stop::Refused(error) => Some(error.to_string()),
            Stop::Ask(_) => panic!("there is no webhook"),
        }
    }
}

fn event(name: &str) -> Intent {
    Intent::Create(json!({
        "apiVersion": "v1", "kind": "Event", "metadata": {"namespace": "default", "name": name},
        "involvedObject": {"namespace": "default"},
    }))
}

#[test]
fn a_policy_that_refuses_every_event_holds_up_no_controller() {
    for mut cluster in [Cluster::mixed("off"), Cluster::upgraded()] {
        let rule = json!({"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["events"]});
        let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]});
        let binding = json!({"policyName": "none", "validationActions": ["Deny"]});
        for (kind, spec) in [
            ("ValidatingAdmissionPolicy", policy),
            ("ValidatingAdmissionPolicyBinding", binding),
        ] {
            cluster.add_spec("admissionregistration.k8s.io/v1", kind, "none", spec);
        }
        cluster.origin = Origin::Controller;
        assert!(
            cluster
                .refusal_of_client(event("any"))
                .unwrap()
                .contains("denied request")
        );

        cluster.add_scaler("3");
        assert_eq!(cluster.replicas(), 3);
        cluster.configure("new");
        cluster.settle();
        assert_eq!(cluster.rollouts(), 1);
        cluster.add_ingress("default/second", "/second");
        assert!(cluster.says("ingresses.networking.k8s.io/default/second", "192.0.2.1"));
    }
}

#[test]
fn clients_may_delete_a_note_and_not_write_one() {
    let cluster = Cluster::upgraded();
    let base = cluster.note(CONFIG, WORKLOAD);
    let name = format!("{}.certificates", cluster.at(INGRESS).unwrap().meta.uid);
    let other_form = json!({
        "apiVersion": "events.k8s.io/v1", "kind": "Event", "metadata": {"namespace": "default", "name": name},
        "regarding": {"namespace": "default"}, "eventTime": "2026-01-01T00:00:00.000000Z", "type": "Normal",
        "reportingController": "a", "reportingInstance": "a", "action": "a", "reason": "a",
    });
    let update = update(&base, Part::Main, |_| {});
    for forgery in [event(&name), Intent::Create(other_form), update] {
        let refusal = cluster.refusal_of_client(forgery).unwrap();
        assert!(refusal.contains("only the cluster writes"), "{refusal}");
    }
    for allowed in [event("app.config"), deletion(base)] {
        assert_eq!(cluster.refusal_of_client(allowed), None);
    }
}

#[test]
fn a_forged_or_deleted_note_changes_nothing() {
    let mut cluster = Cluster::upgraded();
    let note = cluster.note(CONFIG, WORKLOAD);
    cluster.overwrite(CONFIG, &note, FORGED);
    cluster.settle();
    assert_eq!(cluster.rollouts(), 0);
    assert!(!cluster.says(&format!("events/default/{}", note.key.name), FORGED));

    // Only the record says that the address of a node that is gone was Pontoon's.
    cluster.add_gateway("two", "192.0.2.2");
    cluster.delete_events();
    cluster.configure("new");
    cluster.drop_object("nodes//one");
    assert_eq!(cluster.rollouts(), 1);
    assert!(!cluster.says(INGRESS, "192.0.2.1"));
}

#[test]
fn after_the_migration_a_note_does_not_stand_in_for_a_record() {
    let mut cluster = Cluster::upgraded();
    let note = cluster.note(CONFIG, WORKLOAD);
    let mut annotations = Value::Null;
    cluster.rewrite(WORKLOAD, |it| {
        annotations = it["metadata"]["annotations"].take()
    });
    cluster.settle();
    assert_eq!(cluster.memories(), 1);

    cluster.overwrite(CONFIG, &note, FORGED);
    cluster.rewrite(WORKLOAD, |it| {
        it["metadata"]["annotations"] = annotations;
        CONFIG.annotate(it, Some(FORGED));
    });
    assert_eq!(migration::next_records(&cluster.view).count(), 0);
    cluster.settle();
    assert_eq!((cluster.memories(), cluster.rollouts()), (2, 0));
}

#[test]
fn beside_an_older_server_the_note_is_all_that_leaders_share() {
    let mut cluster = Cluster::mixed("off");
    // An older leader has handled this change, and left the digest that 0.2.0 computes.
    cluster.configure("b");
    let note = cluster.note(CONFIG, WORKLOAD);
    cluster.overwrite(CONFIG, &note, "configmaps/conf=f900c4773cea0cd9");
    cluster.settle();
    assert_eq!(cluster.view.count(memory::RESOURCE, None), 0);
    cluster.run_at(migration::LEVEL);
    assert_eq!((cluster.memories(), cluster.rollouts()), (2, 0));
}

#[test]
fn a_change_at_any_step_of_the_migration_rolls_once() {
    for setting in ["on", "off"] {
        for (steps_before_plan, steps_before_commit) in
            [(0, 0), (0, 1), (0, 2), (1, 0), (1, 1), (2, 0)]
        {
            let mut cluster = Cluster::mixed(setting);
            cluster.raise_level();
            cluster.configure("new");
            (0..steps_before_plan).for_each(|_| cluster.migrate_one_step());
            let rollout =
                cluster.planned("config-rollout", cluster.at(WORKLOAD).unwrap().key.clone());
            (0..steps_before_commit).for_each(|_| cluster.migrate_one_step());
            assert_eq!(cluster.apply(rollout), steps_before_commit == 0);
            cluster.settle();
            assert_eq!((cluster.memories(), cluster.rollouts()), (2, 1));
            assert_eq!(migration::next_records(&cluster.view).count(), 0);
        }
    }
}

#[test]
fn a_stabilization_window_outlasts_the_migration_and_the_note() {
    for setting in ["on", "off"] {
        let mut cluster = Cluster::mixed(setting);
        cluster.add_scaler("3");
        cluster.rewrite(SCALER, |it| {
            it["spec"]["metrics"][0]["external"]["metric"]["name"] = "1".into()
        });
        cluster.settle();
        cluster.let_pass(200);
        cluster.run_at(migration::LEVEL);
        cluster.rewrite("namespaces//kube-system", |it| {
            it["metadata"]["labels"][LABEL] = "off".into()
        });
        cluster.let_pass(20);

        let note = cluster.note(SCALING, SCALER);
        cluster.overwrite(SCALING, &note, r#"{"recommended":[[0,1]],"changes":[]}"#);
        cluster.let_pass(20);
        cluster.delete_events();
        cluster.let_pass(50);
        assert_eq!(cluster.replicas(), 3);
        cluster.clock.advance(Duration::from_secs(20));
        let key = cluster.at(SCALER).unwrap().key.clone();
        assert!(cluster.apply(cluster.planned("horizontal-pod-autoscaler", key)));
        assert_eq!(cluster.replicas(), 1);
    }
}

#[test]
fn a_migration_of_many_notes_takes_several_plans() {
    let mut cluster = Cluster::mixed("on");
    let mut ingress = cluster.json(INGRESS);
    for name in (0..250).map(|it| format!("i{it}")) {
        (ingress["metadata"]["name"], ingress["metadata"]["uid"]) = (json!(name), json!(name));
        let key = Key::new("ingresses.networking.k8s.io", "default", &name);
        cluster.put(key, &ingress);
    }
    cluster
        .controllers
        .retain(|it| it.name() == "memory-records");
    cluster.woken.clear();
    cluster.run_at(migration::LEVEL);
    assert_eq!(cluster.memories(), 252);
}

#[test]
fn records_go_with_their_object_and_its_namespace() {
    let mut cluster = Cluster::upgraded();
    cluster.add("v1", "Namespace", "shop", json!({}));
    cluster.add_ingress("shop/web", "/shop");
    assert_eq!(cluster.memories(), 3);
    cluster.commit([deletion(cluster.at("namespaces//shop").unwrap())]);
    cluster.settle();
    assert!(cluster.at("namespaces//shop").is_none());
    assert_eq!(cluster.memories(), 2);

    // An undo or a restore makes the object again, with another uid.
    let workload = cluster.json(WORKLOAD);
    cluster.drop_object(WORKLOAD);
    assert_eq!(cluster.memories(), 1);
    cluster.configure("new");
    assert!(cluster.carry_out(vec![Intent::Create(workload)]));
    cluster.settle();
    assert_eq!(cluster.memories(), 2);
    assert!(!cluster.is_rolled());
}

#[test]
fn a_forecast_sees_the_rollout_that_a_record_calls_for() {
    let mut cluster = Cluster::upgraded();
    cluster.delete_events();
    let map = cluster.at("configmaps/default/conf").unwrap();
    let mut changed = map.value().unwrap();
    changed["data"] = json!({"a": "new"});
    let foresight = crate::forecast::Foresight {
        view: &cluster.view,
        controllers: &catalog::all(),
        now: cluster.world.now(),
        seed: 1,
        in_time: &|| true,
    };
    let forecast =
        foresight.forecast(Transaction::default().put(map.key.clone(), encode(&changed).unwrap()));
    assert!(
        forecast.pods.iter().any(|it| it.name == "o1-*"),
        "{forecast:?}"
    );
}
