//! Whether another machine has this node: it joined under the name, or it runs with the same key.

use super::{CLONED, Member};
use crate::limits::WELCOME_TIMEOUT;
use futures::FutureExt as _;
use pontoon_files::{Durability, PRIVATE};
use pontoon_identity::Refusal;
use pontoon_wire::internal::node::v1::CloneCheck;
use pontoon_wire::internal::node::v1::nodes_client::NodesClient;
use std::time::Duration;
use tokio::time::timeout;

impl Member {
    /// Waits until a server says that another machine has this node's name.
    pub async fn replaced(&self) -> Refusal {
        let mut is_clone = self.is_clone.subscribe();
        let refused = async { is_clone.wait_for(|it| *it).await.is_ok() };
        tokio::select! {
            biased;
            refusal = self.transport.replaced() => refusal,
            true = refused => self.clone_refusal(),
        }
    }

    /// Asks a server whether that is so, for at most `patience`. Without an answer it is not, unless
    /// this machine was refused as a clone before.
    pub async fn ask_if_replaced(&self, patience: Duration) -> Option<Refusal> {
        let asking = Box::pin(async {
            if !self.has_valid_certificate() {
                self.try_renewal(0).await;
            }
            // A replaced machine gets its answer in the handshake.
            self.ask_if_clone().await;
        });
        tokio::select! {
            biased;
            refusal = self.transport.replaced() => Some(refusal),
            _ = timeout(patience, asking) => self.replaced().now_or_never(),
        }
    }

    pub(super) async fn ask_if_clone(&self) {
        let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
        let was_refused = *self.is_clone.borrow();
        let check = CloneCheck {
            boot_id: boot_id.unwrap_or_default().trim().to_owned(),
            was_refused,
        };
        let mut client = NodesClient::new(self.transport.separate());
        let answer = timeout(WELCOME_TIMEOUT, client.check_clone(check)).await;
        if !was_refused && matches!(answer, Ok(Ok(it)) if it.get_ref().is_clone) {
            let path = self.directory.join(CLONED);
            if let Err(error) = pontoon_files::replace(&path, b"", PRIVATE, Durability::Synced) {
                tracing::error!(%error, "the refusal of this clone cannot be saved");
            }
            self.is_clone.send_replace(true);
        }
    }

    fn clone_refusal(&self) -> Refusal {
        let detail = format!(
            "another machine runs as node {} with the same key, so one is a clone, and this one runs no pods. If this is the \
             clone, join with an empty data directory, a new token and another --node-name. If this is the original, switch \
             the other machine off and remove {}",
            self.enrolment().node(),
            self.directory.join(CLONED).display()
        );
        Refusal {
            label: "replaced",
            detail,
        }
    }
}
