//! Which AppArmor profile a container gets. All functions block.

use parking_lot::Mutex;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::{AppArmor, RuntimeError, Support};

/// The name in `apparmor.profile`.
const DEFAULT: &str = "pontoon-default";

const PROFILE: &str = include_str!("apparmor.profile");

/// The kernel's list of loaded profiles: `NAME (MODE)` on each line.
const LOADED: &str = "/sys/kernel/security/apparmor/profiles";

const PARSERS: [&str; 2] = ["/sbin/apparmor_parser", "apparmor_parser"];

/// Whether containers of this node can have profiles.
#[must_use]
pub fn support() -> Support {
    match loaded() {
        Ok(_) => Support::Yes("the kernel's AppArmor".to_owned()),
        Err(why) => Support::No(why),
    }
}

/// The profile for a container; `None` leaves it unconfined. The default profile is loaded if the
/// container needs it.
///
/// # Errors
/// [`RuntimeError::NotPermitted`] when the container must have a profile and cannot.
pub fn choose(asked: &AppArmor, privileged: bool) -> Result<Option<String>, RuntimeError> {
    let refused = |why: String| RuntimeError::NotPermitted {
        message: format!("appArmorProfile cannot be enforced: {why}"),
    };
    let profiles = match (asked, privileged) {
        (AppArmor::Profile(name), _) => return require(name).map(|()| Some(name.clone())),
        (AppArmor::Unconfined, _) | (_, true) => return Ok(None),
        _ => match loaded() {
            Ok(profiles) => profiles,
            Err(why) if asked.is_required() => return Err(refused(why)),
            Err(_) => return Ok(None),
        },
    };
    match load_default(has(&profiles, DEFAULT)) {
        Ok(()) => Ok(Some(DEFAULT.to_owned())),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(refused(error.to_string())),
        Err(_) if asked.is_required() => Err(refused(
            "the node has no apparmor_parser; install the package apparmor".to_owned(),
        )),
        Err(_) => Ok(None),
    }
}

/// Makes sure that a profile of the node is loaded.
///
/// # Errors
/// [`RuntimeError::NotPermitted`] when it is not.
pub fn require(name: &str) -> Result<(), RuntimeError> {
    let why = match loaded() {
        Ok(profiles) if has(&profiles, name) => return Ok(()),
        Ok(_) => "it is not loaded on the node; load it with apparmor_parser -r FILE".to_owned(),
        Err(why) => why,
    };
    Err(RuntimeError::NotPermitted {
        message: format!("AppArmor profile {name:?} cannot be enforced: {why}"),
    })
}

fn loaded() -> Result<String, String> {
    let enabled = fs::read("/sys/module/apparmor/parameters/enabled").unwrap_or_default();
    if !enabled.starts_with(b"Y") {
        return Err("AppArmor is not enabled on the node".to_owned());
    }
    fs::read_to_string(LOADED)
        .map_err(|error| format!("the agent cannot manage AppArmor ({LOADED}: {error})"))
}

fn has(profiles: &str, name: &str) -> bool {
    let mut names = profiles.lines().filter_map(|line| line.rsplit_once(" ("));
    names.any(|(loaded, _)| loaded == name)
}

/// Loads the default profile once in this process, so that it replaces that of another version, and
/// again when somebody has removed it.
fn load_default(is_loaded: bool) -> io::Result<()> {
    static IS_CURRENT: Mutex<bool> = Mutex::new(false);
    let mut is_current = IS_CURRENT.lock();
    if *is_current && is_loaded {
        return Ok(());
    }
    let parser = PARSERS[usize::from(!Path::new(PARSERS[0]).exists())];
    let mut child = Command::new(parser)
        .args(["--replace", "--skip-cache"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    // Version 4 of the parser would otherwise choose rules under which Unix sockets are denied.
    let has_abi = Path::new("/etc/apparmor.d/abi/3.0").exists();
    let abi = if has_abi { "abi <abi/3.0>,\n" } else { "" };
    if let Some(mut input) = child.stdin.take() {
        // A parser that does not read says why when it ends.
        let _ = write!(input, "{abi}{PROFILE}");
    }
    let output = child.wait_with_output()?;
    if !output.status.success() {
        let complaint = String::from_utf8_lossy(&output.stderr);
        let message = format!("{parser} refuses {DEFAULT}: {}", complaint.trim());
        return Err(io::Error::other(message));
    }
    *is_current = true;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_is_found_by_its_whole_name() {
        let profiles = "web (enforce)\nweb-2 (x) (complain)\n/usr/bin/man//groff (enforce)\n";
        assert!(has(profiles, "web") && has(profiles, "web-2 (x)"));
        assert!(!has(profiles, "we") && !has(profiles, "groff") && !has(profiles, ""));
    }
}
