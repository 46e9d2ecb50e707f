//! One command's connection to the cluster, and where in it the command works.

use crate::{
    error::OperationError,
    resources::{Catalog, Resource},
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use pontoon_client::{
    Client, Selection,
    messages::{Object, WriteOptions},
};
use pontoon_diagnosis::{fields, internal::Command};
use serde_json::Value;
use tokio::sync::OnceCell;

/// What verbs work with.
#[derive(Debug)]
pub struct Session {
    /// To the cluster. It dials when first used.
    pub client: Client,
    /// The namespace of the flag, or else of the kubeconfig.
    pub namespace: String,
    /// Whether the flag named it.
    pub namespace_is_given: bool,
    /// Reads the environment.
    pub variable: fn(&str) -> Option<String>,
    now: fn() -> Timestamp,
    program: Command,
    /// Set when the kubeconfig's certificate expires soon.
    pub expiry_warning: Option<String>,
    /// The text of `.env`, the only file that a confined session may have.
    pub dotenv: Option<String>,
    is_confined: bool,
    builtin: Catalog,
    served: OnceCell<Catalog>,
}

/// What a session starts with.
#[derive(Debug, Clone)]
pub struct SessionSettings {
    /// The namespace to work in.
    pub namespace: String,
    /// Whether the user named it for this command.
    pub namespace_is_given: bool,
    /// Reads the environment.
    pub variable: fn(&str) -> Option<String>,
    /// The clock.
    pub now: fn() -> Timestamp,
    /// `pontoon` with the flags that a suggested command needs to reach the same cluster.
    pub program: Command,
}

/// An object and its kind.
#[derive(Debug, Clone, PartialEq)]
pub struct Found {
    /// Its kind.
    pub resource: Resource,
    /// As the server gave it.
    pub value: Value,
    /// The revision it was at.
    pub revision: u64,
}

impl Found {
    /// `NAMESPACE/NAME`.
    pub fn namespaced_name(&self) -> String {
        let object = &self.value;
        format!("{}/{}", fields::namespace(object), fields::name(object))
    }

    /// The object as the type of its kind.
    pub fn typed<K: serde::de::DeserializeOwned>(&self) -> Result<K, OperationError> {
        pontoon_api::decode::typed(&self.value).map_err(|error| OperationError::Unreadable {
            kind: self.resource.kind.clone(),
            error,
        })
    }
}

/// The metadata of an object or a template of any kind. It is empty if there is none to read.
pub fn metadata(object: &Value) -> ObjectMeta {
    let typed = object
        .get("metadata")
        .map(pontoon_api::decode::typed::<ObjectMeta>);
    typed.and_then(Result::ok).unwrap_or_default()
}

/// The reference to the object that controls this one.
pub fn controller_reference(object: &ObjectMeta) -> Option<&OwnerReference> {
    let mut owners = object.owner_references.iter().flatten();
    owners.find(|it| it.controller == Some(true))
}

impl Session {
    /// Over a client that exists.
    pub fn new(client: Client, settings: SessionSettings) -> Self {
        Self {
            client,
            namespace: settings.namespace,
            namespace_is_given: settings.namespace_is_given,
            variable: settings.variable,
            now: settings.now,
            program: settings.program,
            expiry_warning: None,
            dotenv: None,
            is_confined: false,
            builtin: Catalog::builtin(),
            served: OnceCell::new(),
        }
    }

    /// Asks the cluster where its servers are, while the command goes on: for commands that outlive a server.
    pub fn learn_servers(&self) {
        let client = self.client.clone();
        // Without an answer those of the kubeconfig serve.
        tokio::spawn(async move { client.learn_servers().await });
    }

    /// The same, as if `--namespace` had named this one.
    pub fn in_namespace(&self, namespace: &str) -> Self {
        Self {
            client: self.client.clone(),
            namespace: namespace.to_owned(),
            namespace_is_given: true,
            program: self.program.clone(),
            dotenv: self.dotenv.clone(),
            expiry_warning: None,
            builtin: Catalog::builtin(),
            served: OnceCell::new(),
            ..*self
        }
    }

    /// The same, for somebody who has no rights on this machine.
    pub const fn confined(mut self) -> Self {
        self.is_confined = true;
        self
    }

    /// Whether this machine's files, variables, programs and network are out of bounds.
    pub const fn is_confined(&self) -> bool {
        self.is_confined
    }

    /// The start of a suggested command, which then reaches the same cluster.
    pub const fn program(&self) -> &Command {
        &self.program
    }

    /// The time.
    pub fn now(&self) -> Timestamp {
        (self.now)()
    }

    /// Every kind that the server knows.
    pub async fn served(&self) -> Result<&Catalog, OperationError> {
        self.served
            .get_or_try_init(|| Catalog::served(&self.client))
            .await
    }

    /// The kinds that a word names. Built-in kinds are known without asking.
    pub async fn resources(&self, word: &str) -> Result<Vec<Resource>, OperationError> {
        let known = self.builtin.named(word);
        if !known.is_empty() {
            return Ok(known.into_iter().cloned().collect());
        }
        let served = self.served().await?;
        match served.named(word) {
            found if found.is_empty() => Err(served.unknown(word)),
            found => Ok(found.into_iter().cloned().collect()),
        }
    }

    /// The one kind that a word names.
    pub async fn resource(&self, word: &str) -> Result<Resource, OperationError> {
        let mut found = self.resources(word).await?;
        if found.len() > 1 {
            return Err(OperationError::AmbiguousType {
                word: word.to_owned(),
            });
        }
        Ok(found.remove(0))
    }

    /// The kind that a manifest is of, if the server knows it.
    pub async fn of_kind(
        &self,
        api_version: &str,
        kind: &str,
    ) -> Result<Option<Resource>, OperationError> {
        if let Some(found) = self.builtin.of_kind(api_version, kind) {
            return Ok(Some(found.clone()));
        }
        Ok(self.served().await?.of_kind(api_version, kind).cloned())
    }

    /// One object of the session's namespace.
    pub async fn get(&self, resource: &Resource, name: &str) -> Result<Found, OperationError> {
        self.get_in(resource, &self.namespace, name).await
    }

    /// One object of a namespace.
    pub async fn get_in(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> Result<Found, OperationError> {
        let object = self.client.get(resource.target(namespace, name), 0).await?;
        found(resource, &object)
    }

    /// One object, or none when there is no such.
    pub async fn find_in(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Found>, OperationError> {
        match self.get_in(resource, namespace, name).await {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A collection; of all namespaces when `namespace` is empty.
    pub async fn list(
        &self,
        resource: &Resource,
        namespace: &str,
        selection: &Selection,
    ) -> Result<(Vec<Found>, u64), OperationError> {
        let listing = self
            .client
            .list(&resource.target(namespace, ""), selection)
            .await?;
        let items = listing
            .items
            .iter()
            .map(|object| found(resource, object))
            .collect::<Result<_, _>>()?;
        Ok((items, listing.revision))
    }

    /// The objects of a [built-in](Self::builtin) kind; of all namespaces when `namespace` is empty.
    pub async fn all(&self, kind: &str, namespace: &str) -> Result<Vec<Found>, OperationError> {
        self.select(kind, namespace, "", "").await
    }

    /// Those of [`Self::all`] that match a label selector and a field selector.
    pub async fn select(
        &self,
        kind: &str,
        namespace: &str,
        labels: &str,
        fields: &str,
    ) -> Result<Vec<Found>, OperationError> {
        let selection = Selection {
            labels: labels.to_owned(),
            fields: fields.to_owned(),
            at_revision: 0,
        };
        let kind = self.builtin(kind);
        Ok(self.list(&kind, namespace, &selection).await?.0)
    }

    /// [`Session::select`], or none for a user who may not list them.
    pub async fn visible(
        &self,
        kind: &str,
        namespace: &str,
        labels: &str,
        fields: &str,
    ) -> Result<Vec<Found>, OperationError> {
        match Box::pin(self.select(kind, namespace, labels, fields)).await {
            Err(error) if error.is_forbidden() => Ok(Vec::new()),
            answer => answer,
        }
    }

    /// A built-in kind, by a word that is sure to name one.
    pub fn builtin(&self, word: &str) -> Resource {
        self.builtin
            .find(word)
            .expect("the word is a constant that the registry's tests know")
            .clone()
    }

    /// What every write says of itself.
    pub fn write_options(&self, dry_run: bool) -> WriteOptions {
        WriteOptions {
            dry_run,
            field_validation: "Strict".to_owned(),
            field_manager: "pontoon".to_owned(),
        }
    }
}

/// An object as it travels, read.
pub fn found(resource: &Resource, object: &Object) -> Result<Found, OperationError> {
    let mut value: Value = pontoon_client::typed::decode(object)?;
    // Items of lists may come without: what is printed and piped on needs them.
    if let Some(map) = value.as_object_mut() {
        map.entry("apiVersion")
            .or_insert_with(|| resource.api_version().into());
        map.entry("kind")
            .or_insert_with(|| resource.kind.clone().into());
    }
    Ok(Found {
        resource: resource.clone(),
        value,
        revision: object.revision,
    })
}
