//! What a process sees, without what differs between any two containers.

use std::collections::BTreeMap;

/// Values by their subject, such as `mount /dev` or `status CapEff`.
pub type View = BTreeMap<String, Vec<String>>;

/// The beginnings of the fields of /proc/PID/status that count.
const STATUS: [&str; 13] = [
    "Umask",
    "Uid",
    "Gid",
    "Groups",
    "Cap",
    "NoNewPrivs",
    "Seccomp",
    "SigBlk",
    "SigIgn",
    "SigPnd",
    "Specul",
    "Cpus_allowed",
    "THP",
];

/// Reads the output of `observe.c`.
pub fn read(text: &str) -> View {
    let mut view = View::new();
    for (subject, value) in text.lines().filter_map(entry) {
        view.entry(subject).or_default().push(value);
    }
    view.values_mut().for_each(|values| values.sort());
    view
}

fn entry(line: &str) -> Option<(String, String)> {
    let (subject, value) = line.split_once(':').unwrap();
    let value = value.trim();
    let counts = |field: &str| STATUS.iter().any(|begin| field.starts_with(begin));
    match subject.split_once(' ').unwrap_or((subject, "")) {
        ("mount", _) => Some(mount(value)),
        ("group", _) => {
            let (controllers, path) = value.split_once(':')?.1.split_once(':')?;
            let shown = if path == "/" { "the root" } else { "a path" };
            Some((format!("group {controllers}"), shown.to_owned()))
        }
        ("status", field) if !counts(field) => None,
        // Other tests make and remove them.
        ("file", path) if path.starts_with("/dev/loop") => None,
        // It marks the processes of one exec.
        ("variable", name) if name.starts_with("PONTOON_") => {
            Some((subject.to_owned(), "set".to_owned()))
        }
        _ => Some((subject.to_owned(), value.to_owned())),
    }
}

/// A line of /proc/PID/mountinfo (proc_pid_mountinfo(5)), without numbers and paths of the node.
fn mount(line: &str) -> (String, String) {
    let (own, of_file_system) = line.split_once(" - ").unwrap();
    let own: Vec<&str> = own.split(' ').collect();
    let propagation = own[6..].iter().filter_map(|tag| tag.split(':').next());
    let fields: Vec<&str> = of_file_system.split(' ').collect();
    let options = fields[2].split(',').filter(|option| !option.contains('/'));
    let is_path = |option: &&str| option.contains("dir=") || option.starts_with("nr_inodes");
    let options: Vec<&str> = options.filter(|option| !is_path(option)).collect();
    let options = options.join(",");
    let words = [fields[0], own[5], &options].into_iter().chain(propagation);
    (
        format!("mount {}", own[4]),
        words.collect::<Vec<_>>().join(" "),
    )
}
