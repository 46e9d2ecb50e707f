//! The rule that a user lacks, in a form to paste into a role.

/// For a resource. The namespace is empty for the whole cluster.
pub fn missing(verb: &str, group: &str, resource: &str, namespace: &str) -> String {
    if lifts_pod_security(verb, group, resource) {
        return format!(
            "leave this to an administrator: whoever may {verb} {resource} can get around Pod Security"
        );
    }
    told(
        &format!("apiGroups: [{group:?}], resources: [{resource:?}]"),
        verb,
        namespace,
    )
}

/// A namespace's labels set its level, a PersistentVolume can name a path of a node, and a node's
/// port runs commands in all its pods. The other verbs lead to any right.
fn lifts_pod_security(verb: &str, group: &str, resource: &str) -> bool {
    match (group, resource) {
        _ if matches!(verb, "bind" | "escalate" | "impersonate") => true,
        ("" | "*", "namespaces" | "persistentvolumes" | "*") => {
            matches!(verb, "create" | "update" | "patch" | "*")
        }
        _ => (group, resource) == ("", "nodes/proxy"),
    }
}

/// For a URL.
pub fn missing_path(verb: &str, path: &str) -> String {
    told(&format!("nonResourceURLs: [{path:?}]"), verb, "")
}

fn told(what: &str, verb: &str, namespace: &str) -> String {
    let binding = match namespace {
        "" => "ClusterRoleBinding".to_owned(),
        _ => format!("RoleBinding in the namespace {namespace:?}"),
    };
    format!("the user needs a {binding} to a role with the rule {{{what}, verbs: [{verb:?}]}}")
}

/// For a text that holds a refusal of the API, such as an error or a line of a pod's log.
pub fn of_refusal(text: &str) -> Option<String> {
    // Programs log the refusal inside a quoted text.
    let text = text.replace('\\', "");
    let (verb, rest) = text.rsplit_once("\" cannot ")?.1.split_once(' ')?;
    match rest.split('"').collect::<Vec<_>>()[..] {
        ["path ", path, ..] => Some(missing_path(verb, path)),
        [
            "resource ",
            resource,
            _,
            group,
            " in the namespace ",
            namespace,
            ..,
        ] => Some(missing(verb, group, resource, namespace)),
        ["resource ", resource, _, group, ..] => Some(missing(verb, group, resource, "")),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_rule_is_advised_that_lifts_pod_security() {
        for (verb, resource, is_advised) in [
            ("patch", "namespaces", false),
            ("create", "persistentvolumes", false),
            ("impersonate", "users", false),
            ("get", "namespaces", true),
            ("patch", "secrets", true),
        ] {
            let hint = missing(verb, "", resource, "shop");
            assert_eq!(hint.contains("rule"), is_advised, "{hint}");
        }
    }
}
