//! What each team may have of a console (docs/contributing/behaviour/core.md).
//!
//! On a server, all tabs of a team run on one thread, which takes the seats of the team's flow.
//! So whatever a page or a plan computes delays no other team, and counts like the team's requests.

use crate::sign_in::{Door, Gate};
use crate::{index::Budget, limits, problem::Problem, tab};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use pontoon_identity::Identity;
use pontoon_identity::internal::ProcessorShare;
use pontoon_identity::places::{Holder, Place, Places};
use std::sync::{Arc, atomic::AtomicUsize};
use std::{cell::RefCell, collections::HashMap, rc::Rc};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{LocalSet, spawn_local};

/// Leads to a team's thread, which ends with the last of these.
pub type Inbox = mpsc::Sender<NewTab>;

/// What the users of one team share.
pub struct Team {
    pub share: ProcessorShare,
    pub rows: Budget,
    pub actions: Semaphore,
    /// One plan at a time, because a short text can expand to the whole limit on memory.
    pub planning: Semaphore,
    pub large_tabs: Arc<Semaphore>,
    pub shell_input: Arc<Semaphore>,
    pub surveys: Semaphore,
    pub diagnoses: Arc<Semaphore>,
    pub lingering: Arc<Semaphore>,
    inbox: Option<mpsc::WeakSender<NewTab>>,
}

pub struct NewTab {
    socket: TokioIo<Upgraded>,
    token: String,
    places: [Place; 3],
    inbox: Inbox,
}

/// All teams, as the thread that accepts connections knows them.
pub struct Teams {
    tabs: Places,
    team_tabs: Places,
    user_tabs: Places,
    row_bytes: Arc<AtomicUsize>,
    inboxes: RefCell<HashMap<u64, mpsc::WeakSender<NewTab>>>,
}

impl Team {
    /// The only team of a console on a user's own machine.
    pub fn alone() -> Self {
        Self {
            share: ProcessorShare::default(),
            rows: Budget::default(),
            actions: Semaphore::new(limits::ACTIONS),
            planning: Semaphore::new(1),
            large_tabs: Arc::new(Semaphore::new(limits::LARGE_TABS)),
            shell_input: Arc::new(Semaphore::new(limits::TEAM_INPUT_BYTES)),
            surveys: Semaphore::new(limits::SURVEYS),
            diagnoses: Arc::new(Semaphore::new(limits::DIAGNOSES)),
            lingering: Arc::new(Semaphore::new(limits::LINGERING_USERS)),
            inbox: None,
        }
    }

    pub fn inbox(&self) -> Option<Inbox> {
        self.inbox.as_ref()?.upgrade()
    }

    /// Only a parsed text says what it writes. So this is asked first, and the API decides the rest.
    pub fn check_writer(&self, user: &Identity) -> Result<(), Problem> {
        match &self.share.0 {
            Some((flow, _)) if !flow.may_write(user) => Err(format!(
                "Forbidden: user {:?} may not create or change any object.",
                user.user
            )
            .into()),
            _ => Ok(()),
        }
    }
}

impl Teams {
    pub fn new() -> Self {
        let [tabs, team_tabs, user_tabs] = [(); 3].map(|()| Places::new("tabs", limits::TABS));
        Self {
            tabs,
            team_tabs,
            user_tabs,
            row_bytes: Arc::default(),
            inboxes: RefCell::default(),
        }
    }

    /// Hands a socket to the team of its token, or tells it why not.
    pub async fn welcome(&self, gate: Rc<Gate>, socket: TokioIo<Upgraded>, token: String) {
        let user = match Box::pin(gate.user(&token)).await {
            Ok(user) => user,
            Err(problem) => return tab::refuse(socket, problem).await,
        };
        let busy = |text: &str| Problem {
            text: text.to_owned(),
            is_transient: true,
        };
        let Some(places) = self.places(&user.identity) else {
            return tab::refuse(socket, busy("your team has too many open tabs")).await;
        };
        if user.is_local {
            spawn_local(async move {
                Box::pin(tab::serve(&gate, socket, token, user)).await;
                drop(places);
            });
            return;
        }
        let Some(inbox) = self.inbox(&gate.door, &user.identity) else {
            return tab::refuse(socket, busy("the server cannot start a thread")).await;
        };
        // It has space for all tabs that the team may have.
        let _ = inbox.try_send(NewTab {
            socket,
            token,
            places,
            inbox: inbox.clone(),
        });
    }

    fn places(&self, user: &Identity) -> Option<[Place; 3]> {
        let holder = Holder::of(user);
        Some([
            self.user_tabs.count_up_to(holder.user, limits::USER_TABS)?,
            self.team_tabs.count_up_to(holder.team, limits::TEAM_TABS)?,
            self.tabs.try_take(holder)?,
        ])
    }

    fn inbox(&self, door: &Door, user: &Identity) -> Option<Inbox> {
        let (mut inboxes, team) = (self.inboxes.borrow_mut(), Holder::of(user).team);
        if let Some(running) = inboxes.get(&team).and_then(mpsc::WeakSender::upgrade) {
            return Some(running);
        }
        let started = self.start(door, user)?;
        inboxes.retain(|_, inbox| inbox.strong_count() > 0);
        inboxes.insert(team, started.downgrade());
        Some(started)
    }

    /// The caller's thread drives the sockets and timers of the new one.
    fn start(&self, door: &Door, user: &Identity) -> Option<Inbox> {
        let Door::Team { tls, api, flow, .. } = door else {
            return None;
        };
        let (tls, api, row_bytes) = (tls.clone(), api.clone(), self.row_bytes.clone());
        let share = ProcessorShare(flow.clone().map(|flow| (flow, user.clone())));
        let (inbox, new_tabs) = mpsc::channel(limits::TEAM_TABS);
        let (own, runtime) = (inbox.downgrade(), Handle::current());
        let work = move || {
            let door = Door::Team {
                tls,
                origin: None,
                api,
                provider: None,
                flow: None,
            };
            let team = Team {
                share: share.clone(),
                rows: Budget::within(row_bytes),
                inbox: Some(own),
                ..Team::alone()
            };
            let tasks = LocalSet::new();
            tasks.spawn_local(serve(Rc::new(Gate::new(door, team)), new_tabs));
            runtime.block_on(share.run(Box::pin(tasks)));
        };
        let thread = std::thread::Builder::new().name("console-team".to_owned());
        thread.stack_size(limits::STACK_BYTES).spawn(work).ok()?;
        Some(inbox)
    }
}

async fn serve(gate: Rc<Gate>, mut new_tabs: mpsc::Receiver<NewTab>) {
    while let Some(NewTab {
        socket,
        token,
        places,
        inbox,
    }) = new_tabs.recv().await
    {
        let gate = gate.clone();
        spawn_local(async move {
            let user = Box::pin(gate.user(&token)).await;
            match user {
                Ok(user) => Box::pin(tab::serve(&gate, socket, token, user)).await,
                Err(problem) => tab::refuse(socket, problem).await,
            }
            drop((places, inbox));
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_identity::users::account;

    #[test]
    fn more_accounts_give_a_team_no_more_tabs() {
        let teams = Teams::new();
        let held = [("a", "x"), ("a", "y"), ("a", "z"), ("b", "x")].map(|(namespace, name)| {
            Vec::from_iter(std::iter::from_fn(|| {
                teams.places(&account(namespace, name))
            }))
        });
        let most = limits::USER_TABS;
        assert_eq!(held.each_ref().map(Vec::len), [most, most, 0, most]);
    }
}
