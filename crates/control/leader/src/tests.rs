#![allow(clippy::unwrap_used)]

use crate::internal::*;
use futures::future::BoxFuture;
use pontoon_api::Term;
use pontoon_objects::{Origin, Request, Start, User};
use pontoon_state::{Key, Leadership, Refusal, Replica as _, Solo, Transaction};
use pontoon_world::World;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

type Step = fn() -> Result<Next, StepError>;

/// The steps of a task and its successors. The step after the last one never ends.
struct Script {
    steps: Mutex<VecDeque<Step>>,
    log: Mutex<Vec<String>>,
    began: Instant,
    changed: Notify,
    outdated: Notify,
}

struct Scripted(Arc<Script>);

impl Script {
    fn start(store: &Arc<Solo>, steps: &[Step]) -> Arc<Self> {
        let script = Arc::new(Self {
            steps: Mutex::new(steps.iter().copied().collect()),
            log: Mutex::default(),
            began: Instant::now(),
            changed: Notify::new(),
            outdated: Notify::new(),
        });
        let shared = script.clone();
        tokio::spawn(Runner::new(store.clone()).run("test", move |store| {
            shared.note(&format!("term{}", store.term().0));
            Scripted(shared.clone())
        }));
        script
    }

    fn note(&self, what: &str) {
        let seconds = self.began.elapsed().as_secs_f32();
        self.log.lock().unwrap().push(format!("{what}@{seconds}"));
    }

    /// What happens in the next seconds of paused time.
    async fn during(&self, seconds: u64) -> String {
        sleep(Duration::from_secs(seconds)).await;
        std::mem::take(&mut *self.log.lock().unwrap()).join(" ")
    }
}

#[async_trait]
impl Task for Scripted {
    async fn step(&mut self) -> Result<Next, StepError> {
        self.0.note("step");
        let step = self.0.steps.lock().unwrap().pop_front();
        match step {
            Some(step) => step(),
            None => std::future::pending().await,
        }
    }

    async fn changed(&mut self) {
        self.0.changed.notified().await;
    }

    fn outdated(&self) -> BoxFuture<'static, ()> {
        let script = self.0.clone();
        Box::pin(async move { script.outdated.notified().await })
    }
}

impl Drop for Scripted {
    fn drop(&mut self) {
        self.0.note("drop");
    }
}

fn elect(store: &Solo, term: u64, leader: u64) {
    store.set_leadership(Leadership {
        term: Term(term),
        leader: Some(leader),
        ready: leader == 1,
    });
}

#[tokio::test(start_paused = true)]
async fn a_task_ends_within_its_step_when_its_term_or_its_settings_do() {
    let store = Solo::new();
    let script = Script::start(&store, &[]);
    assert_eq!(script.during(1).await, "term1@0 step@0");
    elect(&store, 2, 1);
    assert_eq!(script.during(1).await, "drop@1 term2@1 step@1");
    script.outdated.notify_one();
    assert_eq!(script.during(1).await, "drop@2 term2@2 step@2");
    elect(&store, 3, 2);
    assert_eq!(script.during(60).await, "drop@3");
}

#[tokio::test(start_paused = true)]
async fn a_change_shortens_the_wait_but_not_the_pause() {
    let paced: Step =
        || Ok(Next::within(Duration::from_secs(10)).not_before(Duration::from_secs(2)));
    let script = Script::start(&Solo::new(), &[paced, paced, || Ok(Next::ON_CHANGE)]);
    script.changed.notify_one();
    assert_eq!(script.during(99).await, "term1@0 step@0 step@2 step@12");
    script.changed.notify_one();
    assert_eq!(script.during(1).await, "step@99");
}

#[tokio::test(start_paused = true)]
async fn failures_back_off_up_to_a_limit_until_a_step_succeeds() {
    let mut steps: [Step; 8] = [|| Err("no".into()); 8];
    steps[6] = || Ok(Next::NOW);
    let script = Script::start(&Solo::new(), &steps);
    script.changed.notify_one();
    assert_eq!(
        script.during(60).await,
        "term1@0 step@0 step@0.5 step@1.5 step@3.5 step@7.5 step@15.5 step@23.5 step@23.5 step@24"
    );
}

#[tokio::test(start_paused = true)]
async fn a_task_that_panics_is_replaced_after_a_back_off() {
    let panics: Step = || panic!("a bug");
    assert_eq!(
        Script::start(&Solo::new(), &[panics; 2]).during(9).await,
        "term1@0 step@0 drop@0 term1@0.5 step@0.5 drop@0.5 term1@1.5 step@1.5"
    );
}

#[tokio::test]
async fn a_handle_that_outlives_its_term_neither_writes_nor_confirms() {
    let solo = Solo::new();
    let store = Runner::new(solo.clone()).current_term().unwrap();
    let put = |name: &str| {
        let object = pontoon_state::encode(&serde_json::json!({"metadata": {"name": name}}));
        Transaction::default().put(Key::new("things", "", name), object.unwrap())
    };
    let write = |name| {
        let request = Request::new(User::default(), Origin::Server, &World::real());
        store.write(request, Start::Local, move |draft| {
            draft.transaction.writes = put(name).writes;
            Ok(())
        })
    };
    store.propose(put("a")).await.unwrap().committed().unwrap();
    write("b").await.unwrap();
    store.read().await.unwrap();

    elect(&solo, 2, 1);
    for transaction in [put("c"), put("c").fenced(Term(2))] {
        let outcome = store.propose(transaction).await.unwrap();
        assert!(matches!(outcome.committed(), Err(Refusal::Fenced { .. })));
    }
    assert!(write("d").await.is_err() && store.read().await.is_err());
    assert_eq!(solo.view().count("things", None), 2);
}

/// Product code that asks who leads for another reason than to do the leader's work, and how often.
const ASKS_WHO_LEADS: [(&str, usize); 10] = [
    // A released method takes one step of a task.
    ("control/apiserver/src/compat.rs", 1),
    // It shows the leader.
    ("control/apiserver/src/grpc/cluster.rs", 2),
    // A write to the backup target waits for a quorum, but not after the term.
    ("control/backups/src/leader.rs", 1),
    // A preview lists the leader after the followers.
    ("control/maintenance/src/service.rs", 1),
    // They send soft state to the leader.
    ("control/node-service/src/health/heartbeat_relay.rs", 2),
    ("control/node-service/src/health/paths.rs", 2),
    // It waits for the first election.
    ("pontoon/src/restore.rs", 2),
    // The hand-over at a stop, and a health check.
    ("pontoon/src/wiring.rs", 2),
    // A new leader gives nodes their grace period again.
    ("pontoon/src/wiring/liveness.rs", 2),
    // One server reports a fault for another that is down.
    ("pontoon/src/wiring/quota.rs", 1),
];

fn sources(path: PathBuf) -> Vec<PathBuf> {
    let exempt = [
        "tests",
        "tests.rs",
        "store/state",
        "store/consensus",
        "control/leader",
    ];
    if exempt.iter().any(|it| path.ends_with(it)) {
        Vec::new()
    } else if let Ok(entries) = path.read_dir() {
        entries.flat_map(|it| sources(it.unwrap().path())).collect()
    } else {
        Vec::from_iter(
            path.extension()
                .is_some_and(|it| it == "rs")
                .then_some(path),
        )
    }
}

#[test]
fn only_the_runner_follows_leadership() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2);
    let mut found = Vec::new();
    for path in sources(crates.unwrap().to_owned()) {
        let text = std::fs::read_to_string(&path).unwrap();
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let calls = [
            ".leadership()",
            "::leadership(",
            "leadership_changed(",
            ".current_term()",
        ];
        let count: usize = calls.iter().map(|it| text.matches(it).count()).sum();
        let name = path.strip_prefix(crates.unwrap()).unwrap().display();
        found.extend((count > 0).then(|| (name.to_string(), count)));
    }
    found.sort();
    let allowed = ASKS_WHO_LEADS.map(|(name, count)| (name.to_owned(), count));
    assert_eq!(found, allowed, "make the leader's work a `Task`");
}
