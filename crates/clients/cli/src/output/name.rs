//! `-o name`: what other commands take as an argument.

use pontoon_diagnosis::fields;
use pontoon_operations::internal::Resource;
use serde_json::Value;

/// `deployment.apps/web`, as a line.
pub(crate) fn line(resource: &Resource, object: &Value) -> String {
    format!("{}/{}\n", resource.qualified_kind(), fields::name(object))
}
