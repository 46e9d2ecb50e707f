//! What a project may still cost, in bytes of memory.
//!
//! Copies count also when they are freed again, and so do the steps of a search. So the budget
//! bounds time too.

use crate::limits::{BASE_BYTES, DEPTH_LEVELS};
use crate::node::{Content, Node, Place, Result};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// A value with its key.
pub(crate) const NODE_BYTES: usize = size_of::<Node>() + size_of::<String>();
/// A mapping: the smallest B-tree has space for eleven entries.
pub(crate) const MAP_BYTES: usize = 11 * NODE_BYTES;

pub(crate) struct Budget {
    per_input_byte: usize,
    most_bytes: usize,
    input_bytes: Cell<usize>,
    spent_bytes: Cell<usize>,
    files: RefCell<BTreeSet<PathBuf>>,
}

impl Budget {
    pub fn new(input_bytes: usize, per_input_byte: usize, most_bytes: usize) -> Self {
        Self {
            per_input_byte,
            most_bytes,
            input_bytes: Cell::new(input_bytes),
            spent_bytes: Cell::new(0),
            files: RefCell::default(),
        }
    }

    pub fn input_bytes(&self) -> usize {
        self.input_bytes.get()
    }

    /// After one refusal all payments fail, so a caller that tolerates errors cannot hide it.
    pub fn pay(&self, at: &Place, bytes: usize) -> Result<()> {
        let earned = self.input_bytes().saturating_mul(self.per_input_byte);
        let limit = earned.saturating_add(BASE_BYTES).min(self.most_bytes);
        let spent = self.spent_bytes.get().saturating_add(bytes);
        if spent > limit {
            self.spent_bytes.set(usize::MAX);
            return Err(at.says(format!("the file expands to more than {} MiB", limit >> 20)));
        }
        self.spent_bytes.set(spent);
        Ok(())
    }

    /// Gives an estimate back, before the true cost is paid.
    pub fn refund(&self, bytes: usize) {
        self.spent_bytes.set(self.spent_bytes.get() - bytes);
    }

    /// Each reading of a file costs. Only the first makes the project larger.
    pub fn pay_for_file(&self, at: &Place, path: &Path, bytes: usize) -> Result<()> {
        if self.files.borrow_mut().insert(path.to_owned()) {
            self.input_bytes.set(self.input_bytes() + bytes);
        }
        self.pay(at, MAP_BYTES + bytes)
    }

    /// Pays for a copy of `node` that the line `at` puts at this depth.
    pub fn pay_for_copy(&self, at: &Place, node: &Node, depth: usize) -> Result<()> {
        if depth > DEPTH_LEVELS {
            return Err(at.says(format!(
                "the file expands to more than {DEPTH_LEVELS} levels"
            )));
        }
        self.pay(at, NODE_BYTES)?;
        match &node.content {
            Content::Null => Ok(()),
            Content::Text(text) => self.pay(at, text.len()),
            Content::List(items) => items
                .iter()
                .try_for_each(|it| self.pay_for_copy(at, it, depth + 1)),
            Content::Map(map) => {
                self.pay(at, MAP_BYTES + map.keys().map(String::len).sum::<usize>())?;
                map.values()
                    .try_for_each(|it| self.pay_for_copy(at, it, depth + 1))
            }
        }
    }
}
