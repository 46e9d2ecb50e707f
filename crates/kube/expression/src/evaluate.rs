//! Walks the syntax tree. Each step is paid for before it is taken.

use std::collections::BTreeMap;

use kube_cel::cel::Value as Scalar;

use crate::limits::MAX_DEPTH_LEVELS;
use crate::syntax::{Call, Expr, Loop, LoopKind, Presence};
use crate::value::{Outcome, Val};
use crate::{Bindings, Budget, EvalError, authorizer, functions, operators, types};

struct Evaluator<'a, 'r> {
    bindings: &'r Bindings<'a>,
    /// The variables of the loops that are running, the innermost last.
    locals: Vec<(&'a str, Val<'a>)>,
    budget: &'r mut Budget,
}

pub(crate) fn run<'a>(tree: &'a Expr, bindings: &Bindings<'a>, budget: &mut Budget) -> Outcome<'a> {
    Evaluator {
        bindings,
        locals: Vec::new(),
        budget,
    }
    .value(tree)
}

impl<'a> Evaluator<'a, '_> {
    fn value(&mut self, expr: &'a Expr) -> Outcome<'a> {
        self.budget.pay(1)?;
        let value = match expr {
            Expr::Literal(Scalar::String(text)) => Ok(Val::string(text.as_str())),
            Expr::Literal(value) => Ok(Val::Scalar(value.clone())),
            Expr::Name(name) => self.variable(name),
            Expr::Field(of, name, presence) => self.field(of, name, *presence),
            Expr::Has(of, name) => self
                .field(of, name, Presence::Optional)
                .map(|found| Val::bool(matches!(found, Val::Optional(Some(_))))),
            Expr::Index(of, key, presence) => self.index(of, key, *presence),
            Expr::List(items) => self.list(items),
            Expr::Map(entries) => self.map(entries),
            Expr::Not(term) => self.test(term).map(|holds| Val::bool(!holds)),
            Expr::Negate(term) => self
                .value(term)
                .and_then(|value| operators::negate(value, self.budget)),
            Expr::And(terms) => decide(false, terms.iter().map(|term| self.test(term))),
            Expr::Or(terms) => decide(true, terms.iter().map(|term| self.test(term))),
            Expr::Row(first, rest) => self.row(first, rest),
            Expr::Choice(parts) => self
                .test(&parts[0])
                .and_then(|holds| self.value(&parts[if holds { 1 } else { 2 }])),
            Expr::Call(call) => self.call(call),
            Expr::Loop(each) => self.each(each),
        }?;
        if value.depth() > MAX_DEPTH_LEVELS {
            return Err(EvalError::failed("the value is nested too deeply"));
        }
        value.resolve(self.budget)
    }

    fn test(&mut self, expr: &'a Expr) -> Result<bool, EvalError> {
        self.value(expr)?.as_bool()
    }

    fn variable(&mut self, name: &str) -> Outcome<'a> {
        self.budget.pay(name.len() / 100)?;
        let mut scope = self.bindings.values.iter().chain(&self.locals);
        scope
            .rfind(|(known, _)| *known == name)
            .map(|(_, value)| value.clone())
            .or_else(|| types::named(name).map(|name| Val::Type(name.into())))
            .ok_or_else(|| EvalError::failed(format!("undeclared reference to '{name}'")))
    }

    fn field(&mut self, of: &'a Expr, name: &'a str, presence: Presence) -> Outcome<'a> {
        self.budget.pay(name.len() / 100)?;
        let of = self.value(of)?;
        if let (Val::Check(_), "requestResource", Some((_, request))) =
            (&of, name, &self.bindings.authorize)
        {
            return Ok(Val::Check(request.clone()));
        }
        select(&of, presence, |of| Ok(of.field(name)))?
            .ok_or_else(|| EvalError::failed(format!("no such key: {name}")))
    }

    fn index(&mut self, of: &'a Expr, key: &'a Expr, presence: Presence) -> Outcome<'a> {
        let (of, key) = (self.value(of)?, self.value(key)?);
        self.budget.pay_bytes(key.bytes())?;
        if let Some(found) = select(&of, presence, |of| of.get(&key))? {
            return Ok(found);
        }
        let what = if of.is_list() {
            "index out of bounds"
        } else {
            "no such key"
        };
        let key = functions::to_string(&key, self.budget)?;
        Err(EvalError::failed(format!("{what}: {}", key.as_str()?)))
    }

    fn entry(&mut self, expr: &'a Expr, presence: Presence) -> Result<Option<Val<'a>>, EvalError> {
        let value = self.value(expr)?;
        match presence {
            Presence::Required => Ok(Some(value)),
            Presence::Optional => value.as_optional(),
        }
    }

    fn list(&mut self, items: &'a [(Expr, Presence)]) -> Outcome<'a> {
        let mut list = Vec::with_capacity(items.len());
        for (item, presence) in items {
            list.extend(self.entry(item, *presence)?);
        }
        Ok(Val::list(list))
    }

    fn map(&mut self, entries: &'a [(Expr, Expr, Presence)]) -> Outcome<'a> {
        let mut pairs = Vec::with_capacity(entries.len());
        for (key, value, presence) in entries {
            let key = self.value(key)?;
            pairs.extend(self.entry(value, *presence)?.map(|value| (key, value)));
        }
        self.map_of(pairs.into_iter())
    }

    fn map_of(&mut self, pairs: impl Iterator<Item = (Val<'a>, Val<'a>)>) -> Outcome<'a> {
        // Even a map of one entry takes a whole node of the tree.
        self.budget.pay(30)?;
        let mut map = BTreeMap::new();
        for (key, value) in pairs {
            self.budget.pay(1 + key.bytes() / 10)?;
            map.insert(key.as_key()?, value);
        }
        Ok(Val::map(map))
    }

    fn row(&mut self, first: &'a Expr, rest: &'a [(&'static str, Expr)]) -> Outcome<'a> {
        let mut left = self.value(first)?;
        for (sign, next) in rest {
            left = operators::apply(sign, &left, &self.value(next)?, self.budget)?;
        }
        Ok(left)
    }

    fn call(&mut self, call: &'a Call) -> Outcome<'a> {
        let name = call.function.name;
        if let ("or" | "orValue", [first, fallback]) = (name, &call.arguments[..]) {
            return match self.value(first)?.as_optional()? {
                None => self.value(fallback),
                Some(value) if name == "orValue" => Ok(value),
                value => Ok(Val::optional(value)),
            };
        }
        let mut arguments = Vec::with_capacity(call.arguments.len());
        for argument in &call.arguments {
            arguments.push(self.value(argument)?);
        }
        match (&arguments[..], &self.bindings.authorize) {
            ([Val::Check(check), rest @ ..], Some((authorize, _))) => {
                authorizer::call(authorize, check, name, rest, self.budget)
            }
            _ => functions::call(call, &arguments, self.budget),
        }
    }

    fn each(&mut self, each: &'a Loop) -> Outcome<'a> {
        let over = self.value(&each.over)?;
        if each.kind == LoopKind::Bind {
            return self.with(each, &[over.clone(), over], &each.body);
        }
        if matches!(each.kind, LoopKind::OptMap | LoopKind::OptFlatMap) {
            let Some(value) = over.as_optional()? else {
                return Ok(over);
            };
            let result = self.with(each, &[value.clone(), value], &each.body)?;
            let is_flat = each.kind == LoopKind::OptFlatMap;
            return Ok(if is_flat {
                result
            } else {
                Val::optional(Some(result))
            });
        }
        if !over.is_list() && !over.is_map() {
            return Err(over.is_not("a list or a map"));
        }
        let only_items = over.is_list() && each.names.len() == 1;
        let rounds = over.entries().map(|(key, value)| {
            if only_items {
                [value, key]
            } else {
                [key, value]
            }
        });
        if matches!(each.kind, LoopKind::All | LoopKind::Exists) {
            let terms = rounds.map(|round| self.with(each, &round, &each.body)?.as_bool());
            return decide(each.kind == LoopKind::Exists, terms);
        }
        let mut results = Vec::new();
        for round in rounds {
            if let Some(filter) = &each.filter
                && !self.with(each, &round, filter)?.as_bool()?
            {
                continue;
            }
            results.push((round[0].clone(), self.with(each, &round, &each.body)?));
        }
        self.gather(each.kind, results)
    }

    /// Evaluates `expr` with the variables of a loop.
    fn with(&mut self, each: &'a Loop, values: &[Val<'a>; 2], expr: &'a Expr) -> Outcome<'a> {
        let outer = self.locals.len();
        self.locals.extend(
            each.names
                .iter()
                .map(String::as_str)
                .zip(values.iter().cloned()),
        );
        let result = self.value(expr);
        self.locals.truncate(outer);
        result
    }

    /// The value of a loop, from the first variable and the result of each round.
    fn gather(&mut self, kind: LoopKind, mut rounds: Vec<(Val<'a>, Val<'a>)>) -> Outcome<'a> {
        match kind {
            LoopKind::ExistsOne | LoopKind::Filter => {
                let mut kept = Vec::new();
                for (item, result) in rounds {
                    kept.extend(result.as_bool()?.then_some(item));
                }
                Ok(if kind == LoopKind::Filter {
                    Val::list(kept)
                } else {
                    Val::bool(kept.len() == 1)
                })
            }
            LoopKind::ToMap => self.map_of(rounds.into_iter()),
            LoopKind::ToEntries => match rounds.iter().find(|(_, result)| !result.is_map()) {
                Some((_, other)) => Err(other.is_not("a map")),
                None => self.map_of(rounds.iter().flat_map(|(_, result)| result.entries())),
            },
            LoopKind::SortBy => {
                // Keys of one type that compare with themselves have a total order.
                for (_, key) in &rounds {
                    operators::order(key, key, self.budget)?;
                    if key.type_name() != rounds[0].1.type_name() {
                        return Err(key.is_not(rounds[0].1.type_name()));
                    }
                }
                let paid = &mut Budget::new(u64::MAX);
                rounds.sort_by(|a, b| {
                    operators::order(&a.1, &b.1, paid).unwrap_or(std::cmp::Ordering::Equal)
                });
                Ok(Val::list(
                    rounds.into_iter().map(|(item, _)| item).collect(),
                ))
            }
            _ => Ok(Val::list(
                rounds.into_iter().map(|(_, result)| result).collect(),
            )),
        }
    }
}

/// Or, if `decisive` is true; else and. A decisive term wins over the errors of the others.
fn decide<'a>(decisive: bool, terms: impl Iterator<Item = Result<bool, EvalError>>) -> Outcome<'a> {
    let mut failure = None;
    for term in terms {
        match term {
            Ok(value) if value == decisive => return Ok(Val::bool(decisive)),
            Ok(_) => {}
            Err(EvalError::TooCostly) => return Err(EvalError::TooCostly),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    failure.map_or(Ok(Val::bool(!decisive)), Err)
}

/// Selects a part of a value. What is selected from an optional value is optional too.
fn select<'a>(
    of: &Val<'a>,
    presence: Presence,
    part: impl Fn(&Val<'a>) -> Result<Option<Val<'a>>, EvalError>,
) -> Result<Option<Val<'a>>, EvalError> {
    let part = |of: &Val<'a>| part(of).map(|found| found.or_else(|| of.missing()));
    let found = match (of, presence) {
        (Val::Optional(None), _) => None,
        (Val::Optional(Some(of)), _) => part(of)?,
        (_, Presence::Optional) => part(of)?,
        (_, Presence::Required) => return part(of),
    };
    Ok(Some(Val::optional(found)))
}
