//! An ephemeral container that brings a shell to a pod whose image has none.

use crate::{dialog::Plan, edit, limits, logs, problem::Problem, references, route::Form};
use k8s_openapi::api::core::v1::{Container, EphemeralContainer, Pod, PodSpec, SecurityContext};
use pontoon_api::decode::typed;
use pontoon_cli::embed;
use serde_json::{Value, json};

/// The user `nobody`.
const NOBODY: i64 = 65534;

/// How the names of these containers begin.
const PREFIX: &str = "debug-";

#[derive(Debug, Clone)]
pub struct Request {
    pub name: String,
    image: String,
    /// If the pod has no such container, its default one counts.
    target: String,
    /// A pod does not tell which user and group its image chose.
    user: Option<i64>,
    group: Option<i64>,
}

/// The ephemeral containers of a pod.
pub fn names(pod: &Value) -> Vec<String> {
    let all = references::template(pod)
        .spec
        .and_then(|it| it.ephemeral_containers);
    all.into_iter().flatten().map(|it| it.name).collect()
}

/// The command that runs `script`. In a debug container, it first takes the target's user, unless
/// root was asked for. Only the running process tells which numbers an image's `USER` means.
pub fn command(pod: &Value, name: &str, script: &str) -> Vec<String> {
    let spec = references::template(pod).spec.unwrap_or_default();
    let is_target_first = spec.share_process_namespace != Some(true) && spec.host_pid != Some(true);
    let follows_target = spec.ephemeral_containers.iter().flatten().any(|it| {
        let user = it.security_context.as_ref().and_then(|it| it.run_as_user);
        it.name == name && name.starts_with(PREFIX) && user != Some(0)
    });
    let mut words = vec!["sh", "-c"];
    if is_target_first && follows_target {
        words.extend([include_str!("debug.sh"), "sh"]);
    }
    words
        .into_iter()
        .chain([script])
        .map(str::to_owned)
        .collect()
}

/// Why a shell must wait for this container, if it is an ephemeral one that has not started.
pub fn waits_for(pod: &Value, name: &str) -> Result<Option<String>, Problem> {
    if !names(pod).iter().any(|it| it == name) {
        return Ok(None);
    }
    let all = typed::<Pod>(pod)?
        .status
        .and_then(|it| it.ephemeral_container_statuses);
    let status = all.into_iter().flatten().find(|it| it.name == name);
    let state = status.and_then(|it| it.state).unwrap_or_default();
    if let Some(ended) = state.terminated {
        let why = ended.message.or(ended.reason).unwrap_or_default();
        return Err(format!("This debug container has ended: {why}").into());
    }
    let why = state
        .waiting
        .and_then(|it| it.message.or(it.reason))
        .unwrap_or_default();
    Ok(state
        .running
        .is_none()
        .then(|| format!("Waiting for the debug container… {why}")))
}

impl Request {
    pub fn read(form: &Form) -> Result<Self, Problem> {
        let image = form.get("image").trim();
        if image.is_empty() || image.len() > limits::TEXT_BYTES {
            return Err("Name an image that has sh and sleep.".into());
        }
        let ids = form.get("user").trim();
        let (user, group) = ids.split_once(':').unwrap_or((ids, ""));
        Ok(Self {
            user: id(user)?,
            group: id(group)?,
            name: format!(
                "{PREFIX}{}",
                pontoon_world::World::real().entropy().name_suffix()
            ),
            image: image.to_owned(),
            target: form.get("container").to_owned(),
        })
    }

    pub fn plan(&self, pod: &Value) -> Result<Plan, Problem> {
        let spec = typed::<Pod>(pod)?.spec.unwrap_or_default();
        let find = |name: &str| references::containers(&spec).find(|it| it.name == name);
        let target =
            find(&self.target).or_else(|| logs::containers(pod).iter().find_map(|it| find(it)));
        let target = target.ok_or("The pod has no container.")?;
        // The API forbids a subPath here.
        let mounts = target
            .volume_mounts
            .iter()
            .flatten()
            .filter(|it| it.sub_path.is_none() && it.sub_path_expr.is_none());
        let mut context = rights(&spec, target);
        context.run_as_user = self.user.or(context.run_as_user);
        context.run_as_group = self.group.or(context.run_as_group);
        let shared = spec.security_context.as_ref().and_then(|it| it.run_as_user);
        let user = match context.run_as_user.or(shared) {
            Some(number) => format!("user {number}"),
            None => {
                "the user of its own image, often root. Its shell takes the target's user if it can"
                    .to_owned()
            }
        };
        let hours = limits::DEBUG_HOURS;
        let container = EphemeralContainer {
            name: self.name.clone(),
            image: Some(self.image.clone()),
            command: Some(vec!["sleep".to_owned(), (hours * 3600).to_string()]),
            target_container_name: Some(target.name.clone()),
            security_context: Some(context),
            volume_mounts: Some(mounts.cloned().collect()),
            ..EphemeralContainer::default()
        };
        let patch = json!({"spec": {"ephemeralContainers": [container]}});
        Ok(Plan {
            warnings: vec![
                format!(
                    "{} gets the processes, volumes and security context of container {}.",
                    self.image, target.name
                ),
                format!("It runs as {user}."),
                format!("It cannot be removed. It ends with the pod, or after {hours} hours."),
            ],
            lines: edit::difference("", &embed::yaml(&patch)),
            input: patch.to_string().into_bytes().into(),
            ..Plan::default()
        })
    }
}

fn id(text: &str) -> Result<Option<i64>, Problem> {
    match text.parse::<u32>() {
        Ok(number) => Ok(Some(number.into())),
        Err(_) if text.is_empty() => Ok(None),
        Err(_) => Err("Give the user as a number, such as 1000 or 1000:1000.".into()),
    }
}

/// Those of the target, which admission has allowed. Most images with tools would run as root.
fn rights(pod: &PodSpec, target: &Container) -> SecurityContext {
    let shared = pod.security_context.clone().unwrap_or_default();
    let mut own = target.security_context.clone().unwrap_or_default();
    if own.run_as_non_root.or(shared.run_as_non_root) == Some(true) {
        own.run_as_user = own.run_as_user.or(shared.run_as_user).or(Some(NOBODY));
    }
    own
}
