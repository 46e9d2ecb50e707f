//! Who can become root on a node by creating a pod.

use super::Findings;
use crate::{fields, session::Session};
use pontoon_client::Selection;
use serde_json::Value;

const SUBJECT: &str = "admission";

/// The namespace whose labels are the cluster's defaults.
const DEFAULTS: &str = "kube-system";
const DEFAULT_HOST_IMAGE: &str = "pontoon/default-host-image";
const DEFAULT_LEVEL: &str = "pontoon/default-pod-security";
const HOST_IMAGE: &str = "pontoon/host-image";

pub(super) async fn check(session: &Session, findings: &mut Findings) {
    let (namespaces, all) = (session.builtin("namespaces"), Selection::default());
    match session.list(&namespaces, "", &all).await {
        Ok((found, _)) => {
            let found: Vec<_> = found.into_iter().map(|found| found.value).collect();
            judge(&found, findings);
        }
        // The other checks need no right to read namespaces.
        Err(error) => findings.warning(SUBJECT, format!("Not checked: {error}")),
    }
}

fn judge(namespaces: &[Value], findings: &mut Findings) {
    let defaults = namespaces.iter().find(|one| fields::name(one) == DEFAULTS);
    let default = |key| label(defaults?, key);
    let command = |label: &str| format!("`pontoon label namespace {DEFAULTS} {label} --overwrite`");
    let cause = match default(DEFAULT_HOST_IMAGE) {
        None => {
            Some("This cluster was upgraded from a version without a permission for image: host")
        }
        Some("allowed") => Some("This cluster allows image: host by default"),
        Some(_) => None,
    };
    if let Some(cause) = cause {
        let restrict = command(&format!("{DEFAULT_HOST_IMAGE}=restricted"));
        findings.warning(SUBJECT, format!(
            "{cause}, so whoever may create pods can be root on the nodes. When all servers run this version, end that with {restrict}."
        ));
    } else {
        let allows = |one: &&Value| label(one, HOST_IMAGE) == Some("allowed");
        let open: Vec<_> = namespaces.iter().filter(allows).map(fields::name).collect();
        let except = if open.is_empty() {
            String::new()
        } else {
            format!(", except in {}", open.join(", "))
        };
        findings.ok(
            SUBJECT,
            format!("Only cluster administrators may run image: host{except}."),
        );
    }
    findings.ok(SUBJECT, match default(DEFAULT_LEVEL) {
        None | Some("privileged") => format!(
            "The default Pod Security level is privileged, which allows hostPath and privileged containers. Raise it with {}.",
            command(&format!("{DEFAULT_LEVEL}=baseline"))
        ),
        Some(level) => format!("The default Pod Security level is {level}."),
    });
}

fn label<'a>(namespace: &'a Value, key: &str) -> Option<&'a str> {
    namespace["metadata"]["labels"][key].as_str()
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;
    use serde_json::json;

    fn found(defaults: &Value) -> Vec<(Verdict, String)> {
        let namespaces = [
            json!({"metadata": {"name": DEFAULTS, "labels": defaults}}),
            json!({"metadata": {"name": "tools", "labels": {HOST_IMAGE: "allowed"}}}),
        ];
        let mut findings = Findings::default();
        judge(&namespaces, &mut findings);
        let found = findings.0.into_iter();
        found.map(|(verdict, _, words)| (verdict, words)).collect()
    }

    #[test]
    fn a_cluster_that_lets_everybody_run_the_host_image_is_told_how_to_end_that() {
        for (defaults, cause) in [
            (json!({}), "was upgraded"),
            (json!({DEFAULT_HOST_IMAGE: "allowed"}), "by default"),
        ] {
            let (verdict, words) = &found(&defaults)[0];
            assert_eq!(*verdict, Verdict::Warning);
            assert!(
                words.contains(cause) && words.contains("default-host-image=restricted"),
                "{words}"
            );
        }
    }

    #[test]
    fn a_restricted_cluster_is_told_its_exceptions_and_its_level() {
        let found = found(&json!({DEFAULT_HOST_IMAGE: "restricted", DEFAULT_LEVEL: "baseline"}));
        let expected = [
            "Only cluster administrators may run image: host, except in tools.",
            "The default Pod Security level is baseline.",
        ];
        assert_eq!(found, expected.map(|words| (Verdict::Ok, words.to_owned())));
    }
}
