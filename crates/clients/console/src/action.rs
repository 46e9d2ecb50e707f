//! Everything that the console can change, as the words of a `pontoon` command.
//!
//! To add an action, add a variant, its name in `Action::read`, its words, and a button on a page.

use crate::route::{Address, Form, Place};
use crate::{debug, edit, limits, problem::Problem};
use pontoon_diagnosis::internal::{Object, suggest};
use serde_json::Value;

#[derive(Debug, Clone)]
pub enum Action {
    On(Address, Operation),
    Apply {
        text: String,
        flags: Vec<String>,
        variables: String,
    },
    Undo(u64),
}

#[derive(Debug, Clone)]
pub enum Operation {
    Scale(u32),
    Restart,
    Promote,
    Resume,
    /// To this revision. The dialog chooses one for 0.
    RollBack(i64),
    Cordon,
    Uncordon,
    Drain {
        moves_volumes: bool,
        is_forced: bool,
    },
    Debug(debug::Request),
    /// With the name of the Job.
    Run(String),
    Delete,
    /// `opened` is the digest of the object that the editor showed.
    Edit {
        text: String,
        opened: String,
        format: edit::Format,
    },
}

pub fn has_canary(deployment: &Value) -> bool {
    Object::decode_value(("apps/v1", "Deployment"), deployment).has_canary()
}

/// `VERB TYPE/NAME -n NAMESPACE`.
pub fn about(verb: &str, address: &Address) -> Vec<String> {
    let mut words = split(verb);
    words.push(format!("{}/{}", address.resource, address.name));
    words.extend(namespace_flag(address));
    words
}

/// A command as a POSIX shell takes it.
pub fn line(words: &[String]) -> String {
    suggest!("pontoon").with_argv(words).to_string()
}

/// Only for texts without names in them.
pub fn split(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

fn namespace_flag(address: &Address) -> Vec<String> {
    match address.namespace.as_str() {
        "" => Vec::new(),
        namespace => vec!["-n".to_owned(), namespace.to_owned()],
    }
}

impl Action {
    /// The action that a form of this page asks for.
    pub fn read(place: &Place, form: &Form) -> Result<Self, Problem> {
        match (place, form.get("do")) {
            (Place::Object(address, _), _) => {
                Ok(Self::On(address.clone(), Operation::read(address, form)?))
            }
            (Place::Change(revision), "undo") => Ok(Self::Undo(*revision)),
            (Place::Apply, "apply") => {
                let given = ["namespace", "project-name"]
                    .into_iter()
                    .filter(|it| !form.get(it).is_empty());
                if given
                    .clone()
                    .any(|it| form.get(it).len() > limits::NAME_BYTES)
                {
                    return Err("The name of the namespace or project is too long.".into());
                }
                let flags = given.map(|it| format!("--{it}={}", form.get(it))).collect();
                Ok(Self::Apply {
                    text: form.get("text").to_owned(),
                    flags,
                    variables: form.get("variables").to_owned(),
                })
            }
            _ => Err("This page has no such action.".into()),
        }
    }

    pub fn words(&self) -> Vec<String> {
        match self {
            Self::On(address, operation) => operation.words(address),
            Self::Apply { flags, .. } => [split("apply -f -"), flags.clone()].concat(),
            Self::Undo(revision) => split(&format!("undo {revision} --yes")),
        }
    }

    /// The command that shows what it would do.
    pub fn plan(&self) -> Option<Vec<String>> {
        match self {
            Self::On(..) => None,
            Self::Apply { flags, .. } => Some([split("plan -f -"), flags.clone()].concat()),
            Self::Undo(revision) => Some(split(&format!("undo {revision} --dry-run"))),
        }
    }

    /// Its verb, its subject, and what follows from it.
    pub fn describe(&self) -> (&'static str, String, &'static str) {
        let (address, operation) = match self {
            Self::On(address, operation) => (address, operation),
            Self::Apply { .. } => {
                return ("Apply", "this plan".to_owned(), "Nothing is changed yet.");
            }
            Self::Undo(revision) => {
                return (
                    "Undo",
                    format!("change {revision}"),
                    "An undo can be undone too.",
                );
            }
        };
        let (verb, effect) = match operation {
            Operation::Scale(_) => ("Scale", "Pods start or end to reach this number."),
            Operation::Restart => ("Restart", "A rollout replaces each pod."),
            Operation::Promote => ("Promote", "All pods get the revision of the canary."),
            Operation::Resume => ("Resume", "The rollout goes on."),
            Operation::RollBack(_) => (
                "Roll back",
                "Its pods return to this revision. It skips the canary, unless it was rolled back.",
            ),
            Operation::Cordon => ("Cordon", "The node gets no new pods. Those that run stay."),
            Operation::Uncordon => ("Uncordon", "The node gets new pods again."),
            Operation::Drain { .. } => ("Drain", "The node is cordoned, and its pods are evicted."),
            Operation::Debug(_) => (
                "Debug",
                "The pod gets another container, without a restart.",
            ),
            Operation::Run(_) => ("Run", "A Job starts now. The schedule stays as it is."),
            Operation::Delete => ("Delete", "Nothing is changed yet."),
            Operation::Edit { .. } => {
                return (
                    "Apply",
                    format!("this change to {}", address.name),
                    "Nothing is changed yet.",
                );
            }
        };
        (verb, address.name.clone(), effect)
    }

    /// The page to show when it is done.
    pub fn next(&self) -> Option<String> {
        match self {
            Self::On(address, Operation::Delete) => Some(format!("/r/{}", address.resource)),
            Self::On(address, Operation::Edit { .. }) => Some(address.path()),
            Self::On(address, Operation::Debug(request)) => Some(format!(
                "{}/shell?container={}",
                address.path(),
                request.name
            )),
            Self::On(..) => None,
            Self::Apply { .. } => Some("/".to_owned()),
            Self::Undo(_) => Some("/history".to_owned()),
        }
    }
}

impl Operation {
    fn read(address: &Address, form: &Form) -> Result<Self, Problem> {
        let Address {
            resource,
            namespace,
            name,
        } = address;
        // The names of these kinds begin a word. All others follow `TYPE/`.
        let bare = if matches!(resource.as_str(), "nodes" | "cronjobs.batch") {
            name
        } else {
            resource
        };
        if name.contains('/')
            || [resource, namespace, bare]
                .iter()
                .any(|it| it.starts_with('-') || it.contains(['/', ',']))
        {
            return Err("This is not the name of an object.".into());
        }
        Ok(match (form.get("do"), resource.as_str()) {
            ("scale", _) => Self::Scale(
                form.get("replicas")
                    .parse()
                    .map_err(|_| "Replicas must be a whole number, 0 or more.")?,
            ),
            ("restart", _) => Self::Restart,
            ("promote", _) => Self::Promote,
            ("resume", _) => Self::Resume,
            ("roll-back", _) => Self::RollBack(match form.get("revision") {
                "" => 0,
                number => number.parse().map_err(|_| "This is not a revision.")?,
            }),
            ("cordon", "nodes") => Self::Cordon,
            ("uncordon", "nodes") => Self::Uncordon,
            ("drain", "nodes") => Self::Drain {
                moves_volumes: !form.get("move-volumes").is_empty(),
                is_forced: !form.get("force").is_empty(),
            },
            ("force-drain", "nodes") => Self::Drain {
                moves_volumes: false,
                is_forced: true,
            },
            ("debug", "pods") => Self::Debug(debug::Request::read(form)?),
            ("run", "cronjobs.batch") => Self::Run(format!(
                "{name}-now-{}",
                pontoon_world::World::real().entropy().name_suffix()
            )),
            ("delete", _) => Self::Delete,
            (asked @ ("edit" | "edit-values"), _) => Self::Edit {
                format: if asked == "edit" {
                    edit::Format::Yaml
                } else {
                    edit::Format::Values
                },
                text: form.get("text").to_owned(),
                opened: form.get("opened").to_owned(),
            },
            _ => return Err("This object has no such action.".into()),
        })
    }

    pub fn words(&self, address: &Address) -> Vec<String> {
        let node = |verb: &str| vec![verb.to_owned(), address.name.clone()];
        match self {
            Self::Scale(count) => {
                [about("scale", address), vec![format!("--replicas={count}")]].concat()
            }
            Self::Restart => about("rollout restart", address),
            Self::Promote => about("rollout promote", address),
            Self::Resume => about("rollout resume", address),
            Self::RollBack(to) => [
                about("rollout undo", address),
                vec![format!("--to-revision={to}")],
            ]
            .concat(),
            Self::Cordon => node("cordon"),
            Self::Uncordon => node("uncordon"),
            Self::Drain {
                moves_volumes,
                is_forced,
            } => {
                let mut words =
                    [node("drain"), split("--ignore-daemonsets --timeout=10m")].concat();
                words.extend(moves_volumes.then(|| "--move-volumes".to_owned()));
                if *is_forced {
                    words.extend(split("--force --delete-emptydir-data"));
                }
                words
            }
            Self::Debug(_) => [
                about("patch", address),
                split("--subresource=ephemeralcontainers --patch-file=-"),
            ]
            .concat(),
            Self::Run(job) => {
                let names = vec![job.clone(), format!("--from=cronjob/{}", address.name)];
                [split("create job"), names, namespace_flag(address)].concat()
            }
            Self::Delete => [about("delete", address), split("--wait=false")].concat(),
            Self::Edit { .. } => [split("replace -f -"), namespace_flag(address)].concat(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::route::Route;

    fn words(url: &str) -> Result<Vec<String>, Problem> {
        let route = Route::parse(url);
        Ok(Action::read(&route.place, &route.query)?.words())
    }

    #[test]
    fn the_command_line_takes_the_words_of_every_action() {
        let mut command =
            pontoon_cli::internal::augment(clap::Command::new("pontoon").no_binary_name(true));
        for (page, actions) in [
            (
                "/r/deployments.apps/a/b",
                "scale&replicas=2 restart promote resume roll-back delete edit",
            ),
            (
                "/r/nodes/-/a",
                "cordon uncordon drain&move-volumes=on force-drain",
            ),
            ("/r/pods/a/b", "debug&image=c"),
            ("/r/cronjobs.batch/a/b", "run"),
            ("/history/7", "undo"),
            ("/apply", "apply&namespace=a&project-name=b"),
        ] {
            for action in actions.split(' ') {
                let words = words(&format!("{page}?do={action}")).expect(action);
                command.try_get_matches_from_mut(words).expect(action);
            }
        }
    }

    #[test]
    fn a_name_becomes_neither_a_flag_nor_shell_syntax() {
        for url in [
            "/r/nodes/-/-lx?do=drain",
            "/r/pods/--all/a?do=delete",
            "/r/-f/a/b?do=delete",
            "/r/pods/a/-lx?do=drain",
        ] {
            assert!(words(url).is_err(), "{url}");
        }
        let words = words("/r/roles/a/--all%20$(b)'?do=delete").expect("a role may have this name");
        assert_eq!(
            line(&words),
            r"pontoon delete 'roles/--all $(b)'\''' -n a --wait=false"
        );
    }
}
