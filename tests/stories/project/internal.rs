//! A module `internal` only re-exports, so code lives with its subject.

use super::layers::crates;
use super::sources::sources;
use regex::Regex;

/// What the modules `internal` of a file have beside re-exports.
fn code_under_internal(path: &str, code: &str) -> String {
    let inline = Regex::new(r"(?ms)^pub mod internal \{(.*?)^\}").unwrap();
    let allowed = Regex::new(r"#!?\[.*\]|pub use [^;]*;|pub mod \w+ \{|\}|\s").unwrap();
    let inside = match path.split(['/', '.']).any(|it| it == "internal") {
        true => code.to_owned(),
        false => String::from_iter(inline.captures_iter(code).map(|it| it.extract::<1>().1[0])),
    };
    allowed.replace_all(&inside, "").into()
}

#[test]
fn internal_only_re_exports() {
    for name in crates().keys() {
        for (path, code) in sources(name) {
            let rest = code_under_internal(&path, &code);
            assert_eq!(rest, "", "{name}/src/{path}: move this to its subject");
        }
    }
}

#[test]
fn anything_else_under_internal_is_found() {
    let exports = "#[cfg(unix)]\npub use a::{b, c};\npub mod d {\n    pub use e::*;\n}\n";
    assert_eq!(code_under_internal("internal.rs", exports), "");
    for (path, code) in [
        ("internal.rs", "pub mod drawer;"),
        ("internal/drawer.rs", "pub fn f() {}"),
        ("sleep/internal.rs", "pub const A: u8 = 1;"),
        ("lib.rs", "pub mod internal {\n    pub struct A;\n}\n"),
    ] {
        assert_ne!(code_under_internal(path, code), "", "{path}");
    }
}
