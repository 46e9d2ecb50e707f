//! Durations as flags and settings have them.

use crate::error::OperationError;
use std::time::Duration;

/// Reads a duration such as `500ms`, `1m30s` or `2d`; a bare number is seconds.
pub fn parse_duration(text: &str) -> Result<Duration, OperationError> {
    pontoon_types::internal::duration::parse_or_seconds(text)
        // `--since 14:30:00` means a time of day.
        .filter(|_| !text.contains(':'))
        .ok_or_else(|| OperationError::NotADuration {
            text: text.to_owned(),
        })
}
