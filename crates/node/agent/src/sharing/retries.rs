//! The back-off of failed copies of loaded images.

use crate::limits::{IMAGE_REPAIR_PERIOD, IMAGE_RETRY_MAX};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The last failure of each image, and the pause after it. Old failures are forgotten.
#[derive(Default)]
pub(super) struct Retries(BTreeMap<String, (Instant, Duration)>);

impl Retries {
    /// Runs `copy` unless the image has to wait. `copy` tells whether it succeeded.
    pub(super) async fn attempt(&mut self, image: String, copy: impl Future<Output = bool>) {
        self.0.retain(|_, it| it.0.elapsed() < IMAGE_RETRY_MAX * 4);
        let pause = match self.0.get(&image) {
            Some(&(failed, pause)) if failed.elapsed() < pause => return,
            Some(&(_, pause)) => (pause * 2).min(IMAGE_RETRY_MAX),
            None => IMAGE_REPAIR_PERIOD,
        };
        if copy.await {
            self.0.remove(&image);
        } else {
            self.0.insert(image, (Instant::now(), pause));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_pause_after_a_failed_copy_doubles_up_to_its_limit() {
        let (mut retries, mut rounds) = (Retries::default(), Vec::new());
        for round in 0..200 {
            let copy = async {
                rounds.push(round);
                false
            };
            retries.attempt("a@1".to_owned(), copy).await;
            tokio::time::advance(IMAGE_REPAIR_PERIOD).await;
        }
        assert_eq!(rounds, [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    }
}
