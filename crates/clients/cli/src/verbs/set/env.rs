//! `set env`.

use super::SettingArgs;
use crate::{console::Console, error::CliError, exit};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use serde_json::{Value, json};

/// Arguments of `set env`.
#[derive(Debug, clap::Args)]
pub struct EnvArgs {
    /// TYPE/NAME..., then NAME=VALUE to set or NAME- to remove.
    #[command(flatten)]
    pub setting: SettingArgs,
    /// Change only this container (* for all).
    #[arg(short, long, value_name = "NAME", default_value = "*")]
    pub containers: String,
    /// List the present values.
    #[arg(long)]
    pub list: bool,
}

/// A variable and its value; none to remove it.
type Variable = (String, Option<String>);

impl EnvArgs {
    pub(super) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let given = self
            .setting
            .split(|argument| argument.contains('=') || argument.ends_with('-'));
        let variables: Vec<Variable> = given
            .iter()
            .map(|text| variable(text))
            .collect::<Result<_, _>>()?;
        if variables.is_empty() && !self.list {
            return Err(CliError::hinted(
                "at least one environment variable must be provided",
                "NAME=VALUE sets one, NAME- removes it, --list shows all",
            ));
        }
        if !variables.is_empty() {
            let change = |object: &Value| {
                patch(object, &self.containers, &variables).map_err(CliError::usage)
            };
            self.setting
                .send(session, console, "env updated", change)
                .await?;
        }
        if self.list {
            for subject in self.setting.subjects.find(session, console).await? {
                let found = subject.get(session).await?;
                console.print(&listed(&subject.shown(), &found.value, &self.containers))?;
            }
        }
        Ok(exit::OK)
    }
}

fn variable(text: &str) -> Result<Variable, CliError> {
    let read = match text.split_once('=') {
        Some((name, value)) => Some((name, Some(value.to_owned()))),
        None => text.strip_suffix('-').map(|name| (name, None)),
    };
    match read {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value)),
        _ => Err(CliError::usage(format!(
            "{text:?} is neither NAME=VALUE nor NAME-"
        ))),
    }
}

fn chosen<'a>(object: &'a Value, wanted: &str) -> Vec<&'a Value> {
    let all = fields::list(object, &format!("{}/containers", super::pod_spec(object)));
    all.iter()
        .filter(|container| wanted == "*" || fields::text(container, "/name") == wanted)
        .collect()
}

/// What sets the variables; none when they are set.
fn patch(object: &Value, wanted: &str, variables: &[Variable]) -> Result<Option<Value>, String> {
    let containers = chosen(object, wanted);
    if containers.is_empty() {
        return Err(format!("unable to find container named {wanted:?}"));
    }
    let mut changed = Vec::new();
    for container in containers {
        let present = fields::list(container, "/env");
        let changes: Vec<Value> = variables
            .iter()
            .filter_map(|(name, value)| {
                let old = fields::find(present, "name", name);
                match value {
                    None => old.map(|_| json!({"$patch": "delete", "name": name})),
                    Some(value) => {
                        let same = old.is_some_and(|old| {
                            old.get("valueFrom").is_none() && fields::text(old, "/value") == value
                        });
                        // A value that came from elsewhere has to make room.
                        (!same).then(|| json!({"name": name, "value": value, "valueFrom": null}))
                    }
                }
            })
            .collect();
        if !changes.is_empty() {
            changed.push(json!({"name": fields::text(container, "/name"), "env": changes}));
        }
    }
    Ok((!changed.is_empty())
        .then(|| super::within(super::pod_spec(object), json!({"containers": changed}))))
}

/// As kubectl lists them: where a value comes from elsewhere, a comment says so.
fn listed(shown: &str, object: &Value, wanted: &str) -> String {
    let mut text = String::new();
    for container in chosen(object, wanted) {
        text.push_str(&format!(
            "# {shown}, container {}\n",
            fields::text(container, "/name")
        ));
        for variable in fields::list(container, "/env") {
            let name = fields::text(variable, "/name");
            match variable.get("valueFrom") {
                Some(source) => text.push_str(&format!("# {name} from {source}\n")),
                None => text.push_str(&format!("{name}={}\n", fields::text(variable, "/value"))),
            }
        }
    }
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn web() -> Value {
        json!({"spec": {"template": {"spec": {"containers": [
            {"name": "web", "env": [{"name": "A", "value": "1"}, {"name": "B", "valueFrom": {"fieldRef": {}}}]},
            {"name": "log"}]}}}})
    }

    fn patched(container: &str, texts: &[&str]) -> Result<Option<Value>, String> {
        let variables: Vec<Variable> = texts.iter().map(|text| variable(text).unwrap()).collect();
        patch(&web(), container, &variables)
    }

    #[test]
    fn only_containers_that_change_are_sent() {
        assert_eq!(patched("web", &["A=1"]), Ok(None));
        assert_eq!(patched("*", &["C-"]), Ok(None));
        assert_eq!(
            patched("web", &["A-", "B=2"]).unwrap().unwrap(),
            json!({"spec": {"template": {"spec": {"containers": [{"name": "web", "env": [
                {"$patch": "delete", "name": "A"}, {"name": "B", "value": "2", "valueFrom": null}]}]}}}})
        );
        let all = patched("*", &["A=1"]).unwrap().unwrap();
        let containers = fields::list(&all, "/spec/template/spec/containers");
        assert_eq!(containers.len(), 1, "{all}");
        assert!(patched("none", &["A=1"]).is_err());
    }

    #[test]
    fn what_is_neither_set_nor_removed_is_refused() {
        for wrong in ["=1", "-", "A"] {
            assert!(variable(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn variables_are_listed_by_container() {
        assert_eq!(
            listed("deployment.apps/web", &web(), "web"),
            "# deployment.apps/web, container web\nA=1\n# B from {\"fieldRef\":{}}\n"
        );
    }
}
