//! The first page of `--help`: commands in groups, and what a newcomer needs first.
//!
//! To add a command, put it into a group: with a summary if most users need it, or else into `more`.

use clap::Command;
use std::fmt::Write as _;

/// A terminal's usual width.
const COLUMNS: usize = 80;

struct Group {
    title: &'static str,
    /// Commands with their summaries.
    main: &'static [(&'static str, &'static str)],
    /// Commands that are only named.
    more: &'static str,
}

const GROUPS: [Group; 5] = [
    Group {
        title: "Get started",
        main: &[
            ("dev", "Run a whole cluster on this machine, to try things"),
            (
                "cluster init",
                "Make this machine the first of a real cluster",
            ),
            ("cluster join", "Add this machine to a cluster"),
            ("apply", "Deploy manifests or a compose file"),
            ("compose", "Use the commands of Docker Compose"),
            ("get", "List pods, nodes and other objects"),
            ("why", "Say what is broken, and what to do"),
            ("console", "Serve the web console"),
        ],
        more: "",
    },
    Group {
        title: "Change applications",
        main: &[
            ("plan", "Show what apply would change"),
            ("rollout", "Watch, restart or undo a rollout"),
            ("undo", "Take back a change that history lists"),
        ],
        more: "history delete scale create run expose set edit patch replace label annotate wait image",
    },
    Group {
        title: "Look inside",
        main: &[
            ("logs", "Print or search the logs of containers"),
            ("exec", "Run a command in a container"),
        ],
        more: "describe events top cp attach port-forward ack explain api-resources",
    },
    Group {
        title: "Keep data",
        main: &[
            ("backup", "Back up objects and volumes"),
            ("restore", "Get a PVC, a namespace or the cluster back"),
            ("volume", "Replicate a PVC, or switch it to another node"),
        ],
        more: "",
    },
    Group {
        title: "Machines and people",
        main: &[
            ("cluster", "Show, upgrade, remove and recover machines"),
            ("drain", "Move the pods off a machine"),
            (
                "access",
                "Give a person or a program a kubeconfig, or take it back",
            ),
        ],
        more: "cordon uncordon taint rebalance can-i config proxy server agent unshare completion version",
    },
];

/// Replaces the program's one list of commands. It leaves out those that this program lacks.
#[must_use]
pub fn with_groups(program: Command) -> Command {
    let mut text = String::new();
    for group in &GROUPS {
        group.write(&program, &mut text);
    }
    program.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}    (COMMAND --help says more)\n\n{text}Options:\n{{options}}{{after-help}}"
    ))
}

impl Group {
    fn write(&self, program: &Command, text: &mut String) {
        let is_shown = |words: &&str| {
            let found = words
                .split(' ')
                .next()
                .and_then(|it| program.find_subcommand(it));
            found.is_some_and(|it| !it.is_hide_set())
        };
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{}:", self.title);
        for (name, summary) in self.main.iter().filter(|it| is_shown(&it.0)) {
            let _ = writeln!(text, "  {name:14}{summary}");
        }
        let mut line = String::new();
        for name in self.more.split(' ').filter(is_shown) {
            if line.is_empty() {
                line = format!("  {:14}{name}", "also");
            } else if line.len() + ", ,".len() + name.len() > COLUMNS {
                let _ = writeln!(text, "{line},");
                line = format!("  {:14}{name}", "");
            } else {
                let _ = write!(line, ", {name}");
            }
        }
        if !line.is_empty() {
            let _ = writeln!(text, "{line}");
        }
        text.push('\n');
    }
}
