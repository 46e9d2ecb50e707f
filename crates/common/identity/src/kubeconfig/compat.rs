//! Forms that released programs call.

use super::{Kubeconfig, KubeconfigError, Profile};
use std::path::Path;

impl Kubeconfig {
    /// Parses a kubeconfig's text. `path` is named in errors, and files that the text names are
    /// relative to its directory.
    ///
    /// # Errors
    /// See [`KubeconfigError`].
    #[deprecated(note = "use `Profile::parse`")]
    pub fn parse(path: &Path, text: &[u8], context: Option<&str>) -> Result<Self, KubeconfigError> {
        Profile::parse(path, text, context)?.into_base(path.to_owned())
    }
}
