//! What a template finds and says.

use super::{Comparison, Condition, JsonPathError, Node, Operand, Path, Slice, Step, wrong};
use crate::limits::{TEMPLATE_BYTES, TEMPLATE_RESULTS};
use serde_json::Value;
use std::cmp::Ordering;

type Found<'v> = Result<Vec<&'v Value>, JsonPathError>;

/// Adds the text of a template for a value.
pub(super) fn write(
    nodes: &[Node],
    current: &Value,
    text: &mut String,
) -> Result<(), JsonPathError> {
    for node in nodes {
        match node {
            Node::Text(content) => text.push_str(content),
            Node::Path(found) => {
                for (index, value) in path(found, current)?.into_iter().enumerate() {
                    if index > 0 {
                        text.push(' ');
                    }
                    match value {
                        Value::String(content) => text.push_str(content),
                        other => text.push_str(&other.to_string()),
                    }
                }
            }
            Node::Range(found, body) => {
                for value in path(found, current)? {
                    write(body, value, text)?;
                }
            }
        }
        if text.len() > TEMPLATE_BYTES {
            return wrong(format!(
                "the template says more than {TEMPLATE_BYTES} bytes"
            ));
        }
    }
    Ok(())
}

/// What a path finds, in order.
pub(super) fn path<'v>(path: &Path, current: &'v Value) -> Found<'v> {
    walk(path, vec![current])
}

/// What the steps find from the values on: each step takes all that the one before it found.
fn walk<'v>(steps: &[Step], from: Vec<&'v Value>) -> Found<'v> {
    let mut found = from;
    for step in steps {
        let mut next = Vec::new();
        if let Step::Union(parts) = step {
            for part in parts {
                next.extend(walk(std::slice::from_ref(part), found.clone())?);
                check(&next)?;
            }
        } else {
            for value in found {
                take(step, value, &mut next)?;
                check(&next)?;
            }
        }
        found = next;
    }
    Ok(found)
}

fn check(found: &[&Value]) -> Result<(), JsonPathError> {
    if found.len() > TEMPLATE_RESULTS {
        return wrong(format!(
            "the template finds more than {TEMPLATE_RESULTS} values"
        ));
    }
    Ok(())
}

fn take<'v>(step: &Step, value: &'v Value, next: &mut Vec<&'v Value>) -> Result<(), JsonPathError> {
    match step {
        Step::Field(name) => next.extend(value.get(name)),
        Step::Quoted(whole, steps) => match value.get(whole) {
            Some(found) => next.push(found),
            None => next.extend(walk(steps, vec![value])?),
        },
        Step::Every => every(value, next),
        Step::Descend => descend(value, next),
        Step::Slice(slice) => match value {
            Value::Null => {}
            Value::Array(list) => cut(*slice, list, next)?,
            other => return wrong(format!("{} is not a list", shown(other))),
        },
        Step::Union(_) => next.extend(walk(std::slice::from_ref(step), vec![value])?),
        Step::Filter(condition) => {
            let mut candidates = Vec::new();
            every(value, &mut candidates);
            for candidate in candidates {
                if holds(condition, candidate)? {
                    next.push(candidate);
                }
            }
        }
    }
    Ok(())
}

/// The beginning of a value, for messages.
fn shown(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(40) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

fn every<'v>(value: &'v Value, next: &mut Vec<&'v Value>) {
    match value {
        Value::Array(list) => next.extend(list),
        Value::Object(map) => next.extend(map.values()),
        _ => {}
    }
}

/// The value and all below it that has parts. Documents are no deeper than their reader allows, so that recursion ends.
fn descend<'v>(value: &'v Value, next: &mut Vec<&'v Value>) {
    let mut below = Vec::new();
    every(value, &mut below);
    if !below.is_empty() {
        next.push(value);
    }
    for value in below {
        descend(value, next);
    }
}

/// A part of a list. As in `client-go`, one that is out of the list is an error, and an empty one is empty anywhere.
fn cut<'v>(
    slice: Slice,
    list: &'v [Value],
    next: &mut Vec<&'v Value>,
) -> Result<(), JsonPathError> {
    let length = i64::try_from(list.len()).unwrap_or(i64::MAX);
    let absolute = |index: i64| {
        if index < 0 {
            index.saturating_add(length)
        } else {
            index
        }
    };
    let from = absolute(slice.from.unwrap_or(0));
    let to = if slice.single {
        from.saturating_add(1)
    } else {
        absolute(slice.to.unwrap_or(length))
    };
    if from == to {
        return Ok(());
    }
    let outside = |index: i64| {
        wrong(format!(
            "array index out of bounds: index {index}, length {length}"
        ))
    };
    if !(0..length).contains(&from) {
        return outside(from);
    }
    if !(0..=length).contains(&to) {
        return outside(to - 1);
    }
    if from > to {
        return wrong(format!(
            "starting index {from} is greater than ending index {to}"
        ));
    }
    let index = |index: i64| usize::try_from(index).unwrap_or(usize::MAX);
    let part = list.get(index(from)..index(to)).unwrap_or_default();
    next.extend(part.iter().step_by(index(slice.by)));
    Ok(())
}

fn holds(condition: &Condition, current: &Value) -> Result<bool, JsonPathError> {
    match condition {
        Condition::Exists(Operand::Literal(value)) => Ok(value != &Value::Bool(false)),
        Condition::Exists(Operand::Path(found)) => Ok(!path(found, current)?.is_empty()),
        Condition::Compare(left, comparison, right) => {
            let left = operand(left, current)?;
            let right = operand(right, current)?;
            let both = left.zip(right);
            Ok(both.is_some_and(|(left, right)| compares(left, *comparison, right)))
        }
    }
}

fn operand<'v>(
    operand: &'v Operand,
    current: &'v Value,
) -> Result<Option<&'v Value>, JsonPathError> {
    match operand {
        Operand::Literal(value) => Ok(Some(value)),
        Operand::Path(found) => match path(found, current)?.as_slice() {
            [] => Ok(None),
            [only] => Ok(Some(*only)),
            _ => wrong("can only compare one element at a time"),
        },
    }
}

fn compares(left: &Value, comparison: Comparison, right: &Value) -> bool {
    let order = order(left, right);
    let equal = left == right || order == Some(Ordering::Equal);
    match comparison {
        Comparison::Equal => equal,
        Comparison::NotEqual => !equal,
        Comparison::Less => order == Some(Ordering::Less),
        Comparison::LessOrEqual => matches!(order, Some(Ordering::Less | Ordering::Equal)),
        Comparison::Greater => order == Some(Ordering::Greater),
        Comparison::GreaterOrEqual => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
    }
}

/// Numbers by value, texts by bytes; others have no order.
fn order(left: &Value, right: &Value) -> Option<Ordering> {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => left.as_f64()?.partial_cmp(&right.as_f64()?),
        (Value::String(left), Value::String(right)) => Some(left.cmp(right)),
        _ => None,
    }
}
