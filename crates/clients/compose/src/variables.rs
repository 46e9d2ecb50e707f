//! Interpolation: `$NAME`, `${NAME}` with its operators, and `$$`.

use crate::budget::{Budget, NODE_BYTES};
use crate::limits::{DEPTH_LEVELS, EXPANDED_BYTES};
use crate::node::{Content, Node, Place, Remark, Result};
use std::collections::BTreeSet;

pub(crate) type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Expands the texts of one file.
pub(crate) struct Expander<'a> {
    warnings: &'a mut BTreeSet<Remark>,
    budget: &'a Budget,
    added_bytes: usize,
}

impl<'a> Expander<'a> {
    pub fn new(warnings: &'a mut BTreeSet<Remark>, budget: &'a Budget) -> Self {
        Self {
            warnings,
            budget,
            added_bytes: 0,
        }
    }

    /// Expands all values. Keys stay as they are.
    pub fn tree(&mut self, node: &mut Node, lookup: Lookup<'_>) -> Result<()> {
        match &mut node.content {
            Content::Null => Ok(()),
            Content::List(items) => items.iter_mut().try_for_each(|it| self.tree(it, lookup)),
            Content::Map(map) => map.values_mut().try_for_each(|it| self.tree(it, lookup)),
            Content::Text(text) => {
                let before = self.added_bytes;
                *text = self.text(text, &node.at, lookup, 0)?;
                node.is_private = self.added_bytes > before;
                Ok(())
            }
        }
    }

    fn text(
        &mut self,
        mut rest: &str,
        at: &Place,
        lookup: Lookup<'_>,
        depth: usize,
    ) -> Result<String> {
        let mut out = String::new();
        while let Some((before, after)) = rest.split_once('$') {
            out += before;
            let expression;
            if let Some(braced) = after.strip_prefix('{') {
                let end = closing(braced)
                    .ok_or_else(|| at.says("${ has no }; write $$ for a dollar sign"))?;
                (expression, rest) = (&braced[..end], &braced[end + 1..]);
            } else {
                (expression, rest) = split_name(after);
                if expression.is_empty() {
                    out.push('$');
                    rest = rest.strip_prefix('$').unwrap_or(rest);
                    continue;
                }
            }
            out += &self.value(expression, at, lookup, depth)?;
        }
        Ok(out + rest)
    }

    fn value(
        &mut self,
        expression: &str,
        at: &Place,
        lookup: Lookup<'_>,
        depth: usize,
    ) -> Result<String> {
        let wrong = || {
            at.says(format!(
                "${{{expression}}} is not a variable; write $$ for a dollar sign"
            ))
        };
        let (name, rest) = split_name(expression);
        if name.is_empty() || rest == ":" {
            return Err(wrong());
        }
        let value = lookup(name).filter(|it| !(it.is_empty() && rest.starts_with(':')));
        let bytes = value.as_ref().map_or(0, String::len);
        self.budget.pay(at, NODE_BYTES + bytes)?;
        self.added_bytes += bytes;
        if self.added_bytes > EXPANDED_BYTES || depth > DEPTH_LEVELS {
            return Err(at.says(format!(
                "variables expand to more than {} MiB or {DEPTH_LEVELS} levels",
                EXPANDED_BYTES >> 20
            )));
        }
        let mut operand = rest.strip_prefix(':').unwrap_or(rest).chars();
        match (operand.next(), value) {
            (None | Some('-' | '?'), Some(value)) => Ok(value),
            (Some('-'), None) | (Some('+'), Some(_)) => {
                self.text(operand.as_str(), at, lookup, depth + 1)
            }
            (Some('+'), None) => Ok(String::new()),
            (Some('?'), None) => {
                let reason = self.text(operand.as_str(), at, lookup, depth + 1)?;
                Err(at.says(
                    format!("the variable {name} needs a value: {reason}")
                        .trim_end_matches([':', ' ']),
                ))
            }
            (None, None) => {
                self.warnings.insert(at.says(format!(
                    "the variable {name} is not set, and counts as empty"
                )));
                Ok(String::new())
            }
            _ => Err(wrong()),
        }
    }
}

fn split_name(text: &str) -> (&str, &str) {
    let fits = |&(index, c): &(usize, u8)| {
        c == b'_' || c.is_ascii_alphabetic() || index > 0 && c.is_ascii_digit()
    };
    text.split_at(text.bytes().enumerate().take_while(fits).count())
}

fn closing(text: &str) -> Option<usize> {
    let mut open = 1;
    let balanced = text.bytes().position(|c| {
        open += i32::from(c == b'{') - i32::from(c == b'}');
        open == 0
    });
    balanced.or_else(|| text.rfind('}'))
}
