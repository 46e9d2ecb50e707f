//! What routes attach to: a Gateway, or a ListenerSet that adds listeners to one.

use super::routes::admits;
use super::spec::{ClassSpec, GROUP, GatewaySpec, ListenerSpec, Reference};
use super::wants_own_address;
use crate::CONTROLLER;
use crate::object::{Kind, Name};
use crate::store::{Object, Reader};
use crate::tenancy::{Author, names};
use std::sync::Arc;

/// The first is the default of a reference.
pub(super) const PARENTS: [Kind; 2] = [Kind::Gateway, Kind::ListenerSet];

pub(super) struct Parent {
    pub(super) name: Name,
    pub(super) object: Arc<Object<GatewaySpec>>,
    /// For a Gateway it is `object`.
    pub(super) gateway: Arc<Object<GatewaySpec>>,
    /// Whether the Gateway takes these listeners.
    pub(super) is_allowed: bool,
}

impl Parent {
    /// The oldest comes first.
    pub(super) fn all(reader: &mut Reader<'_>, kind: Kind) -> Vec<Self> {
        let all = reader.all::<GatewaySpec>(kind).into_iter();
        all.filter_map(|object| Self::of(reader, kind, object))
            .collect()
    }

    pub(super) fn read(reader: &mut Reader<'_>, name: &Name) -> Option<Self> {
        let object = reader.one(name.kind, &name.namespace, &name.name)?;
        Self::of(reader, name.kind, object)
    }

    /// `None` for a ListenerSet without a Gateway.
    pub(super) fn of(
        reader: &mut Reader<'_>,
        kind: Kind,
        object: Arc<Object<GatewaySpec>>,
    ) -> Option<Self> {
        let name = Name::of(kind, &object.metadata);
        let (mut gateway, mut is_allowed) = (Arc::clone(&object), true);
        if kind == Kind::ListenerSet {
            let wanted = object.spec.parent_ref.parent_of(&name);
            let wanted = wanted.filter(|it| it.kind == Kind::Gateway)?;
            gateway = reader.one(Kind::Gateway, &wanted.namespace, &wanted.name)?;
            // Unlike for routes, the default admits none.
            is_allowed = gateway.spec.allowed_listeners.as_ref().is_some_and(|it| {
                !it.namespaces.from.is_empty()
                    && admits(reader, &it.namespaces, &wanted, &name.namespace)
            });
        }
        Some(Self {
            name,
            object,
            gateway,
            is_allowed,
        })
    }

    pub(super) fn gateway_name(&self) -> Name {
        Name::of(Kind::Gateway, &self.gateway.metadata)
    }

    /// A ListenerSet that is not allowed has none.
    pub(super) fn listeners(&self) -> &[ListenerSpec] {
        if self.is_allowed {
            &self.object.spec.listeners
        } else {
            &[]
        }
    }

    /// Whether it shares the addresses of the nodes. `None` if it is another controller's.
    pub(super) fn is_on_nodes(&self, reader: &mut Reader<'_>) -> Option<bool> {
        let spec = &self.gateway.spec;
        let class =
            reader.one::<Object<ClassSpec>>(Kind::GatewayClass, "", &spec.gateway_class_name)?;
        (class.spec.controller_name == CONTROLLER).then(|| !wants_own_address(spec, &class))
    }

    /// The claim on the whole port of a listener.
    pub(super) fn port_claim(&self, listener: &ListenerSpec, is_on_nodes: bool) -> String {
        let scope = if is_on_nodes {
            ""
        } else {
            &self.gateway.metadata.uid
        };
        names::port_claim(listener.transport_port(), scope)
    }

    /// `user` is this parent, or a route at its listener.
    pub(super) fn author(&self, user: &Name, listener: &ListenerSpec) -> Author {
        Author::at(user, &self.gateway_name(), &self.name, &listener.name)
    }
}

impl Reference {
    /// The Gateway or ListenerSet that `child` means by it.
    pub(super) fn parent_of(&self, child: &Name) -> Option<Name> {
        let kind = PARENTS.into_iter().find(|kind| self.is(GROUP, *kind))?;
        let namespace = self.namespace.as_ref().unwrap_or(&child.namespace);
        Some(Name::new(kind, namespace, &self.name))
    }
}
