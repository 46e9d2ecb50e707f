//! Forms that released programs call.

use crate::{CertificateSummary, Presented};

impl Presented {
    /// Another name of [`Self::summary`], for programs that use it.
    #[deprecated = "use `summary`"]
    #[must_use]
    pub fn bearer(&self) -> Option<CertificateSummary> {
        self.summary()
    }
}
