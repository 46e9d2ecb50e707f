//! The released lists of verbs. Each converts to the list that the programs parse.
#![allow(deprecated)]

use crate::command::Subcommand;
use crate::verbs::{
    annotate, api_resources, apply, attach, backup, can_i, cluster, completion, config, cordon, cp,
    create, delete, describe, diff, drain, edit, events, exec, explain, expose, get, history,
    image, label, logs, patch, plan, port_forward, proxy, rebalance, replace, restore, rollout,
    run, scale, set, taint, top, undo, version, wait, why,
};
use crate::verbs::{cluster::ClusterCommand, drain::DrainOptions, logs::LogsOptions};
use clap::{ArgMatches, Command, FromArgMatches, error::ErrorKind};

/// What a person types behind `pontoon`.
#[derive(Debug, clap::Subcommand)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
#[command(mut_subcommand("drain", redeclared::<DrainOptions>))]
#[command(mut_subcommand("logs", redeclared::<LogsOptions>))]
#[deprecated(note = "use the `pontoon` program")]
pub enum Verb {
    /// `drain` with all its flags. It comes first, because the closed list has the verb too.
    #[command(flatten)]
    Drain(Drain),
    /// `logs` with all its flags, in the same way.
    #[command(flatten)]
    Logs(Logs),
    /// One of the closed list.
    #[command(flatten)]
    User(UserCommand),
    /// Copy objects and volumes to a directory or S3, on a schedule.
    #[command(subcommand)]
    Backup(backup::Backup),
    /// Get a PVC, a namespace or the volumes of a lost node back from a backup.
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
#[deprecated(note = "use the `pontoon` program")]
pub enum UserCommand {
    /// Show objects.
    Get(get::GetArgs),
    /// Show objects in detail, with their events.
    Describe(describe::DescribeArgs),
    /// Explain why an object waits or fails, or list all that is unhealthy.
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

/// `drain` with the flags that [`drain::DrainArgs`] lacks.
#[derive(Debug)]
#[non_exhaustive]
#[deprecated(note = "use the `pontoon` program")]
pub struct Drain {
    /// All other arguments.
    pub args: drain::DrainArgs,
    /// Whether the node's local volumes move too.
    pub move_volumes: bool,
    /// Whether pods are evicted before their replacements start.
    #[doc(hidden)]
    pub no_spares: bool,
    /// Whether pods are evicted before other nodes have their images.
    #[doc(hidden)]
    pub no_prefetch: bool,
}

/// `logs` with the flags that [`logs::LogsArgs`] lacks.
#[derive(Debug)]
#[non_exhaustive]
#[deprecated(note = "use the `pontoon` program")]
pub struct Logs {
    /// All other arguments.
    pub args: logs::LogsArgs,
    /// The text to search for. Without one, the verb is kubectl's.
    pub grep: Option<String>,
    /// Whether upper and lower case are the same to the search.
    pub ignore_case: bool,
}

/// A verb of [`UserCommand`] with the arguments of `T`.
fn redeclared<T: clap::Args>(verb: Command) -> Command {
    T::augment_args(Command::new(verb.get_name().to_owned()))
        .about(verb.get_about().cloned().unwrap_or_default())
        .display_order(verb.get_display_order())
}

/// Lets a type take a verb over from [`UserCommand`], which declares it.
macro_rules! takes_over {
    ($released:ident, $verb:literal, $options:ident { $($field:ident),* } $(without $newer:ident)?) => {
        impl clap::Subcommand for $released {
            fn augment_subcommands(command: Command) -> Command {
                command
            }

            fn augment_subcommands_for_update(command: Command) -> Command {
                command
            }

            fn has_subcommand(name: &str) -> bool {
                name == $verb
            }
        }

        impl FromArgMatches for $released {
            fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
                let missing = || clap::Error::new(ErrorKind::MissingSubcommand);
                let own = matches.subcommand_matches($verb).ok_or_else(missing)?;
                let $options { $($field,)* $($newer)? } = $options::from_arg_matches(own)?;
                $(if $newer.is_some() {
                    return Err(clap::Error::new(ErrorKind::UnknownArgument));
                })?
                Ok(Self { $($field),* })
            }

            fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
                *self = Self::from_arg_matches(matches)?;
                Ok(())
            }
        }

        impl From<$released> for $options {
            fn from($released { $($field),* }: $released) -> Self {
                Self { $($field,)* $($newer: None)? }
            }
        }
    };
}

takes_over! { Drain, "drain", DrainOptions { args, move_volumes, no_spares, no_prefetch } }
takes_over! { Logs, "logs", LogsOptions { args, grep, ignore_case } without until }

impl From<Verb> for Subcommand {
    fn from(verb: Verb) -> Self {
        match verb {
            Verb::User(verb) => verb.into(),
            Verb::Drain(args) => Self::Drain(args.into()),
            Verb::Logs(args) => Self::Logs(args.into()),
            Verb::Recover(args) => Self::Cluster(ClusterCommand::Recover(args)),
            Verb::ReplaceAuthorities(args) => {
                Self::Cluster(ClusterCommand::ReplaceAuthorities(args))
            }
            Verb::Backup(args) => Self::Backup(args),
            Verb::Restore(args) => Self::Restore(args),
            Verb::Rebalance(args) => Self::Rebalance(args),
            Verb::History(args) => Self::History(args),
            Verb::Undo(args) => Self::Undo(args),
            Verb::Cp(args) => Self::Cp(args),
            Verb::Complete(args) => Self::Complete(args),
        }
    }
}

impl From<UserCommand> for Subcommand {
    fn from(verb: UserCommand) -> Self {
        match verb {
            UserCommand::Get(args) => Self::Get(args),
            UserCommand::Describe(args) => Self::Describe(args),
            UserCommand::Why(args) => Self::Why(why::WhyOptions {
                args,
                output: None,
                exit_code: false,
            }),
            UserCommand::CanI(args) => Self::CanI(args),
            UserCommand::Apply(args) => Self::Apply(args),
            UserCommand::Plan(args) => Self::Plan(args),
            UserCommand::Diff(args) => Self::Diff(args),
            UserCommand::Create(args) => Self::Create(args),
            UserCommand::Run(args) => Self::Run(args),
            UserCommand::Expose(args) => Self::Expose(args),
            UserCommand::Replace(args) => Self::Replace(args),
            UserCommand::Delete(args) => Self::Delete(args),
            UserCommand::Edit(args) => Self::Edit(args),
            UserCommand::Patch(args) => Self::Patch(args),
            UserCommand::Scale(args) => Self::Scale(args),
            UserCommand::Label(args) => Self::Label(args),
            UserCommand::Annotate(args) => Self::Annotate(args),
            UserCommand::Set(args) => Self::Set(args),
            UserCommand::Rollout(args) => Self::Rollout(args),
            UserCommand::Wait(args) => Self::Wait(args),
            UserCommand::Events(args) => Self::Events(args),
            UserCommand::Logs(args) => Self::Logs(LogsOptions {
                args,
                grep: None,
                ignore_case: false,
                until: None,
            }),
            UserCommand::Exec(args) => Self::Exec(args.into()),
            UserCommand::Attach(args) => Self::Attach(args),
            UserCommand::PortForward(args) => Self::PortForward(args),
            UserCommand::Proxy(args) => Self::Proxy(args),
            UserCommand::Cordon(args) => Self::Cordon(args),
            UserCommand::Uncordon(args) => Self::Uncordon(args),
            UserCommand::Drain(args) => Self::Drain(DrainOptions {
                args,
                move_volumes: false,
                no_spares: false,
                no_prefetch: false,
            }),
            UserCommand::Taint(args) => Self::Taint(args),
            UserCommand::Top(args) => Self::Top(args),
            UserCommand::Image(args) => Self::Image(args),
            UserCommand::ApiResources(args) => Self::ApiResources(args),
            UserCommand::Explain(args) => Self::Explain(args),
            UserCommand::Cluster(args) => Self::Cluster(args.into()),
            UserCommand::Config(args) => Self::Config(args),
            UserCommand::Version(args) => Self::Version(args),
            UserCommand::Completion(args) => Self::Completion(args),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_released_verb_means_what_the_program_reads() {
        let mut released = crate::command::command();
        let mut current = crate::harness::command();
        for line in [
            "pontoon drain one --force --move-volumes",
            "pontoon logs web --tail 3 --grep -x -i",
            "pontoon uncordon one",
            "pontoon why web",
            "pontoon cluster remove 3",
            "pontoon plan -f - --prune -o yaml",
        ] {
            let [old, new] = [&mut released, &mut current]
                .map(|it| it.try_get_matches_from_mut(line.split(' ')).unwrap());
            let old = Subcommand::from(Verb::from_arg_matches(&old).unwrap());
            let new = Subcommand::from_arg_matches(&new).unwrap();
            assert_eq!(format!("{old:?}"), format!("{new:?}"));
        }
    }
}
