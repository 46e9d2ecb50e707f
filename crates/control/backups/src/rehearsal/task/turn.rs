//! One step of the rehearsal whose turn it is.

use crate::Error;
use crate::context::{Context, news, own_request};
use crate::error::{conflict, stored};
use crate::limits::{REHEARSAL_ATTEMPTS, REHEARSAL_LOG, REHEARSAL_SETTLE, TICK};
use crate::records;
use crate::rehearsal::readiness::{self, Cause, Observer, Verdict};
use crate::rehearsal::rewrite::{reference, rewrite};
use crate::rehearsal::{Rehearsals, Run, Scope, Scratch};
use crate::restore::request::Restorer;
use crate::restore::scratch::pin_volumes;
use crate::schedule::has_passed;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use pontoon_api::kinds::duration::human;
use pontoon_identity::Identity;
use pontoon_leader::internal::Fenced;
use pontoon_objects::internal::scratch::scratch_name;
use pontoon_objects::{Request, Start, VerbError};
use pontoon_state::Replica as _;
use pontoon_wire::internal::pontoon::v1 as wire;

pub(super) struct Turn<'a> {
    pub(super) context: &'a Context,
    pub(super) store: &'a Fenced,
    /// Of the original namespace.
    pub(super) name: &'a str,
    pub(super) run: &'a Run,
}

impl Turn<'_> {
    pub(super) async fn take(&self, observer: &mut Observer) -> Result<(), Error> {
        if self.run.started == 0 {
            *observer = Observer::default();
            let (now, waiting) = (self.context.now(), "the backup is being read");
            return self
                .update(|it| (it.started, it.waiting) = (now, waiting.into()))
                .await;
        }
        if self.is_late() {
            return self.time_out(observer).await;
        }
        let work: BoxFuture<'_, Result<(), Error>> = match &self.run.scope {
            None => Box::pin(self.create()),
            Some(scope) => Box::pin(self.observe(scope, observer)),
        };
        let done = tokio::select! {
            biased;
            done = work => done,
            () = self.interrupted() => Ok(()),
        };
        match done {
            Ok(()) => Ok(()),
            Err(error) if error.is_general() => {
                self.update(|it| it.waiting = stored(&error)).await?;
                Err(error)
            }
            Err(error) => self.finish(&stored(error), &[]).await,
        }
    }

    fn is_late(&self) -> bool {
        has_passed(
            self.run.started,
            self.run.options.timeout(),
            self.context.now(),
        )
    }

    fn is_running_in(&self, record: &Rehearsals) -> bool {
        record
            .running
            .as_ref()
            .is_some_and(|it| it.id == self.run.id)
    }

    /// Ends when the rehearsal is cancelled or out of time.
    async fn interrupted(&self) {
        let mut changed = self.context.changed.subscribe();
        let record = || records::get::<Rehearsals>(&self.store.view(), self.name);
        while !self.is_late() && record().is_some_and(|it| self.is_running_in(&it)) {
            news(&mut changed, TICK).await;
        }
    }

    /// An attempt that was cut off is cleaned up, and the next one takes another namespace.
    async fn create(&self) -> Result<(), Error> {
        let (context, run) = (self.context, self.run);
        if run.attempts >= REHEARSAL_ATTEMPTS {
            return Err(Error::Refused(format!(
                "its objects cannot be created: {}",
                run.waiting
            )));
        }
        if !run.scratch.is_empty() {
            return self.set_scratch(None).await;
        }
        let (_, setting) = context.setting().await?;
        let request = || self.request();
        let restorer = Restorer {
            replica: self.store,
            writer: &context.writer,
            server: &*context.server,
            repositories: &*context.repositories,
            setting: &setting,
            request: &request,
        };
        let asked = wire::RestoreRequest {
            namespace: self.name.to_owned(),
            backup: "latest".into(),
            new_name: scratch_name(context.world.entropy().u64()),
            ..wire::RestoreRequest::default()
        };
        let mut plan = Box::pin(restorer.plan_scratch(&asked)).await?;
        let namespace = plan.items.iter().find(|it| it.is::<Namespace>());
        let uid = namespace.map(|it| it.uid.clone()).unwrap_or_default();
        let scope = rewrite(&mut plan, self.name, &uid, &run.options).map_err(Error::Refused)?;
        Box::pin(restorer.examine(&mut plan, &asked)).await?;
        for item in &plan.items {
            if let Some(obstacle) = &item.obstacle {
                return Err(Error::Refused(format!(
                    "`pontoon restore` would refuse {}: {obstacle}",
                    reference(item)
                )));
            }
        }
        pin_volumes(&mut plan);
        self.set_scratch(Some((asked.new_name.as_str(), uid.as_str())))
            .await?;
        Box::pin(restorer.execute(&mut plan)).await?;
        self.update(|it| it.scope = Some(scope.clone())).await
    }

    /// Releases the scratch namespace, and records the name and the uid of the next.
    async fn set_scratch(&self, next: Option<(&str, &str)>) -> Result<(), Error> {
        let written = self.change(|record| {
            record.release(self.context.now());
            let run = record.running.get_or_insert_default();
            (run.scratch, run.scope) = (String::new(), None);
            if let Some((name, uid)) = next {
                (run.scratch, run.attempts) = (name.to_owned(), run.attempts + 1);
                let (uid, released) = (uid.to_owned(), None);
                record
                    .scratches
                    .insert(name.to_owned(), Scratch { uid, released });
            }
        });
        written.await
    }

    fn request(&self) -> Result<Request, VerbError> {
        let mut request = own_request(&self.context.world);
        let identity = Identity {
            user: request.user.name.clone(),
            groups: Vec::new(),
            uid: String::new(),
            extra: Default::default(),
        };
        request.addresses = self.context.server.request(&identity)?.addresses;
        request.fence = Some(self.store.term());
        Ok(request)
    }

    fn judge(&self, scope: &Scope, observer: &mut Observer) -> Verdict {
        let (view, now) = (self.store.view(), self.context.world.clock().monotonic());
        let verdict = observer.judge(&view, &self.run.scratch, scope, now);
        let verdict = verdict.unwrap_or_else(|error| Verdict::Failed(error.to_string().into()));
        // The pods of a silent node look Ready, whatever has happened to them.
        let is_silent = |node: &&str| {
            let heard = self.context.server.heard(node);
            heard.is_none_or(|it| now.saturating_sub(it) > REHEARSAL_SETTLE.0)
        };
        let pods = view.of::<Pod>().list(Some(self.run.scratch.as_str()));
        let silent = pods
            .filter_map(|it| it.meta().node.as_deref())
            .find(is_silent);
        match (verdict, silent) {
            (Verdict::Ready, Some(node)) => {
                Verdict::Waiting(format!("node {node} is not connected").into())
            }
            (verdict, _) => verdict,
        }
    }

    async fn observe(&self, scope: &Scope, observer: &mut Observer) -> Result<(), Error> {
        let now = self.context.now();
        let first = |time: i64| if time == 0 { now } else { time };
        let (restored, ready) = (first(self.run.restored), first(self.run.ready));
        let progress = match self.judge(scope, observer) {
            Verdict::Restoring(cause) => (0, 0, stored(cause.text)),
            Verdict::Waiting(cause) => (restored, 0, stored(cause.text)),
            Verdict::Settling => (
                restored,
                ready,
                "its pods must stay Ready for a while".into(),
            ),
            Verdict::Failed(cause) => return self.fail(cause).await,
            Verdict::Ready => {
                let written = self.update(|it| {
                    (it.restored, it.ready) = (restored, ready);
                    it.waiting = "the check is running".into();
                });
                written.await?;
                return self.check(scope, observer).await;
            }
        };
        self.update(|it| (it.restored, it.ready, it.waiting) = progress.clone())
            .await
    }

    async fn check(&self, scope: &Scope, observer: &mut Observer) -> Result<(), Error> {
        let (scratch, mut output) = (&self.run.scratch, Vec::new());
        if let Some((workload, container)) = &scope.check {
            let pod = readiness::pod_of(&self.store.view(), scratch, workload);
            let pod =
                pod.ok_or_else(|| Error::Refused(format!("{workload} has no pod for the check")))?;
            let ran = self
                .context
                .server
                .run_in(&pod, container, &self.run.options.command);
            output = match ran.await {
                Ok((0, output)) => output,
                Ok((code, output)) => {
                    return self
                        .finish(&format!("the check exited with code {code}"), &output)
                        .await;
                }
                Err(VerbError::BadRequest(why)) => {
                    return Err(Error::Refused(format!("the check cannot run: {why}")));
                }
                Err(error) => return Err(error.into()),
            };
            // A pod may have crashed meanwhile. The check runs again when all has settled.
            if !matches!(self.judge(scope, observer), Verdict::Ready) {
                return Ok(());
            }
        }
        let unused = readiness::unused_claims(&self.store.view(), scratch).unwrap_or_default();
        let note = stored(format!("No pod has used pvc {}", unused.join(", "))) + ".";
        if !unused.is_empty() && !scope.notes.contains(&note) {
            self.update(|it| it.scope.get_or_insert_default().notes.push(note.clone()))
                .await?;
        }
        self.finish("", &output).await
    }

    async fn time_out(&self, observer: &mut Observer) -> Result<(), Error> {
        let mut cause = match self.run.scope.as_ref().map(|it| self.judge(it, observer)) {
            Some(Verdict::Restoring(cause) | Verdict::Waiting(cause) | Verdict::Failed(cause)) => {
                cause
            }
            _ => Cause::from(self.run.waiting.as_str()),
        };
        cause.text = format!(
            "it timed out after {}: {}",
            human(self.run.options.timeout()),
            cause.text
        );
        self.fail(cause).await
    }

    async fn fail(&self, cause: Cause) -> Result<(), Error> {
        let mut output = Vec::new();
        if let Some((pod, container, previous)) = &cause.log {
            let log = self.context.server.log_tail(pod, container, *previous);
            if let Ok(Ok(log)) = tokio::time::timeout(REHEARSAL_LOG, log).await {
                output = log;
            }
        }
        self.finish(&stored(&cause.text), &output).await
    }

    async fn finish(&self, error: &str, output: &[u8]) -> Result<(), Error> {
        // A tenant's program has written it, and it goes to an administrator's terminal.
        let output =
            String::from_utf8_lossy(output).replace(|it: char| it.is_control() && it != '\n', " ");
        tracing::info!(namespace = self.name, error, "a rehearsal ends");
        let written = self.change(|record| {
            record
                .running
                .get_or_insert_default()
                .output
                .clone_from(&output);
            record.finish(error, self.context.now());
        });
        written.await
    }

    async fn update(&self, edit: impl Fn(&mut Run) + Send + Sync) -> Result<(), Error> {
        self.change(|record| edit(record.running.get_or_insert_default()))
            .await
    }

    /// Writes only while this rehearsal runs.
    async fn change(&self, edit: impl Fn(&mut Rehearsals) + Send + Sync) -> Result<(), Error> {
        let request = own_request(&self.context.world);
        let written = self.store.write(request, Start::Local, |draft| {
            let before = records::get::<Rehearsals>(draft.view, self.name)
                .filter(|it| self.is_running_in(it));
            let before = before.ok_or_else(|| conflict("the rehearsal has ended"))?;
            let mut record = before.clone();
            edit(&mut record);
            if record != before {
                records::put(draft, self.name, &record);
            }
            Ok(())
        });
        Box::pin(written).await?;
        Ok(())
    }
}
