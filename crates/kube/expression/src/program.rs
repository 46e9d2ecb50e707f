//! A compiled expression, and what can go wrong with one.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use crate::limits::{MAX_DEPTH_LEVELS, MAX_EVALUATION_COST, MAX_QUOTED_CHARS, MAX_SOURCE_BYTES};
use crate::syntax::Expr;
use crate::value::Val;
use crate::{Bindings, Budget, Checked, Type, check, evaluate, parser};

/// A compiled expression. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct Program {
    pub(crate) tree: Arc<Expr>,
    variables: Arc<BTreeSet<String>>,
}

/// Why a text is not a usable expression.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CompileError(pub(crate) String);

/// Why an expression has no value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EvalError {
    /// The evaluation or the request used up its budget.
    #[error(
        "cost limit exceeded: an expression may take {MAX_EVALUATION_COST} steps; \
         use shorter lists or fewer nested loops"
    )]
    TooCostly,
    /// A missing field, a wrong type, an overflow or the like.
    #[error("{0}")]
    Failed(String),
}

impl Program {
    /// Parses an expression. Unknown functions and bad regular expressions are errors already.
    pub fn compile(source: &str) -> Result<Self, CompileError> {
        if source.len() > MAX_SOURCE_BYTES {
            return Err(CompileError(format!(
                "the expression is longer than {MAX_SOURCE_BYTES} bytes"
            )));
        }
        let tree = parser::parse(source)?;
        let mut variables = BTreeSet::new();
        let mut open = vec![(&tree, 1)];
        while let Some((expr, depth)) = open.pop() {
            if depth > MAX_DEPTH_LEVELS {
                return Err(CompileError(parser::TOO_DEEP.to_owned()));
            }
            if let Expr::Name(name) = expr {
                variables.insert(name.clone());
            }
            open.extend(expr.children().into_iter().map(|child| (child, depth + 1)));
        }
        Ok(Self {
            tree: Arc::new(tree),
            variables: Arc::new(variables),
        })
    }

    /// Whether the expression names this variable.
    pub fn uses(&self, variable: &str) -> bool {
        self.variables.contains(variable)
    }

    /// Finds what would fail for all values of these types: unknown variables and fields, and
    /// operands that do not fit their operator.
    pub fn check<'s>(&self, variables: &[(&str, Type<'s>)]) -> Result<Checked<'s>, CompileError> {
        check::check(&self.tree, variables)
    }

    /// The value of the expression as JSON.
    pub fn evaluate(
        &self,
        bindings: &Bindings<'_>,
        budget: &mut Budget,
    ) -> Result<Value, EvalError> {
        budget.share(|share| evaluate::run(&self.tree, bindings, share)?.to_json(share))
    }

    /// The value of an expression that must give a bool.
    pub fn test(&self, bindings: &Bindings<'_>, budget: &mut Budget) -> Result<bool, EvalError> {
        budget.share(|share| evaluate::run(&self.tree, bindings, share)?.as_bool())
    }

    /// The value of an expression that must give a string.
    pub fn text(&self, bindings: &Bindings<'_>, budget: &mut Budget) -> Result<String, EvalError> {
        budget.share(|share| {
            Ok(evaluate::run(&self.tree, bindings, share)?
                .as_str()?
                .to_owned())
        })
    }
}

impl CompileError {
    /// An error at a byte offset of the source.
    pub(crate) fn at(source: &str, offset: usize, what: &str) -> Self {
        let before = source.get(..offset).unwrap_or(source);
        let line = before.split('\n').count();
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        Self(format!("line {line}, column {column}: {what}"))
    }
}

impl EvalError {
    pub(crate) fn failed(what: impl std::fmt::Display) -> Self {
        Self::Failed(what.to_string().chars().take(MAX_QUOTED_CHARS).collect())
    }

    pub(crate) fn overload(name: &str, operands: &[Val<'_>]) -> Self {
        let types: Vec<_> = operands.iter().map(Val::type_name).collect();
        Self::failed(format!(
            "no such overload: '{name}' applied to ({})",
            types.join(", ")
        ))
    }
}
