//! Joins the driver of ACME certificates to the store, for each term in which this server leads.

use pontoon_acme::internal::Driver;
use pontoon_acme::{NAMESPACE, Store, StoreError, may_ask};
use pontoon_api::Part;
use pontoon_leader::internal::{
    Fenced, Next, Runner, StepError, Task, async_trait, coalesced_changes,
};
use pontoon_objects::internal::trial::is_trial;
use pontoon_objects::json::meta_text;
use pontoon_objects::notes::{self, CERTIFICATES};
use pontoon_objects::{Catalogue, Draft, Origin, Request, Start, Stop, Target, User, routing};
use pontoon_state::feed::Watch;
use pontoon_state::{Change, Key, Replica as _};
use pontoon_world::World;
use serde_json::Value;
use std::net::IpAddr;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

const ASKERS: [&str; 2] = [
    "ingresses.networking.k8s.io",
    "gateways.gateway.networking.k8s.io",
];
const SECRETS: &str = "secrets";
const CERT_MANAGER: &str = "certificates.cert-manager.io";

struct Leading {
    replica: Fenced,
    world: World,
    watch: Mutex<Option<Watch>>,
}

/// The CLI uses the crate of the driver, so that crate cannot know the runner and its store.
struct Acme {
    driver: Driver,
    replica: Fenced,
}

pub(super) async fn run(runner: Runner, world: World, stop: CancellationToken) {
    let terms = runner.run("acme", |replica| {
        let store = Leading {
            replica: replica.clone(),
            world: world.clone(),
            watch: Mutex::new(None),
        };
        let driver = Driver::new(Box::new(store), world.clone());
        Acme { driver, replica }
    });
    stop.run_until_cancelled(terms).await;
}

#[async_trait]
impl Task for Acme {
    async fn step(&mut self) -> Result<Next, StepError> {
        // The account and its rate limits are the original's.
        if is_trial(&self.replica.view()) {
            return Ok(Next::ON_CHANGE);
        }
        let (pause, timeout) = self.driver.step().await;
        Ok(Next::within(timeout).not_before(pause))
    }

    async fn changed(&mut self) {
        self.driver.changed().await;
    }
}

impl Leading {
    /// Does a fenced write, if the store has the version that `object` names.
    async fn write(
        &self,
        object: &Value,
        step: impl Fn(&mut Draft<'_>, &Target) -> Result<(), Stop> + Send + Sync,
    ) -> Result<(), StoreError> {
        let text = |pointer: &str| {
            object
                .pointer(pointer)
                .and_then(Value::as_str)
                .unwrap_or_default()
        };
        let kind = Catalogue::of(&self.replica.view()).by_kind(text("/apiVersion"), text("/kind"));
        let kind = kind.ok_or_else(|| StoreError("the kind is not served".into()))?;
        let target = Target::new(kind, text("/metadata/namespace"), text("/metadata/name"));
        let mut request = Request::new(User::controller("acme"), Origin::Controller, &self.world);
        request.manager = "pontoon-acme".into();
        let written = self.replica.write(request, Start::Local, |draft| {
            let stored = draft
                .view
                .get(&target.key())
                .map(|stored| stored.revision.to_string());
            if stored.unwrap_or_default() != text("/metadata/resourceVersion") {
                return Err(target.conflict("somebody else has changed it").into());
            }
            step(draft, &target)
        });
        written
            .await
            .map(drop)
            .map_err(|error| StoreError(error.to_string()))
    }
}

fn matters(change: &Change) -> bool {
    let key = &change.object().key;
    if CERTIFICATES.has(key) || notes::may_move(change) {
        return true;
    }
    if &*key.resource != SECRETS && !ASKERS.contains(&&*key.resource) {
        // Routes, namespaces and records say who owns a host.
        return &*key.name == CERT_MANAGER
            || (!matches!(&*key.resource, "services" | "configmaps")
                && routing::may_touch(change));
    }
    // The labels of our Secrets pass the same test. Any Secret that goes may free a name.
    change.after.is_none()
        // An Ingress that orders nothing may share its hosts.
        || &*key.resource != SECRETS
        || change
            .before
            .iter()
            .chain(&change.after)
            .any(|object| may_ask(&object.json))
}

#[tonic::async_trait]
impl Store for Leading {
    fn askers(&self) -> Vec<Value> {
        let view = self.replica.view();
        let all = ASKERS.iter().flat_map(|resource| view.list(resource, None));
        let asking = all.filter(|object| {
            // One that has stopped asking is told so once more.
            !object.meta.deleting
                && (may_ask(&object.json) || CERTIFICATES.event(&view, object).is_some())
        });
        asking.filter_map(|object| object.value().ok()).collect()
    }

    fn refusal(&self, asker: &Value, host: &str) -> Option<String> {
        routing::certificate_refusal(&self.replica.view(), asker, host)
    }

    fn secret(&self, namespace: &str, name: &str) -> Option<Value> {
        self.replica
            .view()
            .get(&Key::new(SECRETS, namespace, name))?
            .value()
            .ok()
    }

    fn labelled(&self, label: &str) -> Vec<Value> {
        let view = self.replica.view();
        let secrets = view.labelled(SECRETS, Some(NAMESPACE), label, "true");
        secrets.filter_map(|secret| secret.value().ok()).collect()
    }

    fn has_cert_manager(&self) -> bool {
        Catalogue::of(&self.replica.view())
            .definition(CERT_MANAGER)
            .is_some()
    }

    fn nodes(&self, count: usize) -> Vec<IpAddr> {
        let view = self.replica.view();
        let addresses = view.list("nodes", None).filter_map(|node| {
            node.value().ok()?["status"]["addresses"][0]["address"]
                .as_str()?
                .parse()
                .ok()
        });
        addresses.take(count).collect()
    }

    async fn put(&self, object: Value) -> Result<(), StoreError> {
        let step = |draft: &mut Draft<'_>, target: &Target| {
            if draft.view.get(&target.key()).is_none() {
                return draft.create(target, object.clone()).map(drop);
            }
            let current = draft.current(target)?;
            draft
                .update(target, &current, object.clone(), Part::Main)
                .map(drop)
        };
        self.write(&object, step).await
    }

    async fn tell(&self, asker: Value, status: String) -> Result<(), StoreError> {
        let view = self.replica.view();
        let [namespace, name, uid] = ["namespace", "name", "uid"].map(|it| meta_text(&asker, it));
        let mut stored = ASKERS
            .iter()
            .filter_map(|it| view.get(&Key::new(it, namespace, name)));
        let Some(subject) = stored.find(|it| *it.meta.uid == *uid) else {
            return Ok(());
        };
        let message = status.replace('\n', " ");
        let note = (!status.is_empty()).then_some((&*status, &*message));
        let mut next = asker.clone();
        let edit = CERTIFICATES.keep(&view, (subject, &mut next), note, self.world.now());
        // Each pass finds the text anew, so it need not move in one transaction.
        match edit.map(|edit| (edit.before, edit.after)) {
            Some((_, Some(event))) => self.put(event).await?,
            Some((Some(event), None)) => {
                let event = event.value().map_err(|error| StoreError(error.to_string()));
                self.remove(event?).await?;
            }
            _ => {}
        }
        if next == asker {
            return Ok(());
        }
        self.put(next).await
    }

    async fn remove(&self, object: Value) -> Result<(), StoreError> {
        let step = |draft: &mut Draft<'_>, target: &Target| {
            let current = draft.current(target)?;
            draft.remove(current.object);
            Ok(())
        };
        self.write(&object, step).await
    }

    async fn changed(&self) {
        let mut watch = self.watch.lock().await;
        while let Some(open) = watch.as_mut()
            && let Ok(sets) = coalesced_changes(open).await
            && !sets.iter().any(|set| set.changes.iter().any(matters))
        {}
        // The caller reads the newest view next, so the changes up to it need not be read.
        *watch = self.replica.watch(self.replica.view().revision()).ok();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_fixtures::Store as _;
    use pontoon_objects::internal::trial::Trial;
    use pontoon_state::Solo;

    #[tokio::test]
    async fn a_trial_never_runs_the_driver() {
        let store = Solo::new();
        let replica = Runner::new(store.clone()).current_term().unwrap();
        let leading = Leading {
            replica: replica.clone(),
            world: World::real(),
            watch: Mutex::new(None),
        };
        let driver = Driver::new(Box::new(leading), World::real());
        let mut task = Acme { driver, replica };
        assert_ne!(task.step().await.unwrap(), Next::ON_CHANGE);
        store.put_record(Trial::NAME, &Trial::default());
        assert_eq!(task.step().await.unwrap(), Next::ON_CHANGE);
    }
}
