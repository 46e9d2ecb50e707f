//! The webhooks of a MutatingWebhookConfiguration or a ValidatingWebhookConfiguration.

use super::{Cursor, Phase, fill, matching};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Finds the mistakes in a `WebhookClientConfig`.
pub fn client_config(config: &Value, path: &Path<'_>, errors: &mut Errors) {
    let config = Cursor::new(config, path.to_string());
    let (url, service) = (config.at("url"), config.at("service"));
    if url.value.is_null() == service.value.is_null() {
        errors.required(path, "exactly one of url or service is required");
    } else if service.is_set() {
        // Kubernetes swaps these two paths, so the detail names the right one.
        for (field, reported) in [("namespace", "name"), ("name", "namespace")] {
            if !service.at(field).is_set() {
                let detail = format!("the service has no `{field}`");
                errors.required(&service.at(reported).path(), &detail);
            }
        }
        let (port, path) = (service.at("port"), service.at("path"));
        let problems = format::port_number(port.value.as_i64().unwrap_or(443));
        errors.extend(problems.iter().map(|problem| port.invalid(problem)));
        let is_name = |it| format::dns_subdomain(it).is_empty();
        let steps = path.text().strip_prefix('/');
        if path.is_set() && !steps.is_some_and(|it| it.split_terminator('/').all(is_name)) {
            errors.push(path.invalid(
                "must start with a '/', and have only lowercase DNS names between its slashes",
            ));
        }
    } else {
        let rest = url.text().strip_prefix("https://").unwrap_or("");
        let host = rest.split('/').next().unwrap_or("");
        if host.is_empty() || host.contains('@') || !is_plain(rest) {
            errors.push(url.invalid(
                "must have the form https://host[:port][/path], without user, query or fragment",
            ));
        }
    }
}

pub(super) fn default(webhooks: &mut Value, phase: Phase) {
    for webhook in webhooks.as_array_mut().into_iter().flatten() {
        matching::default(webhook);
        fill(webhook, "failurePolicy", json!("Fail"));
        fill(webhook, "timeoutSeconds", json!(10));
        if phase == Phase::Mutating {
            fill(webhook, "reinvocationPolicy", json!("Never"));
        }
        if let Some(service) = webhook.pointer_mut("/clientConfig/service") {
            fill(service, "port", json!(443));
        }
    }
}

pub(super) fn validate(webhooks: &Cursor<'_>, phase: Phase, errors: &mut Errors) {
    webhooks.distinct(Some("name"), errors);
    for webhook in webhooks.items() {
        let name = webhook.at("name");
        name.require_format(format::dns_subdomain, errors);
        if name.is_set() && name.text().split('.').count() < 3 {
            errors.push(
                name.invalid("should be a domain with at least three segments separated by dots"),
            );
        }
        matching::validate(&webhook, errors);
        matching::conditions(&webhook.at("matchConditions"), errors);
        webhook
            .at("failurePolicy")
            .require_one_of(&["Fail", "Ignore"], errors);
        webhook
            .at("sideEffects")
            .require_one_of(&["None", "NoneOnDryRun"], errors);
        if phase == Phase::Mutating {
            webhook
                .at("reinvocationPolicy")
                .require_one_of(&["IfNeeded", "Never"], errors);
        }
        let timeout = webhook.at("timeoutSeconds");
        if !matches!(timeout.value.as_i64(), Some(1..=30)) {
            errors.push(timeout.invalid("the timeout value must be between 1 and 30 seconds"));
        }
        let (client, versions) = (
            webhook.at("clientConfig"),
            webhook.at("admissionReviewVersions"),
        );
        client_config(client.value, &client.path(), errors);
        let mut seen = BTreeSet::new();
        for version in versions.items() {
            match seen.insert(version.text()) {
                true => version.require_format(format::dns1035_label, errors),
                false => errors.push(version.invalid("duplicate version")),
            }
        }
        if versions.require(errors) && !versions.has("v1") && !versions.has("v1beta1") {
            errors.push(versions.invalid("must include at least one of v1, v1beta1"));
        }
    }
}

pub(super) fn cells(webhooks: &Value) -> [Value; 1] {
    [webhooks.as_array().map_or(0, Vec::len).into()]
}

fn is_plain(text: &str) -> bool {
    text.chars()
        .all(|c| c.is_ascii_graphic() && !matches!(c, '?' | '#'))
}
