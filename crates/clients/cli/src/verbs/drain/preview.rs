//! What a drain would do to each pod.

mod forecast;

use super::{DrainOptions, volumes};
use crate::verbs::written::{self, DryRun};
use crate::{console::Console, error::CliError};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};

impl DrainOptions {
    pub(crate) async fn preview(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<(), CliError> {
        self.args.nodes.dry_run.dry_run = DryRun::Server;
        let nodes = self.args.nodes.find(session).await?;
        let names = Vec::from_iter(nodes.iter().map(|it| fields::name(&it.value).to_owned()));
        let takes_pods = |node: &Found| {
            !names.iter().any(|it| it == fields::name(&node.value))
                && !fields::is_true(&node.value, "/spec/unschedulable")
                && fields::condition(&node.value, "Ready")
                    .is_some_and(|it| fields::text(it, "/status") == "True")
        };
        // A drain needs no right to list nodes.
        let is_last = session
            .select("nodes", "", "", "")
            .await
            .is_ok_and(|all| !all.iter().any(takes_pods));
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
                let shown = format!(
                    "pod {}/{}",
                    fields::namespace(&pod.value),
                    fields::name(&pod.value)
                );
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

fn controller(pod: &Pod) -> Option<&OwnerReference> {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    owners.find(|it| it.controller == Some(true))
}

fn losses(pod: &Pod) -> Vec<&'static str> {
    let mut losses = Vec::new();
    if controller(pod).is_none() {
        losses.push("has no controller, so nothing replaces it");
    }
    let mut volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
    if volumes.any(|it| it.empty_dir.is_some()) {
        losses.push("loses the data of its emptyDir volumes");
    }
    losses
}
