//! What the recorded scenes of server-side apply do not reach.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::VerbError;
use crate::json::{encoded_to_fit, items};
use crate::limits::{CONFLICTS_NAMED, MANAGED_DEPTH, UPDATE_MANAGERS};
use pontoon_api::kinds;
use pontoon_api::limits::OBJECT_BYTES;

/// One object, and a clock that goes a second with each write.
struct Bench {
    target: Target,
    schema: Schema,
    version: &'static str,
    object: Value,
    second: i64,
}

/// Version `v1` has `size` where `v2` has `count`.
fn convert(object: &Value, version: &str) -> Result<Option<(Schema, Value)>, Stop> {
    let (from, to) = match version {
        "v1" => ("count", "size"),
        "v2" => ("size", "count"),
        _ => return Ok(None),
    };
    let mut object = object.as_object().unwrap().clone();
    let moved = object.remove(from);
    object.extend(moved.map(|value| (to.to_owned(), value)));
    Ok(Some((Schema::untyped(), object.into())))
}

impl Bench {
    fn new(schema: Schema) -> Self {
        let target = Target::new(
            kinds::by_kind("apps/v1", "Deployment").unwrap(),
            "default",
            "web",
        );
        Self {
            target,
            schema,
            version: "apps/v1",
            object: Value::Null,
            second: 0,
        }
    }

    /// An apply in a mode, or an update.
    fn write(
        &mut self,
        manager: &str,
        mode: Option<Mode>,
        mut body: Value,
    ) -> Result<(), VerbError> {
        self.second += 1;
        body["metadata"]["name"] = "web".into();
        let now = Timestamp::from_second(self.second).unwrap();
        let tracker = Tracker {
            schema: self.schema.clone(),
            version: self.version.into(),
            ..Tracker::new(&self.target, manager, now, &convert)
        };
        let live = Some(&self.object).filter(|object| !object.is_null());
        let done = match mode {
            Some(Mode::TakeOver) => tracker.apply(live, &remembered(&body), Mode::TakeOver),
            Some(mode) => tracker.apply(live, &body, mode),
            None => {
                let sent = take(&mut body);
                tracker
                    .update(live, &body, sent)
                    .map(|recorded| (body, recorded))
            }
        };
        let (mut object, recorded) = done.map_err(|stop| match stop {
            Stop::Refused(error) => error,
            Stop::Ask(_) => unreachable!("there are no webhooks"),
        })?;
        recorded.attach(&mut object, live);
        self.object = object;
        Ok(())
    }

    fn apply(&mut self, manager: &str, body: Value) -> Result<(), VerbError> {
        self.write(manager, Some(Mode::Careful), body)
    }

    fn take_over(&mut self, body: Value) {
        self.write("pontoon", Some(Mode::TakeOver), body).unwrap();
    }

    fn edit(&mut self, manager: &str, edit: impl FnOnce(&mut Value)) {
        let mut body = self.object.clone();
        edit(&mut body);
        self.write(manager, None, body).unwrap();
    }

    fn switch(&mut self, version: &'static str) {
        self.version = version;
        self.object = convert(&self.object, version).unwrap().unwrap().1;
    }

    fn managers(&self) -> Vec<&str> {
        items(entry::stored(&self.object))
            .map(|entry| entry["manager"].as_str().unwrap())
            .collect()
    }
}

fn list_of(list_type: &str) -> Schema {
    let list =
        json!({"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": list_type});
    Schema::from_openapi(&json!({"type": "object", "properties": {"tags": list}}))
}

fn container(container: Value) -> Value {
    json!({"metadata": {}, "spec": {"template": {"spec": {"containers": [container]}}}})
}

#[test]
fn a_set_takes_the_order_of_its_applier_and_keeps_the_items_of_others() {
    let mut bench = Bench::new(list_of("set"));
    bench
        .apply("alice", json!({"tags": ["a", "b", "c"]}))
        .unwrap();
    bench
        .apply("bob", json!({"tags": ["x", "b", "y"]}))
        .unwrap();
    assert_eq!(bench.object["tags"], json!(["a", "x", "b", "c", "y"]));
    bench.apply("alice", json!({"tags": ["c", "a"]})).unwrap();
    assert_eq!(bench.object["tags"], json!(["x", "b", "c", "a", "y"]));
    bench.apply("bob", json!({})).unwrap();
    assert_eq!(bench.object["tags"], json!(["c", "a"]));
}

#[test]
fn a_list_that_becomes_atomic_belongs_to_the_managers_of_its_items() {
    let mut bench = Bench::new(list_of("set"));
    bench.apply("alice", json!({"tags": ["a"]})).unwrap();
    bench.schema = list_of("atomic");
    let refusal = bench.apply("bob", json!({"tags": ["b"]})).unwrap_err();
    assert_eq!(
        refusal.to_string(),
        "Apply failed with 1 conflict: conflict with \"alice\": .tags"
    );
}

#[test]
fn a_field_with_two_names_in_two_versions_is_one_field() {
    let mut bench = Bench::new(Schema::untyped());
    bench.version = "v1";
    bench
        .apply("alice", json!({"size": 1, "color": "red"}))
        .unwrap();
    bench.switch("v2");
    let refusal = bench.apply("bob", json!({"count": 2})).unwrap_err();
    assert!(
        refusal.to_string().ends_with("\"alice\": .size"),
        "{refusal}"
    );
    bench.apply("bob", json!({"count": 1})).unwrap();
    bench.apply("alice", json!({})).unwrap();
    assert_eq!(bench.object["count"], 1);
    assert_eq!(bench.object.get("color"), None);
    bench.switch("v1");
    bench.apply("bob", json!({})).unwrap();
    assert_eq!(bench.object, json!({"metadata": {"name": "web"}}));
}

#[test]
fn cleared_entries_stay_away_until_the_next_apply() {
    let mut bench = Bench::new(Schema::untyped());
    bench.apply("alice", json!({"a": 1})).unwrap();
    bench.edit("bob", |object| {
        object["metadata"]["managedFields"] = json!([{}])
    });
    bench.edit("bob", |object| object["b"] = 1.into());
    assert!(bench.managers().is_empty());
    bench.apply("alice", json!({"c": 1})).unwrap();
    assert_eq!(bench.managers(), ["alice", "before-first-apply"]);
}

#[test]
fn the_oldest_of_many_updaters_become_one_and_keep_their_fields() {
    let mut bench = Bench::new(Schema::untyped());
    for index in 0..2 * UPDATE_MANAGERS {
        let name = format!("m{index}");
        bench.edit(&name, |object| object[&name] = 1.into());
    }
    assert_eq!(bench.managers().len(), UPDATE_MANAGERS);
    let refusal = bench.apply("alice", json!({"m3": 2})).unwrap_err();
    assert!(refusal.to_string().contains("ancient-changes"), "{refusal}");
}

#[test]
fn entries_are_left_out_of_an_object_that_is_too_deep_or_too_large_with_them() {
    for (levels, managers) in [(MANAGED_DEPTH, 1), (MANAGED_DEPTH + 1, 0)] {
        let mut bench = Bench::new(Schema::untyped());
        bench
            .apply(
                "alice",
                (0..levels).fold(json!(1), |inner, _| json!({"a": inner})),
            )
            .unwrap();
        assert_eq!(bench.managers().len(), managers);
        json!({"items": [bench.object]})
            .to_string()
            .parse::<Value>()
            .unwrap();
    }
    let mut bench = Bench::new(Schema::untyped());
    bench
        .apply(
            "alice",
            json!({"metadata": {"uid": "u"}, "k".repeat(OBJECT_BYTES / 2): 1}),
        )
        .unwrap();
    assert_eq!(bench.managers(), ["alice"]);
    encoded_to_fit(&mut bench.object).unwrap();
    assert!(bench.managers().is_empty());
}

#[test]
fn many_conflicts_are_counted_and_the_first_are_named() {
    let all = |value: i32| (0..5_000).map(|key| (key.to_string(), value)).collect();
    let mut bench = Bench::new(Schema::untyped());
    bench.apply("alice", all(1)).unwrap();
    let refusal = bench.apply("bob", all(2)).unwrap_err().to_string();
    assert!(refusal.starts_with("Apply failed with 5000 conflicts"));
    assert_eq!(refusal.lines().count(), 1 + CONFLICTS_NAMED);
}

#[test]
fn taking_over_removes_what_only_the_annotation_names_with_its_defaults() {
    let mut file = container(json!({"name": "app", "livenessProbe": {"tcpSocket": {"port": 1}}}));
    file["metadata"] = json!({"name": "web", "labels": {"own": "1"}});
    let mut bench = Bench::new(Schema::by_name("Deployment"));
    bench.object = remembered(&file);
    bench.object["metadata"]["labels"]["other"] = "1".into();
    bench.object["spec"]["template"]["spec"]["containers"][0]["livenessProbe"]["periodSeconds"] =
        10.into();
    let before = bench.object.clone();
    bench.take_over(file);
    assert_eq!(bench.object, before);
    let less = container(json!({"name": "app"}));
    bench.take_over(less.clone());
    assert_eq!(bench.object["spec"], less["spec"]);
    assert_eq!(bench.object["metadata"]["labels"], json!({"other": "1"}));
}

#[test]
fn taking_over_wins_against_a_scale_and_leaves_it_the_replicas_that_the_file_drops() {
    let mut bench = Bench::new(Schema::by_name("Deployment"));
    bench.take_over(json!({"spec": {"replicas": 2}}));
    for (spec, replicas) in [(json!({"replicas": 2}), 2), (json!({}), 5)] {
        bench.target.subresource = "scale".into();
        bench.edit("scaler", |object| object["spec"]["replicas"] = 5.into());
        bench.target.subresource.clear();
        bench.take_over(json!({"spec": spec}));
        assert_eq!(bench.object["spec"]["replicas"], replicas);
    }
}

#[test]
fn a_file_that_is_too_large_for_the_annotation_is_applied_without_it() {
    let mut bench = Bench::new(Schema::untyped());
    bench.take_over(json!({"a": 1}));
    bench.take_over(json!({"b": "x".repeat(300_000)}));
    assert_eq!(last_applied::of(&bench.object), None);
    bench.take_over(json!({"c": 1}));
    assert_eq!(bench.object.get("a").or(bench.object.get("b")), None);
}
