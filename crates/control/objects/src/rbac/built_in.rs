//! The roles and bindings that every cluster has. To add one, add it to `built_in.txt`.

use super::{BINDINGS, CLUSTER_BINDINGS, CLUSTER_ROLES, GROUP, ROLES, Rule};
use pontoon_state::Key;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// With this annotation set to `false`, the cluster does not mend a built-in role or binding.
pub const AUTOUPDATE: &str = "rbac.authorization.kubernetes.io/autoupdate";

/// The roles for people: the name, the role that includes it, and its parts in the order in which
/// aggregation finds them. They start with these rules, so that a new cluster writes them once.
const AGGREGATED: [(&str, Option<&str>, &[&str]); 3] = [
    ("view", Some("edit"), &["view"]),
    ("edit", Some("admin"), &["edit", "view"]),
    ("admin", None, &["edit", "view", "admin"]),
];

/// What the name of such a part begins with.
const PART: &str = "system:aggregate-to-";

/// Every built-in role and binding.
#[must_use]
pub fn objects() -> &'static BTreeMap<Key, Value> {
    static OBJECTS: LazyLock<BTreeMap<Key, Value>> = LazyLock::new(make);
    &OBJECTS
}

fn make() -> BTreeMap<Key, Value> {
    let mut all = BTreeMap::new();
    let mut add = |kind: &str, key: Key, part_of: Option<&str>, mut object: Value| {
        object["apiVersion"] = format!("{GROUP}/v1").into();
        object["kind"] = kind.into();
        object["metadata"] = json!({
            "name": &*key.name, "annotations": {AUTOUPDATE: "true"},
            "labels": {"kubernetes.io/bootstrapping": "rbac-defaults"},
        });
        if !key.namespace.is_empty() {
            object["metadata"]["namespace"] = (*key.namespace).into();
        }
        if let Some(whole) = part_of {
            object["metadata"]["labels"][label(whole)] = "true".into();
        }
        all.insert(key, object);
    };
    let table = table();
    for (path, (subjects, rules)) in &table {
        let (namespace, name) = path.split_once('/').unwrap_or(("", path));
        let (kind, roles, bindings) = match namespace {
            "" => ("ClusterRole", CLUSTER_ROLES, CLUSTER_BINDINGS),
            _ => ("Role", ROLES, BINDINGS),
        };
        let key = Key::new(roles, namespace, name);
        add(kind, key, name.strip_prefix(PART), json!({"rules": rules}));
        if subjects.is_empty() {
            continue;
        }
        let named = |kind: &str, name: &str| json!({"apiGroup": GROUP, "kind": kind, "name": name});
        let subjects = subjects.iter().map(|it| match it.strip_prefix("user=") {
            Some(user) => named("User", user),
            None => named("Group", it),
        });
        let binding = json!({"roleRef": named(kind, name), "subjects": Value::from_iter(subjects)});
        // Kubernetes' bindings in namespaces all have this prefix.
        let is_bare = !namespace.is_empty() && !name.starts_with("system::");
        let name = format!("{}{name}", if is_bare { "system::" } else { "" });
        let key = Key::new(bindings, namespace, &name);
        add(&format!("{kind}Binding"), key, None, binding);
    }
    for (name, part_of, parts) in AGGREGATED {
        let parts = parts
            .iter()
            .filter_map(|part| table.get(format!("{PART}{part}").as_str()));
        let rules: Vec<&Rule> = parts.flat_map(|(_, rules)| rules).collect();
        let selectors = json!([{"matchLabels": {label(name): "true"}}]);
        let role = json!({"rules": rules, "aggregationRule": {"clusterRoleSelectors": selectors}});
        add(
            "ClusterRole",
            Key::new(CLUSTER_ROLES, "", name),
            part_of,
            role,
        );
    }
    all
}

fn label(whole: &str) -> String {
    format!("{GROUP}/aggregate-to-{whole}")
}

/// The subjects and the rules of each role in `built_in.txt`.
fn table() -> BTreeMap<&'static str, (Vec<&'static str>, Vec<Rule>)> {
    let (mut table, mut rules) = (BTreeMap::new(), Vec::new());
    for line in include_str!("built_in.txt").lines().rev() {
        match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            [] | ["#", ..] => {}
            [verbs, groups, what @ ..] if line.starts_with(' ') => {
                rules.insert(0, rule(verbs, groups, what))
            }
            [name, subjects @ ..] => {
                table.insert(*name, (subjects.to_vec(), std::mem::take(&mut rules)));
            }
        }
    }
    table
}

fn rule(verbs: &str, groups: &str, what: &[&str]) -> Rule {
    let list = |text: String| -> Vec<String> { text.split(',').map(str::to_owned).collect() };
    let verbs = verbs.replace("read", "get,list,watch");
    let mut rule = Rule {
        verbs: list(verbs.replace("write", "create,delete,deletecollection,patch,update")),
        ..Rule::default()
    };
    let names = what.iter().filter_map(|word| word.strip_prefix("name="));
    rule.resource_names = names.map(str::to_owned).collect();
    let what = what.iter().filter(|word| !word.starts_with("name="));
    let what = what.map(|word| (*word).to_owned()).collect();
    if groups == "url" {
        rule.paths = what;
    } else {
        rule.api_groups = list(groups.replace("core", ""));
        rule.resources = what;
    }
    rule
}
