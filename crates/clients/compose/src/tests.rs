#![allow(clippy::unwrap_used)]

mod address;
mod changes;
mod commands;
mod cost;
mod files;
mod image;
mod keys;
mod life;
mod names;
mod namespaces;
mod object;
mod placement;
mod replicas;
mod warnings;

use crate::object::Object;
use crate::stored::StoredProject;
use crate::{Choices, Entry, Machine, Manifests, Model, Remark, Target, is_compose, load, render};
use serde_json::{Value, json};
use std::{collections::BTreeSet, io, path::Path};

/// Files by their paths below /shop.
struct Files<'a>(&'a [(&'a str, &'a str)]);

impl Machine for Files<'_> {
    fn variable(&self, name: &str) -> Option<String> {
        (name == "OUTER").then(|| "shell".to_owned())
    }

    fn entry(&self, path: &Path) -> io::Result<Entry> {
        Ok(match (self.text(path), self.names(path)?.len()) {
            (Ok(_), _) => Entry::File,
            (_, 0) => Entry::Missing,
            _ => Entry::Directory,
        })
    }

    fn names(&self, path: &Path) -> io::Result<Vec<String>> {
        let below = |name| {
            let whole = Path::new("/shop").join(name);
            let first = whole.strip_prefix(path).ok()?.iter().next()?;
            first.to_str().map(str::to_owned)
        };
        Ok(self.0.iter().filter_map(|it| below(it.0)).collect())
    }

    fn bytes(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.text(path).map(String::into_bytes)
    }

    fn text(&self, path: &Path) -> io::Result<String> {
        let found = self
            .0
            .iter()
            .find(|it| Path::new("/shop").join(it.0) == path);
        Ok(found.ok_or(io::ErrorKind::NotFound)?.1.to_owned())
    }
}

impl Files<'_> {
    fn model(&self, texts: &[&str]) -> Result<Model, Remark> {
        let files = Vec::from_iter(texts.iter().map(|it| ("c.yaml", *it)));
        Ok(self.load(&files, &Choices::default())?.0)
    }

    /// The model of files with these names and texts, and the warnings about them.
    fn load(
        &self,
        files: &[(&str, &str)],
        choices: &Choices,
    ) -> Result<(Model, BTreeSet<Remark>), Remark> {
        let files = Vec::from_iter(files.iter().map(|it| (it.0.to_owned(), it.1.to_owned())));
        let mut warnings = BTreeSet::new();
        let model = load(self, Path::new("/shop"), &files, choices, &mut warnings)?;
        Ok((model, warnings))
    }

    /// The objects of a file, and the warnings of rendering it.
    fn render(&self, text: &str, target: &Target) -> Result<(Manifests, Vec<String>), Remark> {
        let mut warnings = BTreeSet::new();
        let made = render(self, &self.model(&[text])?, target, &mut warnings)?;
        Ok((made, warnings.iter().map(Remark::to_string).collect()))
    }

    fn convert(&self, keys: &str, more: &str, local: Option<&str>) -> Result<Manifests, Remark> {
        Ok(self.render(&file_with(keys, more), &from_node(local))?.0)
    }
}

/// Line 2 has the service `a` with these keys. `more` begins in line 3.
fn file_with(keys: &str, more: &str) -> String {
    format!("services:\n  a: {{image: i, {keys}}}\n{more}")
}

fn from_node(local: Option<&str>) -> Target {
    Target {
        local_node: local.map(str::to_owned),
        ..Target::default()
    }
}

fn one_node() -> Target {
    Target {
        only_node: Some("n1".into()),
        ..Target::default()
    }
}

fn with_stored(workloads: &[Value], claims: &[Value]) -> Target {
    Target {
        stored: StoredProject::new(workloads, claims),
        ..Target::default()
    }
}

/// The model of a file that reads no other.
fn model_of(text: &str) -> Model {
    Files(&[]).model(&[text]).unwrap()
}

fn objects_of(text: &str, target: &Target) -> Manifests {
    Files(&[]).render(text, target).unwrap().0
}

fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object
        .pointer(pointer)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

fn list<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object
        .pointer(pointer)
        .and_then(Value::as_array)
        .map_or(&[], Vec::as_slice)
}

fn convert(keys: &str, more: &str) -> Manifests {
    Files(&[]).convert(keys, more, None).unwrap()
}

fn all(manifests: &Manifests, kind: &str) -> Vec<Value> {
    manifests
        .objects
        .iter()
        .map(|it| it.0.clone())
        .filter(|it| it["kind"] == kind)
        .collect()
}

fn decoded(objects: &[Value]) -> Vec<Object<'_>> {
    objects.iter().map(Object::of).collect()
}

fn template(manifests: &Manifests, name: &str) -> Value {
    manifests.find("Deployment", name).unwrap().0["spec"]["template"].clone()
}

/// tests/compose/compare.py shows that Docker Compose reads these files in the same way.
#[test]
fn variables_and_files_merge_with_either_line_end() {
    for end in ["\n", "\r\n"] {
        let variables = include_str!("../testdata/variables").replace('\n', end);
        let files = [
            ("variables", &*variables),
            ("part/base.yaml", include_str!("../testdata/part/base.yaml")),
            (
                "part/included.yaml",
                include_str!("../testdata/part/included.yaml"),
            ),
        ];
        let main = include_str!("../testdata/compose.yaml").replace('\n', end);
        let model = Files(&files)
            .model(&[&main, include_str!("../testdata/override.yaml")])
            .unwrap();
        let environment = json!({
            "PLAIN": "one two", "EMPTY": "", "HASH": "own", "SINGLE": "$PLAIN \\n it's",
            "DOUBLE": "one two\t$PLAIN \"x\"", "LINES": "a\nb", "COLON": "value",
            "KEPT": "1", "NEW": "2", "NAME": "my_shop",
        });
        for (path, expected) in [
            ("/web/environment", environment),
            ("/web/user", json!("own")),
            ("/web/image", json!("a")),
            ("/web/command", json!(["echo", "#a", "b", "b"])),
            ("/web/ports/3/published", json!("82")),
            ("/web/volumes/0/source", json!("/c")),
            ("/web/cap_add", json!(["CHOWN"])),
            ("/web/tmpfs", Value::Null),
            ("/worker/environment", json!({"A": "base", "B": "own"})),
            ("/worker/volumes/0/source", json!("/shop/part/data")),
            (
                "/included/command",
                json!(["a||a#b||d", "$HASH|a#b.|$1|$(x)|{a}|$"]),
            ),
            ("/debug", Value::Null),
        ] {
            assert_eq!(
                json!(model.json()["services"].pointer(path)),
                expected,
                "{path}"
            );
        }
    }
}

#[test]
fn a_refusal_has_its_line_and_reason() {
    for (keys, more, expected) in [
        (
            "depends_on: [b]",
            "  b: {image: i, links: [a]}",
            "3: depends_on has a cycle: a -> b -> a",
        ),
        (
            "depends_on: [b]",
            "  b: {image: i, profiles: [p]}",
            "2: the service b is in no active",
        ),
        (
            "ports: ['81:1']",
            "  b: {image: i, ports: ['127.0.0.1:81:2']}",
            "3: b publishes port 81, which a has at c.yaml:2",
        ),
        (
            "ports: ['80:1']",
            "  b: {image: i, x-pontoon: {host: b.test}}",
            "2: the gateway needs",
        ),
        ("ports: ['70000:1']", "", "2: \"70000\" is not a port"),
        (
            "user: '${U:?who}'",
            "",
            "2: the variable U needs a value: who",
        ),
        ("volumes: ['${U}:/a']", "", "2: the volume \":/a\""),
        ("volumes: ['v:/a']", "", "2: v is not defined"),
        ("volumes: ['/srv:/a']", "", "2: say which node"),
        ("read_onyl: true", "", "2: read_onyl is not a known key"),
        ("isolation: x", "", "2: isolation cannot be enforced"),
        ("extends: a", "", "2: extends leads in a cycle"),
        ("env_file: e", "", "2: /shop/e cannot be read"),
        ("", "  a: {}", "3: a is already set in line 2"),
        ("", "volumes: {a_b: , a-b: }", "3: a-b and a_b both"),
        ("", "include: [loop]", "1: include leads in a cycle"),
    ] {
        let refusal = Files(&[("loop", "include: [loop]")])
            .convert(keys, more, None)
            .unwrap_err();
        assert!(refusal.to_string().contains(expected), "{refusal}");
    }
}

#[test]
fn aliases_and_variables_do_not_grow_without_end() {
    let aliases = String::from_iter(
        (1..20).map(|n| format!("x-{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9))),
    );
    let variables = format!("A=a\n{}", "A=$A$A\n".repeat(60));
    for refused in [
        Files(&[]).model(&[&format!("x-0: &a0 a\n{aliases}")]),
        Files(&[(".env", &variables)]).model(&[""]),
    ] {
        assert!(refused.unwrap_err().message.contains("to more than"));
    }
}

#[test]
fn a_file_that_is_cut_or_lacks_a_character_causes_no_panic() {
    let text = include_str!("../../../../examples/compose/orders/compose.yaml");
    let files = Files(&[(".env", "DB_PASSWORD=é")]);
    for (index, _) in text.match_indices(|c: char| c.is_ascii_punctuation()) {
        for rest in ["", &text[index + 1..]] {
            let made = files.render(&format!("{}{rest}", &text[..index]), &Target::default());
            assert!(made.err().is_none_or(|it| it.at.line > 0));
        }
    }
}

#[test]
fn passwords_go_to_a_secret_whose_change_replaces_the_pod() {
    let keys = "environment: {A: '$$(B)', B: $B, C: $OUTER, DB_PASS: hunter}";
    let [one, two] = ["B=first\nOUTER=file", "B=second"]
        .map(|it| Files(&[(".env", it)]).convert(keys, "", None).unwrap());
    let pod = template(&one, "a").to_string();
    assert!(pod.contains("\"$$(B)\"") && !pod.contains("first") && !pod.contains("hunter"));
    assert_eq!(all(&one, "Secret")[0]["data"]["C"], "c2hlbGw=");
    assert_ne!(template(&one, "a"), template(&two, "a"));
}

#[test]
fn a_port_on_loopback_is_not_public_even_if_it_was() {
    let [public, local] = [
        "ports: ['81:80']",
        "ports: ['127.0.0.1:81:80', '127.0.0.1::82', '[::1]:83:83']",
    ]
    .map(|it| convert(it, ""));
    assert_eq!(all(&local, "Service").len(), 1);
    let pod = template(&local, "a");
    assert_eq!(
        pod["spec"]["containers"][0]["ports"],
        json!([{"containerPort": 80, "hostPort": 81, "hostIP": "127.0.0.1", "protocol": "TCP"}])
    );
    let left = &public.find("Service", "a-ports").unwrap().0["spec"]["selector"];
    assert!(
        left.as_object()
            .unwrap()
            .keys()
            .any(|it| pod["metadata"]["labels"].get(it).is_none())
    );
}

#[test]
fn data_on_a_node_is_not_replaced_by_an_empty_claim_or_a_copy() {
    let (keys, full) = ("volumes: ['./data:/data']", Files(&[("data/rows", "1")]));
    let running = all(&full.convert(keys, "", Some("n1")).unwrap(), "Deployment");
    let next = |files: &Files<'_>, node| files.convert(keys, "", node).unwrap().succeed(&running);
    next(&full, Some("n1")).unwrap();
    for moved in [
        next(&Files(&[]), None),
        next(&full, None),
        next(&full, Some("n2")),
    ] {
        assert!(
            moved
                .unwrap_err()
                .message
                .contains("/shop/data on the node n1")
        );
    }
}

#[test]
fn a_changed_one_shot_service_is_a_new_job_of_the_same_part() {
    let waiter = "  b: {image: i, depends_on: {a: {condition: service_completed_successfully}}}";
    let new = convert("command: two", waiter);
    let old = all(&convert("command: one", waiter), "Job");
    assert!(new.find("Service", "a").is_none());
    let jobs = all(&new, "Job");
    assert_ne!(jobs[0]["metadata"]["name"], old[0]["metadata"]["name"]);
    assert_eq!(jobs[0]["metadata"]["labels"]["pontoon/set-part"], "a");
    assert_eq!(
        all(&new, "Deployment")[0]["metadata"]["annotations"]["pontoon/start-after"],
        format!(
            "job/{}=completed",
            jobs[0]["metadata"]["name"].as_str().unwrap()
        )
    );
}

#[test]
fn services_that_share_volumes_stay_together_and_run_once() {
    let made = convert(
        "volumes: ['x:/x']",
        "  b: {image: i, volumes: ['y:/y']}\n  c: {image: i, volumes_from: ['a:ro', 'b:ro']}\nvolumes: {x: , y: }",
    );
    let [a, b, c] = ["a", "b", "c"].map(|it| template(&made, it)["spec"]["affinity"].clone());
    assert!(a["podAffinity"].is_object() && a["podAffinity"] == b["podAffinity"]);
    assert!(a["podAntiAffinity"].is_object() && c["podAntiAffinity"].is_null());
    assert_eq!(
        all(&made, "Deployment")[0]["spec"]["strategy"]["type"],
        "Recreate"
    );
}

#[test]
fn a_manifest_is_not_a_compose_file() {
    assert!(is_compose("services:\n\tbroken") && is_compose(r#"{"services": {"a": {}}}"#));
    assert!(
        !is_compose("kind: ServiceAccount\nsecrets: []")
            && !is_compose(r#"{"kind": "X", "services": 1}"#)
    );
}
