//! What pods, claims and volumes hold that no other may hold.

use crate::witness::Seen;
use pontoon_history::holding::Holdings;
use serde_json::Value;
use std::collections::BTreeMap;

/// Turns what watchers see into holdings.
#[derive(Debug, Default)]
pub(super) struct Holds {
    pub(super) holdings: Holdings,
    /// By uid: the revision at which an object was last seen, and what it held then.
    last: BTreeMap<String, (u64, Vec<String>)>,
}

fn word(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl Holds {
    pub(super) fn take(&mut self, seen: &Seen<'_>) {
        let value: Value = serde_json::from_slice(&seen.object.json).unwrap_or_default();
        let (name, uid, at) = (&seen.object.name, &seen.object.uid, seen.revision);
        let holder = format!("{name} ({uid})");
        if let Some((before, things)) = self.last.remove(uid)
            && seen.exact
            && before < at
        {
            for thing in things {
                self.holdings.note(&thing, &holder, before..=at - 1);
            }
        }
        // A deletion holds for one revision what only a user of the object may hold.
        let mut deletion = |thing: String| {
            if seen.gone && seen.exact {
                self.holdings
                    .note(&thing, &format!("the deletion of {holder}"), at..=at);
            }
        };
        let things = match word(&value["kind"]) {
            "Pod" => self.pod(&value, &holder, at),
            "PersistentVolumeClaim" => {
                deletion(format!("claim {name}"));
                self.claim(&value, &holder, at)
            }
            _ => {
                deletion(format!("data of {name}"));
                Vec::new()
            }
        };
        if !seen.gone {
            for thing in &things {
                self.holdings.note(thing, &holder, at..=at);
            }
            self.last.insert(uid.clone(), (at, things));
        }
    }

    fn claim(&mut self, claim: &Value, holder: &str, at: u64) -> Vec<String> {
        let Some(volume) = claim["spec"]["volumeName"].as_str() else {
            return Vec::new();
        };
        self.holdings
            .note(&format!("binding of {holder}"), volume, at..=u64::MAX);
        self.holdings
            .note(&format!("volume {volume}"), holder, at..=u64::MAX);
        vec![format!("data of {volume}")]
    }

    fn pod(&mut self, pod: &Value, holder: &str, at: u64) -> Vec<String> {
        let (metadata, phase) = (&pod["metadata"], word(&pod["status"]["phase"]));
        let (labels, node) = (&metadata["labels"], word(&pod["spec"]["nodeName"]));
        let thing = match word(&labels["app"]) {
            "db" | "daemon" if node.is_empty() => return Vec::new(),
            "db" => format!("claim data-{}", word(&metadata["name"])),
            "daemon" => format!("daemon of {node}"),
            // By the Job's name, so that a run of the CronJob that starts twice shows too.
            app => {
                let index = word(&labels["batch.kubernetes.io/job-completion-index"]);
                let thing = format!("{app} {} index {index}", word(&labels["job-name"]));
                if phase == "Succeeded" {
                    self.holdings.note(&thing, holder, at..=u64::MAX);
                }
                thing
            }
        };
        Vec::from_iter((phase != "Succeeded" && phase != "Failed").then_some(thing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_client::messages::Object;
    use serde_json::json;

    /// Each step is one revision: a uid, with `-` before it when the object goes, and the object.
    fn is_valid(steps: &[(&str, &Value)]) -> bool {
        let mut holds = Holds::default();
        for (revision, (uid, value)) in (1..).zip(steps) {
            let object = Object {
                name: word(&value["metadata"]["name"]).to_owned(),
                uid: uid.trim_start_matches('-').to_owned(),
                json: value.to_string().into(),
                ..Object::default()
            };
            holds.take(&Seen {
                revision,
                object: &object,
                gone: uid.starts_with('-'),
                exact: true,
            });
        }
        holds.holdings.check().is_valid()
    }

    fn pod(app: &str, phase: &str) -> Value {
        json!({
            "kind": "Pod", "metadata": {"name": "db-0", "labels": {"app": app}},
            "spec": {"nodeName": "n"}, "status": {"phase": phase}
        })
    }

    fn claim(volume: &str) -> Value {
        json!({"kind": "PersistentVolumeClaim", "metadata": {"name": "data-db-0"}, "spec": {"volumeName": volume}})
    }

    #[test]
    fn two_pods_where_there_must_be_one_are_found() {
        for app in ["db", "daemon", "job"] {
            let pod = pod(app, "Running");
            assert!(is_valid(&[("a", &pod), ("-a", &pod), ("b", &pod)]));
            assert!(!is_valid(&[("a", &pod), ("b", &pod), ("-a", &pod)]));
        }
    }

    #[test]
    fn work_that_is_done_again_is_found() {
        let [running, failed, done] =
            ["Running", "Failed", "Succeeded"].map(|phase| pod("job", phase));
        assert!(is_valid(&[
            ("a", &running),
            ("a", &failed),
            ("b", &running)
        ]));
        assert!(!is_valid(&[("a", &done), ("-a", &done), ("b", &running)]));
    }

    #[test]
    fn second_bindings_and_deletions_in_use_are_found() {
        let (pod, bound) = (pod("db", "Running"), claim("v"));
        let volume = json!({"kind": "PersistentVolume", "metadata": {"name": "v"}});
        assert!(is_valid(&[
            ("c", &bound),
            ("p", &pod),
            ("-p", &pod),
            ("-c", &bound),
            ("-v", &volume)
        ]));
        assert!(!is_valid(&[("p", &pod), ("-c", &bound), ("-p", &pod)]));
        assert!(!is_valid(&[("c", &bound), ("-v", &volume), ("-c", &bound)]));
        assert!(!is_valid(&[("c", &bound), ("c", &claim("other"))]));
        assert!(!is_valid(&[("c", &bound), ("-c", &bound), ("d", &bound)]));
    }
}
