//! `rollout status`: how far a workload has come, in kubectl's words.

use crate::{console::Console, error::CliError, exit, globals::duration, subjects::SubjectArgs};
use pontoon_api::rollout::ROLLED_BACK;
use pontoon_diagnosis::{
    fields,
    internal::{Object, Rollout},
};
use pontoon_operations::internal::{
    Found, Session, Subject,
    diagnosis::{self, Faults},
    watching,
};
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::{cell::RefCell, time::Duration};

#[allow(deprecated)]
pub use pontoon_diagnosis::rollout::{Progressed, gist, of, of_deployment, rolled_back};

/// Arguments of `rollout status`.
#[derive(Debug, clap::Args)]
pub struct StatusArgs {
    /// Which objects.
    #[command(flatten)]
    pub subjects: SubjectArgs,
    /// Watch until the rollout is done (=false prints the state once).
    #[arg(short, long, default_value_t = true, action = clap::ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub watch: bool,
    /// Give up after this long (0 for never).
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "0")]
    pub timeout: Duration,
}

/// Whether the condition of a trial tells of a canary.
pub(super) fn is_canary(trial: &Value) -> bool {
    fields::text(trial, "/reason").starts_with("Canary")
}

impl StatusArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let limit = (self.timeout > Duration::ZERO).then_some(self.timeout);
        for subject in super::workloads(&self.subjects, session, console).await? {
            // What does not exist is a mistake, not something to wait for.
            let found = subject.get(session).await?;
            if Box::pin(self.follow(session, console, &found, limit))
                .await?
                .is_none()
            {
                let message = "timed out waiting for the condition".to_owned();
                return Err(CliError::timed_out(session, &found, message).await);
            }
        }
        Ok(exit::OK)
    }

    /// Prints each stage of one rollout, and each fault of its pods. None if the time ran out.
    async fn follow(
        &self,
        session: &Session,
        console: &mut Console,
        found: &Found,
        limit: Option<Duration>,
    ) -> Result<Option<()>, CliError> {
        let watched = Subject::from(found);
        let (console, waits) = (RefCell::new(console), tokio::sync::Notify::new());
        let mut told = String::new();
        let done = watching::until_async::<_, CliError>(
            session,
            &watched,
            limit,
            async |workload| {
                let workload =
                    workload.ok_or_else(|| CliError::usage("object has been deleted"))?;
                let workload = &Object::from(workload);
                let pending =
                    diagnosis::resolve(session, |it| it.pending_config(workload, session.now()));
                let rollout = match pending.await? {
                    Some(source) => Rollout::config_unobserved(source.to_string()),
                    None => Rollout::of(workload),
                };
                let text = rollout.status_line(&found.resource.kind, &watched.name);
                match workload.rolled_back() {
                    Some(why) if rollout.is_done() && workload.has_failed_template() => {
                        let command = suggest!(
                            session.program() => "rollout undo deployment/{} -n {}",
                            watched.name, watched.namespace
                        );
                        Err(CliError::hinted(
                            why,
                            format!(
                                "the good revision runs; apply a fixed version, or `{command}` puts the good one into the spec"
                            ),
                        ))
                    }
                    Some(why) if rollout.is_done() => {
                        let command = suggest!(
                            session.program() => "annotate deployment/{} -n {} {}-",
                            watched.name, watched.namespace, ROLLED_BACK
                        );
                        Err(CliError::hinted(
                            why,
                            format!("the good revision runs; `{command}` clears this error"),
                        ))
                    }
                    None if rollout.is_done() => {
                        console.borrow_mut().line(&text)?;
                        Ok(Some(()))
                    }
                    _ if !rollout.is_waiting() => Err(CliError::usage(text)),
                    _ => {
                        if text != told {
                            console.borrow_mut().line(&text)?;
                            told = text;
                        }
                        waits.notify_one();
                        Ok((!self.watch).then_some(()))
                    }
                }
            },
        );
        let mut faults = Faults::default();
        let follow = async {
            waits.notified().await;
            diagnosis::follow(session, found, |obstacle| {
                if let Some(fault) = faults.news(obstacle) {
                    console.borrow_mut().note(fault);
                }
            })
            .await
        };
        tokio::select! {
            done = done => done,
            never = Box::pin(follow) => never,
        }
    }
}
