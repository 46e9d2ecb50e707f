//! What an image's configuration adds to a service.

pub(crate) mod last;

use crate::object::{List, Object, Pod, Strings, decode, partial_structs};
use crate::running::BUILT;
use crate::{Manifests, Place};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A pod template's record of its image. It serves during outages, and an undo brings it back.
pub(crate) const IMAGE: &str = "compose.pontoon/image";
/// Nodes do not start such a pod if its image has a VOLUME without a mount.
pub(crate) const IMAGE_UNKNOWN: &str = "compose.pontoon/image-unknown";
/// With one of these annotations, an apply or a node checks a pod's image for volumes.
pub const IMAGE_CHECKS: [&str; 2] = [IMAGE, IMAGE_UNKNOWN];

/// An image as the cluster knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageConfig {
    /// The name that was looked up.
    pub name: String,
    /// The name that means this image, whatever becomes of its tag.
    pub reference: String,
    /// As `sha256:…`. Empty if the image is unknown, and the rest is that of its predecessor.
    pub digest: String,
    /// The paths of VOLUME.
    pub volumes: BTreeSet<String>,
    /// The ports of EXPOSE, each with `TCP`, `UDP` or `SCTP`.
    pub exposed_ports: BTreeSet<(u16, String)>,
    /// Its HEALTHCHECK.
    pub healthcheck: Option<ImageHealthcheck>,
}

/// An image's HEALTHCHECK. Zero stands for Docker's default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageHealthcheck {
    /// `CMD`, `CMD-SHELL` or `NONE`, and then the command.
    pub test: Vec<String>,
    /// The time between two checks.
    pub interval: Duration,
    /// How long a check may take.
    pub timeout: Duration,
    /// How long failures do not count after the start.
    pub start_period: Duration,
    /// The time between two checks in the start period.
    pub start_interval: Duration,
    /// How many failures in a row make the container unhealthy.
    pub retries: u32,
}

/// The image that a service asks for.
#[derive(Debug, Clone)]
pub struct ImageUse {
    /// As written, or as built.
    pub name: String,
    /// As `imagePullPolicy`.
    pub policy: &'static str,
    /// Its first build is yet to come.
    pub awaits_build: bool,
    /// The line of `image`, or of the service.
    pub at: Place,
}

partial_structs! {
    "PascalCase"

    /// The section `config` of an image. A record has the first three fields too.
    struct Record<'a> {
        #[serde(rename = "name")]
        name: &'a str,
        #[serde(rename = "reference")]
        reference: &'a str,
        #[serde(rename = "digest")]
        digest: &'a str,
        volumes: Strings<'a>,
        exposed_ports: Strings<'a>,
        healthcheck: RecordedCheck<'a>,
    }

    /// The times are in nanoseconds.
    struct RecordedCheck<'a> {
        #[serde(borrow)]
        test: List<Option<&'a str>>,
        interval: u64,
        timeout: u64,
        start_period: u64,
        start_interval: u64,
        retries: u64,
    }
}

impl ImageUse {
    /// Whether its name can never mean another image.
    #[must_use]
    pub fn is_exact(&self) -> bool {
        self.name.contains('@') || self.name.starts_with(BUILT)
    }
}

impl ImageConfig {
    /// Reads the section `config` of an image. What Docker would not understand is left out.
    #[must_use]
    pub fn declared(config: &Value) -> Self {
        let config: Record<'_> = decode(config);
        let check = config.healthcheck;
        let words = check.test.iter().flatten().copied();
        let check = ImageHealthcheck {
            test: words.map(str::to_owned).collect(),
            interval: Duration::from_nanos(check.interval),
            timeout: Duration::from_nanos(check.timeout),
            start_period: Duration::from_nanos(check.start_period),
            start_interval: Duration::from_nanos(check.start_interval),
            retries: u32::try_from(check.retries).unwrap_or(u32::MAX),
        };
        Self {
            volumes: config.volumes.keys().filter_map(volume_path).collect(),
            exposed_ports: config.exposed_ports.keys().filter_map(port).collect(),
            healthcheck: (check != ImageHealthcheck::default()).then_some(check),
            ..Self::default()
        }
    }

    /// Whether this is what the name was found to mean.
    #[must_use]
    pub fn is_of(&self, name: &str) -> bool {
        self.name == name && !self.digest.is_empty()
    }

    /// What a service keeps while its next image is unknown, so that no volume loses its mount.
    #[must_use]
    pub fn inherited(self) -> Self {
        Self {
            name: String::new(),
            reference: String::new(),
            digest: String::new(),
            ..self
        }
    }

    fn from_record(record: &str) -> Option<Self> {
        let record: Value = serde_json::from_str(record).ok()?;
        let names: Record<'_> = decode(&record);
        Some(Self {
            name: names.name.to_owned(),
            reference: names.reference.to_owned(),
            digest: names.digest.to_owned(),
            ..Self::declared(&record)
        })
    }

    /// The value of [`IMAGE`]. A change of this form replaces all pods.
    pub(crate) fn record(&self) -> String {
        let mut record =
            json!({"digest": self.digest, "name": self.name, "reference": self.reference});
        for (number, protocol) in &self.exposed_ports {
            record["ExposedPorts"][format!("{number}/{protocol}")] = json!({});
        }
        for path in &self.volumes {
            record["Volumes"][path] = json!({});
        }
        if let Some(check) = &self.healthcheck {
            let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
            record["Healthcheck"] = json!({
                "Interval": nanos(check.interval), "Retries": check.retries,
                "StartInterval": nanos(check.start_interval), "StartPeriod": nanos(check.start_period),
                "Test": check.test, "Timeout": nanos(check.timeout),
            });
        }
        record.sort_all_objects();
        record.to_string()
    }
}

/// The images that workloads run, for [`crate::Target::image_configs`].
#[must_use]
pub fn recorded_images(running: &[Value]) -> BTreeMap<String, ImageConfig> {
    let recorded = |workload: &Object<'_>| {
        let config = ImageConfig::from_record(workload.spec.template.annotation(IMAGE)?)?;
        Some((workload.service()?.to_owned(), config))
    };
    Object::by_age(running)
        .iter()
        .filter_map(recorded)
        .collect()
}

/// The services with running containers whose image neither an apply nor a node has checked for volumes.
#[must_use]
pub fn unchecked_services<'a>(running: &'a [Value], pods: &[Value]) -> BTreeSet<&'a str> {
    let is_running = |pod: &Pod<'_>| {
        let status = pod.status.container_statuses.first();
        status.is_some_and(|it| it.state.running.is_some())
    };
    let pods = pods.iter().map(decode).filter(is_running);
    let started = BTreeSet::from_iter(pods.filter_map(|it| it.service()));
    let is_unchecked = |Object { spec, status, .. }: &Object<'_>| {
        // The user may not see pods.
        let is_ready = status.ready_replicas > 0 || status.number_ready > 0 || status.ready > 0;
        (is_ready
            || spec
                .template
                .service()
                .is_some_and(|it| started.contains(it)))
            && IMAGE_CHECKS
                .iter()
                .all(|key| spec.template.annotation(key).is_none())
    };
    running
        .iter()
        .map(Object::of)
        .filter(is_unchecked)
        .filter_map(|it| it.service())
        .collect()
}

/// Each service with its image, and with a pod template that names the image as the file does.
#[must_use]
pub fn image_uses(manifests: &Manifests) -> Vec<(String, ImageUse, Value)> {
    let of = |workload: &Value| {
        let (service, image) = manifests
            .images
            .get_key_value(Object::of(workload).service()?)?;
        let mut template = workload["spec"]["template"].clone();
        let container = template.pointer_mut("/spec/containers/0")?;
        container["image"] = json!(image.name);
        container["imagePullPolicy"] = json!(image.policy);
        Some((service.clone(), image.clone(), template))
    };
    manifests
        .objects
        .iter()
        .filter_map(|it| of(&it.0))
        .collect()
}

fn volume_path(written: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in written.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            _ => parts.push(part),
        }
    }
    (!parts.is_empty()).then(|| format!("/{}", parts.join("/")))
}

fn port(written: &str) -> Option<(u16, String)> {
    let (number, protocol) = written.split_once('/').unwrap_or((written, "tcp"));
    let (number, protocol) = (number.parse::<u16>().ok()?, protocol.to_ascii_uppercase());
    (number > 0 && matches!(protocol.as_str(), "TCP" | "UDP" | "SCTP"))
        .then_some((number, protocol))
}
