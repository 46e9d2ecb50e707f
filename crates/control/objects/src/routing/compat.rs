//! The compilation with the table in its released form.

use super::{Objects, SOURCES};
use pontoon_routes::Compiled;
use pontoon_state::View;
use std::sync::Arc;

/// A view keeps one derived value of each type.
struct WithEntries(Arc<Compiled>);

/// The compiled Ingresses, Gateways and routes of a view. Its callers share it.
#[must_use]
pub fn compiled(view: &View) -> Arc<Compiled> {
    let shared = view.derived(&SOURCES, |view, other: Option<&WithEntries>| {
        WithEntries(match other {
            Some(other) if other.0.is_current(&Objects(view)) => other.0.clone(),
            _ => Arc::new(Compiled::of(&Objects(view), other.map(|it| &*it.0))),
        })
    });
    Arc::clone(&shared.0)
}
