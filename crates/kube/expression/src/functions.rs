//! The functions that expressions may call.
//!
//! [`FUNCTIONS`] lists them. Those that [`call`] does not answer itself go to `library.rs`. A
//! function is answered here if `kube-cel` lacks it, or if it is called often and its arguments
//! should not be copied.

use std::ops::RangeInclusive;

use kube_cel::cel::Value as Scalar;

use crate::operators::{all, includes, position};
use crate::syntax::Call;
use crate::value::{Outcome, Val};
use crate::{Budget, EvalError, Pattern, Type, library};

#[derive(Debug)]
pub(crate) struct Function {
    pub name: &'static str,
    /// How many arguments it takes, counting the one before the dot.
    pub arguments: &'static RangeInclusive<usize>,
    pub result: &'static Type<'static>,
}

/// Numbers of arguments, type of the result, and names.
static FUNCTIONS: [(RangeInclusive<usize>, Type<'static>, &str); 19] = [
    (
        1..=1,
        Type::Bool,
        "bool hasValue isSorted isURL isIP isCIDR isQuantity isInteger ip.isCanonical isLoopback \
         isUnspecified isLinkLocalMulticast isLinkLocalUnicast isGlobalUnicast allowed errored",
    ),
    (1..=2, Type::Bool, "isSemver"),
    (
        2..=2,
        Type::Bool,
        "contains startsWith endsWith matches containsIP containsCIDR isGreaterThan isLessThan \
         sets.contains sets.equivalent sets.intersects",
    ),
    (
        1..=1,
        Type::Int,
        "int size family prefixLength asInteger sign major minor patch",
    ),
    (
        1..=2,
        Type::Int,
        "getFullYear getMonth getDayOfYear getDayOfMonth getDate getDayOfWeek getHours getMinutes \
         getSeconds getMilliseconds",
    ),
    (2..=2, Type::Int, "compareTo"),
    (2..=3, Type::Int, "indexOf lastIndexOf"),
    (1..=1, Type::Double, "double asApproximateFloat"),
    (
        1..=1,
        Type::String,
        "string lowerAscii upperAscii trim strings.quote jsonpatch.escapeKey base64.encode \
         getScheme getHost getHostname getPort getEscapedPath reason error",
    ),
    (1..=2, Type::String, "join"),
    (2..=2, Type::String, "charAt find format"),
    (2..=3, Type::String, "substring"),
    (3..=4, Type::String, "replace"),
    (
        0..=0,
        Type::Any,
        "optional.none format.dns1123Label format.dns1123Subdomain format.dns1035Label \
         format.dns1035LabelPrefix format.dns1123LabelPrefix format.dns1123SubdomainPrefix \
         format.qualifiedName format.labelValue format.uri format.uuid format.byte format.date \
         format.datetime",
    ),
    (
        1..=1,
        Type::Any,
        "dyn type uint bytes duration timestamp value optional.of optional.ofNonZeroValue \
         optional.unwrap unwrapOpt sum min max sort distinct reverse first last lists.range url \
         getQuery ip cidr masked quantity format.named base64.decode",
    ),
    (1..=2, Type::Any, "flatten semver"),
    (
        2..=2,
        Type::Any,
        "or orValue add sub validate path group resource subresource namespace name \
         fieldSelector labelSelector check",
    ),
    (2..=3, Type::Any, "split findAll"),
    (3..=3, Type::Any, "slice serviceAccount"),
];

impl Function {
    pub fn find(name: &str) -> Option<Self> {
        FUNCTIONS.iter().find_map(|(arguments, result, names)| {
            let name = names.split(' ').find(|known| *known == name)?;
            Some(Self {
                name,
                arguments,
                result,
            })
        })
    }

    pub fn takes_pattern(&self) -> bool {
        matches!(self.name, "matches" | "find" | "findAll")
    }
}

pub(crate) fn call<'a>(call: &Call, arguments: &[Val<'a>], budget: &mut Budget) -> Outcome<'a> {
    let name = call.function.name;
    budget.pay_bytes(arguments.iter().map(Val::bytes).sum())?;
    Ok(match (name, arguments) {
        _ if call.function.takes_pattern() => return search(call, arguments, budget),
        ("size", [Val::String(text)]) => Val::count(text.chars().count()),
        ("size", [of]) if of.is_list() || of.is_map() => Val::count(of.len()),
        ("contains", [text, part]) => Val::bool(text.as_str()?.contains(part.as_str()?)),
        ("startsWith", [text, part]) => Val::bool(text.as_str()?.starts_with(part.as_str()?)),
        ("endsWith", [text, part]) => Val::bool(text.as_str()?.ends_with(part.as_str()?)),
        ("dyn", [same])
        | ("bool", [same @ Val::Scalar(Scalar::Bool(_))])
        | ("bytes", [same @ Val::Scalar(Scalar::Bytes(_))])
        | ("duration", [same @ Val::Scalar(Scalar::Duration(_))])
        | ("timestamp", [same @ Val::Scalar(Scalar::Timestamp(_))]) => same.clone(),
        ("type", [of]) => Val::Type(of.type_name().into()),
        ("string", [of]) => return to_string(of, budget),
        ("int", [Val::Scalar(Scalar::Timestamp(time))]) => {
            Val::Scalar(Scalar::Int(time.timestamp()))
        }
        ("bool", [text]) => match text.as_str()? {
            "1" | "t" | "T" | "true" | "True" | "TRUE" => Val::bool(true),
            "0" | "f" | "F" | "false" | "False" | "FALSE" => Val::bool(false),
            other => return Err(EvalError::failed(format!("not a bool: {other}"))),
        },
        ("optional.none", []) => Val::optional(None),
        ("optional.of", [value]) => Val::optional(Some(value.clone())),
        ("hasValue", [of]) => Val::bool(of.as_optional()?.is_some()),
        ("value", [of]) => of
            .as_optional()?
            .ok_or_else(|| EvalError::failed("optional.none() has no value"))?,
        ("optional.unwrap" | "unwrapOpt", [list]) if list.is_list() => {
            budget.pay(list.len())?;
            let present = list
                .items()
                .filter_map(|item| item.as_optional().transpose());
            Val::list(present.collect::<Result<_, _>>()?)
        }
        ("indexOf", [list, item]) if list.is_list() => {
            position(list, item, budget)?.map_or(Val::Scalar(Scalar::Int(-1)), Val::count)
        }
        ("sets.contains", [a, b]) if b.is_list() => Val::bool(includes(a, b, budget)?),
        ("sets.equivalent", [a, b]) => {
            Val::bool(includes(a, b, budget)? && includes(b, a, budget)?)
        }
        ("sets.intersects", [a, b]) if a.is_list() => {
            budget.pay(a.len())?;
            Val::bool(!all(a.items(), |item| {
                Ok(position(b, &item, budget)?.is_none())
            })?)
        }
        ("allowed", [Val::Decision(decision)]) => Val::bool(decision.is_ok()),
        ("reason", [Val::Decision(Err(reason))]) => Val::string(reason.to_string()),
        ("reason" | "error", [Val::Decision(_)]) => Val::string(""),
        ("errored", [Val::Decision(_)]) => Val::bool(false),
        (_, [Val::Scalar(Scalar::Timestamp(_)), zone]) if zone.as_str()? != "UTC" => {
            return Err(EvalError::failed(
                "the only time zone that is supported is 'UTC'",
            ));
        }
        _ => return library::call(name, call.is_method, arguments, budget),
    })
}

pub(crate) fn to_string<'a>(value: &Val<'a>, budget: &mut Budget) -> Outcome<'a> {
    Ok(Val::string(match value {
        Val::String(_) => return Ok(value.clone()),
        Val::Scalar(Scalar::Bool(value)) => value.to_string(),
        Val::Scalar(Scalar::Int(value)) => value.to_string(),
        Val::Scalar(Scalar::Duration(value)) => format!("{}s", value.as_seconds_f64()),
        Val::Scalar(Scalar::Timestamp(value)) => value.to_rfc3339().replace("+00:00", "Z"),
        _ => return library::call("string", false, std::slice::from_ref(value), budget),
    }))
}

fn search<'a>(call: &Call, arguments: &[Val<'a>], budget: &mut Budget) -> Outcome<'a> {
    let text = arguments[0].as_str()?;
    let computed;
    let pattern = match &call.pattern {
        Some(pattern) => pattern,
        None => {
            let compiled = Pattern::compile(arguments[1].as_str()?);
            let weight = compiled
                .as_ref()
                .map_or(Pattern::LARGE, |pattern| pattern.weight);
            budget.pay(100 + weight * weight.max(20))?;
            computed = compiled.map_err(EvalError::failed)?;
            &computed
        }
    };
    budget.pay_bytes(text.len().saturating_mul(pattern.weight))?;
    let most = match (call.function.name, arguments.get(2)) {
        ("matches", _) => return Ok(Val::bool(pattern.is_match(text))),
        ("find", _) => {
            return Ok(Val::string(
                pattern
                    .regex
                    .find(text)
                    .map_or("", |found| found.as_str())
                    .to_owned(),
            ));
        }
        (_, None) => usize::MAX,
        (_, Some(Val::Scalar(Scalar::Int(most)))) => usize::try_from(*most).unwrap_or(usize::MAX),
        (_, Some(other)) => return Err(other.is_not("an int")),
    };
    let mut list = Vec::new();
    for found in pattern.regex.find_iter(text).take(most) {
        // Each search may read all the rest of the text.
        budget.pay(1 + (text.len() - found.end()) / 100)?;
        list.push(Val::string(found.as_str().to_owned()));
    }
    Ok(Val::list(list))
}
