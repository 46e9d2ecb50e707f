//! Forms that released programs call.

use crate::Error;

impl Error {
    /// Whether a text is, or contains, that of an [`Error::Damaged`]. Agents up to 0.2.0 report
    /// only the text.
    #[must_use]
    pub fn tells_of_damage(text: &str) -> bool {
        text.contains(" is damaged: ")
    }
}
