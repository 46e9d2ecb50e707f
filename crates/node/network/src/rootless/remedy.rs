//! What a machine forbids to its users, and the command that allows it.

use pontoon_types::internal::suggest;
use std::fs;
use std::path::Path;

use crate::linux::find_program;

/// Kernel settings that forbid namespaces when they are 0, each with a value that allows them.
const SWITCHES: [(&str, u32); 4] = [
    ("kernel.unprivileged_userns_clone", 1),
    ("user.max_user_namespaces", 15_000),
    ("user.max_mnt_namespaces", 15_000),
    ("user.max_net_namespaces", 15_000),
];

/// Where this is 1, as on Ubuntu 24.04, only programs with an AppArmor profile that says `userns`
/// have capabilities in a user namespace.
const APPARMOR_RESTRICTION: &str = "kernel.apparmor_restrict_unprivileged_userns";

/// A cause and its remedy, as the end of a sentence.
pub(super) fn told(cause: &str, command: &str) -> String {
    format!("{cause}. Run `{command}`, then start `pontoon dev` again.")
}

/// The command that installs a package, which has these names in Debian and in Fedora.
pub(super) fn install(debian: &str, fedora: &str) -> String {
    if find_program("apt-get").is_none() && find_program("dnf").is_some() {
        suggest!("sudo dnf install {}", fedora).to_string()
    } else {
        suggest!("sudo apt-get install {}", debian).to_string()
    }
}

/// Why this machine refused namespaces to `program`, and what allows them. It has no full stop.
pub(super) fn for_namespaces(program: &Path) -> String {
    let setting = |name: &str| {
        let path = Path::new("/proc/sys").join(name.replace('.', "/"));
        fs::read_to_string(path).ok()?.trim().parse().ok()
    };
    let hint = by_settings(setting, program);
    hint.trim_end_matches('.').to_owned()
}

fn by_settings(setting: impl Fn(&str) -> Option<u64>, program: &Path) -> String {
    if let Some((name, value)) = SWITCHES.iter().find(|(name, _)| setting(name) == Some(0)) {
        let command = suggest!("sudo sysctl -w {}={}", name, value).to_string();
        return told(&format!("the setting {name} is 0"), &command);
    }
    if setting(APPARMOR_RESTRICTION) == Some(1) {
        let cause = format!(
            "AppArmor allows them only to programs with a profile ({APPARMOR_RESTRICTION} is 1)"
        );
        return told(&cause, &allow_in_apparmor(program));
    }
    "a container or a security policy withholds them; run as root, or outside of it".to_owned()
}

/// The command that stores and loads a profile like the package's, for a program at any place.
fn allow_in_apparmor(program: &Path) -> String {
    // Other characters mean something to AppArmor's patterns.
    let plain = |c: char| c.is_alphanumeric() || "/._-+ ".contains(c);
    match program.to_str().filter(|path| path.chars().all(plain)) {
        Some(path) => {
            let profile = format!(
                "abi <abi/4.0>, profile pontoon-local \"{path}\" flags=(unconfined) {{ userns, }}"
            );
            format!(
                "{echo} | sudo tee /etc/apparmor.d/pontoon-local \
                 && sudo apparmor_parser -r /etc/apparmor.d/pontoon-local",
                echo = suggest!("echo {}", profile)
            )
        }
        None => suggest!("sudo sysctl -w {}=0", APPARMOR_RESTRICTION).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hint(name: &str, value: u64, program: &str) -> String {
        by_settings(|asked| (asked == name).then_some(value), Path::new(program))
    }

    #[test]
    fn each_setting_that_forbids_namespaces_is_named_with_its_command() {
        for (name, value) in SWITCHES {
            let command = format!("`sudo sysctl -w {name}={value}`");
            assert!(hint(name, 0, "/p").contains(&command), "{name}");
            assert!(hint(name, 1, "/p").contains("security policy"), "{name}");
        }
    }

    #[test]
    fn apparmor_is_asked_to_allow_this_program_only() {
        let told = hint(APPARMOR_RESTRICTION, 1, "/home/a b/pontoon");
        let profile = "\"/home/a b/pontoon\" flags=(unconfined) { userns, }' | sudo tee";
        assert!(told.contains(profile), "{told}");
        assert!(!hint(APPARMOR_RESTRICTION, 0, "/p").contains("AppArmor"));
    }

    #[test]
    fn a_path_that_needs_quoting_is_not_put_into_a_command() {
        for path in ["/it's/pontoon", "/a*/pontoon", "/a\"/pontoon"] {
            let told = hint(APPARMOR_RESTRICTION, 1, path);
            assert!(
                !told.contains(path) && told.contains("sudo sysctl"),
                "{told}"
            );
        }
    }
}
