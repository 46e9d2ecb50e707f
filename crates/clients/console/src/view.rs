//! What a page may look at while it is made.

use crate::cache::{Answer, Expiry};
use crate::route::{self, Form, Place};
use crate::user::{self, Rights, User};
use crate::{index::Index, limits, problem::Problem, tab::Visit};
use jiff::Timestamp;
use pontoon_cli::embed::{Cluster, Resource};
use pontoon_client::Selection;
use std::cell::{Cell, RefCell};
use std::{
    rc::Rc,
    time::{Duration, Instant},
};

pub struct View<'a> {
    pub user: &'a User,
    pub visit: &'a Visit,
    pub query: &'a Form,
    pub kinds: Rc<Vec<Resource>>,
    /// The chosen namespace. Empty for all.
    pub scope: &'a str,
    pub now: Timestamp,
    /// Something that the page asked for is on its way.
    pub is_waiting: Cell<bool>,
    /// The last change in the lists that the page has asked for so far.
    changed: Cell<Option<Instant>>,
}

impl<'a> View<'a> {
    /// None until the kinds and the user's rights are known.
    pub fn open(user: &'a User, visit: &'a Visit) -> Result<Option<Self>, Problem> {
        let query = &visit.route.query;
        let mut view = Self {
            user,
            visit,
            query,
            kinds: Rc::default(),
            scope: query.get("ns"),
            now: Timestamp::now(),
            is_waiting: Cell::new(false),
            changed: Cell::new(None),
        };
        // A page that is opened may be of a kind that was just defined.
        let expiry = Expiry {
            age: limits::SLOW_AGE,
            changed: Some(visit.began),
        };
        let kinds = view
            .ask("kinds".to_owned(), expiry, user::kinds)
            .transpose()?;
        let (Some(kinds), Some(everywhere)) = (kinds, view.rights("").transpose()?) else {
            return Ok(None);
        };
        view.kinds = kinds;
        let own = match &visit.route.place {
            Place::Object(address, _) => address.namespace.as_str(),
            _ => "",
        };
        if view.scope.is_empty() && !everywhere.allow("list", "pods", "") {
            view.scope = if own.is_empty() { user.home() } else { own };
        }
        let rights = [
            view.rights(view.scope).transpose()?,
            view.rights(own).transpose()?,
        ];
        Ok(rights.iter().all(Option::is_some).then_some(view))
    }

    /// The last answer to a question. `key` must name everything that the answer depends on.
    pub fn ask<T: 'static, F: Future<Output = Result<T, Problem>> + 'static>(
        &self,
        key: String,
        expiry: impl Into<Expiry>,
        question: impl FnOnce(Cluster) -> F,
    ) -> Answer<T> {
        let question = question(self.user.cluster.clone());
        let (answer, is_asking) = self.user.cache.answer(key.clone(), expiry.into(), question);
        // In a cluster that keeps changing, a newer answer is always on its way.
        self.wait_if(is_asking && !self.user.cache.is_repeated_since(&key, self.visit.began));
        answer
    }

    /// For an answer that is stale once the page is opened, or one of its lists changes.
    pub fn until_change(&self, age: Duration) -> Expiry {
        Expiry {
            age,
            changed: self.changed.get().max(Some(self.visit.began)),
        }
    }

    pub fn wait_if(&self, is_waiting: bool) {
        self.is_waiting.set(self.is_waiting.get() || is_waiting);
    }

    pub fn kind(&self, resource: &str) -> Option<&Resource> {
        let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
        self.kinds
            .iter()
            .find(|it| it.plural == plural && it.group == group)
    }

    /// The page of an object that one in `namespace` refers to.
    pub fn path(
        &self,
        is_kind: impl Fn(&Resource) -> bool,
        namespace: &str,
        name: &str,
    ) -> Option<String> {
        let kind = self.kinds.iter().find(|it| is_kind(it))?;
        let namespace = if kind.namespaced { namespace } else { "" };
        Some(route::path(&kind.qualified_plural(), namespace, name))
    }

    pub fn may(&self, verb: &str, what: &str, namespace: &str, name: &str) -> bool {
        let allow = |namespace: &str| matches!(self.rights(namespace), Some(Ok(it)) if it.allow(verb, what, name));
        allow("") || allow(namespace)
    }

    pub fn may_list(&self, resource: &Resource, namespace: &str) -> bool {
        let namespace = if resource.namespaced { namespace } else { "" };
        self.may("list", &resource.qualified_plural(), namespace, "")
    }

    pub fn may_apply(&self) -> bool {
        let Some(Ok(rights)) = self.rights(self.scope) else {
            return false;
        };
        self.kinds
            .iter()
            .any(|it| rights.allow("patch", &it.qualified_plural(), ""))
    }

    /// None if the cluster has no such kind, or the user may not list it.
    pub fn select(
        &self,
        resource: &str,
        namespace: &str,
        selection: &Selection,
    ) -> Option<Rc<RefCell<Index>>> {
        let resource = self
            .kind(resource)
            .filter(|it| self.may_list(it, namespace))?;
        let index = self.user.index(resource, namespace, selection);
        self.wait_if(index.borrow().is_reading());
        self.changed
            .set(self.changed.get().max(index.borrow().changed));
        Some(index)
    }

    pub fn list(&self, resource: &str, namespace: &str) -> Option<Rc<RefCell<Index>>> {
        self.select(resource, namespace, &Selection::default())
    }

    fn rights(&self, namespace: &str) -> Answer<Rights> {
        self.ask(format!("rights {namespace}"), limits::SLOW_AGE, |cluster| {
            Rights::read(cluster, namespace.to_owned())
        })
    }
}
