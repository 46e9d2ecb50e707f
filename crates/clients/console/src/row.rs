//! What a list keeps of an object: the cells of its kind's table, in one string.

pub mod links;

use crate::{
    index::Needle,
    widgets::{Tone, short},
};
use jiff::Timestamp;
use links::Links;
use pontoon_api::{Kind, jsonpath::Template, kinds::duration::human, quantity::Quantity};
use pontoon_cli::embed::Resource;
use pontoon_diagnosis::{
    events, fields,
    internal::{Object, Rollout},
};
use pontoon_operations::internal::Status;
use serde_json::Value;
use std::sync::LazyLock;

/// About what the map and the allocator take for a row.
const OVERHEAD_BYTES: usize = 200;

/// The columns of a kind. The first two are the namespace and the name.
pub struct Layout {
    pub headings: Vec<String>,
    resource: Resource,
    built_in: Option<&'static dyn Kind>,
    /// For each further column, its place among the kind's own.
    places: Vec<usize>,
}

pub struct Row {
    /// Separated by tabs.
    cells: Box<str>,
    /// The columns that show an age, with their seconds since 1970.
    times: Box<[(usize, i64)]>,
    /// For kinds that have one.
    pub state: Option<(Tone, Box<str>)>,
    links: Option<Box<Links>>,
}

impl Layout {
    pub fn of(resource: &Resource) -> Self {
        let built_in = resource.builtin();
        let own: Vec<(&str, bool)> = match built_in {
            Some(kind) => {
                let columns = kind.descriptor().columns.iter();
                columns
                    .map(|it| {
                        (
                            it.name,
                            it.format != "name" && (it.priority == 0 || it.name == "Node"),
                        )
                    })
                    .collect()
            }
            None => resource
                .columns
                .iter()
                .map(|it| (&*it.name, it.priority == 0))
                .collect(),
        };
        let places: Vec<usize> = (0..own.len()).filter(|at| own[*at].1).collect();
        let headings = ["Namespace", "Name"]
            .into_iter()
            .chain(places.iter().map(|at| own[*at].0));
        let headings = headings.map(str::to_owned).collect();
        Self {
            headings,
            resource: resource.clone(),
            built_in,
            places,
        }
    }

    pub fn column(&self, heading: &str) -> Option<usize> {
        self.headings.iter().position(|it| it == heading)
    }

    pub fn row(&self, object: &Value, with_links: bool) -> Row {
        let now = Timestamp::now();
        let own: Vec<Value> = match self.built_in {
            Some(kind) => kind.cells(object, now),
            None => self
                .resource
                .columns
                .iter()
                .map(|it| it.cell(object, now))
                .collect(),
        };
        let mut cells = vec![
            fields::namespace(object).to_owned(),
            fields::name(object).replace('\t', " "),
        ];
        let mut times = Vec::new();
        for (&place, heading) in self.places.iter().zip(&self.headings[2..]) {
            let mut text = own.get(place).map(fields::plain).unwrap_or_default();
            if let Some(time) = self.time(object, place, heading) {
                times.push((cells.len(), time.as_second()));
                text.clear();
            } else if heading == "Restarts" {
                // The age in "3 (5m ago)" would stand still.
                text.truncate(text.find(" (").unwrap_or(text.len()));
            }
            cells.push(short(&text).replace('\t', " "));
        }
        let cell = |heading: &str| self.column(heading).map_or("", |at| cells[at].as_str());
        let kind = self.built_in.map_or("", |it| it.descriptor().kind);
        Row {
            state: state(kind, object, cell("Status"), cell("Ready"))
                .map(|(tone, word)| (tone, word.into())),
            cells: cells.join("\t").into(),
            times: times.into(),
            links: if with_links {
                Links::of(&self.resource, object).map(Box::new)
            } else {
                None
            },
        }
    }

    fn time(&self, object: &Value, place: usize, heading: &str) -> Option<Timestamp> {
        if self.built_in.is_none() {
            let column = self
                .resource
                .columns
                .get(place)
                .filter(|it| it.kind == "date")?;
            return Template::relaxed(&column.json_path)
                .ok()?
                .render(object)
                .ok()?
                .parse()
                .ok();
        }
        match heading {
            "Age" => fields::time(object, "/metadata/creationTimestamp"),
            "Last Seen" => events::last_seen(object),
            "Last Schedule" => fields::time(object, "/status/lastScheduleTime"),
            "Duration" if fields::integer(object, "/status/active") > Some(0) => {
                fields::time(object, "/status/startTime")
            }
            _ => None,
        }
    }
}

fn state<'a>(kind: &str, object: &Value, status: &'a str, ready: &str) -> Option<(Tone, &'a str)> {
    let is_short = ready
        .split_once('/')
        .is_some_and(|(ready, wanted)| ready != wanted);
    let parsed = Status::parse(status);
    Some(match kind {
        "Deployment" | "StatefulSet" | "DaemonSet" => {
            let workload = Object::decode_value(("apps/v1", kind), object);
            match (Rollout::of(&workload), workload.replicas()) {
                (Rollout::DeadlineExceeded { .. }, _) => (Tone::Ill, "Failed"),
                _ if workload.is_asleep() => (Tone::Idle, "Asleep"),
                _ if workload.is_paused() => (Tone::Idle, "Paused"),
                _ if workload.has_canary() => (Tone::Busy, "Canary"),
                (it, Some((0, _))) if it.is_waiting() => (Tone::Busy, "Not ready"),
                (it, _) if it.is_waiting() => (Tone::Busy, "Waiting"),
                (_, Some((0, 0))) => (Tone::Idle, "No pods"),
                (_, Some((ready, desired))) if ready != desired => (Tone::Busy, "Not ready"),
                _ => (Tone::Well, "Ready"),
            }
        }
        "Node"
            if fields::condition(object, "Suspected").is_some_and(|it| it["status"] == "True") =>
        {
            (Tone::Ill, "Not answering")
        }
        // The containers of a dead node's pod keep their last state.
        "Pod" if parsed == Status::Running && (is_short || fields::pod_ready(object).is_none()) => {
            (Tone::Busy, "Running, not ready")
        }
        _ if status.is_empty() => return None,
        _ => (parsed.into(), status),
    })
}

impl Row {
    pub fn namespace(&self) -> &str {
        self.text(0)
    }

    pub fn name(&self) -> &str {
        self.text(1)
    }

    pub fn cell(&self, column: usize, now: Timestamp) -> String {
        match self.time(column) {
            Some(time) => human((now.as_second() - time).max(0)),
            None => self.text(column).to_owned(),
        }
    }

    pub fn has(&self, needle: &Needle) -> bool {
        needle.is_in(&self.cells)
            || self.host(needle).is_some()
            || self
                .state
                .as_ref()
                .is_some_and(|(_, word)| needle.is_in(word))
    }

    /// The first host name of a route that has this text.
    pub fn host(&self, needle: &Needle) -> Option<&str> {
        self.links()
            .hosts
            .iter()
            .map(String::as_str)
            .find(|it| needle.is_in(it))
    }

    /// Empty if none were kept.
    pub fn links(&self) -> &Links {
        static NONE: LazyLock<Links> = LazyLock::new(Links::default);
        self.links.as_deref().unwrap_or(&*NONE)
    }

    pub fn tone(&self) -> Tone {
        self.state.as_ref().map_or(Tone::Idle, |(tone, _)| *tone)
    }

    /// The youngest come first, and a size or a leading number counts by its value.
    pub fn sort_key(&self, column: usize) -> (i64, &str) {
        if let Some(time) = self.time(column) {
            return (-time, "");
        }
        let text = self.text(column);
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        // Names are no sizes, and "5m" is mostly a duration.
        if column > 1
            && digits > 0
            && text.ends_with(['i', 'k', 'M', 'G', 'T', 'P'])
            && let Ok(size) = text.parse::<Quantity>()
        {
            return (size.units(), text);
        }
        (text[..digits].parse().unwrap_or(i64::MAX), text)
    }

    /// An estimate of its memory.
    pub fn bytes(&self) -> usize {
        OVERHEAD_BYTES + 2 * self.cells.len() + self.links().bytes
    }

    fn text(&self, column: usize) -> &str {
        self.cells.split('\t').nth(column).unwrap_or("")
    }

    fn time(&self, column: usize) -> Option<i64> {
        self.times
            .iter()
            .find(|(at, _)| *at == column)
            .map(|(_, time)| *time)
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn row(object: &Value) -> Row {
        let kind = pontoon_api::kinds::by_kind(
            fields::text(object, "/apiVersion"),
            fields::text(object, "/kind"),
        );
        Layout::of(&Resource::from(kind.expect("a built-in kind"))).row(object, true)
    }

    #[test]
    fn a_dead_node_and_its_pods_do_not_look_well() {
        let with = |kind: &str, status: &str| serde_json::json!({"status": {"conditions": [{"type": kind, "status": status}]}});
        let node = state("Node", &with("Suspected", "True"), "Ready", "");
        assert!(matches!(node, Some((Tone::Ill, _))));
        let pod = state("Pod", &with("Ready", "False"), "Running", "1/1");
        assert!(matches!(pod, Some((Tone::Busy, _))));
    }

    #[test]
    fn the_state_of_a_deployment_follows_from_its_fields() {
        for (desired, ready, paused, word) in [
            (2, 2, false, "Ready"),
            (2, 1, false, "Waiting"),
            (2, 0, false, "Not ready"),
            (0, 0, false, "No pods"),
            (2, 2, true, "Paused"),
        ] {
            let object = serde_json::json!({
                "spec": {"replicas": desired, "paused": paused},
                "status": {"updatedReplicas": desired, "readyReplicas": ready, "availableReplicas": ready},
            });
            assert_eq!(
                state("Deployment", &object, "", "").map(|it| it.1),
                Some(word)
            );
        }
    }

    #[test]
    fn an_age_goes_on_and_a_secret_leaves_no_value() {
        let row = row(&serde_json::json!({
            "apiVersion": "v1", "kind": "Secret", "data": {"key": "dmFsdWU="},
            "metadata": {"name": "a", "creationTimestamp": "1970-01-01T00:00:10Z"},
        }));
        assert_eq!(row.cell(4, Timestamp::constant(40, 0)), "30s");
        assert!(!row.has(&Needle::new("dmFsdWU")));
    }
}
