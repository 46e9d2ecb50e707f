"""Holds `signatures.py` against what rustdoc really writes."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from released import faults
from rustdoc_json import HERE, load
from signatures import Api, compare

RELEASED = """
pub struct Key { pub name: String, size: u8 }
pub enum Change { Put(u16), Delete { at: u32 } }
pub const LIMIT: usize = 1;
pub trait Store { fn get(&self, key: &Key) -> Option<u64>; }
impl Key { pub fn next(&self, change: Change) -> Self { todo!() } }
impl From<i8> for Key { fn from(_: i8) -> Self { todo!() } }
pub fn each<T: Clone>(_: T) {}
"""


def api(source):
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "pontoon_x.rs")
        file.write_text(source)
        subprocess.run([HERE / "rustdoc.sh", "--edition=2024", file, "-o", directory], check=True)
        return Api({"pontoon_x": load(file.with_suffix(".json"), 0)})


class Signatures(unittest.TestCase):
    def test_each_changed_type_is_named(self):
        released = api(RELEASED)
        for old, new, path in [
            ("change: Change", "change: impl Into<Change>", "Key::next"),
            ("next(&self", "next(&mut self", "Key::next"),
            ("name: String", "name: Box<str>", "Key.name"),
            ("u16", "u8", "Change.Put.0"),
            ("u32", "u8", "Change.Delete.at"),
            ("usize", "u8", "LIMIT"),
            ("Option<u64>", "Option<u8>", "Store.get"),
            ("i8", "i16", "Key (impl)"),
            ("T: Clone", "T: Copy", "each"),
        ]:
            changed, _ = compare(released, api(RELEASED.replace(old, new)))
            self.assertEqual(list(changed), [f"pontoon_x::{path}"], new)

    def test_a_removed_function_and_a_new_one_are_faults(self):
        found = faults(api(RELEASED).surface(), api(RELEASED.replace("fn each", "fn every")))
        self.assertRegex(found[0], r"^pontoon_x::each\n.*\n  is gone$")
        self.assertEqual(found[1:], ["pontoon_x::every is new: move it into `internal`"])

    def test_a_move_and_private_changes_are_no_change(self):
        source = RELEASED.replace("size: u8", "size: u64").replace("change:", "it:").replace("-> Self", "-> Key")
        self.assertEqual(compare(api(RELEASED), api(f"mod compat {{ {source} }} pub use compat::*;")), ({}, []))

    def test_a_new_item_counts_unless_it_is_hidden(self):
        source = RELEASED + "pub fn open() {} #[doc(hidden)] pub mod internal { pub fn close() {} }"
        self.assertEqual(compare(api(RELEASED), api(source)), ({}, ["pontoon_x::open"]))
