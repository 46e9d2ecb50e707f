//! What each event says of a pod, twice: as its deployment's and as its ReplicaSet's.

use super::Kubernetes;
use pontoon_client::messages::Object;
use pontoon_history::availability::Sight;
use serde_json::Value;

impl Kubernetes {
    pub(super) fn note(&self, revision: u64, object: &Object, gone: bool) {
        let pod: Value = serde_json::from_slice(&object.json).unwrap_or_default();
        let labels = &pod["metadata"]["labels"];
        let word = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (deployment, hash) = (word(&labels["app"]), word(&labels["pod-template-hash"]));
        let leaving = !pod["metadata"]["deletionTimestamp"].is_null();
        let conditions = pod["status"]["conditions"].as_array();
        let ready = conditions
            .into_iter()
            .flatten()
            .any(|one| one["type"] == "Ready" && one["status"] == "True");
        let phase = &pod["status"]["phase"];
        let ended = phase == "Succeeded" || phase == "Failed";
        let at = self.now();
        let mut seen = self.seen();
        for owner in [deployment.clone(), format!("{deployment}-{hash}")] {
            seen.sights.push(Sight {
                revision,
                at,
                owner,
                pod: object.name.clone(),
                uid: object.uid.clone(),
                node: word(&pod["spec"]["nodeName"]),
                serves: ready && !leaving,
                leaving,
                ended,
                gone,
            });
        }
    }
}
