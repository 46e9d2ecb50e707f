//! A service's image, and how Docker builds it.

use super::{Draft, Renderer};
use crate::image::{IMAGE, IMAGE_UNKNOWN, ImageUse};
use crate::node::{Node, Place, Result};
use crate::running::{BUILT, LOCAL, built_repository};
use crate::{machine::join, units::label};
use serde_json::json;
use std::path::Path;

/// One run of `docker build`.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Build {
    /// The service, as a DNS label.
    pub service: String,
    /// The image's name without a tag.
    pub repository: String,
    /// The service's `image`, which nodes can pull instead.
    pub image: Option<String>,
    /// Flags, and then the context.
    pub arguments: Vec<String>,
    /// A Dockerfile that the compose file contains.
    pub dockerfile: Option<String>,
    /// The line of `build`.
    pub at: Place,
}

impl Renderer<'_> {
    pub(super) fn image(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let (service, written) = (draft.service, draft.service.word("image")?);
        let mut image = match written {
            // The bare word means the node's own files to Pontoon.
            "host" => "library/host".to_owned(),
            _ => written.to_owned(),
        };
        let mut builder = None;
        if let Some(build) = service.get("build") {
            let repository = built_repository(self.model, &draft.name);
            if written.is_empty() {
                image = format!("{repository}:unbuilt");
            }
            let some = |text: &str| (!text.is_empty()).then(|| text.to_owned());
            self.out.builds.push(Build {
                service: draft.name.clone(),
                repository,
                image: some(written),
                arguments: arguments(service, build)?,
                dockerfile: some(build.word("dockerfile_inline")?),
                at: build.at.clone(),
            });
            builder = Some(draft.key);
        } else if written.is_empty() {
            return service.refuse(format!(
                "the service {} has neither image nor build",
                draft.key
            ));
        } else if let Some(&key) = self.index.builders.get(written) {
            builder = Some(key);
        }
        if image.ends_with([':', '/']) || image.starts_with([':', '/']) || image.contains(' ') {
            return service
                .need("image")?
                .refuse(format!("{image:?} is not the name of an image"));
        }
        let (built, prefix) = match builder {
            Some(key) => (self.target.images.get(&label(key)), ""),
            None => (self.target.local_images.get(written), LOCAL),
        };
        draft.tag = built
            .filter(|_| !written.is_empty())
            .map(|_| format!("{prefix}{written}"));
        let image = built.unwrap_or(&image);
        let policy = match service.word("pull_policy")? {
            _ if image.starts_with(BUILT) => "Never",
            "never" => "Never",
            "always" => "Always",
            "" | "missing" | "if_not_present" | "build" => "IfNotPresent",
            other => {
                self.warn(
                    service.need("pull_policy")?,
                    format!("pull_policy {other} counts as always"),
                );
                "Always"
            }
        };
        let image = ImageUse {
            name: image.clone(),
            policy,
            awaits_build: builder.is_some() && built.is_none(),
            at: service.get("image").unwrap_or(service).at.clone(),
        };
        pin(draft, &image);
        self.out.images.insert(draft.name.clone(), image);
        Ok(())
    }
}

/// Names the image so that only an apply changes it.
fn pin(draft: &mut Draft<'_>, image: &ImageUse) {
    let (mut name, mut policy) = (&image.name, image.policy);
    match draft.image {
        Some(known) if known.is_of(name) => {
            name = &known.reference;
            // A registry may have a stranger's image under the name of a loaded one.
            let may_pull = name.contains('@') && policy != "Never";
            policy = if may_pull { "IfNotPresent" } else { "Never" };
            draft.annotations[IMAGE] = json!(known.record());
        }
        earlier => {
            if let Some(earlier) = earlier {
                draft.annotations[IMAGE] = json!(earlier.clone().inherited().record());
            }
            draft.annotations[IMAGE_UNKNOWN] = json!("true");
        }
    }
    draft.container.image_pull_policy = Some(policy.to_owned());
    draft.container.image = Some(name.clone());
}

fn arguments(service: &Node, build: &Node) -> Result<Vec<String>> {
    let (context, mut all) = (build.word("context")?, Vec::new());
    if let Some(file) = build.get("dockerfile") {
        let from = if Path::new(context).is_absolute() {
            context
        } else {
            ""
        };
        all.push(format!(
            "--file={}",
            join(Path::new(from), file.text()?).display()
        ));
    }
    for (node, key) in [
        (build, "target"),
        (build, "network"),
        (build, "cache_from"),
        (build, "shm_size"),
        (service, "platform"),
    ] {
        all.extend(
            node.words(key)?
                .iter()
                .map(|it| format!("--{}={it}", key.replace('_', "-"))),
        );
    }
    for (key, flag) in [("no_cache", "--no-cache"), ("pull", "--pull")] {
        all.extend(build.flag(key)?.then(|| flag.to_owned()));
    }
    for (key, flag) in [("args", "--build-arg"), ("labels", "--label")] {
        for (name, value) in build.entries(key).filter(|it| !it.1.is_null()) {
            all.push(format!("{flag}={name}={}", value.text()?));
        }
    }
    all.extend(["--".to_owned(), context.to_owned()]);
    Ok(all)
}
