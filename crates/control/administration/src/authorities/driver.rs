//! Moves a replacement on while this server leads. All that counts is in the record, so the next
//! leader goes on. It only begins the pause of a stage again.

use super::{Rotation, STAGES, failed, nodes, present, put};
use crate::limits::{
    AUTHORITIES_ANSWER, AUTHORITIES_IDLE_PERIOD, AUTHORITIES_NAMED, AUTHORITIES_PERIOD,
    AUTHORITIES_SETTLE, AUTHORITIES_STALLED,
};
use crate::{Registrar, RegistrarError, commit, issue_time};
use futures::future::{join, join_all};
use pontoon_identity::authority::generations::Stage;
use pontoon_identity::authority::{ADMINISTRATOR, Handed};
use pontoon_identity::{Authorities, Target, TokenKeys};
use pontoon_leader::internal::{Fenced, Next, Runner, StepError, Task, async_trait};
use pontoon_objects::VerbError;
use pontoon_objects::access::trust_bundle::TrustBundle;
use pontoon_state::records::{self, Record as _, Token};
use pontoon_state::{Replica as _, Transaction, View};
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::peer_authorities_client::PeerAuthoritiesClient;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

struct Driver<'a> {
    registrar: &'a Registrar,
    store: Fenced,
    /// The generation and the stage that everybody has reached, and since when.
    reached: Option<(String, Stage, Instant)>,
    stall: Stall,
}

/// Since when a stage waits for members or nodes. A client cannot tell that from a planned pause.
#[derive(Default)]
struct Stall(Option<Instant>);

impl Stall {
    /// Adds what to do, once somebody has been late for long.
    fn advise(&mut self, late: &mut [String], now: Instant) {
        match late.last_mut() {
            None => self.0 = None,
            Some(last) if now - *self.0.get_or_insert(now) >= AUTHORITIES_STALLED => {
                last.push_str(". Start or remove a member that does not answer. Upgrade an old agent, or run `pontoon cluster rotate authorities --leave-behind` in another terminal");
            }
            Some(_) => {}
        }
    }
}

/// Follows the record, and drives it on the leader. Ends with the server.
pub async fn keep(registrar: &Registrar, stopping: &CancellationToken) {
    let drive = Runner::new(registrar.replica.clone()).run("authorities", |store| Driver {
        registrar,
        store,
        reached: None,
        stall: Stall::default(),
    });
    stopping
        .run_until_cancelled(join(follow(registrar), drive))
        .await;
}

async fn follow(registrar: &Registrar) {
    loop {
        let Some(rotation) = Rotation::under_way(&registrar.replica.view()) else {
            sleep(AUTHORITIES_IDLE_PERIOD).await;
            continue;
        };
        // The leader asks too, and names a server that fails.
        let _ = registrar.follow(&rotation);
        sleep(AUTHORITIES_PERIOD).await;
    }
}

#[async_trait]
impl Task for Driver<'_> {
    async fn step(&mut self) -> Result<Next, StepError> {
        if Rotation::under_way(&self.store.view()).is_none() {
            return Ok(Next::within(AUTHORITIES_IDLE_PERIOD));
        }
        if let Err(error) = self.drive().await {
            self.report(&error).await;
            return Err(error.into());
        }
        Ok(Next::within(AUTHORITIES_PERIOD))
    }
}

impl Driver<'_> {
    async fn drive(&mut self) -> Result<(), RegistrarError> {
        let registrar = self.registrar;
        let view = self.store.read().await.map_err(VerbError::from)?;
        let Some(mut rotation) = Rotation::under_way(&view) else {
            return Ok(());
        };
        let held = registrar.held()?;
        let new = match held.find(&rotation.generation) {
            Some(new) => new,
            None if rotation.stage == Stage::Handing => {
                return self.generate(&view, rotation).await;
            }
            None => {
                return Err(RegistrarError::Refused(
                    "the leader lacks the new keys: run `pontoon cluster transfer`, and remove that server".into(),
                ));
            }
        };
        let waiting = self.awaited(&view, &rotation, new).await;
        let transaction = if waiting.is_empty() {
            rotation.waiting.clear();
            self.advance(&view, rotation, new).await?
        } else if waiting == rotation.waiting {
            return Ok(());
        } else {
            Rotation {
                waiting,
                ..rotation
            }
            .written(&view)
        };
        commit(&self.store, transaction).await.map(drop)
    }

    /// Shows whoever waits why nothing happens.
    async fn report(&self, error: &RegistrarError) {
        let (view, waiting) = (self.store.view(), vec![format!("the leader ({error})")]);
        if let Some(mut rotation) = Rotation::under_way(&view).filter(|it| it.waiting != waiting) {
            rotation.waiting = waiting;
            // The log has the error.
            let _ = commit(&self.store, rotation.written(&view)).await;
        }
    }

    /// Makes the new generation. One that an earlier leader made has signed nothing yet.
    async fn generate(&self, view: &View, mut rotation: Rotation) -> Result<(), RegistrarError> {
        let new = Authorities::generate(&self.registrar.world).map_err(failed)?;
        rotation.generation = new.id();
        match commit(&self.store, rotation.written(view)).await? {
            Some(()) => self.registrar.follow_newest(Some(new)).await,
            None => Ok(()),
        }
    }

    /// What the stage still waits for.
    async fn awaited(
        &mut self,
        view: &View,
        rotation: &Rotation,
        new: &Authorities,
    ) -> Vec<String> {
        let this = &*self;
        let asked = present(view).map(|(id, member)| async move {
            let asked = this.ask(id, &member.peer_address, rotation, new);
            let answer = timeout(AUTHORITIES_ANSWER, asked).await;
            let why = answer.unwrap_or_else(|_| Err("no answer".into())).err()?;
            Some(format!("member {id} ({why})"))
        });
        let mut waiting: Vec<String> = join_all(asked).await.into_iter().flatten().collect();
        let stage = rotation.stage;
        if matches!(stage, Stage::Announcing | Stage::Retiring) && !rotation.leaves_behind {
            let late = nodes::awaited(view, rotation).take(AUTHORITIES_NAMED);
            waiting.extend(late.map(|node| format!("node {node}")));
        }
        self.stall.advise(&mut waiting, Instant::now());
        if !waiting.is_empty() {
            return waiting;
        }
        let known = self.reached.take();
        let known =
            known.filter(|(id, reached, _)| (id, *reached) == (&rotation.generation, stage));
        let since = known.map_or_else(Instant::now, |(_, _, since)| since);
        self.reached = Some((rotation.generation.clone(), stage, since));
        let (pause, what) = match stage {
            Stage::PeersRetiring | Stage::Retiring => {
                (AUTHORITIES_SETTLE, "old connections to end")
            }
            Stage::Announcing => (
                Duration::from_secs(rotation.grace_seconds).max(AUTHORITIES_SETTLE),
                "programs to read their files again",
            ),
            _ => return waiting,
        };
        Vec::from_iter((since.elapsed() < pause).then(|| format!("{what} ({} s)", pause.as_secs())))
    }

    /// Has a member follow. The keys go to the address in its record, and never to whoever asks:
    /// the holder of the old keys can show the certificate of any member.
    async fn ask(
        &self,
        member: u64,
        address: &str,
        rotation: &Rotation,
        new: &Authorities,
    ) -> Result<(), String> {
        let registrar = self.registrar;
        if member == registrar.membership.me() {
            return registrar
                .follow(rotation)
                .map_err(|error| error.to_string());
        }
        let mut request = wire::FollowAuthoritiesRequest::default();
        if rotation.stage == Stage::Handing {
            let sent = |Handed { certificate, key }| Some(wire::Authority { certificate, key });
            let (cluster, peers) = new.hand_over();
            (request.cluster, request.peers) = (sent(cluster), sent(peers));
        }
        let followed = async {
            let channel = registrar.local()?.dial(member, address).await?;
            PeerAuthoritiesClient::new(channel).follow(request).await
        };
        followed
            .await
            .map(drop)
            .map_err(|status| status.message().to_owned())
    }

    /// The writes that end a stage.
    async fn advance(
        &self,
        view: &View,
        mut rotation: Rotation,
        new: &Authorities,
    ) -> Result<Transaction, RegistrarError> {
        let registrar = self.registrar;
        let mut later = STAGES
            .into_iter()
            .filter(|(stage, _)| *stage > rotation.stage);
        let Some((next, activity)) = later.next() else {
            return Ok(self.finish(view, rotation));
        };
        tracing::info!(activity, "the replacement of the CAs continues");
        rotation.stage = next;
        let certificate = new.cluster.certificate_pem();
        match next {
            Stage::Announcing => {
                // Keys in the log and in the keyring are made only now: the old ones read neither.
                registrar.keys.rotate(None).await?;
                let issued = issue_time(
                    view,
                    &Target::User(ADMINISTRATOR.into()),
                    registrar.world.now(),
                );
                let signed = new
                    .cluster
                    .administrator_of_request(&rotation.request, issued);
                rotation.administrator = signed.map_err(failed)?;
                let held = registrar.held()?;
                announce(
                    rotation.written(view),
                    view,
                    held.current().cluster.certificate_pem(),
                    certificate,
                )
            }
            Stage::Retiring => Ok(retire(rotation.written(view), view, certificate)),
            _ => Ok(rotation.written(view)),
        }
    }

    /// Ends the replacement, and with it all join tokens.
    fn finish(&self, view: &View, mut rotation: Rotation) -> Transaction {
        rotation.finished = self.registrar.world.now().to_string();
        tracing::warn!("the certificate authorities are replaced");
        let tokens = view.list(Token::RESOURCE, None);
        tokens.fold(rotation.written(view), |all, token| {
            all.delete(token.key.clone())
        })
    }
}

fn token_keys(view: &View) -> Vec<String> {
    let found = records::TokenKeys::find(view, records::TokenKeys::NAME);
    found.map(|(record, _)| record.keys).unwrap_or_default()
}

fn key_id(key: &str) -> Option<String> {
    Some(TokenKeys::read([key]).ok()?.signing_id()?.to_owned())
}

fn with_trust(
    all: Transaction,
    view: &View,
    bundle: &TrustBundle,
    keys: Vec<String>,
) -> Transaction {
    let all = put(all, view, TrustBundle::NAME, bundle);
    put(
        all,
        view,
        records::TokenKeys::NAME,
        &records::TokenKeys { keys },
    )
}

/// Tells clients of both authorities, and adds a key that signs tokens from then on.
fn announce(
    all: Transaction,
    view: &View,
    old: &str,
    new: &str,
) -> Result<Transaction, RegistrarError> {
    let (mut bundle, mut keys) = (TrustBundle::default(), token_keys(view));
    old.clone_into(&mut bundle.certificates);
    bundle.succeed(format!("{old}{new}"));
    bundle.old_token_keys = keys.iter().filter_map(|key| key_id(key)).collect();
    keys.push(TokenKeys::generate().map_err(failed)?);
    Ok(with_trust(all, view, &bundle, keys))
}

/// Takes the old authority from clients, and removes the old keys for tokens.
fn retire(all: Transaction, view: &View, new: &str) -> Transaction {
    let (mut bundle, mut keys) = (TrustBundle::of(view).unwrap_or_default(), token_keys(view));
    bundle.succeed(new.to_owned());
    keys.retain(|key| key_id(key).is_some_and(|id| !bundle.old_token_keys.contains(&id)));
    with_trust(all, view, &bundle, keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hint_comes_after_30_seconds_of_waiting_for_somebody_and_a_pause_does_not_count() {
        let (mut stall, start) = (Stall::default(), Instant::now());
        for (second, nodes, has_hint) in [
            (0, 2, false),
            (29, 1, false),
            (30, 1, true),
            (31, 0, false),
            (150, 1, false),
        ] {
            let mut late = vec!["node a".to_owned(); nodes];
            stall.advise(&mut late, start + Duration::from_secs(second));
            assert_eq!(
                late.concat().contains("--leave-behind"),
                has_hint,
                "{second}"
            );
        }
    }
}
