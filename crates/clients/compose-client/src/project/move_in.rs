//! Moving in on a machine where Docker or other programs have the project's ports and data.
//!
//! Invariants:
//! - Docker's containers and volumes are never deleted, and its volumes are only read;
//! - a PVC is marked from its creation until all copies are verified, and apply refuses a marked one;
//! - only a marked PVC is written to.

mod claims;
mod conflicts;
mod differences;
mod engine;
mod images;
mod limits;
mod processes;
mod take_over;
#[cfg(test)]
mod tests;
mod transfers;
mod tree;

use super::{Project, refused, visible};
use crate::{error::ComposeError, frontend::Frontend};
use conflicts::Conflict;
use engine::Engine;
use pontoon_compose::internal::Footprint;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use processes::Processes;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// How an apply treats what Docker and other programs have.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MoveInOptions {
    /// Stops the project in this node's Docker, and copies its volumes and images.
    pub take_over: bool,
    /// Conflicts are only warnings.
    pub ignore_conflicts: bool,
    /// What a take-over builds. Unless that is all, a container's image is used as it is.
    pub builds: super::tags::BuildPolicy,
}

/// A project, beside what Docker and the cluster have of it.
struct Survey {
    footprint: Footprint,
    namespace: String,
    /// The node that is this machine.
    node: Option<String>,
    engine: Engine,
    /// The namespace's PVCs by name. `None` for a user who may not list them.
    claims: Option<BTreeMap<String, Value>>,
    takes_over: bool,
}

impl Project {
    /// Refuses to start on what others have, and says what a take-over does. It changes nothing.
    pub async fn check_machine(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
        flags: MoveInOptions,
    ) -> Result<(), ComposeError> {
        let survey = Box::pin(self.survey(session, frontend, flags)).await?;
        let (mut conflicts, preview);
        if flags.take_over {
            let plan = survey.plan()?;
            (preview, conflicts) = (plan.lines(), plan.differences());
        } else {
            survey.refuse_partial_copies()?;
            (preview, conflicts) = (Vec::new(), survey.left_in_docker());
        }
        if survey.node.is_some() {
            let mut processes = Processes::read(&survey.footprint);
            let mut published = BTreeSet::new();
            if !processes.sockets.is_empty() {
                published = Box::pin(self.published_ports(session)).await?;
            }
            // The agent closes the listener of a deleted Service a moment later.
            let start = Instant::now();
            while processes.has_unknown_loopback_listener(&published)
                && start.elapsed() < limits::LISTENER_WAIT
            {
                tokio::time::sleep(limits::POLL_PERIOD).await;
                processes = Processes::read(&survey.footprint);
            }
            conflicts.extend(survey.held_paths(&processes));
            conflicts.extend(survey.held_ports(&processes, &published));
        }
        report(frontend, conflicts, flags)?;
        for line in preview {
            frontend.note(&line);
        }
        Ok(())
    }

    async fn survey(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
        flags: MoveInOptions,
    ) -> Result<Survey, ComposeError> {
        let node = self.target.local_node.clone();
        if flags.take_over && node.is_none() {
            return Err(ComposeError::NotOnNode);
        }
        let claims = match Box::pin(session.all(claims::KIND, &self.namespace)).await {
            Ok(all) => Some(BTreeMap::from_iter(
                all.into_iter()
                    .map(|it| (fields::name(&it.value).to_owned(), it.value)),
            )),
            Err(error) if error.is_forbidden() && !flags.take_over => None,
            Err(error) => return Err(error.into()),
        };
        let footprint =
            Footprint::of(&self.model, &self.manifests, &self.running).map_err(refused)?;
        let is_new =
            self.running.is_empty() && self.of_kind("PersistentVolumeClaim").next().is_some();
        let mut engine = Engine::default();
        if !session.is_confined() && (node.is_some() || is_new) {
            match Box::pin(Engine::read()).await {
                Ok(answer) => engine = answer,
                Err(error) if flags.take_over => {
                    return Err(ComposeError::NoDocker { error });
                }
                Err(error) => {
                    if node.is_some() && self.running.is_empty() && Engine::has_data() {
                        frontend.note(&format!("Warning: Docker may have this project's data, and could not be asked: {error}"));
                    }
                }
            }
        }
        if flags.take_over {
            Box::pin(engine.read_images(&footprint.project)).await;
        }
        Ok(Survey {
            footprint,
            namespace: self.namespace.clone(),
            node,
            engine,
            claims,
            takes_over: flags.take_over,
        })
    }

    /// The numbers of the node's ports that the project or any Service has already.
    async fn published_ports(&self, session: &Session) -> Result<BTreeSet<i64>, ComposeError> {
        let mut objects = visible(session, "services", "", "").await?;
        for kind in ["services", "pods"] {
            objects.extend(visible(session, kind, &self.namespace, "").await?);
        }
        let mut numbers = BTreeSet::new();
        for object in &objects {
            let (ports, field) = if object["spec"]["type"] == "LoadBalancer" {
                ("/spec/ports", "port")
            } else {
                ("/spec/containers/0/ports", "hostPort")
            };
            numbers.extend(
                fields::list(object, ports)
                    .iter()
                    .filter_map(|it| it[field].as_i64()),
            );
        }
        Ok(numbers)
    }
}

fn report(
    frontend: &mut dyn Frontend,
    conflicts: Vec<Conflict>,
    flags: MoveInOptions,
) -> Result<(), ComposeError> {
    let (mut refusals, mut hints) = (Vec::new(), BTreeSet::new());
    for conflict in conflicts {
        if conflict.is_fatal && !flags.ignore_conflicts {
            refusals.push(conflict.remark);
            hints.insert(conflict.hint);
        } else {
            frontend.note(&format!("Warning: {}", conflict.remark));
        }
    }
    if refusals.is_empty() {
        return Ok(());
    }
    Err(ComposeError::Conflicts {
        remarks: refusals,
        hints,
    })
}
