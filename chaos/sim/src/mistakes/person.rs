//! What people do, each as its command does it.

use super::Scene;
use super::facts::{Facts, claims_of, is_deleted, namespace_of, node_of};
use super::objects::{self, DATABASES, FILLER, NODES};
use crate::callers::{caller, document, kind};
use crate::chance::Chance;
use crate::storage::{Call, Keep, Server, Site, target_record, text};
use anyhow::{bail, ensure};
use pontoon_apiserver::request::{DeleteOptions, PatchBody, Target, WriteOptions};
use pontoon_apiserver::verbs::Verbs;
use pontoon_wire::internal::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Between two looks of a command that waits.
const POLL: Duration = Duration::from_millis(250);

/// A drain gives up after this time, and a drained node is opened again within it.
const DRAIN: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy)]
pub enum Kind {
    Backup,
    Restore,
    Return,
    Drain,
    Grow,
    Undo,
    Apply,
    Fill,
    DeleteClaim,
    DeleteNamespace,
    DeleteVolume,
    LoseNode,
}

#[derive(Debug, Clone)]
pub enum Deed {
    SetUp,
    Backup,
    Restore(Box<wire::RestoreRequest>),
    Return(String, String),
    Drain(&'static str, Duration),
    Uncordon(String),
    /// A PVC, and its size in MiB.
    Grow(String, u64),
    Undo(&'static str),
    /// A database, and its millicores.
    Apply(&'static str, u64),
    /// So many pods without volumes.
    Fill(u64),
    /// Perhaps with its pod.
    DeleteClaim(String, bool),
    DeleteNamespace(&'static str),
    DeleteVolume(String),
    /// Its power goes, perhaps for good.
    LoseNode(&'static str, Option<Duration>),
    DeleteNode(String),
}

/// Somebody who talks to one member.
pub struct Person {
    pub server: Server,
    pub verbs: Arc<Verbs>,
    pub(super) scene: Scene,
}

impl Kind {
    pub const ALL: [Self; 15] = [
        Self::Backup,
        Self::Restore,
        Self::Restore,
        Self::Return,
        Self::Drain,
        Self::Drain,
        Self::Grow,
        Self::Undo,
        Self::Undo,
        Self::Apply,
        Self::Fill,
        Self::DeleteClaim,
        Self::DeleteNamespace,
        Self::DeleteVolume,
        Self::LoseNode,
    ];

    pub const fn is_essential(self) -> bool {
        matches!(self, Self::Restore | Self::Drain)
    }

    pub fn deed(self, facts: &Facts, site: &Site, chance: &Chance) -> Option<Deed> {
        let (namespace, node) = (chance.pick(&DATABASES)?.0, *chance.pick(&NODES)?);
        let claim = format!("{namespace}/data-db-0");
        let released = Vec::from_iter(
            facts
                .volumes
                .iter()
                .filter(|it| it.1["status"]["phase"] == "Released"),
        );
        Some(match self {
            Self::Backup => Deed::Backup,
            Self::Restore => {
                let mut asked = wire::RestoreRequest::default();
                match site.off.first().filter(|_| chance.percent(50)) {
                    Some(lost) => asked.lost_node.clone_from(lost),
                    None => asked.namespace = namespace.into(),
                }
                if facts.has("namespaces", "", &asked.namespace) {
                    (asked.claim, asked.discard_current_data) =
                        ("data-db-0".into(), chance.percent(5));
                }
                Deed::Restore(Box::new(asked))
            }
            Self::Return => {
                let (name, volume) = chance.pick(&released)?;
                Deed::Return(
                    text(&volume["spec"]["claimRef"]["namespace"]).into(),
                    (*name).clone(),
                )
            }
            Self::Drain => {
                let busy = facts
                    .bound(&claim)
                    .and_then(|it| facts.volumes.get(it))
                    .map(node_of);
                let node = NODES
                    .into_iter()
                    .find(|it| Some(*it) == busy)
                    .unwrap_or(node);
                Deed::Drain(node, chance.millis(0, DRAIN.as_secs() * 1_000))
            }
            Self::Grow => Deed::Grow(claim, 2 + chance.below(2)),
            Self::Undo => Deed::Undo(namespace),
            Self::Apply => Deed::Apply(namespace, 300 + 100 * chance.below(4)),
            Self::Fill => Deed::Fill(chance.below(8)),
            Self::DeleteClaim => Deed::DeleteClaim(claim, chance.percent(40)),
            Self::DeleteNamespace => chance
                .percent(50)
                .then_some(Deed::DeleteNamespace(namespace))?,
            Self::DeleteVolume => Deed::DeleteVolume(chance.pick(&released)?.0.clone()),
            Self::LoseNode => match site.off.first() {
                Some(lost) => Deed::DeleteNode(lost.clone()),
                None if chance.percent(20) => Deed::DeleteNode(node.into()),
                None => {
                    Deed::LoseNode(node, chance.percent(50).then(|| chance.millis(500, 10_000)))
                }
            },
        })
    }
}

/// The databases, and a backup of them.
pub fn first_deeds(facts: &Facts) -> Vec<Deed> {
    let missing = DATABASES
        .iter()
        .filter(|it| !facts.has("statefulsets.apps", it.0, "db"));
    let deeds = Vec::from_iter(missing.map(|it| Deed::Apply(it.0, 400)));
    let are_bound = deeds.is_empty()
        && facts
            .claims
            .keys()
            .filter(|it| facts.bound(it).is_some())
            .count()
            > DATABASES.len();
    deeds
        .into_iter()
        .chain(are_bound.then_some(Deed::Backup))
        .collect()
}

/// What operations that wait ask for: open nodes, room, and a word about lost nodes.
pub fn remedies(facts: &Facts, site: &Site) -> Vec<Deed> {
    let mut deeds = Vec::from_iter(facts.nodes.keys().filter_map(
        |it| match site.off.contains(it) {
            true => Some(Deed::DeleteNode(it.clone())),
            false => facts.is_cordoned(it).then(|| Deed::Uncordon(it.clone())),
        },
    ));
    deeds.extend(
        facts
            .pods
            .iter()
            .any(|(path, it)| namespace_of(path) == FILLER && !is_deleted(it))
            .then_some(Deed::Fill(0)),
    );
    deeds
}

impl Deed {
    /// Two of one name do not run at once.
    pub fn name(&self) -> String {
        match self {
            Self::Drain(node, _) => format!("drain {node}"),
            Self::Restore(it) => format!("restore {}/{}{}", it.namespace, it.claim, it.lost_node),
            other => format!("{other:?}"),
        }
    }
}

fn object(name: &str, path: &str) -> Target {
    let (namespace, own) = path.split_once('/').unwrap_or(("", path));
    Target::new(kind("v1", name), namespace, own)
}

impl Person {
    pub async fn act(self, deed: Deed) -> anyhow::Result<()> {
        let (kind, began) = (format!("{deed:?}"), self.scene.judge.lock().now);
        let name = deed.name();
        let promised = Box::pin(self.carry_out(deed)).await?;
        self.scene
            .site
            .lock()
            .count(kind.split('(').next().unwrap_or_default());
        for namespace in promised {
            self.scene.judge.lock().promise(&namespace, &name, began);
        }
        Ok(())
    }

    /// Gives the namespaces whose pods must be able to run afterwards.
    async fn carry_out(&self, deed: Deed) -> anyhow::Result<Vec<String>> {
        match deed {
            Deed::SetUp => {
                let write = target_record(Default::default(), Keep { last: 3, daily: 0 });
                self.server
                    .clone()
                    .answer(Call::Write(String::new(), write))
                    .await?;
            }
            Deed::Backup => {
                self.server.clone().answer(Call::Backup).await?;
                sleep(POLL * 4).await;
            }
            Deed::Restore(asked) => return Box::pin(self.restore(*asked)).await,
            Deed::Return(namespace, volume) => {
                self.scene.judge.lock().allow_rewind(&namespace);
                let (volumes, dry_run) = (vec![volume], false);
                let asked = wire::ReturnVolumesRequest { volumes, dry_run };
                let answer = self.verbs.return_volumes(&caller(), &asked).await?;
                return Ok(Vec::from_iter(
                    answer.warnings.is_empty().then_some(namespace),
                ));
            }
            Deed::Drain(node, rest) => Box::pin(self.drain(node, rest)).await?,
            Deed::Uncordon(node) => self.cordon(&node, false).await?,
            Deed::Grow(claim, size) => {
                let patch =
                    json!({"spec": {"resources": {"requests": {"storage": format!("{size}Mi")}}}});
                self.patch(&object("PersistentVolumeClaim", &claim), patch)
                    .await?;
            }
            Deed::Undo(namespace) => Box::pin(self.undo(namespace)).await?,
            Deed::Apply(namespace, millicores) => {
                self.scene.judge.lock().disturb(namespace);
                self.apply(namespace, objects::database(namespace, millicores))
                    .await?;
                self.scene.judge.lock().disturb(namespace);
            }
            Deed::Fill(replicas) => self.apply(FILLER, objects::filler(replicas)).await?,
            Deed::DeleteClaim(claim, with_pod) => {
                self.rewind(namespace_of(&claim));
                self.delete(&object("PersistentVolumeClaim", &claim))
                    .await?;
                if with_pod {
                    self.delete(&object("Pod", &format!("{}/db-0", namespace_of(&claim))))
                        .await?;
                }
            }
            Deed::DeleteNamespace(namespace) => {
                self.rewind(namespace);
                self.delete(&object("Namespace", namespace)).await?;
            }
            Deed::DeleteVolume(name) => {
                self.scene.judge.lock().discard(&name);
                self.delete(&object("PersistentVolume", &name)).await?;
            }
            Deed::LoseNode(node, outage) => {
                self.scene.judge.lock().disturb(node);
                self.scene.site.lock().off.insert(node.into());
                if let Some(outage) = outage {
                    sleep(outage).await;
                    self.scene.judge.lock().disturb(node);
                    self.scene.site.lock().off.remove(node);
                }
            }
            Deed::DeleteNode(node) => {
                self.scene.site.lock().off.insert(node.clone());
                self.scene.judge.lock().discard(&node);
                self.delete(&object("Node", &node)).await?;
            }
        }
        Ok(Vec::new())
    }

    fn facts(&self) -> Arc<Facts> {
        self.scene.judge.lock().facts.clone()
    }

    fn rewind(&self, namespace: &str) {
        let mut judge = self.scene.judge.lock();
        judge.allow_rewind(namespace);
        judge.disturb(namespace);
    }

    async fn apply(&self, namespace: &str, objects: Vec<Value>) -> anyhow::Result<()> {
        let documents = objects.into_iter().map(document).collect();
        Box::pin(
            self.verbs
                .apply(&caller(), documents, namespace, &WriteOptions::default()),
        )
        .await?;
        Ok(())
    }

    async fn patch(&self, target: &Target, patch: Value) -> anyhow::Result<()> {
        let options = WriteOptions::default();
        Box::pin(self.verbs.patch(
            &caller(),
            target,
            PatchBody::Merge(patch),
            Vec::new(),
            &options,
        ))
        .await?;
        Ok(())
    }

    async fn delete(&self, target: &Target) -> anyhow::Result<()> {
        Box::pin(
            self.verbs
                .delete(&caller(), target, &DeleteOptions::default()),
        )
        .await?;
        Ok(())
    }

    async fn cordon(&self, node: &str, closes: bool) -> anyhow::Result<()> {
        self.scene.judge.lock().disturb(node);
        let patched = self
            .patch(
                &object("Node", node),
                json!({"spec": {"unschedulable": closes}}),
            )
            .await;
        self.scene.judge.lock().disturb(node);
        patched
    }

    async fn restore(&self, asked: wire::RestoreRequest) -> anyhow::Result<Vec<String>> {
        for (namespace, _) in DATABASES
            .iter()
            .filter(|it| asked.namespace.is_empty() || it.0 == asked.namespace)
        {
            self.scene.judge.lock().allow_rewind(namespace);
        }
        if asked.discard_current_data {
            self.scene.judge.lock().discard(&asked.namespace);
        }
        let items = self.server.restore(asked).await?.items;
        let filled = items.iter().filter(|it| it.bytes.is_some());
        let claims = Vec::from_iter(filled.map(|it| (it.namespace.clone(), it.name.clone())));
        loop {
            let mut restores = self.server.restores().await?;
            restores.retain(|it| claims.contains(&(it.namespace.clone(), it.claim.clone())));
            if let Some(failed) = restores
                .iter()
                .find(|it| !it.error.is_empty() || !it.misfit.is_empty())
            {
                bail!("{}{}", failed.error, failed.misfit);
            } else if restores.is_empty() {
                ensure!(items.iter().all(|it| !it.lacks_data), "a PVC has no data");
                return Ok(claims.into_iter().map(|it| it.0).collect());
            }
            sleep(POLL).await;
        }
    }

    async fn undo(&self, namespace: &str) -> anyhow::Result<()> {
        let mut asked = wire::UndoRequest {
            namespace: namespace.into(),
            wait: true,
            ..Default::default()
        };
        for _ in 0..4 {
            self.rewind(namespace);
            let (answer, _) = self.verbs.undo(&caller(), &asked).await?;
            self.scene.judge.lock().disturb(namespace);
            ensure!(
                answer.steps.iter().all(|it| it.conflict.is_empty()),
                "it has a conflict"
            );
            if answer.revision > 0 && answer.steps.iter().any(|it| !it.volume.is_empty()) {
                self.scene.site.lock().count("Undo of a switch");
            }
            if !answer.more && answer.awaited.is_empty() {
                return Ok(());
            }
            asked.revision = answer.change.map_or(0, |it| it.revision);
        }
        bail!("it waits for too long")
    }

    async fn drain(&self, node: &'static str, rest: Duration) -> anyhow::Result<()> {
        let mut asked = wire::DrainRequest {
            node: node.into(),
            move_volumes: true,
            ..Default::default()
        };
        let before = self.facts();
        let checked = self.verbs.drain(&caller(), &asked).await?;
        ensure!(checked.failures.is_empty(), "{:?}", checked.failures);
        let held = held_volumes(node, &before, &self.facts());
        self.cordon(node, true).await?;
        let result = self.follow_drain(&mut asked, &held).await;
        sleep(rest).await;
        self.cordon(node, false).await?;
        result
    }

    async fn follow_drain(
        &self,
        asked: &mut wire::DrainRequest,
        held: &[String],
    ) -> anyhow::Result<()> {
        let (end, began) = (Instant::now() + DRAIN, self.scene.judge.lock().now);
        let mut known = self.verbs.drain(&caller(), asked).await?;
        known.moves.clear();
        loop {
            ensure!(known.failures.is_empty(), "{:?}", known.failures);
            ensure!(Instant::now() < end, "timed out: {:?}", known.waiting);
            asked.previous = Some(known.clone());
            let before = self.facts();
            known = self.verbs.drain(&caller(), asked).await.unwrap_or(known);
            if known.is_done {
                let (site, judge) = (&mut self.scene.site.lock(), &mut self.scene.judge.lock());
                judge.drained(site, &asked.node, &before, held);
                for moved in &known.moves {
                    site.count("Move");
                    judge.promise(&moved.namespace, "a drain", began);
                }
                return Ok(());
            }
            sleep(POLL).await;
        }
    }
}

/// The volumes of deleted PVCs that a pod of the node had from one look to the other.
fn held_volumes(node: &str, before: &Facts, after: &Facts) -> Vec<String> {
    let pods = before.pods.iter().filter(|(path, it)| {
        it["spec"]["nodeName"] == node && !is_deleted(it) && after.pods.get(*path) == Some(it)
    });
    let claims = pods.flat_map(|(_, it)| claims_of(it));
    let deleted = claims.filter(|it| {
        before
            .claims
            .get(it)
            .is_some_and(|claim| is_deleted(claim) && after.claims.get(it) == Some(claim))
    });
    deleted
        .filter_map(|it| before.bound(&it).map(str::to_owned))
        .collect()
}
