//! The variables of an evaluation.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::Value;

use crate::value::{Key, Val};
use crate::{AccessCheck, Authorize, Budget, Program, evaluate};

/// Values by name. They are borrowed, so a large object costs nothing to bind.
#[derive(Clone, Default)]
#[must_use]
pub struct Bindings<'a> {
    pub(crate) values: Vec<(&'a str, Val<'a>)>,
    pub(crate) authorize: Option<(&'a Authorize<'a>, Rc<AccessCheck>)>,
}

impl<'a> Bindings<'a> {
    /// No variables.
    pub fn new() -> Self {
        Self::default()
    }

    /// Binds JSON that has no schema.
    pub fn json(self, name: &'a str, value: &'a Value) -> Self {
        self.typed(name, value, &Value::Null)
    }

    /// Binds JSON whose OpenAPI schema says what is a double, a time, a duration, bytes, or a
    /// list without order.
    ///
    /// Two extensions describe devices. `x-cel-type` makes a string a `quantity` or a `semver`.
    /// `x-cel-missing` is what a map gives for a key that it lacks.
    pub fn typed(self, name: &'a str, value: &'a Value, schema: &'a Value) -> Self {
        self.with(name, Val::json(value, schema))
    }

    /// Binds an optional value.
    pub fn optional(self, name: &'a str, value: Option<&'a Value>, schema: &'a Value) -> Self {
        self.with(
            name,
            Val::optional(value.map(|value| Val::json(value, schema))),
        )
    }

    /// Binds `authorizer`, and `authorizer.requestResource` to `request`.
    pub fn authorizer(mut self, authorize: &'a Authorize<'a>, request: AccessCheck) -> Self {
        self.authorize = Some((authorize, Rc::new(request)));
        self.with("authorizer", Val::Check(Rc::default()))
    }

    /// Binds `variables` to the values of these programs. Each sees those before it. The error of
    /// a program fails only the expressions that use its value.
    pub fn variables(
        mut self,
        programs: impl IntoIterator<Item = (&'a str, &'a Program)>,
        budget: &mut Budget,
    ) -> Self {
        self = self.with("variables", Val::map(BTreeMap::new()));
        for (name, program) in programs {
            let value = budget
                .share(|share| evaluate::run(&program.tree, &self, share))
                .unwrap_or_else(|error| Val::Failed(Rc::new(error)));
            if let Some((_, Val::Map(entries, depth))) = self.values.last_mut() {
                *depth = (*depth).max(value.depth() + 1);
                Rc::make_mut(entries).insert(Key::String(Rc::new(name.into())), value);
            }
        }
        self
    }

    fn with(mut self, name: &'a str, value: Val<'a>) -> Self {
        self.values.push((name, value));
        self
    }
}
