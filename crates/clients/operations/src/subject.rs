//! One object that an operation is about.

use crate::{
    error::OperationError,
    resources::Resource,
    session::{Found, Session},
};
use pontoon_client::messages::Target;
use pontoon_diagnosis::fields;

/// One object that a verb is about.
#[derive(Debug, Clone, PartialEq)]
pub struct Subject {
    /// Its kind.
    pub resource: Resource,
    /// Empty for kinds that have none.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Where it was read from: a file's name, or nothing.
    pub source: String,
    /// The object, where it had to be read to find it.
    pub found: Option<Found>,
}

impl From<&Found> for Subject {
    fn from(
        Found {
            resource, value, ..
        }: &Found,
    ) -> Self {
        Self::new(resource, fields::namespace(value), fields::name(value))
    }
}

impl Subject {
    /// The namespace is left out for kinds that have none.
    pub fn new(resource: &Resource, namespace: &str, name: &str) -> Self {
        Self {
            resource: resource.clone(),
            namespace: if resource.namespaced { namespace } else { "" }.to_owned(),
            name: name.to_owned(),
            source: String::new(),
            found: None,
        }
    }

    /// As a request names it.
    pub fn target(&self) -> Target {
        self.resource.target(&self.namespace, &self.name)
    }

    /// Reads the object again.
    pub async fn read(&self, session: &Session) -> Result<Found, OperationError> {
        session
            .get_in(&self.resource, &self.namespace, &self.name)
            .await
    }

    /// `deployment.apps/web`.
    pub fn shown(&self) -> String {
        format!("{}/{}", self.resource.qualified_kind(), self.name)
    }

    /// The object as it is.
    pub async fn get(&self, session: &Session) -> Result<Found, OperationError> {
        match &self.found {
            Some(found) => Ok(found.clone()),
            None => self.read(session).await,
        }
    }
}
