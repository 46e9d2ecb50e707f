//! Earlier ways to start an agent.

use super::{Agent, Config, StartError};
use crate::host::options::Options;
use std::path::PathBuf;

impl Agent {
    /// As [`Agent::start_with`], with the default options.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start(config: Config) -> Result<Self, StartError> {
        Self::start_with_logs(config, None).await
    }

    /// As [`Agent::start`]. With an absolute `log_root` such as /var/log, the logs of containers
    /// are in `pods/` and `containers/` below it.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start_with_logs(
        config: Config,
        log_root: Option<PathBuf>,
    ) -> Result<Self, StartError> {
        let options = Options {
            log_root,
            ..Options::default()
        };
        Self::start_with(config, options).await
    }
}
