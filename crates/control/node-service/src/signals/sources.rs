//! Which nodes measure, and keep a past.

use pontoon_state::{DecodeError, Object, Summary, View};
use serde::Deserialize;

/// Whether a node has a past. Hollow nodes and those of other programs have none.
struct Remembers(bool);

impl Summary for Remembers {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        #[derive(Deserialize)]
        struct Stored {
            status: Option<Status>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Status {
            node_info: Option<k8s_openapi::api::core::v1::NodeSystemInfo>,
        }
        let stored: Stored = object.content()?;
        let info = stored.status.and_then(|it| it.node_info);
        Ok(Self(info.is_some_and(|it| {
            it.kubelet_version.contains("pontoon")
                && !it.container_runtime_version.starts_with("hollow:")
        })))
    }
}

pub(crate) fn remembers(view: &View, node: &std::sync::Arc<Object>) -> bool {
    view.summary::<Remembers>(node).is_ok_and(|it| it.0)
}
