//! Deployments that are rolled, rolled back and scaled while servers die, and what a watcher sees
//! of their pods.
//!
//! Nodes are hollow: whatever happens to a pod is the control plane's doing, but for when the nodes
//! themselves are killed, which is said ([`Kubernetes::judge`]). Pods are watched through one
//! stream after another; where history was compacted away in between, what exists stands for what
//! was missed.
//!
//! What each deployment is asked to be is a register besides: one writes it, others read it through
//! every server, and its generation is the register's revision.

mod witness;

use crate::limits::{DEPLOYMENT_PACE, PACE_OF_FAILURE, SETTLE_LOOK, SETTLE_PATIENCE};
use crate::objects::{Servers, Stop, options, outcome};
use crate::{Result, dots};
use bytes::Bytes;
use pontoon_client::Client;
use pontoon_client::api::{Patch, Selection};
use pontoon_client::messages::{Object, Target};
use pontoon_history::availability::{Expectation, Settled, Sight, check, settled};
use pontoon_history::register::{self, Answer, Call, Version};
use pontoon_history::{Moment, Operation, Outcome, Recorder, Verdict, edn};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::{Mutex, MutexGuard};
use std::time::Instant;

/// Where the deployments are.
const NAMESPACE: &str = "rolling";

/// A deployment, and what its users were promised.
#[derive(Debug, Clone)]
struct Promise {
    name: &'static str,
    /// It is scaled between these.
    replicas: std::ops::RangeInclusive<u32>,
    surge: u32,
    unavailable: u32,
    /// Never two: the old pod is gone before the next is made.
    recreate: bool,
}

/// What is rolled.
const PROMISES: [Promise; 4] = [
    Promise {
        name: "rolled",
        replicas: 4..=4,
        surge: 1,
        unavailable: 1,
        recreate: false,
    },
    Promise {
        name: "careful",
        replicas: 3..=3,
        surge: 1,
        unavailable: 0,
        recreate: false,
    },
    Promise {
        name: "elastic",
        replicas: 2..=6,
        surge: 2,
        unavailable: 1,
        recreate: false,
    },
    Promise {
        name: "single",
        replicas: 1..=1,
        surge: 0,
        unavailable: 1,
        recreate: true,
    },
];

/// How many deployments there are: each has one who changes it.
pub const DEPLOYMENTS: u32 = 4;

/// `progressDeadlineSeconds` of a deployment that nobody has changed. Each change makes it a second
/// more: that tells the changes apart, and rolls nothing.
const FIRST_DEADLINE: u64 = 600;

/// The workload while it runs.
#[derive(Debug)]
pub struct Kubernetes {
    start: Instant,
    /// What deployments were asked to be.
    asked: Recorder<Call, Answer>,
    seen: Mutex<Seen>,
}

#[derive(Debug, Default)]
struct Seen {
    sights: Vec<Sight>,
    gaps: usize,
    settled: Vec<Settled>,
}

impl Promise {
    fn at_least(&self) -> usize {
        self.replicas.start().saturating_sub(self.unavailable) as usize
    }

    /// More than one ReplicaSet ever asks for; where all stay at one size none has more pods than
    /// that.
    fn of_one_set(&self) -> usize {
        let scaled = self.replicas.start() != self.replicas.end();
        (self.replicas.end() + if scaled { self.surge } else { 0 }) as usize
    }

    /// What all its ReplicaSets have. They go by what the others were asked for, not by what these
    /// have got to, as Kubernetes' do: for a moment there may be what the old one is about to
    /// delete, and what the next was given in its place.
    fn of_all_sets(&self) -> usize {
        if self.recreate {
            return 1;
        }
        2 * (self.replicas.end() + self.surge) as usize
    }

    fn manifest(&self) -> Bytes {
        let strategy = if self.recreate {
            json!({"type": "Recreate"})
        } else {
            json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": self.surge, "maxUnavailable": self.unavailable}})
        };
        let labels = json!({"app": self.name});
        let object = json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": self.name, "namespace": NAMESPACE},
            "spec": {
                "progressDeadlineSeconds": FIRST_DEADLINE, "replicas": self.replicas.start(), "strategy": strategy, "selector": {"matchLabels": labels},
                "template": {
                    "metadata": {"labels": labels},
                    "spec": {"terminationGracePeriodSeconds": 1, "containers": [{"name": "main", "image": image(0)}]}
                }
            }
        });
        Bytes::from(object.to_string())
    }
}

fn image(version: u64) -> String {
    format!("played:{version}")
}

fn target(group: &str, resource: &str, name: &str) -> Target {
    Target {
        group: group.to_owned(),
        version: "v1".to_owned(),
        resource: resource.to_owned(),
        namespace: NAMESPACE.to_owned(),
        name: name.to_owned(),
        ..Target::default()
    }
}

impl Kubernetes {
    /// Nothing has happened yet.
    #[must_use]
    pub fn new(start: Instant) -> Self {
        Self {
            start,
            asked: Recorder::new(start),
            seen: Mutex::default(),
        }
    }

    fn now(&self) -> Moment {
        Moment(u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Makes the namespace and the deployments.
    ///
    /// # Errors
    /// When the servers do not.
    pub async fn prepare(servers: &Servers) -> anyhow::Result<()> {
        let namespace = format!(
            r#"{{"apiVersion": "v1", "kind": "Namespace", "metadata": {{"name": "{NAMESPACE}"}}}}"#
        );
        let mut objects = vec![Bytes::from(namespace)];
        objects.extend(PROMISES.iter().map(Promise::manifest));
        servers
            .client(0)?
            .apply(objects, NAMESPACE, options())
            .await?;
        Ok(())
    }

    /// Whoever changes deployment `number`, until told to stop.
    ///
    /// # Errors
    /// When its client cannot be made, or the history is full.
    pub async fn operator(
        &self,
        servers: &Servers,
        number: u32,
        seed: u64,
        stop: &Stop,
    ) -> anyhow::Result<()> {
        let promise = &PROMISES[number as usize % PROMISES.len()];
        let client = servers.moving_client(number as usize)?;
        let mut random = StdRng::seed_from_u64(seed);
        let mut version = 0;
        let mut value = 0;
        while !stop.said() {
            value += 1;
            let patch = change(promise, value, &mut version, &mut random);
            let call = Call::Write { value };
            let ticket = self.asked.begin(number, u64::from(number), call)?;
            let asked = client.patch(deployment(promise), patch, options()).await;
            let outcome = match asked {
                Ok(response) => {
                    let asked = response.object.as_ref().map_or((0, 0), asked_for);
                    Outcome::Done(Answer::Written(asked.0))
                }
                Err(error) => outcome(&error),
            };
            self.asked.end(ticket, outcome);
            let pause = DEPLOYMENT_PACE.mul_f64(random.random_range(0.02..1.0));
            tokio::time::sleep(pause.max(PACE_OF_FAILURE)).await;
        }
        Ok(())
    }

    /// Whoever looks how deployments are getting on, through one server, until told to stop.
    ///
    /// # Errors
    /// As [`operator`](Self::operator).
    pub async fn onlooker(
        &self,
        servers: &Servers,
        number: u32,
        seed: u64,
        stop: &Stop,
    ) -> anyhow::Result<()> {
        let client = servers.client(number as usize)?;
        let mut random = StdRng::seed_from_u64(seed);
        while !stop.said() {
            let since = Instant::now();
            let place = random.random_range(0..PROMISES.len());
            let process = DEPLOYMENTS + number;
            let ticket = self.asked.begin(process, place as u64, Call::Read)?;
            let found = client.get(deployment(&PROMISES[place]), 0).await;
            let outcome = match found {
                Ok(object) => {
                    let (revision, value) = asked_for(&object);
                    // Nobody has asked for anything yet but who made it.
                    let version = (value > 0).then_some(Version { revision, value });
                    Outcome::Done(Answer::Read(version))
                }
                Err(error) => Outcome::Failed(error.to_string()),
            };
            let failed = !matches!(outcome, Outcome::Done(_));
            self.asked.end(ticket, outcome);
            stop.rest(since, failed).await;
        }
        Ok(())
    }

    /// Whoever watches the pods, until told to stop.
    ///
    /// # Errors
    /// When its clients cannot be made, or it has seen too much.
    pub async fn witness(&self, servers: &Servers, seed: u64, stop: &Stop) -> anyhow::Result<()> {
        let pods = target("", "pods", "");
        let watching = crate::witness::watch(pods, servers, seed, stop, |seen| {
            self.note(seen.revision, seen.object, seen.gone)
        });
        let gaps = watching.await?;
        self.seen().gaps += gaps;
        Ok(())
    }

    /// Looks until every deployment is as it was asked to be, when nobody asks for anything any
    /// more.
    ///
    /// # Errors
    /// When a client cannot be made.
    pub async fn await_rollouts(&self, servers: &Servers) -> anyhow::Result<()> {
        let since = Instant::now();
        for promise in &PROMISES {
            let wrong = loop {
                let mut wrong = None;
                for number in 0..servers.count() {
                    let client = servers.client(number)?;
                    let found = differs(&client, promise).await;
                    wrong = wrong.or(found.map(|what| format!("server {number}: {what}")));
                }
                if wrong.is_none() || since.elapsed() > SETTLE_PATIENCE {
                    break wrong;
                }
                tokio::time::sleep(SETTLE_LOOK).await;
            };
            self.seen().settled.push(Settled {
                owner: promise.name.to_owned(),
                wrong,
            });
        }
        Ok(())
    }

    /// The judgement. `excused` are the times at which nodes were taken away, from and to.
    #[must_use]
    pub fn judge(self, excused: &[(Moment, Moment)]) -> Result {
        let seen = self
            .seen
            .into_inner()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let history = self.asked.finish();
        let uids: BTreeSet<&str> = seen.sights.iter().map(|sight| sight.uid.as_str()).collect();
        let changes = history.iter().filter(|one| one.call != Call::Read).count();
        let figures = format!(
            "{changes} changes of deployments; {} pods seen, {} changes of them, {} gaps",
            uids.len(),
            seen.sights.len() / 2,
            seen.gaps
        );
        let verdict = check(&expectations(&seen.sights, excused), &seen.sights, &[]);
        Result {
            name: "kubernetes",
            verdict: verdict.and(settled(&seen.settled)).and(specs(&history)),
            figures,
            dots: dots(&history),
            edn: Some(written(&seen.sights) + &edn::write(&history)),
        }
    }
}

/// Generations are each deployment's own, and so is the judgement.
fn specs(history: &[Operation<Call, Answer>]) -> Verdict {
    let mut deployments: BTreeMap<u64, Vec<Operation<Call, Answer>>> = BTreeMap::new();
    for one in history {
        deployments.entry(one.key).or_default().push(one.clone());
    }
    let verdicts = deployments.values().map(|own| register::check(own));
    verdicts.fold(Verdict::Valid, Verdict::and)
}

/// The generation of a deployment, and which change made it.
fn asked_for(object: &Object) -> (u64, u64) {
    let value: Value = serde_json::from_slice(&object.json).unwrap_or_default();
    let deadline = value["spec"]["progressDeadlineSeconds"].as_u64();
    (
        value["metadata"]["generation"].as_u64().unwrap_or(0),
        deadline.unwrap_or(0).saturating_sub(FIRST_DEADLINE),
    )
}

fn deployment(promise: &Promise) -> Target {
    target("apps", "deployments", promise.name)
}

/// What was seen of the pods, a map a line. No checker of Jepsen's reads it; people do.
fn written(sights: &[Sight]) -> String {
    let mut text = String::new();
    for sight in sights {
        let _ = writeln!(
            text,
            "{{:revision {}, :time {}, :owner {:?}, :pod {:?}, :node {:?}, :serves {}, :leaving {}, :ended {}, :gone {}}}",
            sight.revision,
            sight.at.0,
            sight.owner,
            sight.pod,
            sight.node,
            sight.serves,
            sight.leaving,
            sight.ended,
            sight.gone
        );
    }
    text
}

/// What was promised of each deployment, and of each of its ReplicaSets.
fn expectations(sights: &[Sight], excused: &[(Moment, Moment)]) -> Vec<Expectation> {
    let expected = |owner: &str, at_least, at_most, counts_leaving| Expectation {
        owner: owner.to_owned(),
        at_least,
        at_most,
        counts_leaving,
        identity: true,
        excused: excused.to_vec(),
    };
    let mut all = Vec::new();
    for promise in &PROMISES {
        all.push(expected(
            promise.name,
            promise.at_least(),
            promise.of_all_sets(),
            promise.recreate,
        ));
        let begins = format!("{}-", promise.name);
        let sets: BTreeSet<&str> = sights
            .iter()
            .map(|sight| sight.owner.as_str())
            .filter(|owner| owner.starts_with(&begins))
            .collect();
        let of_set = |set: &&str| expected(set, 0, promise.of_one_set(), promise.recreate);
        all.extend(sets.iter().map(of_set));
    }
    all
}

/// One thing that people do to a deployment, as its change `value`.
fn change(promise: &Promise, value: u64, version: &mut u64, random: &mut StdRng) -> Patch {
    let deadline = FIRST_DEADLINE + value;
    let scaled = promise.replicas.start() != promise.replicas.end();
    match random.random_range(0..7) {
        0 | 1 if scaled => {
            let replicas = random.random_range(promise.replicas.clone());
            let spec = json!({"progressDeadlineSeconds": deadline, "replicas": replicas});
            Patch::Merge(Bytes::from(json!({"spec": spec}).to_string()))
        }
        other => {
            *version += 1;
            // Back to what it had before, or on to what it never had.
            let wanted = version.saturating_sub(if other == 2 { 2 } else { 0 });
            let containers = json!([{"name": "main", "image": image(wanted)}]);
            let template = json!({"spec": {"containers": containers}});
            let spec = json!({"progressDeadlineSeconds": deadline, "template": template});
            Patch::Strategic(Bytes::from(json!({"spec": spec}).to_string()))
        }
    }
}

/// How a deployment differs from what it was asked to be, as one server tells.
async fn differs(client: &Client, promise: &Promise) -> Option<String> {
    let deployment = match client.get(deployment(promise), 0).await {
        Ok(object) => object,
        Err(error) => return Some(error.to_string()),
    };
    let selection = Selection {
        labels: format!("app={}", promise.name),
        ..Selection::default()
    };
    let pods = match client.list(&target("", "pods", ""), &selection).await {
        Ok(listing) => listing.items,
        Err(error) => return Some(error.to_string()),
    };
    let value: Value = serde_json::from_slice(&deployment.json).unwrap_or_default();
    let (spec, status) = (&value["spec"], &value["status"]);
    let wanted = spec["replicas"].as_u64().unwrap_or(0);
    if status["observedGeneration"] != value["metadata"]["generation"] {
        return Some(format!("its last change was not seen: {status}"));
    }
    for count in [
        "replicas",
        "updatedReplicas",
        "readyReplicas",
        "availableReplicas",
    ] {
        if status[count].as_u64().unwrap_or(0) != wanted {
            return Some(format!("{wanted} replicas are asked for: {status}"));
        }
    }
    if pods.len() as u64 != wanted {
        return Some(format!("{} pods, {wanted} are asked for", pods.len()));
    }
    let image = &spec["template"]["spec"]["containers"][0]["image"];
    let other = pods.iter().find(|pod| {
        let pod: Value = serde_json::from_slice(&pod.json).unwrap_or_default();
        pod["spec"]["containers"][0]["image"] != *image
    });
    other.map(|pod| format!("{} is not of {image}", pod.name))
}
