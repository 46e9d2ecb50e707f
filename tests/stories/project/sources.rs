//! The product's code, for the rules that read it.

use super::layers::crates;
use regex::Regex;
use std::collections::BTreeMap;
use std::fs;
use std::sync::LazyLock;

/// Code by its path below `src`.
pub(super) type Sources = BTreeMap<String, String>;

/// A crate's code without comments and tests.
pub(super) fn sources(name: &str) -> Sources {
    static PATTERNS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
        [
            r"(?m)^ *//.*|^mod tests \{(?s:.*?)^\}",
            r"#\[cfg\(test\)\]\n(?:#\[.*\n)*(?:pub\S* )?mod (\w+);",
        ]
        .map(|it| Regex::new(it).unwrap())
    });
    let [left_out, test_module] = &*PATTERNS;
    let root = crates()[name].join("src");
    let (mut all, mut tests, mut paths) = (Sources::new(), Vec::new(), vec![root.clone()]);
    while let Some(path) = paths.pop() {
        let name = path.strip_prefix(&root).unwrap().display().to_string();
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|it| it.unwrap().path()));
        } else if let Some(module) = name.strip_suffix(".rs") {
            let text = fs::read_to_string(path).unwrap();
            for (_, [child]) in test_module.captures_iter(&text).map(|it| it.extract()) {
                let child = match module {
                    "lib" | "main" => child.to_owned(),
                    _ => format!("{module}/{child}"),
                };
                tests.extend([format!("{child}.rs"), format!("{child}/")]);
            }
            all.insert(name, left_out.replace_all(&text, "").into());
        }
    }
    all.retain(|path, _| !tests.iter().any(|it| path.starts_with(it)));
    all
}
