//! What the other crates of Pontoon need. It promises nothing.

pub use crate::backups::Backups;
pub use crate::compose_versions::compose_obstacle;
pub use crate::history::History;
pub use crate::images::inspect_image;
pub use crate::log_range::search_log_range;
pub use crate::maintenance::Maintenance;
pub use crate::moves::{drain, return_volumes};
pub use crate::past::usage_history;
pub use crate::signals::signals;
pub use crate::status::{StoreUsage, has_connected, status, store_usage};
pub use pontoon_wire::internal::compat::transcode;
pub use pontoon_wire::internal::pontoon::v1 as messages;
pub use pontoon_wire::internal::{POD_SAMPLE, WITHOUT_VALUES};
