//! The loop that keeps local volumes as they should be, and tells the cluster of them.

use super::{Provisioner, recovery};
use crate::limits::{VOLUME_KEEP_PERIOD, VOLUME_NOTE_WAIT, VOLUME_SPACE_PRECISION};
use crate::local::fault::{self, Faults};
use crate::local::look::{Listed, Seen};
use crate::ports::{EventTarget, Topic, Workloads};
use pontoon_csi::local::{Adoption, Note, TOPIC};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

struct Keeper {
    provisioner: Arc<Provisioner>,
    topic: watch::Receiver<Topic>,
    synced: watch::Receiver<bool>,
    /// What is wrong, by the last look at each volume.
    faults: Faults,
    session: Option<Session>,
    repairs: recovery::Repairs,
}

/// What holds only while one session stands.
#[derive(Default)]
struct Session {
    listed: Arc<Listed>,
    makes_images: bool,
    /// The space and the faults that the server has.
    told: Option<(Option<u64>, Faults)>,
    /// The drafts that the last look has found without a volume.
    drafts: Vec<String>,
    /// The unlisted volumes that the log has told of.
    warned: BTreeSet<String>,
}

impl Provisioner {
    pub(crate) fn start(self: &Arc<Self>, pods: Arc<dyn Workloads>, tasks: &mut JoinSet<()>) {
        // One reservation waits at a time, and one look.
        let (helper, mut wants) = mpsc::channel(2);
        if self.volumes.room.helper.set(helper).is_ok() {
            let provisioner = Arc::clone(self);
            tasks.spawn(async move {
                while let Some(want) = wants.recv().await {
                    provisioner.free_space(want.bytes).await;
                }
            });
        }
        let keeper = Keeper {
            provisioner: Arc::clone(self),
            topic: self.servers.follow(TOPIC),
            synced: self.servers.synced(),
            faults: Faults::new(),
            session: None,
            repairs: recovery::Repairs::new(Arc::clone(self), pods),
        };
        tasks.spawn(keeper.run());
    }

    /// Sends a note about volumes, and gives up on a server that does not answer.
    pub(super) async fn tell<T: DeserializeOwned>(&self, note: &Note) -> io::Result<T> {
        let answer = tokio::time::timeout(VOLUME_NOTE_WAIT, self.servers.tell(TOPIC, note)).await?;
        answer.map_err(|status| io::Error::other(status.message().to_owned()))
    }
}

/// An entry that cannot be read still says that the cluster knows the volume.
pub(super) fn listed(topic: &Topic) -> Listed {
    let entries = topic.entries.iter();
    entries
        .map(|(name, json)| (name.clone(), serde_json::from_str(json).unwrap_or_default()))
        .collect()
}

impl Keeper {
    async fn run(mut self) {
        loop {
            if let Err(error) = self.round().await {
                tracing::warn!(%error, "the local volumes cannot be looked at");
            }
            tokio::select! {
                () = tokio::time::sleep(VOLUME_KEEP_PERIOD) => {}
                Ok(()) = self.topic.changed() => {}
                Ok(()) = self.synced.changed() => self.session = None,
                () = self.repairs.ended() => {}
            }
        }
    }

    async fn round(&mut self) -> io::Result<()> {
        let provisioner = &*self.provisioner;
        let (was_synced, topic) = (
            *self.synced.borrow(),
            self.topic.borrow_and_update().clone(),
        );
        // The topic is that of the session if no session has begun or ended around its reading.
        let is_steady = !self.synced.has_changed().unwrap_or(true);
        let listed = Arc::new(listed(&topic));
        if !(was_synced && is_steady && topic.revision.is_some()) {
            self.session = None;
        } else if self.session.is_none() {
            self.session = Some(Session {
                makes_images: provisioner.volumes.run(|it| Ok(it.makes_images())).await?,
                ..Session::default()
            });
        }
        if let Some(session) = &mut self.session {
            session.follow(provisioner, &listed).await;
        }
        let shared = Arc::clone(&listed);
        let mut seen = provisioner.volumes.run(move |it| it.look(&shared)).await?;
        self.faults.append(&mut seen.faults);
        self.faults
            .retain(|name, faults| !faults.is_empty() && listed.contains_key(name));
        self.repairs.begin(&listed, &seen);
        if let Some(session) = &mut self.session {
            session.report(provisioner, &seen, &self.faults).await;
            session.tidy(provisioner, seen).await;
        }
        Ok(())
    }
}

impl Session {
    /// A volume that leaves the list within a session was deleted, and is not forgotten.
    async fn follow(&mut self, provisioner: &Provisioner, listed: &Arc<Listed>) {
        let before = std::mem::replace(&mut self.listed, Arc::clone(listed));
        // The copy of an abandoned move leaves it unconfirmed, and nobody has chosen to keep that.
        let made = before.iter().filter(|(_, entry)| entry.is_made);
        for (name, _) in made.filter(|(name, _)| !listed.contains_key(*name)) {
            let copy = name.clone();
            if let Err(error) = provisioner.volumes.run(move |it| it.dismiss(&copy)).await {
                tracing::warn!(volume = name, %error, "a deleted volume will appear again");
            }
        }
        // The volume of a fault may have another claim now.
        self.told
            .take_if(|(_, faults)| !faults.is_empty() && before != *listed);
    }

    async fn report(&mut self, provisioner: &Provisioner, seen: &Seen, faults: &Faults) {
        let taken = seen.held.saturating_add(provisioner.unused_image_bytes());
        let space = taken.saturating_add_signed(seen.free) >> 20 << 20;
        let space = self.makes_images.then_some(space);
        let margin = (seen.free.unsigned_abs() / VOLUME_SPACE_PRECISION).max(1 << 20);
        if let Some((told_space, told_faults)) = &self.told
            && told_space.unwrap_or(0).abs_diff(space.unwrap_or(0)) <= margin
            && fault::are_alike(told_faults, faults)
        {
            return;
        }
        let note = Note::Report {
            space,
            faults: fault::messages(faults),
        };
        match provisioner.tell(&note).await {
            Ok(()) => self.told = Some((space, faults.clone())),
            Err(error) => tracing::debug!(%error, "the state of the volumes is told later"),
        }
    }

    /// Tells of forgotten volumes, and removes the drafts that two looks have found without one.
    async fn tidy(&mut self, provisioner: &Provisioner, seen: Seen) {
        let before = std::mem::replace(&mut self.drafts, seen.drafts);
        for name in before.into_iter().filter(|it| self.drafts.contains(it)) {
            if let Err(error) = provisioner
                .volumes
                .run(move |it| it.remove_draft(&name))
                .await
            {
                tracing::debug!(%error, "a draft of a volume stays");
            }
        }
        for name in seen.unlisted {
            if let Err(error) = offer(provisioner, name.clone()).await
                && self.warned.insert(name.clone())
            {
                let message = format!(
                    "the node has volume {name}, which the cluster does not know and has not taken back: {error}"
                );
                tracing::warn!(message);
                provisioner
                    .servers
                    .warn(EventTarget::Node, "VolumeFound", message);
            }
        }
    }
}

async fn offer(provisioner: &Provisioner, name: String) -> io::Result<()> {
    let found = provisioner.volumes.run(move |it| Ok(it.forgotten(&name)));
    if let Some(found) = found.await?
        && provisioner.tell::<Adoption>(&found.note).await? == Adoption::Rename
    {
        provisioner.volumes.run(|it| it.rename(found)).await?;
    }
    Ok(())
}
