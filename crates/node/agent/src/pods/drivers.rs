//! The pods as housekeeping sees them.

use super::Pods;
use crate::driver::Driver;
use crate::pod::Message;
use crate::view::Stage;
use pontoon_lifecycle::Input;
use std::sync::Arc;

impl Pods {
    pub(crate) fn drivers(&self, stage: Stage) -> Vec<Arc<Driver>> {
        let state = self.state.lock();
        let found = state
            .driven
            .values()
            .filter(|it| *it.view.stage.borrow() == stage);
        found.map(|it| Arc::clone(&it.driver)).collect()
    }

    /// Has a pod start again in a new sandbox.
    pub(crate) async fn replace_sandbox(&self, driver: &Driver) {
        let sandbox = driver.sandbox.lock().clone();
        if let (Some(id), Some(sender)) = (sandbox, self.sender(&driver.view.pod.uid)) {
            let _ = sender.send(Message::SandboxLost(id)).await;
        }
    }

    /// Gives a pod's machine an input, unless the pod is gone.
    pub(crate) async fn tell(&self, uid: &str, input: Input) {
        if let Some(sender) = self.sender(uid) {
            let _ = sender.send(Message::Input(Box::new(input))).await;
        }
    }
}
