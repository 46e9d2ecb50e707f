//! `set image`.

use super::SettingArgs;
use crate::{console::Console, error::CliError, exit};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use serde_json::{Value, json};

/// Arguments of `set image`.
#[derive(Debug, clap::Args)]
pub struct ImageArgs {
    /// TYPE/NAME..., then CONTAINER=IMAGE... (* for all containers).
    #[command(flatten)]
    pub setting: SettingArgs,
}

impl ImageArgs {
    pub(super) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let given = self.setting.split(|argument| argument.contains('='));
        let images: Vec<(String, String)> = given
            .iter()
            .map(|argument| {
                argument
                    .split_once('=')
                    .filter(|(container, image)| !container.is_empty() && !image.is_empty())
                    .map(|(container, image)| (container.to_owned(), image.to_owned()))
                    .ok_or_else(|| CliError::usage(format!("{argument:?} is not CONTAINER=IMAGE")))
            })
            .collect::<Result<_, _>>()?;
        if images.is_empty() {
            return Err(CliError::usage("at least one image update is required"));
        }
        let change = |object: &Value| patch(object, &images).map_err(CliError::usage);
        self.setting
            .send(session, console, "image updated", change)
            .await?;
        Ok(exit::OK)
    }
}

/// What sets the images; none when they are set.
fn patch(object: &Value, images: &[(String, String)]) -> Result<Option<Value>, String> {
    let base = super::pod_spec(object);
    let mut spec = json!({});
    let mut used = vec![false; images.len()];
    for list in ["initContainers", "containers"] {
        let mut changed = Vec::new();
        for container in fields::list(object, &format!("{base}/{list}")) {
            let name = fields::text(container, "/name");
            for (index, (wanted, image)) in images.iter().enumerate() {
                if wanted == name || wanted == "*" {
                    used[index] = true;
                    if fields::text(container, "/image") != image {
                        changed.push(json!({"name": name, "image": image}));
                    }
                }
            }
        }
        if !changed.is_empty() {
            spec[list] = changed.into();
        }
    }
    if let Some(unused) = used.iter().position(|used| !used) {
        return Err(format!(
            "unable to find container named {:?}",
            images[unused].0
        ));
    }
    if spec.as_object().is_some_and(serde_json::Map::is_empty) {
        return Ok(None);
    }
    Ok(Some(super::within(base, spec)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn images_are_set_by_the_names_of_containers() {
        let web = json!({"spec": {"template": {"spec": {"containers": [
            {"name": "web", "image": "a"}, {"name": "log", "image": "b"}]}}}});
        let set = |name: &str, image: &str| vec![(name.to_owned(), image.to_owned())];
        assert_eq!(
            patch(&web, &set("web", "a2")).unwrap().unwrap(),
            json!({"spec": {"template": {"spec": {"containers": [{"name": "web", "image": "a2"}]}}}})
        );
        assert_eq!(patch(&web, &set("web", "a")), Ok(None));
        let all = patch(&web, &set("*", "c")).unwrap().unwrap();
        assert_eq!(
            fields::list(&all, "/spec/template/spec/containers").len(),
            2
        );
        assert_eq!(
            patch(&web, &set("none", "c")),
            Err("unable to find container named \"none\"".to_owned())
        );
    }
}
