//! People who back up, restore, drain, grow, undo, apply and delete at the same time, on nodes with
//! tight disks and little CPU. All that servers do is the product's. Nodes and people are simulated.

mod facts;
mod judge;
mod node;
mod objects;
mod person;

use crate::chance::Chance;
use crate::chronicle::Chronicle;
use crate::member::Member;
use crate::storage::{SharedSite, Site};
use crate::trace::Trace;
use facts::Facts;
use judge::Judge;
use parking_lot::Mutex;
use person::{Deed, Person};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How long operations may take after the last fault. A lost node must be silent for 30 seconds, and
/// a restore that has failed pauses for longer.
pub const PATIENCE: Duration = Duration::from_secs(200);

/// How often the nodes act.
const TICK: Duration = Duration::from_millis(50);

/// After this time a node repeats a call. The first one may still take effect.
const TIMEOUT: Duration = Duration::from_millis(800);

/// What people, nodes and the judge share. A person's work ends with the member that it runs on.
#[derive(Debug, Clone)]
struct Scene {
    site: SharedSite,
    judge: Arc<Mutex<Judge>>,
}

/// The people and the nodes of a run.
#[derive(Debug)]
pub struct Mistakes {
    scene: Scene,
    nodes: Vec<node::Node>,
    chance: Chance,
    trace: Trace,
    /// The calls and deeds that are under way: until when each is awaited, and a token that lives as long.
    open: BTreeMap<String, (Duration, Weak<()>)>,
    /// Each run has only some kinds of deed.
    kinds: Vec<person::Kind>,
    next_tick: Duration,
    next_deed: Duration,
    is_healed: bool,
}

impl Mistakes {
    /// Nothing of it is in the cluster yet.
    pub fn new(seed: u64, trace: &Trace) -> Self {
        let chance = Chance::new(seed, "mistakes");
        let site = Site::for_mistakes(Chance::new(seed, "site"), trace);
        let mut kinds = Vec::from(person::Kind::ALL);
        kinds.retain(|it| it.is_essential() || chance.percent(65));
        let mebibytes = 3 + chance.below(5);
        Self {
            scene: Scene {
                site: Arc::new(Mutex::new(site)),
                judge: Arc::default(),
            },
            nodes: objects::NODES
                .map(|name| node::Node::new(name, mebibytes << 20))
                .into(),
            chance,
            trace: trace.clone(),
            open: BTreeMap::new(),
            kinds,
            next_tick: Duration::ZERO,
            next_deed: Duration::ZERO,
            is_healed: false,
        }
    }

    /// The target and the disks.
    pub fn site(&self) -> SharedSite {
        self.scene.site.clone()
    }

    /// Lets nodes and people act, and gives what is wrong.
    pub fn turn(
        &mut self,
        now: Duration,
        chronicle: &Chronicle,
        members: &BTreeMap<u64, Member>,
    ) -> Vec<String> {
        let facts = {
            let mut judge = self.scene.judge.lock();
            judge.now = now;
            let newest = chronicle.seen.iter().max_by_key(|it| it.view.revision());
            if let Some(seen) = newest.filter(|it| it.view.revision() > judge.facts.view.revision())
            {
                judge.facts = Arc::new(Facts::of(seen.view.clone()));
            }
            judge.facts.clone()
        };
        if now < self.next_tick {
            return Vec::new();
        }
        self.next_tick = now + TICK;
        self.open
            .retain(|_, (until, token)| now < *until && token.strong_count() > 0);
        let mut calls = Vec::new();
        for node in &mut self.nodes {
            let (site, judge) = (&mut self.scene.site.lock(), &mut self.scene.judge.lock());
            calls.extend(node.tick(site, judge, self.is_healed));
        }
        for call in calls {
            self.send(now + TIMEOUT, format!("{call:?}"), members, move |it| {
                Box::pin(call.make(it.server))
            });
        }
        for deed in self.deeds(now, &facts) {
            self.send(Duration::MAX, deed.name(), members, move |it| {
                Box::pin(it.act(deed))
            });
        }
        self.scene.judge.lock().look(&self.scene.site.lock())
    }

    /// People stop making mistakes, and do what waiting operations ask of them.
    pub fn heal(&mut self) {
        self.is_healed = true;
        self.scene.site.lock().heal();
    }

    /// The operations that have not ended.
    pub fn unfinished(&self) -> Vec<String> {
        let judge = self.scene.judge.lock();
        let deeds = self
            .open
            .iter()
            .filter(|it| it.1.0 == Duration::MAX)
            .map(|it| it.0.clone());
        judge.unfinished().into_iter().chain(deeds).collect()
    }

    fn deeds(&mut self, now: Duration, facts: &Facts) -> Vec<Deed> {
        if self.is_healed {
            return person::remedies(facts, &self.scene.site.lock());
        } else if !facts.has_target() {
            return vec![Deed::SetUp];
        } else if !self.scene.judge.lock().has_begun {
            return person::first_deeds(facts);
        } else if now < self.next_deed {
            return Vec::new();
        }
        self.next_deed = now + self.chance.millis(0, 900);
        let kind = self.chance.pick(&self.kinds);
        Vec::from_iter(kind.and_then(|it| it.deed(facts, &self.scene.site.lock(), &self.chance)))
    }

    /// Starts work on some member, unless work of this name is under way.
    fn send(
        &mut self,
        until: Duration,
        name: String,
        members: &BTreeMap<u64, Member>,
        work: impl FnOnce(Person) -> futures::future::BoxFuture<'static, anyhow::Result<()>>,
    ) {
        if self.open.contains_key(&name) {
            return;
        }
        let alive = members
            .values()
            .filter_map(|it| Some((it, it.storage()?, it.verbs()?)));
        let Some((member, server, verbs)) = self.chance.pick(&Vec::from_iter(alive)).cloned()
        else {
            return;
        };
        let (token, trace, scene) = (Arc::new(()), self.trace.clone(), self.scene.clone());
        self.open
            .insert(name.clone(), (until, Arc::downgrade(&token)));
        trace.event(&format!("{name} begins"));
        let work = work(Person {
            server,
            verbs,
            scene,
        });
        member.spawn(async move {
            let result = work.await.map_err(|it| it.to_string());
            trace.event(&format!("{name}: {result:?}"));
            drop(token);
        });
    }
}
