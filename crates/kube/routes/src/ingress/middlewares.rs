//! Traefik's Middlewares, which an Ingress names in `router.middlewares`.
//!
//! Any of them may restrict access. So one that is missing, or has a kind or a field that is not
//! known, closes the Ingress.

mod access;
mod error;
mod headers;
mod urls;

use super::IngressError;
use crate::compile::Compiler;
use crate::limits::MIDDLEWARES;
use crate::object::Name;
use crate::steps::Step;
use crate::store::{Object, Reader};
use crate::tenancy::OwnHosts;
pub(super) use error::MiddlewareError;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The group of Traefik 3, and that of Traefik 2.
pub(crate) const RESOURCES: [&str; 2] =
    ["middlewares.traefik.io", "middlewares.traefik.containo.us"];

type Middleware = Object<BTreeMap<String, Value>>;

/// All Middlewares by the name that annotations use, the oldest first. Dashes make it ambiguous.
pub(super) struct Middlewares(BTreeMap<String, Vec<Arc<Middleware>>>);

/// The work for one Ingress.
struct Chain<'a, 'c> {
    all: &'a Middlewares,
    compiler: &'a mut Compiler<'c>,
    by: &'a Name,
    own_hosts: &'a OwnHosts,
    steps: Vec<Step>,
    count: usize,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ChainSpec {
    middlewares: Vec<Reference>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reference {
    name: String,
    namespace: Option<String>,
}

impl Middlewares {
    /// It reads nothing unless `is_needed`, so that changes of them concern no other cluster.
    pub(super) fn read(reader: &mut Reader<'_>, is_needed: bool) -> Self {
        let resources = RESOURCES.into_iter().filter(|_| is_needed);
        let mut found = Vec::from_iter(resources.flat_map(|it| reader.list::<Middleware>(it)));
        found.sort_by(|a, b| {
            a.metadata
                .creation_timestamp
                .cmp(&b.metadata.creation_timestamp)
        });
        let mut all: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for one in found {
            let name = format!("{}-{}", one.metadata.namespace, one.metadata.name);
            all.entry(name.replace('.', "-")).or_default().push(one);
        }
        Self(all)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(&name.replace('.', "-"))
    }

    pub(super) fn steps(
        &self,
        compiler: &mut Compiler<'_>,
        by: &Name,
        names: &[String],
        own_hosts: &OwnHosts,
    ) -> Result<Vec<Step>, IngressError> {
        let mut chain = Chain {
            all: self,
            compiler,
            by,
            own_hosts,
            steps: Vec::new(),
            count: 0,
        };
        names.iter().try_for_each(|name| chain.add(name, None))?;
        Ok(chain.steps)
    }
}

impl Chain<'_, '_> {
    /// `name` is `NAMESPACE-NAME`. Of several with that name, the Ingress's own goes before the oldest.
    fn add(&mut self, name: &str, namespace: Option<&str>) -> Result<(), IngressError> {
        let named = || {
            self.all
                .0
                .get(&name.replace('.', "-"))
                .into_iter()
                .flatten()
        };
        let wanted = namespace.unwrap_or(&self.by.namespace);
        let found = named().find(|it| it.metadata.namespace == wanted);
        let found = found.or_else(|| named().next().filter(|_| namespace.is_none()));
        let found = Arc::clone(found.ok_or_else(|| IngressError::NoMiddleware {
            name: name.to_owned(),
        })?);
        self.count += 1;
        if self.count > MIDDLEWARES {
            return Err(IngressError::TooManyMiddlewares);
        }
        let Object { metadata, spec } = &*found;
        let wrong = |why| IngressError::Middleware {
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            why: Box::new(why),
        };
        match Vec::from_iter(spec)[..] {
            [(kind, spec)] if kind == "chain" => {
                self.follow(parse(spec).map_err(wrong)?, &metadata.namespace)
            }
            [(kind, _)] if matches!(kind.as_str(), "compress" | "retry") => {
                let problem = wrong(MiddlewareError::Ignored {
                    kind: kind.to_owned(),
                });
                self.compiler.ignore(self.by, problem);
                Ok(())
            }
            [(kind, spec)] => {
                let steps = self
                    .steps_of(kind, spec, &metadata.namespace)
                    .map_err(wrong)?;
                self.steps.extend(steps);
                Ok(())
            }
            _ => Err(wrong(MiddlewareError::NotOneField)),
        }
    }

    fn follow(&mut self, chain: ChainSpec, own: &str) -> Result<(), IngressError> {
        chain
            .middlewares
            .iter()
            .try_for_each(|Reference { name, namespace }| {
                let namespace = namespace.as_deref().unwrap_or(own);
                match name.strip_suffix("@kubernetescrd") {
                    Some(whole) => self.add(whole, None),
                    None => self.add(&format!("{namespace}-{name}"), Some(namespace)),
                }
            })
    }

    fn steps_of(
        &mut self,
        kind: &str,
        spec: &Value,
        namespace: &str,
    ) -> Result<Vec<Step>, MiddlewareError> {
        let step = match kind {
            "basicAuth" => return access::basic_auth(self, parse(spec)?, namespace),
            "headers" => return headers::steps(parse(spec)?, namespace == self.by.namespace),
            "rateLimit" => return access::rate_limit(&parse(spec)?),
            "forwardAuth" => access::forward_auth(self, parse(spec)?)?,
            "ipAllowList" | "ipWhiteList" => access::allow_list(&parse(spec)?)?,
            _ => urls::step(&mut self.compiler.reader, kind, spec)?,
        };
        Ok(vec![step])
    }
}

/// The text of serde may have a value, and the Middleware may be another namespace's.
fn parse<T: DeserializeOwned>(spec: &Value) -> Result<T, MiddlewareError> {
    T::deserialize(spec).map_err(|error| {
        let error = error.to_string();
        match error.split('`').collect::<Vec<_>>()[..] {
            ["unknown field ", field, ..] => MiddlewareError::UnknownField {
                field: field.to_owned(),
            },
            ["missing field ", field, ..] => MiddlewareError::MissingField {
                field: field.to_owned(),
            },
            _ => MiddlewareError::WrongType,
        }
    })
}
