//! `healthcheck` over the image's HEALTHCHECK. Each field that the file leaves out or sets to zero
//! is the image's, or else Docker's default.
//!
//! Docker restarts no unhealthy container, so the check is only a readiness probe. A node probes
//! often until the first success, which covers `start_interval`.

use super::{Draft, Renderer, container::literal};
use crate::image::ImageHealthcheck;
use crate::node::{Node, Result};
use crate::units;
use k8s_openapi::api::core::v1::{ExecAction, Probe};
use pontoon_types::internal::restart::START_PERIOD;
use serde_json::json;
use std::time::Duration;

impl<'a> Renderer<'a> {
    pub(super) fn health_check(&mut self, draft: &mut Draft<'a>) -> Result<()> {
        let (service, none) = (draft.service, ImageHealthcheck::default());
        let image = draft
            .image
            .and_then(|it| it.healthcheck.as_ref())
            .unwrap_or(&none);
        let Some(words) = test(service, image)? else {
            return Ok(());
        };
        self.budget
            .pay(&service.at, words.iter().map(String::len).sum())?;
        let first_set = |values: [i32; 3]| values.into_iter().find(|it| *it > 0).unwrap_or(0);
        let seconds = |key: &str, of_image: Duration, usual: i32| -> Result<i32> {
            let own = service.get(key).map_or(Ok(0), units::seconds)?;
            Ok(first_set([
                own,
                of_image.as_secs_f64().ceil() as i32,
                usual,
            ]))
        };
        let interval = seconds("healthcheck.interval", image.interval, 30)?;
        let timeout = seconds("healthcheck.timeout", image.timeout, 30)?;
        let retries = service
            .get("healthcheck.retries")
            .map_or(Ok(0), Node::number)?;
        let retries = first_set([retries, i32::try_from(image.retries).unwrap_or(i32::MAX), 3]);
        draft.container.readiness_probe = Some(Probe {
            exec: Some(ExecAction {
                command: Some(words),
            }),
            period_seconds: Some(interval),
            timeout_seconds: Some(timeout),
            failure_threshold: Some(retries),
            ..Default::default()
        });
        // Without a start period, Docker's first check comes after one interval.
        let start_period = seconds("healthcheck.start_period", image.start_period, interval)?;
        draft.annotations[START_PERIOD] = json!(format!("{start_period}s"));
        self.probed.insert(draft.key);
        Ok(())
    }
}

fn test(service: &Node, image: &ImageHealthcheck) -> Result<Option<Vec<String>>> {
    const KEY: &str = "healthcheck.test";
    if service.flag("healthcheck.disable")? {
        return Ok(None);
    }
    match (
        service.get(KEY).and_then(Node::scalar),
        &service.words(KEY)?[..],
    ) {
        (Some(script), _) => Ok(command(&["CMD-SHELL", script])),
        (_, []) => Ok(command(&Vec::from_iter(
            image.test.iter().map(String::as_str),
        ))),
        (_, ["NONE", ..]) => Ok(None),
        (_, words) => match command(words) {
            None => service
                .need(KEY)?
                .refuse("test is NONE, or CMD or CMD-SHELL with a command"),
            found => Ok(found),
        },
    }
}

fn command(test: &[&str]) -> Option<Vec<String>> {
    let shell: &[&str] = match test {
        ["CMD", _, ..] => &[],
        ["CMD-SHELL", _, ..] => &["/bin/sh", "-c"],
        _ => return None,
    };
    Some(
        shell
            .iter()
            .chain(&test[1..])
            .map(|it| literal(it))
            .collect(),
    )
}
