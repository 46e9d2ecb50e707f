//! Calls the functions of `kube-cel`. They know no limits, so their work is paid for in advance.

use std::collections::{BTreeMap, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};

use kube_cel::KubeCelExt;
use kube_cel::cel::common::ast::{CallExpr, Expr, IdedExpr};
use kube_cel::cel::objects::{Key, OptionalValue};
use kube_cel::cel::{Context, Value as Foreign};

use crate::limits::QUANTITY_EXPONENTS;
use crate::value::{Outcome, Val};
use crate::{Budget, EvalError};

static FUNCTIONS: LazyLock<Context<'static>> = LazyLock::new(|| Context::default().with_all());

/// What a call costs before it looks at its arguments.
const CALL_COST: usize = 5;

pub(crate) fn call<'a>(
    name: &str,
    is_method: bool,
    arguments: &[Val<'a>],
    budget: &mut Budget,
) -> Outcome<'a> {
    let before = budget.left();
    let mut scope = FUNCTIONS.new_inner_scope();
    let mut args = Vec::new();
    for (variable, argument) in ["a", "b", "c", "d"].into_iter().zip(arguments) {
        scope.add_variable_from_value(variable, export(argument.clone(), budget)?);
        args.push(IdedExpr {
            id: 0,
            expr: Expr::Ident(variable.to_owned()),
        });
    }
    let size = (before - budget.left()) as usize;
    budget.pay(extra_cost(name, arguments, size).saturating_add(CALL_COST))?;
    if let ("quantity", [Val::String(text)]) = (name, arguments)
        && !is_in_range(text)
    {
        return Err(EvalError::failed(format!(
            "the quantity is out of range: {text}"
        )));
    }
    let target = is_method.then(|| Box::new(args.remove(0)));
    let expr = Expr::Call(CallExpr {
        func_name: name.to_owned(),
        target,
        args,
    });
    // Some functions panic when a number overflows. They keep no state.
    let result = catch_unwind(AssertUnwindSafe(|| {
        scope.resolve(&IdedExpr { id: 0, expr })
    }))
    .map_err(|_| EvalError::failed(format!("an argument of '{name}' is out of range")))?;
    import(&result.map_err(EvalError::failed)?, budget)
}

/// The cost of the functions whose work or result grows faster than the `size` of their arguments.
fn extra_cost(name: &str, arguments: &[Val<'_>], size: usize) -> usize {
    match (name, arguments) {
        ("lists.range", [Val::Scalar(Foreign::Int(count))]) => usize::try_from(*count).unwrap_or(0),
        ("distinct", [list]) => list.len().saturating_mul(size) / 4,
        ("join", [list, separator]) => list.len().saturating_mul(separator.bytes()) / 10,
        ("indexOf" | "lastIndexOf", [text, part, ..]) => {
            text.bytes().saturating_mul(part.bytes()) / 100
        }
        ("split", [Val::String(text), Val::String(separator), ..]) => {
            text.matches(&***separator).count() * 2
        }
        ("replace", [Val::String(text), Val::String(old), new, ..]) => {
            text.matches(&***old).count().saturating_mul(new.bytes()) / 10
        }
        ("format", [Val::String(text), _]) => {
            let precision = |rest: &str| {
                rest.split(|c: char| !c.is_ascii_digit())
                    .next()?
                    .parse()
                    .ok()
            };
            text.split("%.")
                .skip(1)
                .filter_map(precision)
                .fold(0, usize::saturating_add)
        }
        _ => 0,
    }
}

/// Whether the first and the last digit of a quantity are within [`QUANTITY_EXPONENTS`].
fn is_in_range(quantity: &str) -> bool {
    let text = quantity.trim();
    let (number, suffix) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let written = suffix
        .get(1..)
        .and_then(|digits| digits.parse::<i32>().ok());
    let prefix = suffix
        .chars()
        .next()
        .and_then(|c| "num kMGTPE".find(if c == 'K' { 'k' } else { c }));
    let exponent = written.map_or(prefix.map_or(0, |at| at as i64 * 3 - 9), i64::from);
    let lowest = if suffix.ends_with('i') { 0 } else { exponent } - fraction.len() as i64;
    QUANTITY_EXPONENTS.contains(&(exponent + whole.len() as i64))
        && QUANTITY_EXPONENTS.contains(&lowest)
}

fn export(value: Val<'_>, budget: &mut Budget) -> Result<Foreign, EvalError> {
    let value = value.resolve(budget)?;
    budget.pay(1 + value.bytes() / 10)?;
    Ok(match &value {
        // The parts of a time are those of UTC, whatever offset it was written with.
        Val::Scalar(Foreign::Timestamp(time)) => Foreign::Timestamp(time.to_utc().fixed_offset()),
        Val::Scalar(scalar) => scalar.clone(),
        Val::String(text) => text.to_string().into(),
        Val::Type(name) => name.to_string().into(),
        Val::List(..) | Val::Array(..) => Foreign::List(Arc::new(
            value
                .items()
                .map(|item| export(item, budget))
                .collect::<Result<_, _>>()?,
        )),
        Val::Map(..) | Val::Object(..) => {
            let mut map = HashMap::<Key, Foreign>::new();
            for (key, entry) in value.entries() {
                let key = export(key, budget)?
                    .try_into()
                    .map_err(|_| value.is_not("a map"))?;
                map.insert(key, export(entry, budget)?);
            }
            map.into()
        }
        Val::Optional(None) => Foreign::Opaque(Arc::new(OptionalValue::none())),
        Val::Optional(Some(inner)) => Foreign::Opaque(Arc::new(OptionalValue::of(export(
            Val::clone(inner),
            budget,
        )?))),
        _ => return Err(value.is_not("data")),
    })
}

fn import<'a>(value: &Foreign, budget: &mut Budget) -> Outcome<'a> {
    budget.pay(1)?;
    Ok(match value {
        Foreign::String(text) => {
            budget.pay_bytes(text.len())?;
            Val::string(text.to_string())
        }
        Foreign::List(items) => Val::list(
            items
                .iter()
                .map(|item| import(item, budget))
                .collect::<Result<_, _>>()?,
        ),
        Foreign::Map(entries) => {
            let mut map = BTreeMap::new();
            for (key, entry) in entries.map.iter() {
                map.insert(
                    import(&key.into(), budget)?.as_key()?,
                    import(entry, budget)?,
                );
            }
            Val::map(map)
        }
        Foreign::Opaque(opaque) => match opaque.downcast_ref::<OptionalValue>() {
            Some(optional) => Val::optional(
                optional
                    .value()
                    .map(|inner| import(inner, budget))
                    .transpose()?,
            ),
            None => Val::Scalar(value.clone()),
        },
        _ => Val::Scalar(value.clone()),
    })
}
