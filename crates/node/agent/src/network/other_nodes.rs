//! Whether the other nodes have a change of services in their rules. A server knows, and the session
//! asks it.

use tokio::sync::watch;

/// What is asked and known of the other nodes.
#[derive(Debug, Default)]
pub(crate) struct OtherNodes {
    /// The newest revision that somebody waits for.
    asked: watch::Sender<u64>,
    known: watch::Sender<Known>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Known {
    /// Whether there is a session with a server that can be asked.
    answers: bool,
    /// Up to which revision all nodes have the changes.
    revision: u64,
}

impl OtherNodes {
    /// A session began. Servers of earlier versions do not answer.
    pub(crate) fn begin(&self, answers: bool) {
        self.known.send_modify(|known| known.answers = answers);
    }

    /// The session ended.
    pub(crate) fn end(&self) {
        self.known.send_modify(|known| known.answers = false);
    }

    /// The newest revision that somebody waits for, as it changes. It counts as changed at first, for
    /// those who wait since an earlier session.
    pub(crate) fn asked(&self) -> watch::Receiver<u64> {
        let mut asked = self.asked.subscribe();
        asked.mark_changed();
        asked
    }

    /// A server says that all nodes have the changes up to `revision`.
    pub(crate) fn settled(&self, revision: u64) {
        self.known
            .send_modify(|known| known.revision = known.revision.max(revision));
    }

    /// Waits until all nodes have the changes up to `revision`. Returns at once when no server can
    /// tell: then none has told the other nodes either.
    pub(crate) async fn have(&self, revision: u64) {
        let mut known = self.known.subscribe();
        self.asked.send_if_modified(|asked| {
            let newer = revision > *asked;
            *asked = revision.max(*asked);
            newer
        });
        // The sender lives as long as this.
        let _ = known
            .wait_for(|known| !known.answers || known.revision >= revision)
            .await;
    }
}
