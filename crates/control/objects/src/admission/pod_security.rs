//! Pod Security admission: the labels of a namespace hold its pods to a standard (KEP-2579).
//! The defaults of the cluster stand in for labels that a namespace lacks.

mod checks;

use super::cluster_defaults;
use super::pod_view::PodView;
use crate::json::namespace_key;
use crate::limits::PODS_CHECKED_ON_LABELLING;
use crate::outline::Metadata;
use crate::{Review, Stop};
use k8s_openapi::api::core::v1::{Namespace, Pod, PodTemplateSpec};
use pontoon_api::FieldError;
use pontoon_api::validation::Path;
use pontoon_state::View;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

const PREFIX: &str = "pod-security.kubernetes.io/";
const LATEST: u32 = u32::MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Privileged,
    Baseline,
    Restricted,
}

/// A level as a minor version of Kubernetes defined it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Standard {
    level: Level,
    minor: u32,
}

/// The labels of a namespace that concern Pod Security, without their prefix.
struct Labels(BTreeMap<String, String>);

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let (Some(object), target) = (object, review.target) else {
        return Ok(());
    };
    if target.is_kind::<Namespace>() {
        return namespace(review, object);
    }
    let Some(pod) = PodView::written(review)? else {
        return Ok(());
    };
    let own = Labels::stored(review);
    let is_default = !own.0.contains_key("enforce");
    let labels = own.with_defaults(review.view, &target.namespace);
    let breach = |mode: &str| {
        let standard = labels.standard(mode);
        let found = checks::violations(standard, pod);
        let found: Vec<_> = found
            .iter()
            .map(|(reason, detail)| format!("{reason} ({detail})"))
            .collect();
        (!found.is_empty()).then(|| format!("PodSecurity \"{standard}\": {}", found.join(", ")))
    };
    if labels.0.is_empty() {
        return Ok(());
    }
    if let Some(breach) = breach("audit") {
        review.audit(
            format!("{PREFIX}audit-violations"),
            format!("would violate {breach}"),
        );
    }
    if target.is_kind::<Pod>()
        && let Some(breach) = breach("enforce")
    {
        let mut why = format!("violates {breach}");
        if is_default {
            why += &format!(
                ". This level is the cluster's default; the label {PREFIX}enforce gives the namespace another"
            );
        }
        return Err(target.forbidden(why).into());
    }
    if let Some(breach) = breach("warn") {
        review.warn(format!("would violate {breach}"));
    }
    Ok(())
}

/// Whether the level that a namespace enforces lets its pods have host ports.
#[must_use]
pub fn allows_host_ports(view: &View, namespace: &str) -> bool {
    view.get(&namespace_key(namespace)).is_some_and(|stored| {
        let labels = stored.meta.labels.iter();
        let labels = Labels::new(labels.map(|(key, value)| (&**key, &**value)));
        let enforced = labels.with_defaults(view, namespace).standard("enforce");
        enforced.level == Level::Privileged
    })
}

fn namespace(review: &Review<'_>, object: &Value) -> Result<(), Stop> {
    let [new, old] = [object, review.old.unwrap_or(&Value::Null)].map(Labels::of);
    let changed = new
        .0
        .iter()
        .filter(|(key, value)| old.0.get(*key) != Some(value));
    review.refuse_if_any(changed.filter_map(|(key, value)| mistake(key, value)))?;
    let [new, old] = [new, old].map(|labels| {
        let labels = labels.with_defaults(review.view, &review.target.name);
        labels.standard("enforce")
    });
    if new.level > old.level || (new.level != Level::Privileged && new.minor != old.minor) {
        warn_of_pods(review, new)?;
    }
    Ok(())
}

fn mistake(key: &str, value: &str) -> Option<FieldError> {
    let detail = match key {
        "enforce" | "audit" | "warn" if level(value).is_none() => {
            "must be one of privileged, baseline, restricted"
        }
        "enforce-version" | "audit-version" | "warn-version" if minor(value).is_none() => {
            "must be \"latest\" or \"v1.x\""
        }
        _ => return None,
    };
    Some(FieldError::invalid(
        &Path::new(&format!("metadata.labels[{PREFIX}{key}]")),
        value,
        detail,
    ))
}

/// Names the pods that are there and that the new standard would not let in.
fn warn_of_pods(review: &Review<'_>, standard: Standard) -> Result<(), Stop> {
    let namespace = review.target.name.as_str();
    let mut pods = review.view.of::<Pod>().list(Some(namespace));
    let mut by_reasons = BTreeMap::<String, Vec<&str>>::new();
    for pod in pods.by_ref().take(PODS_CHECKED_ON_LABELLING) {
        // Only the spec and the metadata are judged, so a status that cannot be read does no harm.
        let template: PodTemplateSpec = pod.object().content()?;
        let found = PodView::of_template(&template).map(|it| checks::violations(standard, it));
        let reasons: Vec<_> = found.iter().flatten().map(|(reason, _)| *reason).collect();
        if !reasons.is_empty() {
            by_reasons
                .entry(reasons.join(", "))
                .or_default()
                .push(&pod.key().name);
        }
    }
    if pods.next().is_some() {
        review.warn(format!(
            "only {PODS_CHECKED_ON_LABELLING} pods were checked against the new PodSecurity level"
        ));
    }
    if !by_reasons.is_empty() {
        review.warn(format!(
            "existing pods in namespace {namespace:?} violate the new PodSecurity enforce level \"{standard}\""
        ));
    }
    for (reasons, names) in by_reasons {
        review.warn(match names.len() - 1 {
            0 => format!("{}: {reasons}", names[0]),
            1 => format!("{} (and 1 other pod): {reasons}", names[0]),
            others => format!("{} (and {others} other pods): {reasons}", names[0]),
        });
    }
    Ok(())
}

fn level(text: &str) -> Option<Level> {
    match text {
        "privileged" => Some(Level::Privileged),
        "baseline" => Some(Level::Baseline),
        "restricted" => Some(Level::Restricted),
        _ => None,
    }
}

fn minor(text: &str) -> Option<u32> {
    if text == "latest" {
        Some(LATEST)
    } else {
        text.strip_prefix("v1.")?.parse().ok()
    }
}

impl Labels {
    fn new<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        Self(
            labels
                .filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?.into(), value.into())))
                .collect(),
        )
    }

    fn of(namespace: &Value) -> Self {
        let labels = Metadata::of(namespace).labels;
        Self::new(labels.iter().map(|(key, value)| (*key, value.0)))
    }

    /// Those of the request's namespace. A stored namespace is not decoded for them.
    fn stored(review: &Review<'_>) -> Self {
        let key = namespace_key(&review.target.namespace);
        match review.view.get(&key) {
            Some(stored) => Self::new(
                stored
                    .meta
                    .labels
                    .iter()
                    .map(|(key, value)| (&**key, &**value)),
            ),
            None => Self::of(&review.find(&key).unwrap_or_default()),
        }
    }

    /// Adds the cluster's defaults. The namespace of the cluster's own add-ons has none: drivers
    /// and agents need the node.
    fn with_defaults(mut self, view: &View, namespace: &str) -> Self {
        if namespace == cluster_defaults::NAMESPACE {
            return self;
        }
        for (mode, label) in cluster_defaults::POD_SECURITY {
            let Some(default) = cluster_defaults::get(view, label) else {
                continue;
            };
            // Without a label of its own, `warn` is at least as strict as `enforce`.
            let is_weaker = mode == "warn"
                && level(default).is_some_and(|warn| warn < self.standard("enforce").level);
            if !is_weaker {
                self.0.entry(mode.into()).or_insert_with(|| default.into());
            }
        }
        self
    }

    /// The standard of `enforce`, `audit` or `warn`. A level that is not known is the strictest.
    fn standard(&self, mode: &str) -> Standard {
        let unlabelled = match mode {
            "warn" if !self.0.contains_key(mode) => self.standard("enforce"),
            _ => Standard {
                level: Level::Privileged,
                minor: LATEST,
            },
        };
        let version = self.0.get(&format!("{mode}-version"));
        Standard {
            level: self.0.get(mode).map_or(unlabelled.level, |text| {
                level(text).unwrap_or(Level::Restricted)
            }),
            minor: version
                .and_then(|text| minor(text))
                .unwrap_or(unlabelled.minor),
        }
    }
}

impl fmt::Display for Standard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let level = format!("{:?}", self.level).to_lowercase();
        match self.minor {
            LATEST => write!(f, "{level}:latest"),
            minor => write!(f, "{level}:v1.{minor}"),
        }
    }
}
