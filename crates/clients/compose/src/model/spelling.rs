//! `my_app` and `my-app` are two projects in Docker, and have one name in a cluster.

use super::Model;
use crate::footprint::docker_name;
use crate::node::Result;
use crate::object::{Object, annotate};
use pontoon_types::internal::restart::SERVICE_VARIABLES;
use serde_json::Value;

/// The project's name in Docker: on PVCs, and on workloads if that is not its name in the cluster.
const SPELLING: &str = "compose.pontoon/project-name";

impl Model {
    pub(crate) fn record_spelling(&self, kind: &str, object: &mut Value) {
        if kind == "PersistentVolumeClaim"
            || (docker_name(self) != self.name
                && matches!(kind, "Deployment" | "DaemonSet" | "Job"))
        {
            annotate(object, SPELLING, docker_name(self));
        }
    }

    /// Checks a workload or PVC that has the project's label.
    ///
    /// # Errors
    /// When it belongs to a project that Docker would keep apart from this one.
    #[doc(hidden)]
    pub fn check_spelling(&self, object: &Value) -> Result<()> {
        let Object { metadata, spec, .. } = Object::of(object);
        // Earlier releases set neither annotation.
        let is_recent = spec.template.annotation(SERVICE_VARIABLES).is_some();
        let recorded = metadata.annotations.get(SPELLING);
        let own = docker_name(self);
        match recorded.or(is_recent.then_some(self.name.as_str())) {
            Some(other) if other != own => Err(self.root.at.says(format!(
                "the project {other} exists, and has the same name in the cluster as {own}. Choose another name, or mean that one with --project-name {other}"
            ))),
            _ => Ok(()),
        }
    }
}
