//! Clients of the verb layer. Each has one deed on its way, at some member, and goes from member to
//! member; watchers resume at one member what another delivered.

mod deeds;
mod story;
mod watchers;

pub use deeds::{caller, document, kind};
pub use story::{Deed, Fresh, PageAsk, Seen, Session, Shown, Story, Told, What};
pub(crate) use watchers::is_red;

use crate::chance::Chance;
use crate::chronicle::Chronicle;
use crate::member::Member;
use crate::trace::Trace;
use pontoon_state::{Key, Replica as _};
use std::collections::BTreeMap;
use std::time::Duration;
use watchers::Watchers;

/// The namespace of everything that is written through the verb layer.
pub const NAMESPACE: &str = "called";

/// The resource of the callers' objects.
pub const RESOURCE: &str = "configmaps";

/// What red objects have.
const COLOUR: &str = "colour=red";

/// How many names there are.
const NAMES: u64 = 7;

/// The objects that are only written together.
const GROUP: [&str; 4] = ["g0", "g1", "g2", "g3"];

/// All callers of a run.
#[derive(Debug)]
pub struct Callers {
    chance: Chance,
    story: Story,
    trace: Trace,
    callers: Vec<Client>,
    watchers: Watchers,
    /// Longest rest between two deeds of a caller.
    rest_millis: u64,
}

#[derive(Debug, Default)]
struct Client {
    waits_for: Option<(Deed, u64)>,
    rests_until: Duration,
    /// What it last saw of each object.
    known: BTreeMap<String, Shown>,
    /// The newest revision that it has seen.
    floor: u64,
    list: Option<PageAsk>,
}

impl Client {
    /// Takes in what it was told.
    fn learn(&mut self, what: &What, told: Option<&Told>) {
        match told {
            Some(Told::Wrote(shown) | Told::Got(shown)) => {
                self.floor = self.floor.max(shown.revision);
                self.known.insert(shown.name.clone(), shown.clone());
            }
            Some(Told::Page {
                revision, token, ..
            }) => {
                self.floor = self.floor.max(*revision);
                self.list = match (what, token) {
                    (What::Page(ask), Some(token)) => Some(PageAsk {
                        token: Some(token.clone()),
                        ..ask.clone()
                    }),
                    _ => None,
                };
            }
            Some(Told::Together(all)) => {
                let revisions = all.iter().map(|shown| shown.revision);
                self.floor = revisions.fold(self.floor, u64::max);
            }
            Some(Told::Expired) => self.list = None,
            Some(Told::Removed(_) | Told::NotThere | Told::Refused) => {
                let name = match what {
                    What::Update(Shown { name, .. }, _)
                    | What::Create(name, _)
                    | What::Patch(name)
                    | What::Delete(name, _)
                    | What::Get(name, _) => name,
                    What::Namespace | What::Page(_) | What::Apply(_) | What::Clear => return,
                };
                self.known.remove(name);
            }
            Some(Told::NotDone | Told::Unknown | Told::Nonsense(_)) | None => {}
        }
    }
}

impl Callers {
    /// So many callers, and watchers.
    pub fn new(callers: u64, rest_millis: u64, chance: Chance, story: Story, trace: Trace) -> Self {
        let watchers = if callers > 0 { 1 + chance.below(3) } else { 0 };
        Self {
            watchers: Watchers::new(watchers, story.clone()),
            chance,
            story,
            trace,
            callers: (0..callers).map(|_| Client::default()).collect(),
            rest_millis,
        }
    }

    /// Callers whose answer came, or never will, ask again.
    pub fn step(&mut self, now: Duration, members: &BTreeMap<u64, Member>) {
        for index in 0..self.callers.len() {
            self.take_answer(index, now, members);
            let alive: Vec<&Member> = members
                .values()
                .filter(|member| member.verbs().is_some())
                .collect();
            let Some(client) = self.callers.get(index) else {
                continue;
            };
            if client.waits_for.is_some() || now < client.rests_until {
                continue;
            }
            let Some(member) = self.chance.pick(&alive).copied() else {
                continue;
            };
            let what = self.choose(client, member);
            let deed = self.ask(member, what);
            if let Some(client) = self.callers.get_mut(index) {
                client.waits_for = Some((deed, member.lives));
            }
        }
        self.watch(now, members);
    }

    /// Watchers whose session is over go on elsewhere.
    pub fn watch(&mut self, now: Duration, members: &BTreeMap<u64, Member>) {
        self.watchers.step(now, &self.chance, members);
    }

    /// A caller learns what it was told, or that it never will be.
    fn take_answer(&mut self, index: usize, now: Duration, members: &BTreeMap<u64, Member>) {
        let rest = self.chance.millis(0, self.rest_millis);
        let Some(client) = self.callers.get_mut(index) else {
            return;
        };
        let Some((deed, life)) = &client.waits_for else {
            return;
        };
        let told = self.story.answer(deed.id);
        if told.is_none() && lives(members, deed.member, *life) {
            return;
        }
        let what = told.as_ref().map_or_else(|| "lost".into(), brief);
        self.trace.event(&format!("deed {}: {what}", deed.id));
        let what = deed.what.clone();
        client.learn(&what, told.as_ref());
        client.waits_for = None;
        client.rests_until = now + rest;
    }

    /// Whether a deed may still be answered.
    pub fn waits(&self, members: &BTreeMap<u64, Member>) -> bool {
        let mut waiting = self
            .callers
            .iter()
            .filter_map(|client| client.waits_for.as_ref());
        waiting.any(|(deed, life)| {
            self.story.answer(deed.id).is_none() && lives(members, deed.member, *life)
        })
    }

    /// Whether a watcher has not been told yet of something that concerns it.
    pub fn behind(&self, chronicle: &Chronicle) -> bool {
        self.watchers.behind(chronicle)
    }

    fn choose(&self, client: &Client, member: &Member) -> What {
        let founded = member.replica().is_some_and(|replica| {
            let key = Key::new("namespaces", "", NAMESPACE);
            replica.view().get(&key).is_some()
        });
        if !founded {
            return What::Namespace;
        }
        if let Some(ask) = client.list.as_ref().filter(|_| self.chance.percent(60)) {
            return What::Page(ask.clone());
        }
        match self.chance.below(100) {
            0..10 => return What::Apply(GROUP.map(|_| self.chance.percent(50)).to_vec()),
            10..13 => return What::Clear,
            _ => {}
        }
        let name = format!("c{}", self.chance.below(NAMES));
        let known = client.known.get(&name);
        let red = self.chance.percent(50);
        match (self.chance.below(100), known) {
            (0..22, None) => What::Create(name, red),
            (0..32, Some(known)) => What::Update(known.clone(), red),
            (32..50, _) => What::Patch(name),
            (50..56, _) => What::Delete(name, None),
            (56..62, Some(known)) => What::Delete(name, Some(known.revision)),
            (62..78, _) => What::Page(PageAsk {
                list: u64::MAX,
                limit: 1 + usize::try_from(self.chance.below(4)).unwrap_or(0),
                red: self.chance.percent(30),
                token: None,
            }),
            _ => {
                let fresh = [Fresh::Newest, Fresh::AtLeast(client.floor), Fresh::Any];
                What::Get(name, *self.chance.pick(&fresh).unwrap_or(&Fresh::Newest))
            }
        }
    }

    fn ask(&self, member: &Member, what: What) -> Deed {
        let deed = self.story.call(member.id, |id| match what {
            What::Page(ask) if ask.token.is_none() => What::Page(PageAsk { list: id, ..ask }),
            what => what,
        });
        let (id, what) = (deed.id, deed.what.clone());
        self.trace
            .event(&format!("deed {id}: {} at {}", asked(&what), member.id));
        if let Some((verbs, replica)) = member.verbs().zip(member.replica()) {
            let story = self.story.clone();
            member.spawn(async move {
                let told = deeds::run(&verbs, &replica, id, &what).await;
                story.answered(id, told);
            });
        }
        deed
    }
}

/// Whether a member is in this life.
pub fn lives(members: &BTreeMap<u64, Member>, member: u64, life: u64) -> bool {
    members
        .get(&member)
        .is_some_and(|member| member.life.is_some() && member.lives == life)
}

fn asked(what: &What) -> String {
    match what {
        What::Update(base, _) => format!("Update({} at {})", base.name, base.revision),
        What::Page(ask) => format!("Page(of {}, {}, red {})", ask.list, ask.limit, ask.red),
        what => format!("{what:?}"),
    }
}

fn brief(told: &Told) -> String {
    match told {
        Told::Wrote(shown) => format!("wrote {} at {}", shown.name, shown.revision),
        Told::Removed(shown) => format!("removed {} of {}", shown.name, shown.revision),
        Told::Together(all) => {
            let revisions: Vec<u64> = all.iter().map(|shown| shown.revision).collect();
            format!("wrote the group at {revisions:?}")
        }
        Told::Got(shown) => format!("got {} at {}", shown.name, shown.revision),
        Told::Page {
            revision, shown, ..
        } => {
            format!("a page of {} at {revision}", shown.len())
        }
        told => format!("{told:?}"),
    }
}
