//! Deployments that may sleep, and the Services in front of them.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Service;
use pontoon_api::sleep::{self, SLEEP_AFTER, Stage, State};
use pontoon_state::{DecodeError, Object, Summary, View};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A Deployment that has the annotation, and is asked for pods.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sleeper {
    /// The annotation.
    pub after_seconds: u32,
    /// `None` until its controller has seen the annotation.
    pub state: Option<State>,
    namespace: Arc<str>,
    /// Those of its template.
    labels: BTreeMap<String, String>,
}

/// A Service that selects the pods of a [`Sleeper`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Front {
    /// Its name.
    pub name: Arc<str>,
    /// Whether clients outside the cluster reach it without the gateway.
    pub is_exposed: bool,
    selector: BTreeMap<String, String>,
}

struct Annotated(Option<Arc<Sleeper>>);

impl Summary for Annotated {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let annotations = object
            .raw()
            .get("metadata")
            .and_then(|it| it.get("annotations"));
        if annotations.and_then(|it| it.get(SLEEP_AFTER)).is_none() || object.meta.deleting {
            return Ok(Self(None));
        }
        let sleeper = Sleeper::read(object.key.namespace.clone(), object.content()?);
        Ok(Self(sleeper.map(Arc::new)))
    }
}

impl Summary for Front {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let spec = object.content::<Service>()?.spec.unwrap_or_default();
        Ok(Self {
            name: object.key.name.clone(),
            is_exposed: matches!(spec.type_.as_deref(), Some("NodePort" | "LoadBalancer"))
                || spec.external_ips.is_some_and(|all| !all.is_empty()),
            selector: spec.selector.unwrap_or_default(),
        })
    }
}

impl Sleeper {
    /// `None` for any other object. A Deployment that cannot be read fails in its own plan.
    #[must_use]
    pub fn of(view: &View, object: &Arc<Object>) -> Option<Arc<Self>> {
        if !object.key.is::<Deployment>() {
            return None;
        }
        view.summary::<Annotated>(object).ok()?.0.clone()
    }

    /// Whether its stored state is [`Stage::Asleep`].
    #[must_use]
    pub fn is_asleep(&self) -> bool {
        self.stage() == Some(&Stage::Asleep)
    }

    /// The stage of its stored state.
    #[must_use]
    pub fn stage(&self) -> Option<&Stage> {
        self.state.as_ref().map(|it| &it.stage)
    }

    /// The Services that select its pods. It looks at each Service of the namespace.
    #[must_use]
    pub fn fronts(&self, view: &View) -> Vec<Arc<Front>> {
        let services = view.of::<Service>().list(Some(&*self.namespace));
        services
            .filter_map(|it| it.summary::<Front>().ok())
            .filter(|it| !it.selector.is_empty())
            .filter(|it| {
                it.selector
                    .iter()
                    .all(|(label, value)| self.labels.get(label) == Some(value))
            })
            .collect()
    }

    fn read(namespace: Arc<str>, deployment: Deployment) -> Option<Self> {
        let annotations = deployment.metadata.annotations?;
        let spec = deployment.spec.filter(|it| it.replicas != Some(0))?;
        let conditions = deployment.status.and_then(|it| it.conditions);
        Some(Self {
            after_seconds: sleep::seconds(annotations.get(SLEEP_AFTER)?).ok()?,
            state: conditions.as_deref().and_then(sleep::internal::read_state),
            namespace,
            labels: spec.template.metadata?.labels?,
        })
    }
}
