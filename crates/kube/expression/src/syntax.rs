//! The syntax tree. Rows of operators are flat, so that a long row does not make the tree deep.

use kube_cel::cel::Value as Scalar;

use crate::Pattern;
use crate::functions::Function;

#[derive(Debug)]
pub(crate) enum Expr {
    Literal(Scalar),
    Name(String),
    Field(Box<Expr>, String, Presence),
    Has(Box<Expr>, String),
    Index(Box<Expr>, Box<Expr>, Presence),
    List(Vec<(Expr, Presence)>),
    /// A map, or an object such as `Object.spec{replicas: 1}`.
    Map(Vec<(Expr, Expr, Presence)>),
    Not(Box<Expr>),
    Negate(Box<Expr>),
    And(Vec<Expr>),
    Or(Vec<Expr>),
    /// Operators of one precedence, applied from left to right.
    Row(Box<Expr>, Vec<(&'static str, Expr)>),
    Choice(Box<[Expr; 3]>),
    Call(Box<Call>),
    Loop(Box<Loop>),
}

/// Whether a selection or an entry has a question mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Required,
    Optional,
}

#[derive(Debug)]
pub(crate) struct Call {
    pub function: Function,
    /// Whether the first argument stands before the dot.
    pub is_method: bool,
    pub arguments: Vec<Expr>,
    /// The second argument, if it is a regular expression that is written out.
    pub pattern: Option<Pattern>,
}

/// A macro that binds variables, such as `list.all(x, x > 0)`.
#[derive(Debug)]
pub(crate) struct Loop {
    pub kind: LoopKind,
    pub over: Expr,
    /// The item of a list or the key of a map; or the index or key, and then the value.
    pub names: Vec<String>,
    pub filter: Option<Expr>,
    pub body: Expr,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LoopKind {
    All,
    Exists,
    ExistsOne,
    Filter,
    ToList,
    ToMap,
    ToEntries,
    SortBy,
    OptMap,
    OptFlatMap,
    /// `cel.bind(name, value, body)`. It passes the check only where `cel` is declared.
    Bind,
}

impl Expr {
    pub fn children(&self) -> Vec<&Expr> {
        match self {
            Self::Literal(_) | Self::Name(_) => Vec::new(),
            Self::Field(of, ..) | Self::Has(of, _) | Self::Not(of) | Self::Negate(of) => vec![of],
            Self::Index(of, key, _) => vec![of, key],
            Self::List(items) => items.iter().map(|(item, _)| item).collect(),
            Self::Map(entries) => entries
                .iter()
                .flat_map(|(key, value, _)| [key, value])
                .collect(),
            Self::And(terms) | Self::Or(terms) => terms.iter().collect(),
            Self::Row(first, rest) => rest
                .iter()
                .map(|(_, next)| next)
                .chain([&**first])
                .collect(),
            Self::Choice(parts) => parts.iter().collect(),
            Self::Call(call) => call.arguments.iter().collect(),
            Self::Loop(each) => each.filter.iter().chain([&each.over, &each.body]).collect(),
        }
    }

    /// The text of a name with dots, such as `Object.spec`.
    pub fn qualified_name(&self) -> Option<String> {
        let (mut parts, mut expr) = (Vec::new(), self);
        while let Self::Field(of, name, Presence::Required) = expr {
            parts.push(name.as_str());
            expr = of;
        }
        let Self::Name(first) = expr else { return None };
        parts.push(first);
        parts.reverse();
        Some(parts.join("."))
    }
}

impl LoopKind {
    /// The macro with this name and number of arguments, and the number of its variables.
    pub fn find(name: &str, arguments: usize) -> Option<(Self, usize)> {
        Some(match (name, arguments) {
            ("all", 2 | 3) => (Self::All, arguments - 1),
            ("exists", 2 | 3) => (Self::Exists, arguments - 1),
            ("exists_one" | "existsOne", 2 | 3) => (Self::ExistsOne, arguments - 1),
            ("filter", 2) => (Self::Filter, 1),
            ("map", 2 | 3) => (Self::ToList, 1),
            ("transformList", 3 | 4) => (Self::ToList, 2),
            ("transformMap", 3 | 4) => (Self::ToMap, 2),
            ("transformMapEntry", 3 | 4) => (Self::ToEntries, 2),
            ("sortBy", 2) => (Self::SortBy, 1),
            ("optMap", 2) => (Self::OptMap, 1),
            ("optFlatMap", 2) => (Self::OptFlatMap, 1),
            _ => return None,
        })
    }
}
