//! The variable `authorizer`: expressions build a question, and the caller answers it.

use std::rc::Rc;

use crate::limits::ACCESS_CHECK_COST;
use crate::value::{Outcome, Val};
use crate::{Budget, EvalError};

/// Answers a question: it is allowed, or why it is not.
pub type Authorize<'a> = dyn Fn(&AccessCheck) -> Result<(), String> + 'a;

/// Whether somebody may do something. What the expression did not set is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessCheck {
    /// Namespace and name of the service account that is meant instead of the caller.
    pub service_account: Option<(String, String)>,
    /// The verb, such as `get`.
    pub verb: String,
    /// The path of a request that is not about a resource.
    pub path: String,
    /// The API group.
    pub group: String,
    /// The plural of the resource.
    pub resource: String,
    /// The subresource.
    pub subresource: String,
    /// The namespace.
    pub namespace: String,
    /// The name of the object.
    pub name: String,
}

/// Calls a method of a question.
pub(crate) fn call<'a>(
    authorize: &Authorize<'_>,
    check: &AccessCheck,
    method: &str,
    arguments: &[Val<'a>],
    budget: &mut Budget,
) -> Outcome<'a> {
    // Longer texts name nothing, and each further method would copy them.
    let text = |at: usize| match arguments.get(at) {
        Some(value) if value.bytes() <= 4096 => value.as_str().map(str::to_owned),
        _ => Err(EvalError::failed(format!("{method}() needs a name"))),
    };
    budget.pay(10)?;
    let mut check = check.clone();
    match method {
        "serviceAccount" => check.service_account = Some((text(0)?, text(1)?)),
        "path" => check.path = text(0)?,
        "group" => check.group = text(0)?,
        "resource" => check.resource = text(0)?,
        "subresource" => check.subresource = text(0)?,
        "namespace" => check.namespace = text(0)?,
        "name" => check.name = text(0)?,
        // Roles have no selectors, so these do not change the answer.
        "fieldSelector" | "labelSelector" => {}
        "check" => {
            budget.pay(ACCESS_CHECK_COST as usize)?;
            check.verb = text(0)?;
            return Ok(Val::Decision(authorize(&check).map_err(Rc::from)));
        }
        _ => {
            return Err(EvalError::failed(format!(
                "the authorizer has no method '{method}'"
            )));
        }
    }
    Ok(Val::Check(Rc::new(check)))
}
