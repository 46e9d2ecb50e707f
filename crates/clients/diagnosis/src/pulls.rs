//! What the statuses of pods say of the pulls of their images.

use crate::fields;
use serde_json::Value;

/// The message of a container that waits for a pull: `Pulling image "NAME": HOW FAR`.
pub(crate) fn progress(status: &Value) -> Option<&str> {
    let message = fields::text(status, "/state/waiting/message");
    message.starts_with("Pulling image ").then_some(message)
}

/// Why the image of a container was not pulled, with the name of the image.
pub(crate) fn failure(status: &Value) -> Option<String> {
    let reason = fields::text(status, "/state/waiting/reason");
    let message = fields::text(status, "/state/waiting/message");
    match reason {
        "ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull" => {}
        _ => return None,
    }
    if message.contains("image \"") {
        return Some(format!("{reason}: {message}"));
    }
    let image = fields::text(status, "/image");
    Some(format!("{reason} of {image:?}: {message}"))
}

/// The progress or the failure of the first pull that a pod waits for. The progress comes before
/// the name of the image, because a spinner loses what is wider than the terminal.
pub(crate) fn of_pod(pod: &Value) -> Option<String> {
    let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
    let mut statuses = lists.into_iter().flat_map(|list| fields::list(pod, list));
    let reordered = |status: &Value| {
        let (image, how_far) = progress(status)?.split_once(": ")?;
        Some(format!(
            "{how_far}, {}",
            image.replacen("Pulling", "pulling", 1)
        ))
    };
    statuses.find_map(|status| reordered(status).or_else(|| failure(status)))
}
