//! One run: a phase with faults, then all is healed, then the cluster must live.

use crate::callers::{Callers, Story, Told};
use crate::chance::Chance;
use crate::chronicle::Chronicle;
use crate::history::{Answer, Ask, History};
use crate::invariants::{self, Invariant, Sight};
use crate::machine;
use crate::member::{Member, Setting, addresses};
use crate::mistakes::{self, Mistakes};
use crate::nemesis::{Nemesis, leads};
use crate::net::Net;
use crate::operators::{self, Operators};
use crate::places;
use crate::plan::Plan;
use crate::storage::Storage;
use crate::trace::Trace;
use crate::workload::Workload;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a healed cluster may take to acknowledge a write at each member, and to agree.
const LIVENESS: Duration = Duration::from_secs(40);

/// Copies of a large entry that a narrow link may have to carry beside that: a forwarded one, one for each of four
/// followers, and snapshots with two versions.
const LARGE_COPIES: u32 = 10;

/// How often a healed cluster is given a large entry: a change of leader may lose one.
const LARGE_TRIES: u32 = 3;

/// How long a healed cluster is left alone before its history is judged, at most: proposals that were on their way are
/// answered within it.
const SETTLING: Duration = Duration::from_secs(12);

/// What became of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The hash of its trace.
    pub hash: u64,
    /// Events in it.
    pub events: u64,
    /// Simulated time.
    pub simulated_millis: u64,
    /// From healing until every member had acknowledged a write, and all agreed.
    pub healing_millis: u64,
    /// Operations called, acknowledged writes, answered reads, and those whose outcome nobody knows.
    pub operations: [u64; 4],
    /// Deeds of the verb layer's callers, those that wrote, those that read, and events of their watches.
    pub verbs: [u64; 4],
    /// Watches that resumed between two changes of one transaction.
    pub resumed_inside: u64,
    /// Pods that controllers made.
    pub pods: u64,
    /// Backups, prunes and moves that ended, and those that a new leader took over.
    pub work: BTreeMap<String, u64>,
    /// Faults by kind.
    pub faults: BTreeMap<String, u64>,
    /// What was wrong.
    pub violations: Vec<String>,
}

struct Run {
    plan: Plan,
    seed: u64,
    now: Duration,
    order: Chance,
    members: BTreeMap<u64, Member>,
    setting: Setting,
    nemesis: Nemesis,
    workload: Workload,
    history: History,
    callers: Callers,
    story: Story,
    operators: Operators,
    storage: Option<Storage>,
    mistakes: Option<Mistakes>,
    chronicle: Chronicle,
    invariants: Vec<Box<dyn Invariant>>,
    trace: Trace,
    violations: Vec<String>,
    states: BTreeMap<u64, [u64; 7]>,
}

/// Runs a seed on this thread, which must have entered a simulation.
///
/// # Errors
/// A runtime cannot be made.
pub fn run(seed: u64, plan: Plan, told: bool) -> std::io::Result<Report> {
    let trace = Trace::new(told);
    trace.event(&format!("{plan:?}"));
    let mut run = Run::new(plan, seed, &trace);
    run.begin()?;
    let healing = run.play()?;
    let (hash, events) = trace.digest();
    let operations = run.history.operations();
    let count = |which: fn(&Answer) -> bool| {
        let answers = operations.iter().filter_map(|op| op.answer.as_ref());
        answers.filter(|(_, answer)| which(answer)).count() as u64
    };
    let acknowledged = count(|answer| matches!(answer, Answer::Committed(_)));
    let read = count(|answer| matches!(answer, Answer::Read(..)));
    let unanswered = operations.iter().filter(|op| op.answer.is_none()).count() as u64;
    let unknown = count(|answer| matches!(answer, Answer::Unknown)) + unanswered;
    Ok(Report {
        seed,
        hash,
        events,
        simulated_millis: u64::try_from(run.now.as_millis()).unwrap_or(0),
        healing_millis: u64::try_from(healing.as_millis()).unwrap_or(0),
        operations: [operations.len() as u64, acknowledged, read, unknown],
        verbs: run.verbs(),
        resumed_inside: run.resumed_inside(),
        pods: run.pods(),
        work: run
            .setting
            .site
            .map(|it| it.lock().work.clone())
            .unwrap_or_default(),
        faults: run.nemesis.happened.clone(),
        violations: run.violations,
    })
}

impl Run {
    fn new(plan: Plan, seed: u64, trace: &Trace) -> Self {
        let net = Net::new(plan.delay, Chance::new(seed, "net"), trace.clone());
        let (history, story) = (History::default(), Story::default());
        let all = plan.founders + plan.spares;
        if let Some(narrow) = plan.narrow {
            (1..=all).for_each(|id| net.narrow(id, narrow.bytes_per_second));
        }
        let storage = plan.storage.then(|| Storage::new(seed, plan.flaw, trace));
        let mistakes = plan.mistakes.then(|| Mistakes::new(seed, trace));
        Self {
            seed,
            now: Duration::ZERO,
            order: Chance::new(seed, "order"),
            members: (1..=all).map(|id| (id, Member::new(id, seed))).collect(),
            setting: Setting {
                tuning: plan.tuning,
                founders: addresses(1..=plan.founders),
                net,
                control: plan.control,
                site: (storage.as_ref().map(|it| it.site.clone()))
                    .or(mistakes.as_ref().map(Mistakes::site)),
            },
            storage,
            mistakes,
            nemesis: Nemesis::new(&plan, seed, trace.clone()),
            workload: Workload::new(
                plan.clients,
                plan.rest_millis,
                Chance::new(seed, "workload"),
                history.clone(),
                trace.clone(),
            ),
            history,
            callers: Callers::new(
                plan.callers,
                plan.rest_millis,
                Chance::new(seed, "callers"),
                story.clone(),
                trace.clone(),
            ),
            story,
            operators: Operators::new(Chance::new(seed, "operators"), trace.clone()),
            chronicle: Chronicle::default(),
            invariants: invariants::all(),
            trace: trace.clone(),
            violations: Vec::new(),
            states: BTreeMap::new(),
            plan,
        }
    }

    fn begin(&mut self) -> std::io::Result<()> {
        for id in 1..=self.plan.founders {
            if let Some(member) = self.members.get_mut(&id) {
                member.start(self.now, &self.setting, self.seed)?;
            }
        }
        Ok(())
    }

    fn verbs(&self) -> [u64; 4] {
        let (deeds, sessions) = self.story.told();
        let told = |which: fn(&Told) -> bool| {
            let answers = deeds.iter().filter_map(|deed| deed.answer.as_ref());
            answers.filter(|(_, told)| which(told)).count() as u64
        };
        [
            deeds.len() as u64,
            told(|told| matches!(told, Told::Wrote(_) | Told::Removed(_) | Told::Together(_))),
            told(|told| matches!(told, Told::Got(_) | Told::NotThere | Told::Page { .. })),
            sessions
                .iter()
                .map(|session| session.seen.len() as u64)
                .sum(),
        ]
    }

    fn resumed_inside(&self) -> u64 {
        let (_, sessions) = self.story.told();
        let served = sessions.iter().filter(|session| !session.seen.is_empty());
        let places = served.filter_map(|session| session.after);
        places.filter(|at| self.chronicle.is_inside(*at)).count() as u64
    }

    fn pods(&self) -> u64 {
        let keys = self.chronicle.versions.keys();
        keys.filter(|key| &*key.resource == operators::PODS).count() as u64
    }

    /// All phases; gives how long healing took.
    fn play(&mut self) -> std::io::Result<Duration> {
        let mut large = self.plan.narrow;
        while self.now < self.plan.unsafe_time && self.violations.is_empty() {
            if let Some(narrow) = large.take_if(|it| it.entry_at <= self.now)
                && let Some(seen) = self.order.pick(&self.chronicle.seen)
            {
                let ask = Ask::Large(narrow.entry_bytes);
                self.workload.ask(&self.members[&seen.id], ask);
            }
            self.nemesis
                .step(self.now, &mut self.members, &self.setting)?;
            self.workload.step(self.now, &self.members);
            self.callers.step(self.now, &self.members);
            if self.plan.control {
                self.operators.step(self.now, false, &self.members);
            }
            self.turn();
        }
        self.trace.event("healed");
        let healed = self.now;
        self.nemesis
            .heal(self.now, &mut self.members, &self.setting)?;
        self.storage.iter_mut().for_each(Storage::heal);
        self.mistakes.iter_mut().for_each(Mistakes::heal);
        self.live()?;
        let healing = self.now - healed;
        self.commit_large()?;
        self.finish_work(healed)?;
        let settled = self.now + SETTLING;
        while self.now < settled
            && self.violations.is_empty()
            && (self.workload.waits(&self.members)
                || self.callers.waits(&self.members)
                || !self.agree()
                || self.callers.behind(&self.chronicle))
        {
            self.nemesis
                .step(self.now, &mut self.members, &self.setting)?;
            self.look_on();
            self.turn();
        }
        self.end();
        Ok(healing)
    }

    /// Waits until every member of the cluster has acknowledged a write, and all have applied the same.
    fn live(&mut self) -> std::io::Result<()> {
        let healed = self.now;
        let wire_time = self.plan.narrow.map(|narrow| narrow.wire_time());
        let patience = LIVENESS + wire_time.unwrap_or_default() * LARGE_COPIES;
        // By member: the operation, and in which of its lives it was asked.
        let mut asked: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
        while self.violations.is_empty() {
            let mut wanted = BTreeSet::new();
            for id in self.chronicle.membership() {
                let last = asked.get(&id).copied();
                let answer = last.and_then(|(asked, _)| self.history.answer(asked));
                if matches!(answer, Some(Answer::Committed(_))) {
                    continue;
                }
                wanted.insert(id);
                let open = |member: &&Member| member.replica().is_some();
                let Some(member) = self.members.get(&id).filter(open) else {
                    continue;
                };
                // A life that ended took the answer with it.
                let waits = last.is_some_and(|(_, life)| answer.is_none() && life == member.lives);
                if !waits {
                    let operation = self.workload.ask(member, Ask::Add);
                    asked.insert(id, (operation, member.lives));
                }
            }
            if !asked.is_empty() && wanted.is_empty() && self.agree() && self.is_settled() {
                return Ok(());
            }
            if self.now - healed > patience {
                self.violations.push(format!(
                    "liveness: {patience:?} after all was healed members {wanted:?} have acknowledged no write, or not all agree, or not all are in their places, or sets lack pods: {:?}",
                    self.chronicle.seen.iter().map(|seen| &seen.says).collect::<Vec<_>>()
                ));
                return Ok(());
            }
            // A member may still fail over what happened before, and is started again.
            self.nemesis
                .step(self.now, &mut self.members, &self.setting)?;
            self.look_on();
            self.turn();
        }
        Ok(())
    }

    /// On narrow links, a large entry must be committed, and the writes behind it too. Its own client may get a timeout.
    fn commit_large(&mut self) -> std::io::Result<()> {
        let Some(narrow) = self.plan.narrow else {
            return Ok(());
        };
        for _ in 0..LARGE_TRIES {
            let ask = Ask::Large(narrow.entry_bytes);
            let leader = self.members.values().find(|member| leads(member));
            let operation = leader.map(|leader| self.workload.ask(leader, ask));
            self.turn();
            self.live()?;
            if !self.violations.is_empty() {
                return Ok(());
            }
            let mut changes = self.chronicle.revisions.values().flatten();
            if operation.is_some() && changes.any(|(_, by)| *by == operation) {
                self.nemesis.happened.insert("Narrow".into(), 1);
                return Ok(());
            }
        }
        self.violations.push(format!(
            "liveness: none of {LARGE_TRIES} large entries was committed: {narrow:?}"
        ));
        Ok(())
    }

    /// The work that has not ended, and how long it may take.
    fn unfinished(&self) -> (Vec<String>, Duration) {
        let of_storage = self.storage.iter().flat_map(Storage::unfinished);
        match &self.mistakes {
            Some(it) => (it.unfinished(), mistakes::PATIENCE),
            None => (of_storage.map(str::to_owned).collect(), LIVENESS),
        }
    }

    /// Waits until backups, prunes, moves and restores have ended.
    fn finish_work(&mut self, healed: Duration) -> std::io::Result<()> {
        while let (left, patience) = self.unfinished()
            && !left.is_empty()
            && self.violations.is_empty()
        {
            if self.now - healed > patience {
                let late = format!("work ends: {patience:?} after healing there is still {left:?}");
                self.violations.push(late);
            }
            self.nemesis
                .step(self.now, &mut self.members, &self.setting)?;
            self.look_on();
            self.turn();
        }
        Ok(())
    }

    /// What goes on in a healed cluster: watchers watch, and nodes start and end pods.
    fn look_on(&mut self) {
        self.callers.watch(self.now, &self.members);
        if self.plan.control {
            self.operators.step(self.now, true, &self.members);
        }
    }

    /// Whether controllers and scheduler have done what they are for, and members have come and gone as they were to.
    fn is_settled(&self) -> bool {
        let newest = self.chronicle.seen.iter().max_by_key(|seen| seen.applied);
        newest.is_none_or(|seen| {
            places::are_settled(seen, &self.members)
                && (!self.plan.control || operators::is_settled(&seen.view))
        })
    }

    fn agree(&self) -> bool {
        let members = self.chronicle.membership();
        let mut applied = BTreeSet::new();
        let mut seen = 0;
        for here in &self.chronicle.seen {
            if members.contains(&here.id) {
                applied.insert(here.applied);
                seen += 1;
            }
        }
        seen == members.len() && applied.len() == 1
    }

    /// Everyone lives for one turn, in some order.
    fn turn(&mut self) {
        self.now += self.plan.turn;
        self.trace.at(self.now);
        machine::set_now(self.now);
        self.setting.net.advance(self.now);
        let mut order: Vec<u64> = self.members.keys().copied().collect();
        self.order.shuffle(&mut order);
        for id in order {
            if let Some(member) = self.members.get_mut(&id) {
                member.turn(self.now);
                if crate::panics::take_unreleased() {
                    self.nemesis.fell(self.now, member, &self.setting);
                }
            }
        }
        self.chronicle.turn(&self.members);
        self.tell();
        if let Some(storage) = &mut self.storage {
            storage.turn(self.now, &self.chronicle, &self.members);
        }
        let mut broken = self.history.take_broken();
        if let Some(mistakes) = &mut self.mistakes {
            broken.extend(mistakes.turn(self.now, &self.chronicle, &self.members));
        }
        for member in self.members.values() {
            let found = member.disk.take_broken().into_iter();
            broken.extend(found.map(|what| format!("disk of member {}: {what}", member.id)));
        }
        broken.extend(crate::panics::take());
        let sight = Sight {
            members: &self.members,
            chronicle: &self.chronicle,
            operations: &[],
            deeds: &[],
            sessions: &[],
            storage: self.storage.as_ref().filter(|it| it.take_changed()),
        };
        for invariant in &mut self.invariants {
            let name = invariant.name();
            let found = invariant.turn(&sight);
            broken.extend(found.into_iter().map(|what| format!("{name}: {what}")));
        }
        self.violations.extend(broken);
    }

    /// Says what changed at each member.
    fn tell(&mut self) {
        for seen in &self.chronicle.seen {
            let says = &seen.says;
            let index = |at: Option<pontoon_storage::Position>| at.map_or(0, |at| at.index);
            let state = [
                says.term,
                u64::from(says.leads),
                says.last_log.unwrap_or(0),
                index(says.committed),
                seen.applied,
                index(says.snapshot),
                index(says.purged),
            ];
            if self.states.get(&seen.id) == Some(&state) {
                continue;
            }
            self.states.insert(seen.id, state);
            let [term, _, log, committed, applied, snapshot, purged] = state;
            self.trace.event(&format!(
                "member {}: term {term} {} log {log} committed {committed} applied {applied} snapshot {snapshot} purged {purged}",
                seen.id,
                if says.leads { "leads" } else { "follows" },
            ));
        }
    }

    fn end(&mut self) {
        let operations = self.history.operations();
        let (deeds, sessions) = self.story.told();
        let sight = Sight {
            members: &self.members,
            chronicle: &self.chronicle,
            operations: &operations,
            deeds: &deeds,
            sessions: &sessions,
            storage: None,
        };
        // What a run broke off for is found first; the rest would say that it broke off.
        if !self.violations.is_empty() {
            return;
        }
        for invariant in &mut self.invariants {
            let name = invariant.name();
            let found = invariant.end(&sight);
            self.violations
                .extend(found.into_iter().map(|what| format!("{name}: {what}")));
        }
        for violation in &self.violations {
            self.trace.event(violation);
        }
    }
}
