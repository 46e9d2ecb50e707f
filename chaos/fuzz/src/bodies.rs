//! What a client sends to the API: objects, patches and selectors.

use crate::{source, texts, unhex};
use jiff::Timestamp;
use pontoon_api::jsonpath::Template;
use pontoon_api::patch::{PatchType, apply_with};
use pontoon_api::quantity::Quantity;
use pontoon_api::selector::{FieldSelector, LabelSelector};
use pontoon_api::{Kind, Part, decode};
use pontoon_custom::definitions;
use serde_json::{Value, json};

const MANIFESTS: [&str; 7] = [
    "autoscaling/web",
    "guestbook/redis",
    "nightly-backup/backup",
    "postgres/postgres",
    "redis-slave/definition",
    "shop/shop",
    "site/site",
];

fn kind_of(object: &Value) -> Option<&'static dyn Kind> {
    definitions::built_in().find(|kind| {
        let names = kind.descriptor();
        object["kind"] == names.kind && object["apiVersion"] == names.api_version()
    })
}

/// Takes an object through its kind, as a create and then an update and a `kubectl get` do.
pub(crate) fn admit(kind: &dyn Kind, body: &Value) -> Option<Value> {
    kind.unknown_fields(body).ok()?;
    let stored = kind.create(body.clone()).ok()?.object;
    kind.fields(&stored);
    let shown = (kind.form()).map_or_else(|| stored.clone(), |form| (form.show)(stored.clone()));
    kind.cells(&shown, Timestamp::UNIX_EPOCH);
    for part in [Part::Main, Part::Status] {
        if let Ok(updated) = kind.update(body.clone(), &stored, part) {
            kind.cells(&updated.object, Timestamp::UNIX_EPOCH);
        }
    }
    Some(stored)
}

fn admit_built_in(body: &Value) -> Option<Value> {
    admit(kind_of(body)?, body)
}

pub(crate) fn body(input: &[u8]) -> bool {
    let ours = decode::json(input).ok().map(|document| document.value);
    if let Some(ours) = &ours {
        assert_eq!(Some(ours), serde_json::from_slice(input).ok().as_ref());
    }
    ours.as_ref().and_then(admit_built_in).is_some()
}

pub(crate) fn yaml(input: &[u8]) -> bool {
    let _ = decode::repeated_key(input);
    if let Ok(text) = pontoon_api::text::read(input) {
        let _ = decode::documents(&text);
    }
    decode::yaml(input).is_ok()
}

pub(crate) fn protobuf(input: &[u8]) -> bool {
    decode::protobuf(input).is_ok_and(|document| admit_built_in(&document.value).is_some())
}

/// The input is an array of an object and a patch.
pub(crate) fn patch(input: &[u8]) -> bool {
    let Ok([object, patch]) = serde_json::from_slice::<[Value; 2]>(input) else {
        return false;
    };
    let Some(kind) = kind_of(&object) else {
        return false;
    };
    let apply = |object: &Value, how| apply_with(&kind.schema(), object, &patch, how).ok();
    if let Some(merged) = apply(&object, PatchType::Merge) {
        assert_eq!(apply(&merged, PatchType::Merge).as_ref(), Some(&merged));
    }
    let [json, strategic] = [PatchType::Json, PatchType::Strategic].map(|how| apply(&object, how));
    json.or(strategic).is_some()
}

/// Selectors, quantities and JSONPath.
pub(crate) fn query(input: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(input) else {
        return false;
    };
    let label = |key: &str| (key.len() == 1).then_some("b");
    let labels = LabelSelector::parse(text).inspect(|selector| {
        let again = LabelSelector::parse(&selector.to_string()).expect("it was printed");
        assert_eq!(again.matches(label), selector.matches(label));
    });
    let fields = FieldSelector::parse(text).map(|selector| selector.matches(label));
    let quantity = text.parse::<Quantity>().inspect(|quantity| {
        quantity.to_string().parse::<Quantity>().expect("printed");
        let _ = (quantity.plus(quantity).millis(), quantity.units());
    });
    let object = json!({"a": [{"b": 1, "c": "x"}, {"b": 2.5, "c": [null, {"d": true}]}]});
    let path = Template::relaxed(text).and_then(|path| path.render(&object));
    let template = Template::parse(text).and_then(|path| path.render(&object));
    labels.is_ok() || fields.is_ok() || quantity.is_ok() || path.and(template).is_ok()
}

fn lines(path: &str) -> Vec<Value> {
    let line = |line| serde_json::from_str(line).expect("a line is JSON");
    let text = source(&format!("crates/kube/api/testdata/{path}"));
    text.lines().map(line).collect()
}

fn manifests() -> [String; 7] {
    MANIFESTS.map(|name| source(&format!("examples/{name}.yaml")))
}

fn objects() -> Vec<Value> {
    let recorded = lines("golden-api.jsonl").into_iter();
    let documents = |text: String| decode::documents(&text).expect("an example is YAML");
    let examples = manifests().into_iter().flat_map(documents);
    (recorded.map(|case| case["body"].clone()))
        .chain(examples.map(|document| document.value))
        .filter(|object| kind_of(object).is_some())
        .map(|mut object| {
            let is_namespaced = kind_of(&object).map(|kind| kind.descriptor().scope)
                == Some(pontoon_api::Scope::Namespaced);
            if let Some(metadata) = object["metadata"].as_object_mut().filter(|_| is_namespaced) {
                metadata.insert("namespace".into(), "default".into());
            }
            object
        })
        .collect()
}

pub(crate) fn body_seeds() -> Vec<Vec<u8>> {
    let objects = objects();
    texts(
        objects
            .iter()
            .filter_map(admit_built_in)
            .chain(objects.clone()),
    )
}

pub(crate) fn yaml_seeds() -> Vec<Vec<u8>> {
    let unusual = "a: &x {b: [1, 0o7, ~]}\nc: *x\n<<: *x\nd: !!binary aGk=\ne: >-\n  f\n? 1\n: 2\n";
    let manifests = manifests();
    let documents = manifests.iter().flat_map(|text| text.split("\n---\n"));
    texts(documents.chain([unusual]))
}

pub(crate) fn protobuf_seeds() -> Vec<Vec<u8>> {
    let body = |case: &Value| unhex(case["hex"].as_str().unwrap_or_default());
    lines("protobuf/kubectl.jsonl").iter().map(body).collect()
}

pub(crate) fn patch_seeds() -> Vec<Vec<u8>> {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "finalizers": ["x", "y"]},
        "spec": {"volumes": [{"name": "v", "emptyDir": {}}], "containers": [
            {"name": "a", "ports": [{"containerPort": 80}], "args": ["x"]}, {"name": "b"},
        ]},
    });
    let patches = [
        json!([
            {"op": "test", "path": "/kind", "value": "Pod"},
            {"op": "copy", "from": "/spec", "path": "/spec/containers/-"},
            {"op": "move", "from": "/metadata/name", "path": "/a~1b"},
            {"op": "replace", "path": "/spec/containers/0", "value": 1},
            {"op": "remove", "path": "/spec/volumes"},
        ]),
        json!({"metadata": {"$deleteFromPrimitiveList/finalizers": ["x"], "labels": null}}),
        json!({"spec": {
            "$setElementOrder/containers": [{"name": "c"}, {"name": "a"}],
            "containers": [{"name": "c"}, {"name": "b", "$patch": "delete"}],
            "volumes": [{"name": "v", "$retainKeys": ["name", "nfs"], "nfs": {}}],
        }}),
        json!({"spec": {"containers": [{"$patch": "replace"}, {"name": "z"}]}}),
    ];
    texts(patches.map(|patch| json!([pod, patch])))
}

pub(crate) fn query_seeds() -> Vec<Vec<u8>> {
    texts([
        "a=b,c!=d,e in (f, g),h notin (i),!j,example.test/k,l>1",
        r"metadata.name=a\,b,spec.nodeName!=",
        "1.5Gi",
        "-12e-3",
        "100m",
        "{.a[?(@.b>1)].c}",
        "{..c[0:2:1]}",
        "{.a[*]['b','c']}",
        r#"{range .a[-1:]}{.b}{"\n"}{end}"#,
    ])
}
