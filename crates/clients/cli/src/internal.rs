//! What the programs and the console need, and no release promises.

pub use crate::command::process::{Invocation, augment, parse, run};
pub use crate::embed::confined::{Failure, perform, plan};
pub use crate::embed::findings::{diagnose, diagnose_again, rest_after, survey, surveys};
pub use crate::output::lines::{Line, Style, diff};
pub use crate::verbs::plan::value::{Plan, Purpose, Step};
pub use pontoon_types::internal::check_pasted;
