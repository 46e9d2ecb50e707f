//! Every command in the sources of diagnosis, and in the advice of servers and nodes, is listed here.
//!
//! A command is known by its literal words. A writing one has an entry for each place that builds it.

use crate::files::files;
use pontoon_tests::root;
use regex::Regex;
use std::fs;

/// The first words of commands that change nothing by themselves. `edit` writes only what the
/// operator types, so the scenario `typos` stands for all its places.
const READING: &[&str] = &[
    "-n {} edit",
    "backup list",
    "cluster check",
    "cluster status",
    "cluster upgrade --status",
    "cluster {} --status",
    "describe",
    "dmesg",
    "edit",
    "get",
    "history",
    "ip route get",
    "ip route show",
    "journalctl",
    "logs",
    "nft -a list",
    "nft list",
    "ping",
    "restore -n",
    "ss",
    "systemctl status",
    "top",
    "why",
];

/// Each with the function that runs it beside a visitor.
const TESTED: &[(&str, &str)] = &[
    ("ack", "automatic_rollback"),
    ("backup check", "damaged_backup"),
    ("backup check", "damaged_backup"),
    ("backup now --wait", "failed_backup"),
    ("backup rehearse {}", "failed_rehearsal"),
    ("backup target --take-over", "restored_cluster"),
    ("backup target --take-over", "restored_cluster"),
    (
        "cluster upgrade --finish",
        "the_only_server_upgrades_itself_and_a_node_and_finishes",
    ),
    ("patch", "wrong_target_port"),
    ("restore node/{}", "lost_node"),
    ("restore node/{}", "lost_node"),
    ("restore {} -n {}", "lost_node"),
    ("rollout undo {}", "stuck_rollout"),
    ("rollout restart {} -n {}", "wrong_setting"),
    ("rollout restart {} -n {}", "unread_setting"),
    ("undo {} --yes", "deleted_service"),
];

/// These are not printed as a `Next:` line that a shell can run.
const NOT_RUNNABLE: &[&str] = &[
    // In evidence or in an error.
    "annotate pv {} {}={} --overwrite",
    "cluster remove {}",
    "cluster remove {}",
    "cluster remove {}",
    "cluster remove {}",
    "cluster token create --role agent --node {}",
    "cluster token create --role agent --node {}",
    "cluster token create --role {}",
    "cluster token create --role {}",
    "cluster token create --role {}",
    "cluster token create --role {}",
    "cluster {} --{}",
    "delete node {}",
    "delete node {}",
    "delete node {}",
    "delete node {}",
    "delete pod {} -n {} --force",
    "delete pod {} -n {} --force",
    "delete pv {}",
    "delete pv {}",
    "delete pv {}",
    "drain {} --move-volumes",
    "kubectl annotate namespace {} {}={}",
    "kubectl edit {} {}",
    "kubectl label namespace {} {}=allowed",
    "kubectl label namespace {} {}={} --overwrite",
    "label -n {} secret/{} {}=true",
    "label pv {} {}-",
    "patch pv {} -p {}",
    "restore namespace/{} --backup {}",
    "restore namespace/{} --backup {} --as NAME",
    "restore node/{}",
    "restore node/{}",
    "restore pv/{}",
    "restore pv/{}",
    "restore pvc/{} -n {}",
    "restore pvc/{} -n {}",
    "restore pvc/{} -n {} --hand-over",
    "uncordon {}",
    "volume move",
    "volume replicate",
    "volume replicate {} -n {}",
    // Parts of sentences about repairing a machine.
    "e2fsck -f {}",
    "echo {}",
    "firewall-cmd --permanent --zone=trusted --add-source={}",
    "kubectl edit node {} --subresource status",
    "label namespace kube-system {}={} --overwrite",
    "label node {}",
    "modprobe wireguard",
    "mount --make-rshared {}",
    "sudo apt-get install {}",
    "sudo chmod 0666 {}",
    "sudo dnf install {}",
    "sudo sysctl -w {}=0",
    "sudo sysctl -w {}={}",
    "sudo usermod",
    "sysctl -w net.ipv4.ip_forward=1",
    "sysctl -w net.netfilter.nf_conntrack_max={}",
];

/// Each file as one line, without tests and comments.
fn sources(directory: &str) -> Vec<String> {
    let directory = root().join(directory);
    let mut paths = files(&directory);
    paths.retain(|path| {
        let mut parts = path.strip_prefix(&directory).unwrap().iter();
        path.extension().is_some_and(|it| it == "rs")
            && !path.ends_with("diagnosis/src/command.rs")
            && !parts.any(|it| it == "tests" || it == "tests.rs" || it == "benches")
    });
    Vec::from_iter(paths.iter().map(|path| {
        let text = fs::read_to_string(path).unwrap();
        let lines = text.lines().take_while(|it| !it.ends_with("mod tests {"));
        let lines = lines.map(|it| it.trim_end_matches('\\').trim());
        Vec::from_iter(lines.filter(|it| !it.starts_with("//"))).join(" ")
    }))
}

fn after<'a>(text: &'a str, start: &str, ends: &[char]) -> Vec<&'a str> {
    let rests = text.split(start).skip(1);
    rests.filter_map(|it| it.split(ends).next()).collect()
}

fn quoted(text: &str, quote: char) -> Vec<&str> {
    text.split(quote).skip(1).step_by(2).collect()
}

/// The template of each `suggest!` that begins a command, and the code without these.
fn templates(source: &str) -> (Vec<String>, String) {
    let call = Regex::new(r#"suggest!\(\s*"(?:pontoon )?([^"]*)""#).unwrap();
    let all = call.captures_iter(source).map(|it| it[1].to_owned());
    (all.collect(), call.replace_all(source, "").into())
}

fn built_commands(source: &str) -> Vec<String> {
    let verbs = after(source, ".verb(\"", &['"']);
    let mut all = templates(source).0;
    all.extend(verbs.into_iter().map(str::to_owned));
    all
}

fn advised_commands(source: &str) -> Vec<String> {
    let (mut all, rest) = templates(source);
    let mut fixed = after(&rest, "\"pontoon ", &['"']);
    fixed.extend(after(&rest, "Next: pontoon ", &['"']));
    for sentence in after(&rest, "Next: ", &['"']) {
        fixed.extend(quoted(sentence, '`'));
    }
    // A placeholder stands for one of the templates.
    let fixed = fixed.into_iter().filter(|it| !it.contains('{'));
    all.extend(fixed.map(|it| it.trim_start_matches("pontoon ").to_owned()));
    all
}

#[test]
fn every_command_that_writes_has_a_scenario() {
    let mut offered = Vec::new();
    for source in sources("crates/clients/diagnosis/src") {
        offered.extend(built_commands(&source));
    }
    for source in ["crates/control", "crates/node"].map(sources).concat() {
        offered.extend(advised_commands(&source));
    }
    offered.retain(|command| {
        let mut rests = READING.iter().filter_map(|it| command.strip_prefix(*it));
        !rests.any(|it| it.is_empty() || it.starts_with(' '))
    });
    let mut listed = NOT_RUNNABLE.to_vec();
    let stories = [
        include_str!("../next_commands.rs"),
        include_str!("../../maintenance.rs"),
    ]
    .concat();
    for &(command, scenario) in TESTED {
        assert!(stories.contains(&format!("fn {scenario}(")), "{scenario}");
        listed.push(command);
    }
    offered.sort_unstable();
    listed.sort_unstable();
    assert_eq!(
        offered, listed,
        "write a scenario in next_commands.rs, and list it here"
    );
}
