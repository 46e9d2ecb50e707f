//! Docker tells a pull layer by layer. This sums its messages up.

use bollard::models::CreateImageInfo;
use pontoon_runtime::progress::Progress;
use std::collections::BTreeMap;

/// The layers that Docker downloads, by its names for them.
#[derive(Debug, Default)]
pub(super) struct Steps(BTreeMap<String, Download>);

#[derive(Debug, Default)]
struct Download {
    done_bytes: u64,
    /// Docker tells it only while the layer arrives.
    total_bytes: Option<u64>,
    is_complete: bool,
}

impl Steps {
    /// Takes a message, and gives the progress if the message concerns it.
    pub(super) fn take(&mut self, message: CreateImageInfo) -> Option<Progress> {
        let layer: String = message.id?;
        let detail = message.progress_detail.unwrap_or_default();
        let bytes = |number: Option<i64>| u64::try_from(number?).ok();
        match message.status?.as_str() {
            "Pulling fs layer" | "Waiting" => {
                self.0.entry(layer).or_default();
            }
            "Downloading" => {
                let download = self.0.entry(layer).or_default();
                download.done_bytes = bytes(detail.current).unwrap_or_default();
                download.total_bytes = bytes(detail.total).filter(|total| *total > 0);
            }
            "Download complete" | "Extracting" | "Pull complete" | "Already exists" => {
                let download = self.0.get_mut(&layer)?;
                download.done_bytes = *download.total_bytes.get_or_insert(download.done_bytes);
                download.is_complete = true;
            }
            _ => return None,
        }
        let downloads = || self.0.values();
        if downloads().all(|download| download.is_complete) {
            return Some(Progress::Unpacking);
        }
        Some(Progress::Downloading {
            done_bytes: downloads().fold(0, |sum, one| one.done_bytes.saturating_add(sum)),
            total_bytes: downloads().try_fold(0, |sum, one| one.total_bytes?.checked_add(sum)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_total_is_known_when_every_layer_has_begun() {
        let mut steps = Steps::default();
        for (id, status, current, expected) in [
            ("1", "Pulling from team/app", 0, ""),
            ("old", "Already exists", 0, ""),
            ("a", "Pulling fs layer", 0, "0.0 MB so far"),
            ("b", "Waiting", 0, "0.0 MB so far"),
            ("a", "Downloading", 1_000_000, "1.0 MB so far"),
            ("b", "Downloading", 1_000_000, "2.0 of 8.0 MB (25%)"),
            ("a", "Download complete", 0, "5.0 of 8.0 MB (62%)"),
            ("a", "Extracting", 5, "5.0 of 8.0 MB (62%)"),
            ("b", "Download complete", 0, "unpacking"),
        ] {
            let detail = json!({"current": current, "total": 4_000_000});
            let message = json!({"id": id, "status": status, "progressDetail": detail});
            let progress = steps.take(serde_json::from_value(message).expect("a message"));
            let text = progress.map(|progress| progress.to_string());
            assert_eq!(text.unwrap_or_default(), expected, "{id}: {status}");
        }
    }
}
