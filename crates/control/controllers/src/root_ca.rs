//! Every namespace has a ConfigMap with the certificate of the cluster's authority, by which pods
//! know the API server.
//!
//! Follows Kubernetes' root-ca-cert-publisher: what somebody deletes or changes is put back.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use pontoon_api::Part;
use pontoon_objects::access::trust_bundle::TrustBundle;
use pontoon_state::records::Record as _;
use pontoon_state::{Change, Key, View};
use serde_json::{Value, json};

const NAMESPACES: &str = "namespaces";
const RESOURCE: &str = "configmaps";
const NAME: &str = "kube-root-ca.crt";
const DESCRIPTION: &str = "kubernetes.io/description";

/// See the module.
#[derive(Debug, Clone)]
pub struct RootCaPublisher {
    certificate: String,
}

impl RootCaPublisher {
    /// Publishes this certificate, in PEM, until the authorities are replaced.
    #[must_use]
    pub const fn new(certificate: String) -> Self {
        Self { certificate }
    }

    fn data(&self, view: &View) -> Value {
        json!({"ca.crt": TrustBundle::or_first(view, &self.certificate).certificates})
    }
}

fn description() -> Value {
    "The certificate of the authority that signs the API server's certificate, for clients inside the cluster.".into()
}

impl Controller for RootCaPublisher {
    fn name(&self) -> &'static str {
        "root-ca-certificate-publisher-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        match &*key.resource {
            NAMESPACES => wake(key.clone()),
            RESOURCE if &*key.name == NAME => wake(Key::new(NAMESPACES, "", &key.namespace)),
            TrustBundle::RESOURCE => self.keys(view).into_iter().for_each(wake),
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        view.list(NAMESPACES, None)
            .map(|object| object.key.clone())
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let is_live = view
            .get(key)
            .is_some_and(|namespace| !namespace.meta.deleting);
        if !is_live {
            return Ok(plan);
        }
        let Some(object) = view.get(&Key::new(RESOURCE, &key.name, NAME)) else {
            plan.writes.push(Intent::Create(json!({
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {
                    "name": NAME, "namespace": &*key.name, "annotations": {DESCRIPTION: description()},
                },
                "data": self.data(view),
            })));
            return Ok(plan);
        };
        let mut value = object.value()?;
        let told = value["metadata"]["annotations"][DESCRIPTION].as_str();
        let is_told = told.is_some_and(|told| !told.is_empty());
        if object.meta.deleting || (value["data"] == self.data(view) && is_told) {
            return Ok(plan);
        }
        value["data"] = self.data(view);
        value["metadata"]["annotations"][DESCRIPTION] = description();
        plan.writes.push(Intent::Update {
            base: object.clone(),
            object: value,
            part: Part::Main,
        });
        Ok(plan)
    }
}
