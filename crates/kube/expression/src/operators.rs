//! Comparison and arithmetic.

use std::cmp::Ordering;

use kube_cel::cel::Value as Scalar;

use crate::value::{Outcome, Val};
use crate::{Budget, EvalError};

pub(crate) fn apply<'a>(
    sign: &str,
    left: &Val<'a>,
    right: &Val<'a>,
    budget: &mut Budget,
) -> Outcome<'a> {
    Ok(Val::bool(match sign {
        "==" => equal(left, right, budget)?,
        "!=" => !equal(left, right, budget)?,
        "<" => order(left, right, budget)?.is_lt(),
        "<=" => order(left, right, budget)?.is_le(),
        ">" => order(left, right, budget)?.is_gt(),
        ">=" => order(left, right, budget)?.is_ge(),
        "in" if right.is_map() => {
            budget.pay_bytes(left.bytes())?;
            right.get(left)?.is_some()
        }
        "in" => position(right, left, budget)?.is_some(),
        _ => return arithmetic(sign, left, right, budget),
    }))
}

pub(crate) fn negate<'a>(value: Val<'a>, budget: &mut Budget) -> Outcome<'a> {
    match value {
        Val::Scalar(Scalar::Float(value)) => Ok(Val::Scalar(Scalar::Float(-value))),
        Val::Scalar(Scalar::Duration(value)) => Ok(Val::Scalar(Scalar::Duration(-value))),
        _ => arithmetic("-", &Val::count(0), &value, budget),
    }
}

pub(crate) fn order(
    left: &Val<'_>,
    right: &Val<'_>,
    budget: &mut Budget,
) -> Result<Ordering, EvalError> {
    budget.pay_bytes(left.bytes().min(right.bytes()))?;
    let order = match (left, right) {
        (Val::String(a), Val::String(b)) => Some(a.cmp(b)),
        (Val::Scalar(Scalar::Bytes(a)), Val::Scalar(Scalar::Bytes(b))) => Some(a.cmp(b)),
        (Val::Scalar(Scalar::Null), _) => None,
        (Val::Scalar(a), Val::Scalar(b)) => a.partial_cmp(b),
        _ => None,
    };
    order.ok_or_else(|| EvalError::overload("<", &[left.clone(), right.clone()]))
}

/// Where a list has an item first.
pub(crate) fn position<'a>(
    list: &Val<'a>,
    wanted: &Val<'a>,
    budget: &mut Budget,
) -> Result<Option<usize>, EvalError> {
    if !list.is_list() {
        return Err(list.is_not("a list"));
    }
    for (at, item) in list.items().enumerate() {
        if equal(&item, wanted, budget)? {
            return Ok(Some(at));
        }
    }
    Ok(None)
}

/// Whether a list has each item of another.
pub(crate) fn includes<'a>(
    list: &Val<'a>,
    items: &Val<'a>,
    budget: &mut Budget,
) -> Result<bool, EvalError> {
    all(items.items(), |item| {
        Ok(position(list, &item, budget)?.is_some())
    })
}

pub(crate) fn all<T>(
    items: impl Iterator<Item = T>,
    holds: impl FnMut(T) -> Result<bool, EvalError>,
) -> Result<bool, EvalError> {
    items
        .map(holds)
        .find(|result| *result != Ok(true))
        .unwrap_or(Ok(true))
}

fn equal<'a>(left: &Val<'a>, right: &Val<'a>, budget: &mut Budget) -> Result<bool, EvalError> {
    let (left, right) = (
        &left.clone().resolve(budget)?,
        &right.clone().resolve(budget)?,
    );
    budget.pay(1 + left.bytes().min(right.bytes()) / 10)?;
    match (left, right) {
        (Val::Scalar(a), Val::Scalar(b)) => Ok(a == b),
        (Val::String(a), Val::String(b)) => Ok(a == b),
        (Val::Type(a), Val::Type(b)) => Ok(a == b),
        (Val::Optional(None), Val::Optional(None)) => Ok(true),
        (Val::Optional(Some(a)), Val::Optional(Some(b))) => equal(a, b, budget),
        _ if left.len() != right.len() => Ok(false),
        _ if left.is_list() && right.is_list() => {
            let in_order = all(left.items().zip(right.items()), |(a, b)| {
                equal(&a, &b, budget)
            })?;
            Ok(in_order
                || (matches!(list_type(left), "set" | "map") && includes(right, left, budget)?))
        }
        _ if left.is_map() && right.is_map() => all(left.entries(), |(key, a)| {
            budget.pay_bytes(key.bytes())?;
            right
                .get(&key)?
                .map_or(Ok(false), |b| equal(&a, &b, budget))
        }),
        _ => Ok(false),
    }
}

fn list_type<'a>(list: &Val<'a>) -> &'a str {
    match list {
        Val::Array(_, schema) => schema["x-kubernetes-list-type"]
            .as_str()
            .unwrap_or("atomic"),
        _ => "atomic",
    }
}

fn arithmetic<'a>(sign: &str, left: &Val<'a>, right: &Val<'a>, budget: &mut Budget) -> Outcome<'a> {
    budget.pay(left.len() + right.len() + (left.bytes() + right.bytes()) / 10)?;
    match (sign, left.clone(), right.clone()) {
        ("+", Val::String(a), Val::String(b)) => Ok(Val::string(format!("{a}{b}"))),
        ("+", Val::Scalar(Scalar::Bytes(a)), Val::Scalar(Scalar::Bytes(b))) => {
            Ok(Val::Scalar(Scalar::Bytes([&a[..], &b[..]].concat().into())))
        }
        ("+", ..) if left.is_list() && right.is_list() => {
            let mut items: Vec<_> = left.items().collect();
            for item in right.items() {
                if list_type(left) != "set" || position(left, &item, budget)?.is_none() {
                    items.push(item);
                }
            }
            Ok(Val::list(items))
        }
        (_, Val::Scalar(a), Val::Scalar(b)) => {
            let result = match sign {
                "+" => a + b,
                "-" => a - b,
                "*" => a * b,
                "/" => a / b,
                _ => a % b,
            };
            result.map(Val::Scalar).map_err(EvalError::failed)
        }
        (_, left, right) => Err(EvalError::overload(sign, &[left, right])),
    }
}
