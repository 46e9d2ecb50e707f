//! A reference into another namespace needs a ReferenceGrant there.

use super::conditions::Fault;
use super::spec::{GROUP, GrantSpec, Reference};
use crate::object::{Kind, Name};
use crate::store::{Object, Reader};
use std::collections::BTreeMap;
use std::sync::Arc;

/// By namespace.
pub(super) struct Grants(BTreeMap<String, Vec<Arc<Object<GrantSpec>>>>);

impl Grants {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        let mut grants = Self(BTreeMap::new());
        for grant in reader.all::<GrantSpec>(Kind::ReferenceGrant) {
            grants
                .0
                .entry(grant.metadata.namespace.clone())
                .or_default()
                .push(grant);
        }
        grants
    }

    /// The namespace that a reference leads to, if `user` may follow it.
    pub(super) fn follow<'a>(
        &self,
        user: &'a Name,
        kind: Kind,
        reference: &'a Reference,
    ) -> Result<&'a str, Fault> {
        let namespace = reference.namespace.as_ref().unwrap_or(&user.namespace);
        let is_user = |from: &Reference| {
            from.namespace.as_ref() == Some(&user.namespace) && from.is(GROUP, user.kind)
        };
        let is_target =
            |to: &Reference| (to.name.is_empty() || to.name == reference.name) && to.is("", kind);
        let mut grants = self.0.get(namespace).into_iter().flatten();
        if *namespace == user.namespace
            || grants.any(|grant| {
                grant.spec.from.iter().any(is_user) && grant.spec.to.iter().any(is_target)
            })
        {
            return Ok(namespace);
        }
        let message = format!(
            "no ReferenceGrant in namespace {namespace} lets {user} use {kind:?} {}",
            reference.name
        );
        Err(Fault::new("RefNotPermitted", message))
    }
}
