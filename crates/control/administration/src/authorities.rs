//! Replacing the certificate authorities while the cluster runs (ADR 31).
//!
//! A record says which generation comes and at which stage it is. Every server follows it, and the
//! leader moves it on ([`driver`]).
//!
//! Invariants:
//! - no private key of an authority is in the store;
//! - while a replacement is under way, no call hands out a key, a join token or a user's
//!   certificate, because whoever has the old keys is an administrator until its end.

mod driver;
mod nodes;

use super::{ATTEMPTS, Registrar, RegistrarError, administrators_only, busy};
use crate::limits::{AUTHORITIES_GRACE_MAX, AUTHORITIES_REQUEST_BYTES, AUTHORITIES_SILENT_MS};
use crate::put;
use pontoon_identity::Authorities;
use pontoon_identity::Identity;
use pontoon_identity::authority::generations::{Generations, Held, Stage};
use pontoon_identity::authority::requested::Requested;
use pontoon_objects::VerbError;
use pontoon_objects::access::trust_bundle::TrustBundle;
use pontoon_state::records::{self, Member, Record, Wish};
use pontoon_state::{Transaction, View, level};
use pontoon_types::internal::suggest;
use pontoon_wire::internal::pontoon::v1 as wire;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tonic::Status;
use tonic::transport::Channel;

pub use driver::keep;
pub use nodes::{announcement, take_note};

/// The stages in their order, each with what it does.
const STAGES: [(Stage, &str); 7] = [
    (Stage::Handing, "the servers get the new keys"),
    (
        Stage::PeersSwitching,
        "the servers show each other new certificates",
    ),
    (
        Stage::PeersRedialling,
        "the servers connect to each other again",
    ),
    (
        Stage::PeersRetiring,
        "the old keys lose the servers' own port",
    ),
    (
        Stage::Announcing,
        "nodes and pods get new certificates and tokens",
    ),
    (Stage::Switching, "the API shows a new certificate"),
    (Stage::Retiring, "the old keys lose the API"),
];

/// The authorities on this server's disk, and what uses them.
#[tonic::async_trait]
pub trait LocalAuthorities: Send + Sync + 'static {
    /// The keys.
    fn generations(&self) -> &Generations;

    /// Makes the server show the certificates that its generations call for. `entered` is a stage
    /// that it has just reached.
    ///
    /// # Errors
    /// Why it does not, for people.
    fn show(&self, entered: Option<Stage>) -> Result<(), String>;

    /// A new connection to a member's peer port at exactly this address.
    async fn dial(&self, member: u64, address: &str) -> Result<Channel, Status>;
}

/// The record of the last replacement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rotation {
    stage: Stage,
    /// The id of the new generation. Empty until the leader has made it.
    generation: String,
    /// RFC 3339.
    began: String,
    /// RFC 3339. Empty while it is under way.
    finished: String,
    grace_seconds: u64,
    leaves_behind: bool,
    /// The certificate request of whoever began, and the answer to it.
    request: String,
    administrator: String,
    /// What the stage waits for, for people.
    waiting: Vec<String>,
}

impl Record for Rotation {
    const RESOURCE: &'static str = "authorities.pontoon";
    const KIND: &'static str = "AuthorityRotation";
}

impl Rotation {
    const NAME: &'static str = "rotation";

    fn of(view: &View) -> Option<Self> {
        Some(Self::find(view, Self::NAME)?.0)
    }

    fn under_way(view: &View) -> Option<Self> {
        Self::of(view).filter(|rotation| rotation.finished.is_empty())
    }

    /// Writes it, unless the record has changed since `view`.
    fn written(&self, view: &View) -> Transaction {
        put(Transaction::default(), view, Self::NAME, self)
    }
}

/// Refuses what would hand a lasting credential to the holder of the old keys.
pub fn not_while_replacing(view: &View, what: &str) -> Result<(), RegistrarError> {
    Rotation::under_way(view).map_or(Ok(()), |_| {
        Err(RegistrarError::Refused(format!(
            "{what} while the certificate authorities are replaced: `pontoon cluster rotate authorities` waits for the end"
        )))
    })
}

impl Registrar {
    /// The generations of this server.
    pub fn held(&self) -> Result<Held, RegistrarError> {
        match self.local.get() {
            Some(local) => Ok(local.generations().held()),
            None => Ok(self.first_authorities()?.clone().into()),
        }
    }

    /// Waits until this server forgets the authorities that are its current ones at the first poll.
    pub async fn authorities_retired(&self) {
        let Some(local) = self.local.get() else {
            return std::future::pending().await;
        };
        let mut changes = local.generations().changes();
        let before = changes.borrow().current().clone();
        // The sender lives as long as `self`.
        let _ = changes
            .wait_for(|held| !Arc::ptr_eq(held.current(), &before))
            .await;
    }

    fn local(&self) -> Result<&Arc<dyn LocalAuthorities>, RegistrarError> {
        let none = || RegistrarError::Refused("this server has no CAs on a disk".into());
        self.local.get().ok_or_else(none)
    }

    /// Begins a replacement, or only tells one that is under way to leave nodes behind.
    pub async fn replace_authorities(
        &self,
        asked: &wire::ReplaceAuthoritiesRequest,
        by: &Identity,
    ) -> Result<(), RegistrarError> {
        // The caller gets an administrator's certificate.
        administrators_only(by)?;
        self.local()?;
        for _ in 0..ATTEMPTS {
            let view = self.view().await?;
            let (last, under_way) = (Rotation::of(&view), Rotation::under_way(&view));
            let rotation = match under_way {
                Some(rotation) if asked.leave_behind => Rotation {
                    leaves_behind: true,
                    ..rotation
                },
                Some(_) => return Ok(()),
                None if asked.request.is_empty() => return Ok(()),
                None if last.is_some_and(|last| last.request == asked.request) => return Ok(()),
                None => self.first_stage(&view, asked).await?,
            };
            if self.commit(rotation.written(&view)).await?.is_some() {
                tracing::warn!(
                    by = by.user,
                    "the certificate authorities are being replaced"
                );
                return Ok(());
            }
        }
        Err(busy())
    }

    async fn first_stage(
        &self,
        view: &View,
        asked: &wire::ReplaceAuthoritiesRequest,
    ) -> Result<Rotation, RegistrarError> {
        let invalid = |why: String| Err(RegistrarError::Invalid(why));
        if asked.request.len() > AUTHORITIES_REQUEST_BYTES {
            return invalid(format!(
                "request: at most {AUTHORITIES_REQUEST_BYTES} bytes"
            ));
        }
        if let Err(why) = Requested::from_pem(asked.request.as_bytes()) {
            return invalid(format!("request: {why}"));
        }
        let longest = AUTHORITIES_GRACE_MAX.as_secs();
        if asked.grace_seconds > longest {
            return invalid(format!("grace: at most {} h", longest / 3_600));
        }
        if level::of(view) < level::TENANTS {
            return Err(RegistrarError::Refused(
                "a server of this cluster cannot replace CAs: upgrade all servers first".into(),
            ));
        }
        let known = self.membership.progress().await?;
        let mut silent = known
            .iter()
            .filter(|it| it.heard_ms.is_none_or(|ms| ms > AUTHORITIES_SILENT_MS));
        if let Some(member) = silent.next() {
            return Err(RegistrarError::Refused(format!(
                "member {0} does not answer, and every server must take part: start it, or run `{command}`",
                member.id,
                command = suggest!("pontoon cluster remove {}", member.id)
            )));
        }
        Ok(Rotation {
            stage: Stage::Handing,
            generation: String::new(),
            began: self.world.now().to_string(),
            finished: String::new(),
            grace_seconds: asked.grace_seconds,
            leaves_behind: asked.leave_behind,
            request: asked.request.clone(),
            administrator: String::new(),
            waiting: Vec::new(),
        })
    }

    /// How far the last replacement has come, and whom the next one would concern.
    pub async fn authorities_status(&self) -> Result<wire::AuthoritiesStatus, RegistrarError> {
        let view = self.view().await?;
        let server = |(id, member): (u64, Member)| match member.peer_address.as_str() {
            "" => format!("member {id}"),
            address => format!("member {id} at {address}"),
        };
        let mut status = wire::AuthoritiesStatus {
            steps: (1..).zip(STAGES).last().map_or(0, |(last, _)| last),
            certificates: TrustBundle::of(&view).unwrap_or_default().certificates,
            servers: present(&view).map(server).collect(),
            ..wire::AuthoritiesStatus::default()
        };
        let rotation = Rotation::of(&view);
        if rotation.as_ref().is_none_or(|it| !it.finished.is_empty()) {
            nodes::survey(&view, rotation.as_ref(), &mut status);
        }
        let Some(rotation) = rotation else {
            return Ok(status);
        };
        let step = (1..)
            .zip(STAGES)
            .find(|(_, (stage, _))| *stage == rotation.stage);
        let (step, activity) = step.map_or((0, ""), |(step, (_, activity))| (step, activity));
        Ok(wire::AuthoritiesStatus {
            step,
            activity: activity.to_owned(),
            waiting: rotation.waiting,
            began: rotation.began,
            finished: rotation.finished,
            request: rotation.request,
            administrator: rotation.administrator,
            ..status
        })
    }

    /// Brings this server to the stage of the newest record. It takes `offered` if the record names it.
    pub async fn follow_newest(&self, offered: Option<Authorities>) -> Result<(), RegistrarError> {
        // Held over the read: keys that an older record named must not replace those of a newer one.
        let _turn = self.accepting.lock().await;
        let view = self.view().await?;
        let rotation = Rotation::of(&view);
        let rotation =
            rotation.ok_or_else(|| RegistrarError::NotFound("no replacement has begun".into()))?;
        if let Some(offered) = offered.filter(|offered| offered.id() == rotation.generation) {
            self.local()?
                .generations()
                .accept(offered)
                .map_err(failed)?;
        }
        self.follow(&rotation)
    }

    fn follow(&self, rotation: &Rotation) -> Result<(), RegistrarError> {
        let (local, stage) = (self.local()?, rotation.stage);
        let is_new = local
            .generations()
            .advance(&rotation.generation, stage)
            .map_err(failed)?;
        if is_new {
            tracing::info!(?stage, "this server follows the replacement of the CAs");
        }
        local
            .show(is_new.then_some(stage))
            .map_err(RegistrarError::Refused)
    }
}

pub(crate) fn present(view: &View) -> impl Iterator<Item = (u64, Member)> + use<> {
    let members = records::members(view).into_iter();
    members.filter(|(_, member)| member.wish != Wish::Removed)
}

fn failed(error: impl std::error::Error) -> RegistrarError {
    let cause = error.source().map(|cause| format!(": {cause}"));
    VerbError::Internal(format!("{error}{}", cause.unwrap_or_default())).into()
}
