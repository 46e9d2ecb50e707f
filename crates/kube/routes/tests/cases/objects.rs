//! A store in memory, with the work of the controllers.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use pontoon_routes::object::{Kind, Name};
use pontoon_routes::tenancy::{Alias, Record};
use pontoon_routes::{Compiled, Entry, Query, Stated, Store, ingress_warnings};
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Objects {
    all: BTreeMap<Name, Bytes>,
    /// By kind and name, for the kinds that are no [`Kind`].
    custom: BTreeMap<(String, String), Bytes>,
    writes: u32,
    /// Empty until the rules about owners begin.
    records: BTreeMap<String, Bytes>,
    pub now: i64,
    compiled: Option<Compiled>,
}

impl Store for Objects {
    fn answer(&self, query: &Query) -> Vec<Bytes> {
        let found = self.all.iter().filter(|(it, _)| match query {
            Query::All(kind) => it.kind == Kind::from(*kind),
            Query::One(kind, namespace, name) => {
                **it == Name::new(Kind::from(*kind), namespace, name)
            }
            Query::Labelled(kind, namespace, label) => {
                it.kind == Kind::from(*kind)
                    && it.namespace == *namespace
                    && self.get(it)["metadata"]["labels"][label] == "true"
            }
        });
        found.map(|(_, json)| json.clone()).collect()
    }

    fn records(&self) -> Vec<Bytes> {
        self.records.values().cloned().collect()
    }

    fn object(&self, name: &Name) -> Option<Bytes> {
        self.all.get(name).cloned()
    }

    fn custom(&self, resource: &str) -> Vec<Bytes> {
        if let Some(kind) = Kind::of(resource) {
            let found = self.all.iter().filter(|(name, _)| name.kind == kind);
            return found.map(|(_, json)| json.clone()).collect();
        }
        let found = self
            .custom
            .iter()
            .filter(|((kind, _), _)| resource_of(kind) == Some(resource));
        found.map(|(_, json)| json.clone()).collect()
    }

    fn isolation(&self, alias: &Alias) -> Option<String> {
        (alias.namespace == "closed").then(|| "shut".to_owned())
    }
}

impl Objects {
    pub fn write(&mut self, kind: &str, name: &str, mut spec: Value) {
        if resource_of(kind).is_some() {
            return self.write_custom(kind, name, &spec);
        }
        let name = named(kind, name);
        let mut object = self.get(&name);
        self.writes += 1;
        if object.is_null() {
            let created = format!("{:05}", self.writes);
            object["metadata"] = json!({"namespace": name.namespace, "name": name.name, "uid": if name.kind == Kind::Gateway { "uid" } else { created.as_str() }, "creationTimestamp": created});
        }
        object["metadata"]["generation"] = self.writes.into();
        object["metadata"]["resourceVersion"] = self.writes.to_string().into();
        for part in ["metadata", "status", "data"] {
            let given = spec
                .as_object_mut()
                .unwrap()
                .remove(part)
                .unwrap_or_default();
            for (key, value) in given.as_object().into_iter().flatten() {
                object[part][key] = match part {
                    "data" if name.kind == Kind::Secret => {
                        BASE64_STANDARD.encode(value.as_str().unwrap()).into()
                    }
                    _ => value.clone(),
                };
            }
        }
        object["spec"] = spec;
        let json = object
            .to_string()
            .replace("\"nginx/", "\"nginx.ingress.kubernetes.io/")
            .replace("\"traefik/", "\"traefik.ingress.kubernetes.io/");
        self.all.insert(name, json.into());
    }

    fn write_custom(&mut self, kind: &str, whole: &str, spec: &Value) {
        let (namespace, name) = whole.split_once('/').unwrap_or(("default", whole));
        self.writes += 1;
        let metadata = json!({"namespace": namespace, "name": name, "generation": 1, "creationTimestamp": format!("{:05}", self.writes)});
        let json = json!({"metadata": metadata, "spec": spec}).to_string();
        self.custom
            .insert((kind.to_owned(), whole.to_owned()), json.into());
    }

    pub fn secret(&mut self, name: &str, (chain, key): (String, String)) {
        self.write(
            "Secret",
            name,
            json!({"data": {"tls.crt": chain, "tls.key": key}}),
        );
    }

    pub fn delete(&mut self, kind: &str, name: &str) {
        self.all.remove(&named(kind, name)).unwrap();
    }

    pub fn set_upgraded(&mut self, is_upgraded: bool) {
        self.records.clear();
        if is_upgraded {
            self.store_changes();
            self.store(&Record::Enforced);
        }
    }

    pub fn keep_records(&mut self) {
        if !self.records.is_empty() {
            assert!(
                (0..4).any(|_| !self.store_changes()),
                "records come to rest"
            );
        }
    }

    fn store_changes(&mut self) -> bool {
        let changes = Compiled::of(self, self.compiled.as_ref())
            .tenancy
            .changes(self.now);
        for (name, record) in &changes {
            self.records.remove(name);
            record.iter().for_each(|record| self.store(record));
        }
        !changes.is_empty()
    }

    fn store(&mut self, record: &Record) {
        self.records
            .insert(record.name(), record.object().to_string().into());
    }

    pub fn order(&mut self, kind: &str, name: &str, host: &str) -> String {
        let tenancy = &self.compile_changes().tenancy;
        let refusal = tenancy.certificate_refusal(&named(kind, name), host);
        refusal.unwrap_or_else(|| "allowed".to_owned())
    }

    pub fn rules(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for entry in self.compile_changes().entries.values() {
            let Entry::Site(site) = entry else { continue };
            if let Some(port) = site.relayed() {
                lines.extend(
                    site.targets()
                        .map(|it| format!("{port} {}/{}:{}", it.namespace, it.service, it.port)),
                );
            }
            for rule in site.hosts.values().flatten() {
                let backends = rule.backends.iter().filter(|it| it.weight > 0);
                lines.extend(backends.map(|it| format!("{:?}", it.protocol)));
                lines.extend(rule.options.idle_millis.map(|it| format!("idle={it}")));
            }
        }
        lines
    }

    pub fn permits(&mut self) -> Vec<String> {
        let permits = self.compile_changes().tenancy.permits().iter();
        let told = permits.map(|(target, permit)| {
            let inside = if permit.inside { " inside" } else { "" };
            format!("{} {}{inside}", target.service, permit.name)
        });
        told.collect()
    }

    pub fn compile_changes(&mut self) -> &Compiled {
        let compiled = match self.compiled.take() {
            Some(current) if current.is_current(self) => current,
            earlier => Compiled::of(self, earlier.as_ref()),
        };
        let shared = [compiled
            .shared_address
            .map_or("192.0.2.1".to_owned(), |ip| ip.to_string())];
        for (name, json) in self.all.clone() {
            let next =
                |stated: &Stated, now| stated.next(name.kind, compiled.report(&name), &shared, now);
            let stated = serde_json::from_slice(&json).unwrap();
            let wanted = next(&stated, "now");
            assert_eq!(next(&wanted, "later"), wanted, "{name} comes to rest");
            if wanted != stated {
                let mut object = self.get(&name);
                wanted.put(&mut object);
                self.all.insert(name, object.to_string().into());
            }
        }
        self.compiled.insert(compiled)
    }

    /// A condition is `TYPE` when all is well, and else `TYPE=STATUS/REASON`. One of another
    /// generation is `stale`.
    pub fn status(&mut self, kind: &str, name: &str) -> Vec<String> {
        let name = named(kind, name);
        let mut lines = self
            .compile_changes()
            .report(&name)
            .map(|report| report.problems.clone())
            .unwrap_or_default();
        lines.push(format!("problems={}", lines.len()));
        let object = self.get(&name);
        if let Some(note) = object["metadata"]["annotations"]["pontoon/ingress-status"].as_str() {
            let note: Value = note.parse().unwrap();
            let ignored = note["ignored"].as_array();
            lines.extend(ignored.map(|it| format!("ignored={}", it.len())));
        }
        let status = &object["status"];
        lines.push(format!("sets={}", status["attachedListenerSets"]));
        let mut holders = vec![(String::new(), status)];
        holders.extend(
            items(&status["parents"])
                .map(|parent| (format!("{}.", text(&parent["parentRef"]["name"])), parent)),
        );
        holders.extend(
            items(&status["ancestors"])
                .map(|it| (format!("{}.", text(&it["ancestorRef"]["name"])), it)),
        );
        for listener in items(&status["listeners"]) {
            let name = text(&listener["name"]);
            let kinds: Vec<&str> = items(&listener["supportedKinds"])
                .map(|kind| text(&kind["kind"]))
                .collect();
            lines.push(format!("{name}.kinds={}", kinds.join(",")));
            lines.push(format!("{name}.routes={}", listener["attachedRoutes"]));
            holders.push((format!("{name}."), listener));
        }
        for (prefix, holder) in holders {
            lines.extend(items(&holder["conditions"]).map(|condition| {
                match ["type", "status", "reason"].map(|field| text(&condition[field])) {
                    _ if condition["observedGeneration"] != object["metadata"]["generation"] => {
                        format!("{prefix}stale")
                    }
                    [kind, "True", reason] if kind == reason => format!("{prefix}{kind}"),
                    [kind, status, reason] => format!("{prefix}{kind}={status}/{reason}"),
                }
            }));
        }
        let addresses = items(&status["addresses"]).map(|address| &address["value"]);
        let addresses = addresses
            .chain(items(&status["loadBalancer"]["ingress"]).map(|address| &address["ip"]));
        lines.extend(addresses.map(|address| format!("at {}", text(address))));
        lines
    }

    fn get(&self, name: &Name) -> Value {
        self.all
            .get(name)
            .map_or(Value::Null, |json| serde_json::from_slice(json).unwrap())
    }
}

fn resource_of(kind: &str) -> Option<&'static str> {
    let stem = kind.to_ascii_lowercase();
    let mut all = pontoon_routes::CUSTOM_RESOURCES.iter().copied();
    all.find(|resource| resource.starts_with(&stem))
}

fn named(kind: &str, name: &str) -> Name {
    let usual = if kind.ends_with("Class") || kind == "Namespace" {
        ""
    } else {
        "default"
    };
    let (namespace, name) = name.split_once('/').unwrap_or((usual, name));
    let kind = Kind::ALL
        .iter()
        .copied()
        .find(|known| format!("{known:?}") == kind)
        .expect(kind);
    Name::new(kind, namespace, name)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[test]
fn a_route_that_multiplies_beyond_the_limit_leaves_room_for_others() {
    let mut objects = Objects::default();
    objects.write(
        "GatewayClass",
        "c",
        json!({"controllerName": pontoon_routes::CONTROLLER}),
    );
    let listener = json!({"name": "http", "port": 80, "protocol": "HTTP"});
    objects.write(
        "Gateway",
        "g",
        json!({"gatewayClassName": "c", "listeners": [listener]}),
    );
    let hosts: Vec<String> = (0..16).map(|n| format!("{n}.test")).collect();
    let headers = vec![json!({"name": "a", "value": "x".repeat(4_096)}); 16];
    let filter =
        json!({"type": "RequestHeaderModifier", "requestHeaderModifier": {"add": headers}});
    for (name, matches) in [("large", 64), ("small", 1)] {
        let rule = json!({"matches": vec![json!({}); matches], "filters": [filter]});
        objects.write(
            "HTTPRoute",
            name,
            json!({"parentRefs": [{"name": "g"}], "hostnames": hosts, "rules": [rule]}),
        );
    }
    let problems: Vec<_> = objects
        .compile_changes()
        .reports
        .iter()
        .flat_map(|(name, report)| report.problems.iter().map(|problem| (&*name.name, problem)))
        .collect();
    assert!(
        matches!(problems[..], [("large", problem)] if problem.contains("too many rules")),
        "{problems:?}"
    );
}

#[test]
fn an_ingress_whose_passwords_do_not_fit_is_closed_on_every_path() {
    let mut objects = Objects::default();
    let users = Vec::from_iter((0..1_000).map(|n| format!("user{n}:{{PLAIN}}password")));
    objects.write(
        "Secret",
        "users",
        json!({"data": {"auth": users.join("\n")}}),
    );
    let paths = Vec::from_iter(
        (0..100).map(|n| json!({"path": format!("/{n}"), "backend": {"service": {"name": "a"}}})),
    );
    let annotations = json!({"nginx/auth-type": "basic", "nginx/auth-secret": "users"});
    let rules = [json!({"host": "x.test", "http": {"paths": paths}})];
    objects.write(
        "Ingress",
        "i",
        json!({"rules": rules, "metadata": {"annotations": annotations}}),
    );
    let Entry::Site(site) = &objects.compile_changes().entries["site//443/x.test"] else {
        panic!("it is no site");
    };
    let rules = site.hosts["x.test"].iter();
    let closed = rules.filter(|rule| rule.filters[0] == pontoon_routes::Filter::Respond(403));
    assert_eq!(closed.count(), 100);
}

#[test]
fn the_author_of_an_ingress_is_warned_of_a_missing_middleware() {
    let mut objects = Objects::default();
    let annotations =
        json!({"traefik.ingress.kubernetes.io/router.middlewares": "default-m@kubernetescrd"});
    let ingress = json!({"metadata": {"annotations": annotations}});
    assert!(ingress_warnings(&objects, &ingress)[0].contains("default-m does not exist"));
    objects.write("Middleware", "m", json!({"addPrefix": {"prefix": "/a"}}));
    assert_eq!(ingress_warnings(&objects, &ingress), [""; 0]);
}
