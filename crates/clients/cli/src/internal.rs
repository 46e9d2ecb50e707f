//! What the programs and the console need, and no release promises.

pub use crate::command::help::with_groups;
pub use crate::embed::confined::{Failure, Input, perform, plan, server_url};
pub use crate::embed::findings::{diagnose, diagnose_again, survey, surveys};
pub use crate::embed::preview::{Preview, Revision, preview, revisions};
pub use crate::output::describe::container::probe as describe_probe;
pub use crate::output::lines::{Line, Style, diff};
pub use crate::output::replicas::replica_facts;
pub use crate::process::{Process as Invocation, augment, parse, run};
pub use crate::verbs::cluster::FOUNDING_PERMIT;
pub use crate::verbs::history::wording::{field_lines, first_field, history_action};
pub use crate::verbs::plan::pods::unschedulable;
pub use crate::verbs::plan::value::{Plan, Purpose, Step};
pub use crate::verbs::rollout::standing::Standing;
pub use pontoon_operations::internal::findings::rest_after;
pub use pontoon_types::internal::check_pasted;
pub use pontoon_types::internal::container_options::KEEP_WRITABLE_LAYER;
