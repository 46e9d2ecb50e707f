//! Calls of the operator and the nodes. Each goes to some member. Nobody reads the answer: callers
//! repeat a call until they see its effect.

use crate::chance::Chance;
use crate::member::Member;
use crate::trace::Trace;
use pontoon_state::Transaction;
use pontoon_wire::internal::node::v1::BackupJobResult;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// After this time a call is repeated. The first one may still take effect.
const TIMEOUT: Duration = Duration::from_millis(600);

#[derive(Debug)]
pub enum Call {
    /// What it is for, and the write.
    Write(String, Transaction),
    Backup,
    Cancel,
    Prune,
    /// A node, and the uids of the pods that may be evicted.
    Drain(&'static str, Vec<String>),
    /// A node begins a job.
    Begin(&'static str, String),
    /// A node ends a job.
    Report(&'static str, String, Box<BackupJobResult>),
}

#[derive(Debug)]
pub struct Calls {
    chance: Chance,
    trace: Trace,
    /// By name: its time-out, and a token that lives as long as the call.
    open: BTreeMap<String, (Duration, Weak<()>)>,
}

impl Calls {
    pub const fn new(chance: Chance, trace: Trace) -> Self {
        let open = BTreeMap::new();
        Self {
            chance,
            trace,
            open,
        }
    }

    /// Makes those of the calls that are not on their way.
    pub fn send(&mut self, now: Duration, calls: Vec<Call>, members: &BTreeMap<u64, Member>) {
        (self.open).retain(|_, (timeout, token)| now < *timeout && token.strong_count() > 0);
        let alive = members.values().filter_map(|it| Some((it, it.storage()?)));
        let alive: Vec<_> = alive.collect();
        for call in calls {
            let name = match &call {
                Call::Write(name, _) => name.clone(),
                other => format!("{other:?}"),
            };
            if !self.open.contains_key(&name)
                && let Some((member, server)) = self.chance.pick(&alive).cloned()
            {
                let (token, trace) = (Arc::new(()), self.trace.clone());
                (self.open).insert(name.clone(), (now + TIMEOUT, Arc::downgrade(&token)));
                member.spawn(async move {
                    let answer = Box::pin(server.answer(call)).await;
                    trace.event(&format!(
                        "{name}: {:?}",
                        answer.map_err(|it| it.to_string())
                    ));
                    drop(token);
                });
            }
        }
    }
}
