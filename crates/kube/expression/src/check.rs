//! Finds mistakes before an expression runs, and estimates its cost.
//!
//! Both are more lenient than Kubernetes: the arguments of functions are checked only when they
//! are called, and the estimate counts only variables and loops.

use kube_cel::cel::Value as Scalar;

use crate::syntax::{Expr, Loop, LoopKind, Presence};
use crate::{CompileError, Type, types};

/// What is known of an expression that has no mistake.
#[derive(Debug, Clone)]
pub struct Checked<'s> {
    /// The type of its value.
    pub result: Type<'s>,
    /// The cost of one evaluation with the longest lists and maps that the types allow.
    pub cost: u64,
}

type Found<'s> = Result<Type<'s>, CompileError>;

struct Checker<'e, 's> {
    scope: Vec<(&'e str, Type<'s>)>,
    cost: u64,
}

pub(crate) fn check<'s>(
    tree: &Expr,
    variables: &[(&str, Type<'s>)],
) -> Result<Checked<'s>, CompileError> {
    let mut checker = Checker {
        scope: variables.to_vec(),
        cost: 0,
    };
    let result = checker.type_of(tree)?;
    Ok(Checked {
        result,
        cost: checker.cost,
    })
}

impl<'e, 's> Checker<'e, 's> {
    fn type_of(&mut self, expr: &'e Expr) -> Found<'s> {
        match expr {
            Expr::Literal(value) => Ok(literal(value)),
            Expr::Name(name) => self.variable(name),
            Expr::Field(of, name, presence) => {
                select(self.type_of(of)?, *presence, |of| field(of, name))
            }
            Expr::Has(of, name) => {
                select(self.type_of(of)?, Presence::Required, |of| field(of, name))
                    .map(|_| Type::Bool)
            }
            Expr::Index(of, key, presence) => {
                self.type_of(key)?;
                select(self.type_of(of)?, *presence, |of| match of {
                    Type::List(item, _) | Type::Map(item, _) => Ok(*item),
                    _ => Ok(Type::Any),
                })
            }
            Expr::List(items) => {
                self.parts(expr, Type::List(Box::new(Type::Any), items.len() as u64))
            }
            Expr::Map(entries) => {
                self.parts(expr, Type::Map(Box::new(Type::Any), entries.len() as u64))
            }
            Expr::Call(call) => self.parts(expr, call.function.result.clone()),
            Expr::Not(term) => self.condition(term),
            Expr::Negate(term) => self.type_of(term),
            Expr::And(terms) | Expr::Or(terms) => terms
                .iter()
                .try_fold(Type::Bool, |_, term| self.condition(term)),
            Expr::Row(first, rest) => rest
                .iter()
                .try_fold(self.type_of(first)?, |left, (sign, next)| {
                    operator(sign, left, &self.type_of(next)?)
                }),
            Expr::Choice(parts) => self.choice(parts),
            Expr::Loop(each) => self.each(each),
        }
    }

    fn variable(&mut self, name: &str) -> Found<'s> {
        self.cost = self.cost.saturating_add(1);
        let declared = self.scope.iter().rev().find(|(known, _)| *known == name);
        declared
            .map(|(_, found)| found.clone())
            .or_else(|| types::named(name).map(|_| Type::Any))
            .ok_or_else(|| CompileError(format!("undeclared reference to '{name}'")))
    }

    fn parts(&mut self, expr: &'e Expr, result: Type<'s>) -> Found<'s> {
        for child in expr.children() {
            self.type_of(child)?;
        }
        Ok(result)
    }

    fn condition(&mut self, expr: &'e Expr) -> Found<'s> {
        match self.type_of(expr)? {
            Type::Any | Type::Bool => Ok(Type::Bool),
            other => Err(CompileError(format!(
                "expected type 'bool' but found '{other}'"
            ))),
        }
    }

    fn choice(&mut self, [condition, then, otherwise]: &'e [Expr; 3]) -> Found<'s> {
        self.condition(condition)?;
        let before = self.cost;
        let then = self.type_of(then)?;
        let with_then = std::mem::replace(&mut self.cost, before);
        let otherwise = self.type_of(otherwise)?;
        self.cost = self.cost.max(with_then);
        Ok(if then == otherwise { then } else { Type::Any })
    }

    fn each(&mut self, each: &'e Loop) -> Found<'s> {
        let (variables, rounds) = match self.type_of(&each.over)? {
            value if each.kind == LoopKind::Bind => ([value, self.variable("cel")?], 1),
            Type::List(item, most) if each.names.len() == 1 => ([*item, Type::Any], most),
            Type::List(item, most) => ([Type::Int, *item], most),
            Type::Map(value, most) => ([Type::Any, *value], most),
            Type::Optional(value) => ([*value, Type::Any], 1),
            Type::Any => ([Type::Any, Type::Any], 1),
            other => {
                return Err(CompileError(format!(
                    "cannot loop over a value of type '{other}'"
                )));
            }
        };
        let (outer, before) = (self.scope.len(), std::mem::replace(&mut self.cost, 1));
        let item = Box::new(variables[0].clone());
        self.scope
            .extend(each.names.iter().map(String::as_str).zip(variables));
        if let Some(filter) = &each.filter {
            self.condition(filter)?;
        }
        let body = &each.body;
        let result = match each.kind {
            LoopKind::All | LoopKind::Exists | LoopKind::ExistsOne => self.condition(body),
            LoopKind::Filter => self.condition(body).map(|_| Type::List(item, rounds)),
            LoopKind::Bind => self.type_of(body),
            LoopKind::ToList => self
                .type_of(body)
                .map(|_| Type::List(Box::new(Type::Any), rounds)),
            _ => self.type_of(body).map(|_| Type::Any),
        };
        self.scope.truncate(outer);
        self.cost = self.cost.saturating_mul(rounds).saturating_add(before);
        result
    }
}

fn literal(value: &Scalar) -> Type<'static> {
    match value {
        Scalar::Bool(_) => Type::Bool,
        Scalar::Int(_) => Type::Int,
        Scalar::UInt(_) => Type::Uint,
        Scalar::Float(_) => Type::Double,
        Scalar::String(_) => Type::String,
        _ => Type::Any,
    }
}

/// What is selected from an optional value is optional too.
fn select<'s>(of: Type<'s>, presence: Presence, part: impl Fn(Type<'s>) -> Found<'s>) -> Found<'s> {
    match (of, presence) {
        (Type::Optional(of), _) => part(*of).map(Type::optional),
        (of, Presence::Optional) => part(of).map(Type::optional),
        (of, Presence::Required) => part(of),
    }
}

fn field<'s>(of: Type<'s>, name: &str) -> Found<'s> {
    match (of, name) {
        (Type::Any, _) | (Type::Resource(_), "metadata") => Ok(Type::Any),
        (Type::Resource(_), "apiVersion" | "kind") => Ok(Type::String),
        (Type::Map(value, _), _) => Ok(*value),
        (Type::Object(schema) | Type::Resource(schema), _) => {
            let properties = &schema["properties"];
            let found = properties
                .get(name)
                .or_else(|| properties.get(types::unescape(name)));
            found
                .map(Type::of)
                .ok_or_else(|| CompileError(format!("undefined field '{name}'")))
        }
        (other, _) => Err(CompileError(format!(
            "type '{other}' has no field '{name}'"
        ))),
    }
}

fn operator<'s>(sign: &str, left: Type<'s>, right: &Type<'s>) -> Found<'s> {
    let is_number = |of: &Type<'_>| matches!(of, Type::Int | Type::Uint | Type::Double);
    let is_arithmetic = matches!(sign, "+" | "-" | "*" | "/" | "%");
    let fits = match sign {
        "in" => matches!(right, Type::Any | Type::List(..) | Type::Map(..)),
        _ => left.may_be(right) || (!is_arithmetic && is_number(&left) && is_number(right)),
    };
    if !fits {
        return Err(CompileError(format!(
            "found no matching overload for '_{sign}_' applied to '({left}, {right})'"
        )));
    }
    Ok(match left {
        _ if !is_arithmetic => Type::Bool,
        Type::List(_, most) => Type::List(Box::new(Type::Any), most),
        other => other,
    })
}
