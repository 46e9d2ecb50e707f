//! What the annotations of a pod say about the backups of its volumes. It is pure.

use super::error::BadAnnotation;
use crate::limits::{BACKUP_ANNOTATION_TIMEOUT_MAX, BACKUP_HOOK_TIMEOUT};
use k8s_openapi::api::core::v1::Pod;
use pontoon_types::internal::duration::parse;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The prefixes of a hook's annotations: ours, and then Velero's. The first with a command counts.
pub(super) const BEFORE: &[&str] = &[
    "pre.backup.pontoon",
    "pre.hook.backup.velero.io",
    "hook.backup.velero.io",
];
pub(super) const AFTER: &[&str] = &["post.backup.pontoon", "post.hook.backup.velero.io"];
pub(super) const FREEZE: &str = "backup.pontoon/freeze-timeout";

/// A command in a container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Hook {
    pub(super) container: String,
    pub(super) command: Vec<String>,
    pub(super) timeout: Duration,
    /// Whether a failure before the backup fails the backup.
    pub(super) is_required: bool,
}

pub(super) fn hook(pod: &Pod, prefixes: &[&str]) -> Result<Option<Hook>, BadAnnotation> {
    let key = |prefix: &str, name: &str| format!("{prefix}/{name}");
    let with_command = |prefix: &&&str| annotation(pod, &key(prefix, "command")).is_some();
    let Some(prefix) = prefixes.iter().find(with_command) else {
        return Ok(None);
    };
    let get = |name| annotation(pod, &key(prefix, name));
    let wrong = |name, what| wrong(pod, &key(prefix, name), what);
    let command = match get("command").unwrap_or_default() {
        list if list.starts_with('[') => serde_json::from_str::<Vec<String>>(list)
            .ok()
            .filter(|words| !words.is_empty())
            .ok_or_else(|| wrong("command", "a program, or a JSON array of strings"))?,
        program => vec![program.to_owned()],
    };
    let mut containers = (pod.spec.iter()).flat_map(|spec| {
        spec.containers
            .iter()
            .chain(spec.init_containers.iter().flatten())
    });
    let container = containers
        .find(|it| get("container").is_none_or(|name| name == it.name))
        .ok_or_else(|| wrong("container", "a container of the pod"))?;
    Ok(Some(Hook {
        container: container.name.clone(),
        command,
        timeout: (duration(pod, &key(prefix, "timeout"))?.filter(|it| !it.is_zero()))
            .unwrap_or(BACKUP_HOOK_TIMEOUT),
        is_required: match get("on-error") {
            None | Some("Fail") => true,
            Some("Continue") => false,
            Some(_) => return Err(wrong("on-error", "Fail or Continue")),
        },
    }))
}

/// An annotation such as `90s` or `1m30s`.
pub(super) fn duration(pod: &Pod, key: &str) -> Result<Option<Duration>, BadAnnotation> {
    let checked = |text| {
        (parse(text).filter(|it| *it <= BACKUP_ANNOTATION_TIMEOUT_MAX))
            .ok_or_else(|| wrong(pod, key, "a time such as 30s, up to 1h"))
    };
    annotation(pod, key).map(checked).transpose()
}

fn annotation<'a>(pod: &'a Pod, key: &str) -> Option<&'a str> {
    let value = pod.metadata.annotations.as_ref()?.get(key)?.trim();
    (!value.is_empty()).then_some(value)
}

fn wrong(pod: &Pod, key: &str, expected: &'static str) -> BadAnnotation {
    let (pod, key) = (pod.metadata.name.clone().unwrap_or_default(), key.into());
    BadAnnotation { pod, key, expected }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::{Value, json};

    fn before(annotations: Value) -> Result<Option<Hook>, BadAnnotation> {
        let pod = json!({
            "metadata": { "name": "db", "annotations": annotations },
            "spec": { "containers": [{ "name": "first" }, { "name": "second" }] },
        });
        hook(&serde_json::from_value(pod).unwrap(), BEFORE)
    }

    #[test]
    fn veleros_annotations_count_with_its_defaults_unless_ours_name_a_command() {
        assert_eq!(
            before(json!({ "post.backup.pontoon/command": "x" })),
            Ok(None)
        );
        let mut annotations = json!({ "pre.hook.backup.velero.io/command": "/bin/flush now\n" });
        let hook = before(annotations.clone()).unwrap().unwrap();
        assert_eq!((&*hook.container, hook.timeout.as_secs()), ("first", 30));
        assert!(hook.command == ["/bin/flush now"] && hook.is_required);
        annotations["pre.backup.pontoon/command"] = json!(r#"["sh", "-c", "a; b"]"#);
        annotations["pre.backup.pontoon/container"] = json!("second");
        annotations["pre.backup.pontoon/timeout"] = json!("1m30s");
        annotations["pre.backup.pontoon/on-error"] = json!("Continue");
        let hook = before(annotations).unwrap().unwrap();
        assert_eq!((&*hook.container, hook.timeout.as_secs()), ("second", 90));
        assert!(hook.command == ["sh", "-c", "a; b"] && !hook.is_required);
    }

    #[test]
    fn a_wrong_annotation_is_named() {
        for (name, value) in [
            ("command", "[]"),
            ("command", "['sh']"),
            ("container", "third"),
            ("timeout", "300"),
            ("timeout", "-1s"),
            ("timeout", "2h"),
            ("on-error", "Ignore"),
        ] {
            let (mut annotations, key) = (json!({}), format!("pre.backup.pontoon/{name}"));
            annotations["pre.backup.pontoon/command"] = json!("x");
            annotations[&key] = json!(value);
            assert!(
                before(annotations).unwrap_err().to_string().contains(&key),
                "{value}"
            );
        }
    }
}
