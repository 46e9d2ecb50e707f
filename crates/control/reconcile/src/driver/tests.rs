#![allow(clippy::unwrap_used)]
mod flood;

use super::*;
use crate::limits::EVENTS_BYTES;
use pontoon_api::Revision;
use pontoon_controllers::{EventType, Plan};
use pontoon_controllers::{Intent, PlanError};
use pontoon_fixtures::{Edit as _, Store as _, key_of, object};
use pontoon_state::{Change, Key, Leadership, Precondition, Solo};
use serde_json::{Value, json};
use std::ops::Deref;

/// Wants a Secret beside every ConfigMap; cannot bear one named `poison`.
struct Copier;

impl Controller for Copier {
    fn name(&self) -> &'static str {
        "copier"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        if matches!(&*key.resource, "configmaps" | "secrets") {
            wake(Key::new("configmaps", &key.namespace, &key.name));
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        view.list("configmaps", None)
            .map(|object| object.key.clone())
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        assert_ne!(&*key.name, "poison", "a controller's own mistake");
        let secret = Key::new("secrets", &key.namespace, &key.name);
        let mut plan = Plan::default();
        if view.get(key).is_some() && view.get(&secret).is_none() {
            plan.writes.push(Intent::Create(json!({
                "apiVersion": "v1", "kind": "Secret", "metadata": {"name": &*key.name, "namespace": &*key.namespace},
            })));
        }
        Ok(plan)
    }
}

struct Always;

impl Liveness for Always {
    fn last_heard(&self, _node: &str) -> Option<jiff::Timestamp> {
        Some(jiff::Timestamp::UNIX_EPOCH)
    }

    fn leading_since(&self) -> jiff::Timestamp {
        jiff::Timestamp::UNIX_EPOCH
    }
}

struct Fixture {
    replica: Arc<Solo>,
    stop: watch::Sender<bool>,
    task: tokio::task::JoinHandle<()>,
}

impl Deref for Fixture {
    type Target = Solo;

    fn deref(&self) -> &Solo {
        &self.replica
    }
}

impl Fixture {
    fn start() -> Self {
        Self::with(vec![Box::new(Copier)])
    }

    fn with(controllers: Vec<Box<dyn Controller>>) -> Self {
        let replica = Solo::new();
        replica.put(object("v1", "Namespace", "default"));
        Self::running(replica.clone(), reconciler(&replica, controllers))
    }

    fn running(replica: Arc<Solo>, reconciler: Reconciler) -> Self {
        let (stop, stopped) = watch::channel(false);
        let task = tokio::spawn(reconciler.run(stopped));
        Self {
            replica,
            stop,
            task,
        }
    }

    fn config_map(&self, name: &str) {
        self.put(object("v1", "ConfigMap", &format!("default/{name}")));
    }

    /// The limit is for the whole wait, so that a controller must not need its fallback timer.
    async fn until(&self, what: &str, found: impl Fn(&View) -> bool) {
        let wait = self.replica.until(what, found);
        let ended = tokio::time::timeout(Duration::from_secs(20), wait).await;
        assert!(ended.is_ok(), "never came: {what}");
    }

    async fn has_secret(&self, name: &str) {
        let is_there = |view: &View| view.get(&secret(name)).is_some();
        self.until("the secret", is_there).await;
    }

    async fn has_count(&self, resource: &str, count: usize) {
        let is_reached = |view: &View| view.count(resource, None) == count;
        self.until(resource, is_reached).await;
    }

    /// Waits until an object of a resource, or the one of that name, has these words.
    async fn tells(&self, resource: &str, name: Option<&str>, words: &str) {
        let has_words = |it: &Arc<Object>| {
            name.is_none_or(|name| *it.key.name == *name)
                && String::from_utf8_lossy(&it.json).contains(words)
        };
        self.until(words, |view| view.list(resource, None).any(has_words))
            .await;
    }

    async fn finish(self) {
        self.stop.send_replace(true);
        self.task.await.unwrap();
        assert_eq!(
            pontoon_state::invariant::violations(&self.replica.view()),
            Vec::<String>::new()
        );
    }
}

fn reconciler(replica: &Arc<Solo>, controllers: Vec<Box<dyn Controller>>) -> Reconciler {
    Reconciler::new(
        replica.clone(),
        controllers,
        Arc::new(Always),
        World::real(),
    )
}

fn secret(name: &str) -> Key {
    Key::new("secrets", "default", name)
}

fn node(name: &str, pods: &str) -> Value {
    let status = json!({"allocatable": {"pods": pods}, "capacity": {"pods": pods}});
    pontoon_fixtures::node(name).with(json!({"spec": {}, "status": status}))
}

fn pod(name: &str) -> Value {
    pontoon_fixtures::pod(&format!("default/{name}")).set("/status/phase", "Pending")
}

fn trouble(about: &Arc<Object>, message: &str) -> EventNote {
    EventNote {
        about: about.clone(),
        kind: EventType::Warning,
        reason: "Trouble".into(),
        message: message.into(),
        made: None,
    }
}

/// Counts the batches of changes that the loop takes in.
struct Turns(Arc<AtomicUsize>);

impl Controller for Turns {
    fn name(&self) -> &'static str {
        "turns"
    }

    fn ignores(&self, _view: &View, _resource: &str, _namespace: &str) -> bool {
        self.0.fetch_add(1, Ordering::Relaxed);
        true
    }

    fn wakes(&self, _change: &Change, _view: &View, _wake: &mut dyn FnMut(Key)) {}

    fn keys(&self, _view: &View) -> Vec<Key> {
        Vec::new()
    }

    fn plan(&self, _view: &View, _key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        Ok(Plan::default())
    }
}

#[tokio::test(start_paused = true)]
async fn writes_that_concern_nobody_share_a_turn_and_hardly_delay_the_next_plan() {
    let turns = Arc::new(AtomicUsize::new(0));
    let fixture = Fixture::with(vec![Box::new(Copier), Box::new(Turns(turns.clone()))]);
    for n in 0..300 {
        fixture.put(object("v1", "PodTemplate", &format!("default/t{n}")));
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let turns = turns.load(Ordering::Relaxed);
    assert!((IDLE_TURNS..150).contains(&turns), "{turns} turns");
    let written = Instant::now();
    fixture.config_map("a");
    fixture.has_secret("a").await;
    assert!(written.elapsed() <= Duration::from_millis(12));
    fixture.finish().await;
}

#[tokio::test]
async fn a_change_is_planned_and_written_and_a_removed_result_is_made_again() {
    let fixture = Fixture::start();
    fixture.config_map("a");
    fixture.has_secret("a").await;
    let removed = fixture.remove(secret("a"));
    let is_back = |view: &View| {
        view.get(&secret("a"))
            .is_some_and(|it| it.revision > removed)
    };
    fixture.until("the secret again", is_back).await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_panicking_key_is_parked_and_the_others_go_on() {
    let fixture = Fixture::start();
    fixture.config_map("poison");
    fixture.config_map("b");
    fixture.has_secret("b").await;
    assert!(fixture.view().get(&secret("poison")).is_none());
    fixture.finish().await;
}

#[tokio::test]
async fn nothing_is_planned_while_another_leads_and_all_is_made_good_after() {
    let fixture = Fixture::start();
    let away = Leadership {
        term: Term(2),
        leader: Some(2),
        ready: false,
    };
    fixture.set_leadership(away);
    // The loop has seen it once it no longer answers in term 1; a write planned in term 1 would be
    // fenced anyway.
    let fenced = Transaction::default()
        .fenced(Term(1))
        .require(Precondition::Absent(secret("x")));
    assert!(matches!(
        fixture.propose(fenced).await.unwrap(),
        Outcome::Refused(Refusal::Fenced { .. })
    ));
    fixture.config_map("c");
    assert!(fixture.view().get(&secret("c")).is_none());
    fixture.set_leadership(Leadership {
        term: Term(3),
        leader: Some(1),
        ready: true,
    });
    fixture.has_secret("c").await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_pod_is_bound_or_told_why_not_and_bound_when_a_node_comes() {
    let fixture = Fixture::start();
    let is_bound = |name: &'static str| {
        move |view: &View| view.on_node("n1").any(|pod| *pod.key.name == *name)
    };
    fixture.put(pod("p"));
    fixture.tells("pods", Some("p"), "Unschedulable").await;
    fixture.put(node("n1", "1"));
    fixture.until("p on n1", is_bound("p")).await;
    fixture.put(pod("q"));
    fixture.tells("pods", Some("q"), "Too many pods").await;
    fixture.remove(key_of(&pod("p")));
    fixture.until("q on n1", is_bound("q")).await;
    for reason in ["Scheduled", "FailedScheduling"] {
        fixture.tells("events", None, reason).await;
    }
    fixture.finish().await;
}

/// A store with a node and these pods waiting, made before anything looks at it.
fn waiting_pods(count: usize) -> Fixture {
    let fixture = Fixture::start();
    fixture.stop.send(true).unwrap();
    for index in 0..count {
        fixture.put(pod(&format!("p{index}")));
    }
    fixture.put(node("n", "1000"));
    fixture
}

fn bound(view: &View) -> Vec<Revision> {
    let pods = view.list("pods", None);
    pods.filter(|pod| pod.meta.node.is_some())
        .map(|pod| pod.revision)
        .collect()
}

#[tokio::test]
async fn pods_that_wait_together_are_bound_in_one_transaction() {
    let fixture = waiting_pods(100);
    let reconciler = reconciler(&fixture.replica, Vec::new());
    let next = Fixture::running(fixture.replica.clone(), reconciler);
    fixture
        .until("100 bindings", |view| bound(view).len() == 100)
        .await;
    let mut revisions = bound(&fixture.view());
    revisions.dedup();
    assert_eq!(revisions.len(), 1, "{revisions:?}");
    next.finish().await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_pod_that_changed_meanwhile_does_not_keep_the_others_from_their_node() {
    let fixture = waiting_pods(3);
    let reconciler = reconciler(&fixture.replica, Vec::new());
    let events = Events::start(fixture.replica.clone(), World::real());
    let mut leading = Leading::new(&reconciler, &events, Term(1));
    let seen = fixture.view();
    let mut watch = fixture.watch(seen.revision()).unwrap();
    leading.place();
    fixture.put(pod("p1").set("/metadata/annotations/since", "then"));
    leading.propose_placements(&seen);
    let refused = leading.proposals.join_next().await.unwrap();
    leading.ended(refused);
    assert_eq!(bound(&fixture.view()), []);
    leading.absorb(&mut watch).unwrap();
    while bound(&fixture.view()).len() < 3 {
        leading.work();
        let proposed = leading.proposals.join_next().await.unwrap();
        leading.ended(proposed);
    }
    fixture.finish().await;
}

#[tokio::test]
async fn history_is_forgotten_after_as_long_as_was_said() {
    let fixture = waiting_pods(3);
    let seen = fixture.view().revision();
    let reconciler = reconciler(&fixture.replica, Vec::new());
    let forgetful = reconciler.keeping(Duration::from_millis(40));
    let next = Fixture::running(fixture.replica.clone(), forgetful);
    let forgotten = async {
        while fixture.view().compacted() < seen {
            fixture.config_map("a");
            // Writes to memory never wait, and the loop is to have its turn.
            tokio::task::yield_now().await;
        }
    };
    let forgotten = tokio::time::timeout(Duration::from_secs(20), forgotten).await;
    forgotten.expect("history is kept for ever");
    next.finish().await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_binding_whose_answer_was_lost_keeps_its_room() {
    let fixture = Fixture::start();
    fixture.stop.send(true).unwrap();
    fixture.put(node("n", "1"));
    fixture.put(pod("p"));
    let reconciler = reconciler(&fixture.replica, Vec::new());
    let events = Events::start(fixture.replica.clone(), World::real());
    let mut leading = Leading::new(&reconciler, &events, Term(1));
    let seen = fixture.view();
    let mut watch = fixture.watch(seen.revision()).unwrap();
    leading.place();
    let mut batch = Batch::new(Term(1));
    let placement = leading.placements.pop_front().unwrap();
    assert!(matches!(
        batch.join(placement, &seen, &reconciler.world),
        Joined::Yes
    ));
    let lost = Err(ProposeError::Indeterminate("a connection broke".into()));
    leading.placements_ended(batch.placed, &lost);
    fixture.put(pod("urgent").set("/spec/priority", 1_000));
    leading.absorb(&mut watch).unwrap();
    leading.place();
    let asked: Vec<&Key> = leading
        .placements
        .iter()
        .map(|placement| &placement.key)
        .collect();
    assert_eq!(asked, [&Key::new("pods", "default", "p")]);
    fixture.finish().await;
}

#[tokio::test]
async fn a_leader_without_timers_sleeps_however_long_it_leads() {
    let replica = Solo::new();
    let reconciler = reconciler(&replica, Vec::new());
    let events = Events::start(replica, World::real());
    let leading = Leading::new(&reconciler, &events, Term(1));
    let much_later = Instant::now() + FULL_PASS * 10;
    assert!(leading.due(much_later) > much_later);
}

#[tokio::test]
async fn all_events_together_stay_below_their_ceiling_and_the_oldest_go_first() {
    let fixture = Fixture::start();
    let event = |name: &str| object("v1", "Event", &format!("default/{name}"));
    let names: Vec<String> = (10..50).map(|number| format!("e{number}")).collect();
    for name in &names {
        fixture.put(event(name).set("/message", format!("{name} {}", "x".repeat(1 << 20))));
    }
    // The oldest happens again, and is the newest then.
    fixture.put(event("e10").set("/count", 2));
    let held = |view: &View| -> usize {
        let events = view.list("events", None);
        events.map(|event| event.weight()).sum()
    };
    let fits = |view: &View| held(view) <= EVENTS_BYTES;
    fixture.until("the ceiling", fits).await;
    let view = fixture.view();
    let left: Vec<&str> = view
        .list("events", None)
        .map(|event| &*event.key.name)
        .collect();
    assert!(left.len() >= 15, "{left:?}");
    let newest = &names[names.len() + 1 - left.len()..];
    assert_eq!(left[0], "e10");
    assert_eq!(left[1..], *newest);
    fixture.finish().await;
}

#[tokio::test]
async fn an_event_that_a_client_changed_is_not_counted_up() {
    let fixture = Fixture::start();
    fixture.config_map("noisy");
    let view = fixture.view();
    let about = view.find("configmaps", "default", "noisy").unwrap();
    let events = Events::start(fixture.replica.clone(), World::real());
    let note = trouble(about, "again");
    events.note("tester", note.clone());
    fixture.has_count("events", 1).await;
    let view = fixture.view();
    let first = view.list("events", None).next().unwrap();
    let marked = json!({"uid": "another", "annotations": {"pontoon/written-by": "client"}});
    fixture.edit(&first.key, |it| it["metadata"] = marked);
    events.note("tester", note);
    fixture.has_count("events", 2).await;
    fixture.finish().await;
}

#[tokio::test]
async fn what_repeats_is_one_event_with_a_count_and_an_object_has_few() {
    let fixture = Fixture::start();
    fixture.config_map("noisy");
    let view = fixture.view();
    let about = view.find("configmaps", "default", "noisy").unwrap();
    let events = Events::start(fixture.replica.clone(), World::real());
    let tell = |message: &str| events.note("tester", trouble(about, message));
    (0..5).for_each(|_| tell("again"));
    (0..100).for_each(|number| tell(&format!("number {number}")));
    let counts = |view: &View| -> Vec<(String, i64)> {
        let told = view
            .list("events", None)
            .map(|event| event.value().unwrap());
        let count = |event: Value| {
            let message = event["message"].as_str().unwrap().to_owned();
            (message, event["count"].as_i64().unwrap())
        };
        told.map(count).collect()
    };
    // One source tells 25 events of an object: five, then eight of their own, and twelve together.
    let is_told = |view: &View| counts(view).iter().map(|(_, count)| count).sum::<i64>() == 25;
    fixture.until("25 events", is_told).await;
    let told = counts(&fixture.view());
    assert_eq!(told.len(), 10);
    assert!(told.contains(&("again".into(), 5)));
    let combined = ("(combined from similar events): number 19".into(), 12);
    assert!(told.contains(&combined), "{told:?}");
    fixture.finish().await;
}

#[tokio::test]
async fn an_allocation_whose_answer_was_lost_is_proposed_again() {
    let fixture = Fixture::start();
    fixture.stop.send(true).unwrap();
    fixture.put(node("n", "1"));
    fixture.put(object("resource.k8s.io/v1", "ResourceClaim", "default/c"));
    let claims = json!([{"name": "c", "resourceClaimName": "c"}]);
    fixture.put(pod("p").set("/spec/resourceClaims", claims));
    let (replica, world) = (&fixture.replica, World::real());
    let reconciler = reconciler(replica, Vec::new());
    let events = Events::start(replica.clone(), world.clone());
    let (mut leading, view) = (Leading::new(&reconciler, &events, Term(1)), replica.view());
    leading.scheduling.read_claims(&view);
    leading.place();
    let (transaction, notes) =
        crate::allocating::build(&mut leading.scheduling, Term(1), &view, &world).unwrap();
    let lost = Err(ProposeError::Indeterminate("a connection broke".into()));
    leading.allocation_ended(transaction, notes, &lost);
    assert!(!leading.scheduling.has_work(), "it keeps its room");
    fixture.until("p", |view| bound(view).len() == 1).await;
    fixture.finish().await;
}
