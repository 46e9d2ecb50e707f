//! A value gets into a suggested command only through `suggest!`, which quotes it.

use super::layers::crates;
use super::sources::sources;
use regex::Regex;

/// The programs whose commands are found also where they stand without backticks.
const PROGRAMS: &str = "pontoon|kubectl|helm|docker|sudo|systemctl|journalctl|apt-get|dnf|chmod|chown|mkdir|rm|export|ssh|firewall-cmd";

/// The beginnings of texts that only look like a command.
const NOT_COMMANDS: [&str; 7] = [
    "#!/bin/sh",
    "Server Version: ",
    "docker ended with ",
    "kubectl has ",
    "pontoon epoch ",
    "pontoon keyring of cluster ",
    "pontoon node renewal",
];

/// The files that may add words which are flags without being literals.
const WITH_ARGV: [&str; 5] = [
    // What the user has typed.
    "cli/command/advice.rs",
    // What the command or the console runs itself.
    "cli/manifests/sources.rs",
    "console/action.rs",
    // What a server has built with `suggest!`.
    "diagnosis/command.rs",
    "types/command.rs",
];

/// Finds the literals of some code that put a value into a command.
fn finder() -> impl Fn(&str) -> Vec<String> {
    let value = r"\{[\w:#?.]*\}";
    let start = r"(?:^|[`(\n]|[:&|;,] |  |\b(?:[Rr]un|with|use) )";
    let word = r"(?: [^\s`{]*[^\s`{.,;:])";
    let rules = [
        // A program, and then a value or an end to which one is added.
        format!(r"{start}(?:{PROGRAMS})(?:{word}* [^\s`{{]*{value}|{word}+ $)"),
        // More words for a command that is already text.
        format!(r"\{{(?:program|command)\}} (?:-|\{{)|\{{pontoon\}}|pontoon{value}"),
    ];
    // Only the last form captures. The others are skipped.
    let token = r##"(?s)suggest!\([^"]*"[^"]*"|//[^\n]*|'(?:\\.|[^'\\])'|\br#".*?"#|\br"[^"]*"|"((?:[^"\\]|\\.)*)""##;
    let [token, rule, value, ignored, operator] = [
        token,
        &rules.join("|"),
        value,
        r"\\\n\s*|\{\{|\}\}",
        r" && | \| |; ",
    ]
    .map(|it| Regex::new(it).unwrap());
    move |code| {
        // Between backticks any program counts, but not a line of YAML.
        let is_built = |it: &str| value.is_match(it) && it.contains(' ') && !it.contains(": ");
        let literals = token.captures_iter(code).filter_map(|it| it.get(1));
        let texts = literals.map(|it| ignored.replace_all(it.as_str(), "").replace("\\n", "\n"));
        Vec::from_iter(texts.filter(|text| {
            let spans = text.split('`').skip(1).step_by(2);
            rule.is_match(text) || spans.flat_map(|it| operator.split(it)).any(is_built)
        }))
    }
}

#[test]
fn no_command_is_built_from_a_string() {
    let (find, mut faults) = (finder(), Vec::new());
    for name in crates().keys() {
        for (path, code) in sources(name) {
            let file = format!("{name}/{path}");
            let mut texts = find(&code);
            texts.retain(|text| !NOT_COMMANDS.iter().any(|it| text.starts_with(it)));
            faults.extend(texts.iter().map(|it| format!("{file}: {it}")));
            if (code.contains(".with_argv(") || code.contains(".with_template("))
                && !WITH_ARGV.contains(&file.as_str())
            {
                faults.push(format!("{file}: with_argv or with_template"));
            }
        }
    }
    assert!(
        faults.is_empty(),
        "build these commands with `pontoon_types::internal::suggest!`:\n{}",
        faults.join("\n")
    );
}

#[test]
fn each_form_of_a_built_command_is_found() {
    let find = finder();
    for code in [
        r#"format!("To delete it: {pontoon} delete {shown}")"#,
        r#"format!("pontoon why -n {namespace}")"#,
        r#"write!(f, "or run: kubectl edit pod/{}", name)"#,
        r#"#[error("see `e2fsck -f {0}` there")]"#,
        r#"format!("`{} uncordon` undoes it", session.program())"#,
        r#"format!("{command} --node {node}")"#,
        r#""pontoon delete ".to_owned() + name"#,
        "format!(\"Next: pontoon delete \\\n    {name}\")",
    ] {
        assert_eq!(find(code).len(), 1, "{code}");
    }
    for code in [
        r#"suggest!("pontoon why -n {}", namespace)"#,
        r#"suggest!(session.program() => "why {}", name)"#,
        r#"format!("run `{command} && firewall-cmd --reload` on {node}")"#,
        r#"format!("`pontoon get nodes` lists {count}")"#,
        r#"format!("set `{key}: {value}`")"#,
    ] {
        assert!(find(code).is_empty(), "{code}");
    }
}
