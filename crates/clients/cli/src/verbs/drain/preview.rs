//! What a drain would do to each pod.

mod forecast;

use super::{DrainOptions, volumes};
use crate::verbs::volume::bound::takes_pods;
use crate::verbs::written::{self, DryRun};
use crate::{console::Console, error::CliError};
use k8s_openapi::api::core::v1::Pod;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, controller_reference};

impl DrainOptions {
    pub(crate) async fn preview(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<(), CliError> {
        self.args.nodes.dry_run.dry_run = DryRun::Server;
        let nodes = self.args.nodes.find(session).await?;
        let names = Vec::from_iter(nodes.iter().map(|it| fields::name(&it.value).to_owned()));
        let is_open = |node: &Found| {
            !names.iter().any(|it| it == fields::name(&node.value)) && takes_pods(&node.value)
        };
        // A drain needs no right to list nodes.
        let is_last = session
            .select("nodes", "", "", "")
            .await
            .is_ok_and(|all| !all.iter().any(is_open));
        if is_last {
            let text = "no other node takes pods, so the evicted ones stay Pending";
            written::warn(console, &[text.to_owned()]);
        }
        let mut leaving = Vec::new();
        for name in &names {
            let (pods, mut warnings) = self.args.pods(session, name, self.move_volumes).await?;
            if self.move_volumes {
                self.args
                    .start_moves(session, console, (name, &names), &pods)
                    .await?;
            } else {
                volumes::warn(session, console, name, &pods).await;
            }
            for pod in &pods {
                let shown = format!("pod {}", pod.namespaced_name());
                console.line(&format!("{shown} would be evicted"))?;
                let pod: Pod = pod.typed()?;
                if !matches!(phase(&pod), Some("Succeeded" | "Failed")) {
                    warnings.extend(losses(&pod).iter().map(|it| format!("{shown} {it}")));
                    leaving.push(pod);
                }
            }
            written::warn(console, &warnings);
        }
        leaving.retain(|it| it.metadata.deletion_timestamp.is_none());
        if leaving.is_empty() {
            return Ok(());
        }
        let held = Box::pin(forecast::budgets(session, &leaving)).await;
        tell(console, "disruption budgets", held);
        if !is_last {
            let unplaced = Box::pin(forecast::unplaced(session, &names, &leaving)).await;
            tell(console, "the free capacity on other nodes", unplaced);
        }
        Ok(())
    }
}

/// A forecast that fails does not forbid the drain.
fn tell(console: &mut Console, what: &str, warnings: Result<Vec<String>, CliError>) {
    let warnings =
        warnings.unwrap_or_else(|error| vec![format!("{what} could not be checked: {error}")]);
    written::warn(console, &warnings);
}

fn phase(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.phase.as_deref()
}

fn losses(pod: &Pod) -> Vec<&'static str> {
    let mut losses = Vec::new();
    if controller_reference(&pod.metadata).is_none() {
        losses.push("has no controller, so nothing replaces it");
    }
    let mut volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
    if volumes.any(|it| it.empty_dir.is_some()) {
        losses.push("loses the data of its emptyDir volumes");
    }
    losses
}
