//! The verbs, one file each.

pub mod annotate;
pub mod api_resources;
pub mod apply;
pub mod attach;
pub mod backup;
pub mod can_i;
pub mod cluster;
pub mod completion;
pub mod config;
pub mod cordon;
pub mod cp;
pub mod create;
pub mod delete;
pub mod describe;
pub mod diff;
pub mod drain;
pub mod edit;
pub mod events;
pub mod exec;
pub mod explain;
pub mod expose;
pub mod get;
pub mod history;
pub mod image;
pub mod label;
pub mod logs;
pub mod patch;
pub mod plan;
pub mod port_forward;
pub mod proxy;
pub mod rebalance;
pub mod replace;
pub mod restore;
pub mod rollout;
pub mod run;
pub mod scale;
pub mod set;
pub mod taint;
pub mod top;
pub mod undo;
pub mod version;
pub mod wait;
pub mod why;

mod changes;
mod labelling;
mod written;

use crate::{
    console::Console,
    error::CliError,
    exit,
    globals::{Globals, Surroundings},
    session::Session,
};

/// What a person types behind `pontoon`. Add a verb here: programs may match [`UserCommand`] whole.
#[derive(Debug, clap::Subcommand)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
#[command(mut_subcommand("drain", drain::Drain::with_flag))]
#[command(mut_subcommand("logs", logs::Logs::with_flags))]
pub enum Verb {
    /// `drain` with all its flags. It comes first, because the closed list has the verb too.
    #[command(flatten)]
    Drain(drain::Drain),
    /// `logs` with all its flags, in the same way.
    #[command(flatten)]
    Logs(logs::Logs),
    /// One of the closed list.
    #[command(flatten)]
    User(UserCommand),
    /// Copy objects and volumes to a directory or S3, on a schedule.
    #[command(subcommand)]
    Backup(backup::Backup),
    /// Get a claim or a namespace back from a backup.
    Restore(restore::RestoreArgs),
    /// `cluster recover`. The program adds it beside the closed list of [`cluster::Cluster`].
    #[command(skip)]
    Recover(cluster::RecoverArgs),
    /// `cluster replace-authorities`, which the program adds in the same way.
    #[command(skip)]
    ReplaceAuthorities(cluster::ReplaceAuthoritiesArgs),
    /// Show or make the moves of pods that even out the load of nodes.
    Rebalance(rebalance::RebalanceArgs),
    /// List what people and their tools changed in the last seven days.
    History(history::HistoryArgs),
    /// Show the inverse of a change as a plan, and apply it.
    Undo(undo::UndoArgs),
    /// Copy files and directories to or from a container.
    Cp(cp::CpArgs),
    /// Print what may follow an unfinished command line. Completion scripts call it.
    #[command(name = "__complete", hide = true)]
    Complete(completion::CompleteArgs),
}

/// The closed list of verbs within [`Verb`].
#[derive(Debug, clap::Subcommand)]
pub enum UserCommand {
    /// Show objects.
    Get(get::GetArgs),
    /// Show objects in detail, with their events.
    Describe(describe::DescribeArgs),
    /// Explain why an object waits or fails, or list all that is ill.
    Why(why::WhyArgs),
    /// Check whether something is allowed, and name the binding or the missing rule.
    CanI(can_i::CanIArgs),
    /// Create and change the objects of files, all in one transaction.
    Apply(apply::ApplyArgs),
    /// Show what apply would change, and change nothing.
    Plan(plan::PlanArgs),
    /// Show how files differ from the cluster.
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
    Logs(logs::LogsArgs),
    /// Run a command in a container.
    Exec(exec::ExecArgs),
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
    Drain(drain::DrainArgs),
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
    /// Manage the servers of the cluster.
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    /// Show the contexts of the kubeconfig, and choose one.
    #[command(subcommand)]
    Config(config::Config),
    /// Print the versions of client and server.
    Version(version::VersionArgs),
    /// Print a completion script for a shell.
    Completion(completion::CompletionArgs),
}

/// Does what was typed; gives the code to exit with.
pub(crate) async fn dispatch(
    verb: Verb,
    globals: Globals,
    surroundings: &Surroundings,
    console: &mut Console,
) -> Result<u8, CliError> {
    let open = || Session::open(&globals, surroundings);
    dispatch_with(verb, &open, &globals, surroundings, console).await
}

/// The same, where `open` gives the session to a verb that needs one.
pub(crate) async fn dispatch_with(
    verb: Verb,
    open: &dyn Fn() -> Result<Session, CliError>,
    globals: &Globals,
    surroundings: &Surroundings,
    console: &mut Console,
) -> Result<u8, CliError> {
    let verb = match verb {
        Verb::User(verb) => verb,
        Verb::Drain(args) => {
            return Box::pin(args.run(&open()?, console)).await;
        }
        Verb::Logs(args) => {
            return Box::pin(args.run(&open()?, console)).await;
        }
        Verb::History(args) => {
            return Box::pin(args.run(&open()?, console)).await;
        }
        Verb::Undo(args) => {
            return Box::pin(args.run(&open()?, console)).await;
        }
        Verb::Cp(args) => {
            return Box::pin(args.run(&open()?, console)).await;
        }
        Verb::Complete(args) => return Box::pin(args.run(surroundings, console)).await,
        Verb::Backup(args) => {
            return Box::pin(args.run(&open()?, console)).await;
        }
        Verb::Restore(args) => {
            return Box::pin(args.run(&open()?, console)).await;
        }
        Verb::Recover(args) => {
            return Box::pin(args.run(&open()?, console)).await;
        }
        Verb::ReplaceAuthorities(args) => {
            return Box::pin(args.run(globals, surroundings, console)).await;
        }
        Verb::Rebalance(args) => {
            return Box::pin(args.run(&open()?, console)).await;
        }
    };
    let compares = matches!(verb, UserCommand::Plan(_) | UserCommand::Diff(_));
    let done = match verb {
        UserCommand::Completion(args) => args.run(surroundings, console),
        UserCommand::Explain(args) => Box::pin(args.run(open, console)).await,
        UserCommand::Config(config) => config.run(globals, surroundings, console),
        UserCommand::Proxy(args) => Box::pin(args.run(globals, surroundings, console)).await,
        UserCommand::Version(args) => {
            let session = open();
            args.run(session, surroundings.version, console).await
        }
        UserCommand::Cluster(cluster::Cluster::Init(args)) => {
            Box::pin(args.run(surroundings, console)).await
        }
        UserCommand::Cluster(cluster::Cluster::Join(args)) => {
            Box::pin(args.run(surroundings, console)).await
        }
        UserCommand::Cluster(cluster::Cluster::Check(args)) => {
            Box::pin(args.run(open(), surroundings, console)).await
        }
        // A file is all there is to look at.
        UserCommand::Cluster(cluster::Cluster::Backup(args)) if args.verify.is_some() => {
            args.check(console)
        }
        verb => match open() {
            Ok(session) => Box::pin(perform(verb, &session, console)).await,
            Err(error) => Err(error),
        },
    };
    if !compares {
        return done;
    }
    // As of diff: 1 is a difference, so that an error must be something else.
    done.map_err(|error| {
        if let Some(report) = error.report() {
            console.note(&report);
        }
        CliError::Told(exit::TROUBLE)
    })
}

/// Does a verb that asks the cluster.
pub(crate) async fn perform(
    verb: UserCommand,
    session: &Session,
    console: &mut Console,
) -> Result<u8, CliError> {
    match verb {
        UserCommand::Get(args) => args.run(session, console).await,
        UserCommand::Describe(args) => args.run(session, console).await,
        UserCommand::CanI(args) => args.run(session, console).await,
        UserCommand::Why(args) => args.run(session, console).await,
        UserCommand::Apply(args) => args.run(session, console).await,
        UserCommand::Plan(args) => args.run(session, console).await,
        UserCommand::Diff(args) => args.run(session, console).await,
        UserCommand::Create(args) => args.run(session, console).await,
        UserCommand::Run(args) => args.run(session, console).await,
        UserCommand::Expose(args) => args.run(session, console).await,
        UserCommand::Replace(args) => args.run(session, console).await,
        UserCommand::Delete(args) => args.run(session, console).await,
        UserCommand::Edit(args) => args.run(session, console).await,
        UserCommand::Patch(args) => args.run(session, console).await,
        UserCommand::Scale(args) => args.run(session, console).await,
        UserCommand::Label(args) => args.run(session, console).await,
        UserCommand::Annotate(args) => args.run(session, console).await,
        UserCommand::Set(args) => args.run(session, console).await,
        UserCommand::Rollout(args) => args.run(session, console).await,
        UserCommand::Wait(args) => args.run(session, console).await,
        UserCommand::Events(args) => args.run(session, console).await,
        UserCommand::Logs(args) => args.run(session, console).await,
        UserCommand::Attach(args) => args.run(session, console).await,
        UserCommand::Exec(args) => args.run(session, console).await,
        UserCommand::PortForward(args) => args.run(session, console).await,
        UserCommand::Cordon(args) => args.run(true, session, console).await,
        UserCommand::Uncordon(args) => args.run(false, session, console).await,
        UserCommand::Drain(args) => args.run(session, console).await,
        UserCommand::Top(args) => args.run(session, console).await,
        UserCommand::Taint(args) => args.run(session, console).await,
        UserCommand::Image(images) => images.run(session, console).await,
        UserCommand::ApiResources(args) => args.run(session, console).await,
        UserCommand::Cluster(args) => args.run(session, console).await,
        UserCommand::Version(_)
        | UserCommand::Completion(_)
        | UserCommand::Config(_)
        | UserCommand::Explain(_)
        | UserCommand::Proxy(_) => Err(CliError::usage("this verb needs no session")),
    }
}
