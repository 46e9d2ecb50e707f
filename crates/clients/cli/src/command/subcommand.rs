//! The list of verbs. To add one, add a variant and its arm in `dispatch`.
//!
//! Programs may build a released `NameArgs` whole, so it gains no field. To add a flag, flatten it
//! into a `NameOptions` as `drain` does, and give the flag its default in `compat/verbs.rs`.

use crate::{console::Console, error::CliError, exit, kubeconfig};
use crate::{
    invocation::Invocation,
    verbs::{
        access, ack, annotate, api_resources, apply, attach, backup, can_i, cluster, completion,
        compose, config, cordon, cp, create, delete, describe, diff, drain, edit, events, exec,
        explain, expose, get, history, image, label, logs, patch, plan, port_forward, proxy,
        rebalance, replace, restore, rollout, run, scale, set, taint, top, undo, version, volume,
        wait, why,
    },
};
use futures::future::LocalBoxFuture;
use pontoon_operations::internal::Session;
use std::cell::OnceCell;

/// What a person types behind `pontoon`.
#[derive(Debug, clap::Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
pub(crate) enum Subcommand {
    /// Show objects.
    Get(get::GetArgs),
    /// Show objects in detail, with their events.
    Describe(describe::DescribeArgs),
    /// Explain why an object waits or fails, or list all that is unhealthy.
    Why(why::WhyOptions),
    /// Acknowledge the findings of an object, so that they send no alert and count as no fault.
    Ack(ack::AckArgs),
    /// Check whether something is allowed, and name the binding or the missing rule.
    CanI(can_i::CanIArgs),
    /// Create and change the objects of files, all in one transaction.
    Apply(apply::ApplyArgs),
    /// Show what apply would change, and change nothing.
    Plan(plan::PlanArgs),
    /// Show how files differ from the cluster.
    #[command(hide = true)]
    Diff(diff::DiffArgs),
    /// Create objects from files or from flags.
    Create(create::CreateArgs),
    /// Create one pod from flags.
    Run(run::RunArgs),
    /// Create a Service for the pods of an object.
    Expose(expose::ExposeArgs),
    /// Replace objects with those of files.
    Replace(replace::ReplaceArgs),
    /// Delete objects.
    Delete(delete::DeleteArgs),
    /// Edit an object in a text editor.
    Edit(edit::EditArgs),
    /// Change a part of an object.
    Patch(patch::PatchArgs),
    /// Set the number of replicas.
    Scale(scale::ScaleArgs),
    /// Change labels.
    Label(label::LabelArgs),
    /// Change annotations.
    Annotate(annotate::AnnotateArgs),
    /// Change a field of objects: images, environment variables.
    #[command(subcommand)]
    Set(set::Set),
    /// Watch, undo, pause, resume and restart rollouts.
    #[command(subcommand)]
    Rollout(rollout::Rollout),
    /// Wait until objects meet a condition.
    Wait(wait::WaitArgs),
    /// List events.
    Events(events::EventsArgs),
    /// Print the logs of containers.
    Logs(logs::LogsOptions),
    /// Run a command in a container.
    Exec(exec::ExecOptions),
    /// Connect to the input and output of a container's program.
    Attach(attach::AttachArgs),
    /// Forward local ports to a pod.
    PortForward(port_forward::PortForwardArgs),
    /// Serve the API on a local port for kubectl, also when a server fails.
    Proxy(proxy::ProxyArgs),
    /// Stop placing new pods on a node.
    Cordon(cordon::CordonArgs),
    /// Place new pods on a node again.
    Uncordon(cordon::CordonArgs),
    /// Cordon a node and evict its pods.
    Drain(drain::DrainOptions),
    /// Set and remove taints of nodes.
    Taint(taint::TaintArgs),
    /// Show what nodes or pods use of CPU and memory.
    #[command(subcommand)]
    Top(top::Top),
    /// Manage the container images that nodes keep.
    #[command(subcommand)]
    Image(image::Images),
    /// List every type of object.
    ApiResources(api_resources::ApiResourcesArgs),
    /// Show the fields of a type.
    Explain(explain::ExplainArgs),
    /// Give a person or a program a kubeconfig with a role, or take it back.
    #[command(subcommand)]
    Access(access::Access),
    /// Manage the machines of the cluster.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Show the contexts of the kubeconfig, and choose one.
    #[command(subcommand)]
    Config(config::Config),
    /// Print the versions of client and server.
    Version(version::VersionArgs),
    /// Print a completion script for a shell.
    Completion(completion::CompletionArgs),
    /// Copy objects and volumes to a directory or S3, on a schedule.
    #[command(subcommand)]
    Backup(backup::Backup),
    /// Get a PVC, a namespace or the volumes of a lost node back from a backup.
    Restore(restore::RestoreArgs),
    /// Replicate PVCs, and choose the node that serves them.
    #[command(subcommand)]
    Volume(volume::VolumeCommand),
    /// Show or make the moves of pods that even out the load of nodes.
    Rebalance(rebalance::RebalanceArgs),
    /// List what people and their tools changed in the last seven days.
    History(history::HistoryArgs),
    /// Show the inverse of a change as a plan, and apply it.
    Undo(undo::UndoArgs),
    /// Copy files and directories to or from a container.
    Cp(cp::CpArgs),
    /// Work on a compose project with the commands of Docker Compose.
    Compose(compose::ComposeOptions),
    /// Print what may follow an unfinished command line. Completion scripts call it.
    #[command(name = "__complete", hide = true)]
    Complete(completion::CompleteArgs),
}

impl Subcommand {
    /// Runs the verb, prints its error, and gives the exit code. `open` gives a session to a verb that
    /// needs one. The future is boxed, so that it is compiled in this crate (ADR 24).
    #[inline(never)]
    pub(crate) fn run<'a>(
        self,
        open: &'a dyn Fn() -> Result<Session, CliError>,
        invocation: &'a Invocation,
        console: &'a mut Console,
    ) -> LocalBoxFuture<'a, u8> {
        // As for diff(1), 1 means a difference, so an error must have another code.
        let error_code = match &self {
            Self::Plan(_) | Self::Diff(_) => Some(exit::TROUBLE),
            Self::Why(why) if why.exit_code => Some(exit::TROUBLE),
            _ => None,
        };
        Box::pin(async move {
            let result = self.dispatch(open, invocation, console).await;
            result.unwrap_or_else(|error| {
                let error = kubeconfig::with_hint_for_dev(error, invocation);
                if let Some(report) = error.report() {
                    console.note(&report);
                }
                error_code.unwrap_or_else(|| error.code())
            })
        })
    }

    /// As [`Self::run`], but it returns the error.
    pub(crate) async fn dispatch(
        self,
        open: &dyn Fn() -> Result<Session, CliError>,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let (surroundings, opened) = (&invocation.surroundings, OnceCell::new());
        let session = || open().map(|session| opened.get_or_init(|| session));
        let running: LocalBoxFuture<'_, Result<u8, CliError>> = match self {
            Self::Get(args) => Box::pin(args.run(session()?, console)),
            Self::Describe(args) => Box::pin(args.run(session()?, console)),
            Self::Why(args) => Box::pin(args.run(session()?, console)),
            Self::Ack(args) => Box::pin(args.run(session()?, console)),
            Self::CanI(args) => Box::pin(args.run(session()?, console)),
            Self::Apply(args) => Box::pin(args.run(session()?, console)),
            Self::Plan(args) => Box::pin(args.run(session()?, console)),
            Self::Diff(args) => Box::pin(args.run(session()?, console)),
            Self::Create(args) => Box::pin(args.run(session()?, console)),
            Self::Run(args) => Box::pin(args.run(session()?, console)),
            Self::Expose(args) => Box::pin(args.run(session()?, console)),
            Self::Replace(args) => Box::pin(args.run(session()?, console)),
            Self::Delete(args) => Box::pin(args.run(session()?, console)),
            Self::Edit(args) => Box::pin(args.run(session()?, console)),
            Self::Patch(args) => Box::pin(args.run(session()?, console)),
            Self::Scale(args) => Box::pin(args.run(session()?, console)),
            Self::Label(args) => Box::pin(args.run(session()?, console)),
            Self::Annotate(args) => Box::pin(args.run(session()?, console)),
            Self::Set(args) => Box::pin(args.run(session()?, console)),
            Self::Rollout(args) => Box::pin(args.run(session()?, console)),
            Self::Wait(args) => Box::pin(args.run(session()?, console)),
            Self::Events(args) => Box::pin(args.run(session()?, console)),
            Self::Logs(args) => Box::pin(args.run(session()?, console)),
            Self::Exec(args) => Box::pin(args.run(session()?, console)),
            Self::Attach(args) => Box::pin(args.run(session()?, console)),
            Self::PortForward(args) => Box::pin(args.run(session()?, console)),
            Self::Proxy(args) => Box::pin(args.run(invocation, console)),
            Self::Cordon(args) => Box::pin(args.run(true, session()?, console)),
            Self::Uncordon(args) => Box::pin(args.run(false, session()?, console)),
            Self::Drain(args) => Box::pin(args.run(session()?, console)),
            Self::Taint(args) => Box::pin(args.run(session()?, console)),
            Self::Top(args) => Box::pin(args.run(session()?, console)),
            Self::Image(args) => Box::pin(args.run(session()?, console)),
            Self::ApiResources(args) => Box::pin(args.run(session()?, console)),
            Self::Explain(args) => Box::pin(args.run(open, console)),
            Self::Access(args) => Box::pin(args.run(session()?, invocation, console)),
            Self::Cluster(args) => Box::pin(args.run(open, invocation, console)),
            Self::Config(args) => return args.run(&invocation.globals, surroundings, console),
            Self::Version(args) => Box::pin(args.run(open(), surroundings.version, console)),
            Self::Completion(args) => return args.run(surroundings, console),
            Self::Backup(backup::Backup::Save(args)) if args.verify.is_some() => {
                return args.check(console);
            }
            Self::Backup(args) => Box::pin(args.run(session()?, console)),
            Self::Restore(args) => Box::pin(args.run(session()?, console)),
            Self::Volume(args) => Box::pin(args.run(session()?, console)),
            Self::Rebalance(args) => Box::pin(args.run(session()?, console)),
            Self::History(args) => Box::pin(args.run(session()?, console)),
            Self::Undo(args) => Box::pin(args.run(session()?, console)),
            Self::Cp(args) => Box::pin(args.run(session()?, console)),
            Self::Compose(args) => Box::pin(args.run(session(), surroundings.version, console)),
            Self::Complete(args) => Box::pin(args.run(invocation, console)),
        };
        running.await
    }
}
