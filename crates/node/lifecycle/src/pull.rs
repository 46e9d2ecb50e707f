//! What a pod shows while its images are pulled: kubelet's events, and the progress as the message
//! of the waiting container. The driver decides how often it tells the progress.

use crate::action::{Action, EventType};
use crate::bring_up::go_duration;
use crate::input::Input;
use crate::machine::{Machine, cut};
use crate::slot::Run;
use jiff::Timestamp;
use std::time::Duration;

/// What happens between [`Action::EnsureImage`] and its answer, if a registry is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PullStep {
    /// The pull begins.
    Began,
    /// The registry has not begun to send the image.
    Waiting,
    /// The image arrives. The text says how far it is.
    Arriving(String),
    /// The image is on the node.
    Done {
        /// How long the pull took.
        took: Duration,
        /// The size of the image, if the runtime has told it.
        size_bytes: Option<u64>,
    },
}

/// What is known of a container's latest [`Action::EnsureImage`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Fetch {
    /// The container's image at that time.
    pub(crate) image: String,
    /// Whether a pull of that image has had its event `Pulled`.
    pub(crate) is_pulled: bool,
    /// What the status says during a pull.
    pub(crate) progress: Option<String>,
    /// Why it failed.
    pub(crate) failure: String,
}

impl Machine {
    /// Takes a step of a pull, and returns what is to be done. `image` is the container's own
    /// image, or that of a volume which it mounts.
    pub fn handle_pull(
        &mut self,
        now: Timestamp,
        container: &str,
        image: &str,
        step: PullStep,
    ) -> Vec<Action> {
        self.note_pull(container, image, step);
        self.handle(now, Input::Tick)
    }

    fn note_pull(&mut self, name: &str, image: &str, step: PullStep) {
        let Some(slot) = self.slot(name).filter(|slot| slot.run == Run::Fetching) else {
            return;
        };
        let pulling = format!("Pulling image \"{image}\"");
        match step {
            PullStep::Began => self.event(EventType::Normal, "Pulling", pulling, Some(name)),
            // The last failure says more than a registry that hangs again.
            PullStep::Waiting if slot.waiting.is_some() || slot.ended.is_some() => {}
            PullStep::Waiting => {
                slot.fetch.progress = Some(cut(format!("{pulling}: asking the registry")));
            }
            PullStep::Arriving(text) => {
                slot.fetch.progress = Some(cut(format!("{pulling}: {text}")));
            }
            PullStep::Done { took, size_bytes } => {
                slot.fetch.progress = None;
                if slot.fetch.image == image {
                    slot.fetch.is_pulled = true;
                    slot.forget_pull_error();
                }
                // No pull waits for another one, so both of kubelet's times are the same.
                let took = go_duration(took);
                let size = size_bytes.map(|bytes| format!(" Image size: {bytes} bytes."));
                let message = format!(
                    "Successfully pulled image \"{image}\" in {took} ({took} including waiting).{}",
                    size.unwrap_or_default()
                );
                self.event(EventType::Normal, "Pulled", message, Some(name));
            }
        }
    }
}
