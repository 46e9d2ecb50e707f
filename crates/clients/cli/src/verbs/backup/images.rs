//! The loaded images in the listing of a backup.

use crate::{error::CliError, exit};
use indicatif::HumanBytes;
use pontoon_client::internal::messages::ImageBackup;
use serde_json::{Value, json};

/// What became of an image's copy. The wire has only a word for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CopyResult {
    Copied,
    Pending,
    Failed,
    /// A word of a newer server.
    Unknown,
}

impl CopyResult {
    fn of(image: &ImageBackup) -> Self {
        match image.result.as_str() {
            "copied" => Self::Copied,
            "pending" => Self::Pending,
            "failed" => Self::Failed,
            _ => Self::Unknown,
        }
    }
}

pub(super) fn line(it: &ImageBackup) -> String {
    let (name, size) = (&it.name, HumanBytes(it.bytes));
    match CopyResult::of(it) {
        CopyResult::Copied => format!("Image {name}: {size} in {}.", it.repository),
        CopyResult::Pending => format!("Image {name}: its copy had not finished."),
        CopyResult::Failed | CopyResult::Unknown => {
            format!("Image {name} has no copy: {}.", it.detail)
        }
    }
}

pub(super) fn as_json(it: &ImageBackup) -> Value {
    json!({
        "name": it.name, "repository": it.repository, "result": it.result, "detail": it.detail,
        "bytes": it.bytes,
    })
}

/// A backup whose pods could not start again is not a good one.
pub(super) fn exit_code(images: &[ImageBackup]) -> Result<u8, CliError> {
    match images
        .iter()
        .find(|it| CopyResult::of(it) == CopyResult::Failed)
    {
        None => Ok(exit::OK),
        Some(it) => Err(CliError::hinted(
            format!("the backup has no copy of image {}: {}", it.name, it.detail),
            "the cluster tries again; `pontoon backup list latest` shows all images",
        )),
    }
}
