//! What the command, the console and alerts ask of a cluster, and the files that they are given.
//!
//! Invariants:
//! - it parses no flags, prints nothing and knows no exit codes;
//! - results and errors are values, and the caller words the advice;
//! - a wait uses a watch, and does not poll.

mod backups;
mod diagnosis;
mod duration;
mod error;
mod files;
mod findings;
mod limits;
mod pods;
mod resources;
mod servers;
mod session;
mod status;
mod subject;
mod watching;

#[doc(hidden)]
pub mod internal {
    pub use crate::backups::status as backup_status;
    pub use crate::diagnosis::changes::changed_fields;
    pub use crate::duration::parse_duration;
    pub use crate::error::OperationError;
    pub use crate::resources::{Catalog, Resource};
    pub use crate::session::{
        Found, Session, SessionSettings, controller_reference, found, metadata,
    };
    pub use crate::status::Status;
    pub use crate::subject::Subject;

    pub mod diagnosis {
        pub use crate::diagnosis::{
            Faults, diagnose, follow, present_finding, resolve, sampled_survey, survey,
        };
    }

    pub mod files {
        pub use crate::files::{bytes, entries, read_text, text, up_to};
    }

    pub mod findings {
        pub use crate::findings::{diagnose, diagnose_again, rest_after, survey, surveys};
    }

    pub mod limits {
        pub use crate::limits::{CHECK_TIMEOUT, MANIFEST_BYTES, READS};
    }

    pub mod pods {
        pub use crate::pods::{behind, container_names, default_container, one, selector};
    }

    pub mod probe {
        pub use crate::servers::probe::{ask, date};
    }

    pub mod servers {
        pub use crate::servers::{Fault, faults, faults_of, member_of, name_of, visible_faults};
    }

    pub mod watching {
        pub use crate::watching::{deadline, until, until_async, until_gone, until_polled};
    }
}
