//! Who can become root on a node by creating a pod.

use super::{Check, Findings};
use crate::error::CliError;
use k8s_openapi::api::core::v1::Namespace;
use pontoon_operations::internal::{Found, Session};
use pontoon_types::internal::suggest;

const SUBJECT: &str = "admission";

/// The namespace whose labels are the cluster's defaults.
const DEFAULTS: &str = "kube-system";
const DEFAULT_HOST_IMAGE: &str = "pontoon/default-host-image";
const DEFAULT_LEVEL: &str = "pontoon/default-pod-security";
const HOST_IMAGE: &str = "pontoon/host-image";

pub(super) async fn check(session: &Session, findings: &mut Findings) {
    match namespaces(session).await {
        Ok(found) => judge(&found, findings),
        // The other checks need no right to read namespaces.
        Err(error) => findings.warning(SUBJECT, Check::not_checked(error.to_string())),
    }
}

pub(super) async fn namespaces(session: &Session) -> Result<Vec<Namespace>, CliError> {
    let found = session.all("namespaces", "").await?;
    Ok(found.iter().map(Found::typed).collect::<Result<_, _>>()?)
}

fn judge(namespaces: &[Namespace], findings: &mut Findings) {
    let defaults = namespaces
        .iter()
        .find(|one| one.metadata.name.as_deref() == Some(DEFAULTS));
    let default = |key| label(defaults?, key);
    let set = |key: &str, value: &str| {
        suggest!(
            "pontoon label namespace {} {}={} --overwrite",
            DEFAULTS,
            key,
            value
        )
    };
    if let setting @ (None | Some("allowed")) = default(DEFAULT_HOST_IMAGE) {
        let command = set(DEFAULT_HOST_IMAGE, "restricted");
        let check = Check::host_image_allowed(setting.is_none(), command);
        findings.warning(SUBJECT, check);
    } else {
        let allows = |one: &&Namespace| label(one, HOST_IMAGE) == Some("allowed");
        let open = namespaces.iter().filter(allows);
        let exceptions = open.filter_map(|it| it.metadata.name.clone()).collect();
        findings.ok(SUBJECT, Check::HostImageRestricted { exceptions });
    }
    let level = match default(DEFAULT_LEVEL) {
        None | Some("privileged") => Check::pod_security_privileged(set(DEFAULT_LEVEL, "baseline")),
        Some(level) => Check::pod_security(level),
    };
    findings.ok(SUBJECT, level);
}

pub(super) fn label<'a>(namespace: &'a Namespace, key: &str) -> Option<&'a str> {
    Some(namespace.metadata.labels.as_ref()?.get(key)?.as_str())
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;
    use serde_json::{Value, json};

    fn found(defaults: &Value) -> Vec<(Verdict, String)> {
        let namespaces = [
            json!({"metadata": {"name": DEFAULTS, "labels": defaults}}),
            json!({"metadata": {"name": "tools", "labels": {HOST_IMAGE: "allowed"}}}),
        ];
        let namespaces: [Namespace; 2] =
            namespaces.map(|it| pontoon_api::decode::typed(&it).expect("a namespace"));
        let mut findings = Findings::default();
        judge(&namespaces, &mut findings);
        let found = findings.0.into_iter();
        found.map(|it| (it.0, it.2.to_string())).collect()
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
