//! What the tests of writes share: a store in memory, and writers with different rights.

#![allow(clippy::unwrap_used)]

use crate::admission::cluster_defaults;
use crate::json::meta_text;
use crate::{Draft, Drafted, Origin, Request, Stop, Target, User};
use pontoon_api::{Kind, Part, Scope, kinds};
use pontoon_fixtures::Store as _;
use pontoon_state::{Replica as _, Solo, Transaction};
use pontoon_world::World;
use serde_json::{Value, json};
use std::sync::Arc;

#[derive(Clone, Copy)]
pub(crate) enum Who {
    Administrator,
    /// A member of a team, without a role.
    Ann,
    Controller,
}

pub(crate) struct Cluster(pub(crate) Arc<Solo>);

impl Who {
    fn request(self) -> Request {
        let person = |name: &str, groups: &[&str]| User {
            name: name.to_owned(),
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
            ..User::default()
        };
        let (user, origin) = match self {
            Self::Administrator => (person("root", &["system:masters"]), Origin::Client),
            Self::Ann => (person("ann", &[]), Origin::Client),
            Self::Controller => (User::controller("some"), Origin::Controller),
        };
        Request::new(user, origin, &World::real())
    }
}

impl Cluster {
    /// With the namespace `shop`, and the defaults of a new cluster.
    pub(crate) fn new() -> Self {
        Self::with_defaults(&cluster_defaults::first_labels(&Solo::new().view()))
    }

    pub(crate) fn with_defaults(labels: &Value) -> Self {
        let (cluster, system) = (Self(Solo::new()), json!({"metadata": {"labels": labels}}));
        for made in [
            object("Namespace", "kube-system", system),
            namespace("shop"),
        ] {
            cluster.add(Who::Administrator, &made);
        }
        cluster
    }

    pub(crate) fn with_namespaces(names: &[&str]) -> Self {
        let cluster = Self(Solo::new());
        for name in names {
            cluster.add(Who::Administrator, &namespace(name));
        }
        cluster
    }

    /// What a write gives, and its transaction, which is not committed.
    pub(crate) fn draft<T>(
        &self,
        who: Who,
        write: impl FnOnce(&mut Draft<'_>) -> Result<T, Stop>,
    ) -> Result<(T, Transaction), String> {
        let (view, request) = (self.0.view(), who.request());
        let mut draft = Draft::new(&view, &request);
        let done = draft.step(write).map_err(|error| error.to_string())?;
        Ok((done.unwrap(), draft.finish().unwrap()))
    }

    pub(crate) fn write<T>(
        &self,
        who: Who,
        write: impl FnOnce(&mut Draft<'_>) -> Result<T, Stop>,
    ) -> Result<T, String> {
        let (done, transaction) = self.draft(who, write)?;
        if !transaction.writes.is_empty() {
            self.0.commit(transaction);
        }
        Ok(done)
    }

    pub(crate) fn create(&self, who: Who, object: &Value) -> Result<Drafted, String> {
        self.write(who, |draft| draft.create(&target(object), object.clone()))
    }

    /// Creates an object that must be admitted.
    #[track_caller]
    pub(crate) fn add(&self, who: Who, object: &Value) -> Drafted {
        self.create(who, object).unwrap()
    }

    pub(crate) fn change_part(
        &self,
        who: Who,
        object: &Value,
        part: Part,
        edit: impl FnOnce(&mut Value),
    ) -> Result<Drafted, String> {
        let target = target(object).part(part.subresource());
        self.write(who, |draft| {
            let current = draft.current(&target)?;
            let mut body = current.value.clone();
            edit(&mut body);
            draft.update(&target, &current, body, part)
        })
    }

    pub(crate) fn change(
        &self,
        who: Who,
        object: &Value,
        edit: impl FnOnce(&mut Value),
    ) -> Result<Drafted, String> {
        self.change_part(who, object, Part::Main, edit)
    }

    pub(crate) fn label(
        &self,
        who: Who,
        name: &str,
        key: &str,
        value: &str,
    ) -> Result<Drafted, String> {
        self.change(who, &namespace(name), |stored| {
            stored["metadata"]["labels"][key] = value.into();
        })
    }
}

fn kind(name: &str) -> &'static dyn Kind {
    let mut all = kinds::all().iter().copied();
    all.find(|kind| kind.descriptor().kind == name).unwrap()
}

pub(crate) fn target(object: &Value) -> Target {
    let [namespace, name] = ["namespace", "name"].map(|it| meta_text(object, it));
    Target::new(kind(object["kind"].as_str().unwrap()), namespace, name)
}

/// An object as a client sends it, so without a uid. `web` is short for `shop/web`.
pub(crate) fn object(of: &str, name: &str, mut fields: Value) -> Value {
    let descriptor = kind(of).descriptor();
    let (namespace, name) = name.split_once('/').unwrap_or(("shop", name));
    fields["apiVersion"] = descriptor.api_version().into();
    fields["kind"] = of.into();
    fields["metadata"]["name"] = name.into();
    if descriptor.scope == Scope::Namespaced {
        fields["metadata"]["namespace"] = namespace.into();
    }
    fields
}

pub(crate) fn namespace(name: &str) -> Value {
    object("Namespace", name, json!({}))
}

#[track_caller]
pub(crate) fn refused<T: std::fmt::Debug>(result: Result<T, String>, words: &str) {
    let error = result.unwrap_err();
    assert!(error.contains(words), "{error}");
}
