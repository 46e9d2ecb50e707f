//! Gives the holder's user namespace its users and groups. Called on the machine's side.
//!
//! The caller is 0 inside, and the caller's subordinate ids are 1 and up, as in rootless Podman.
//! Only the setuid programs `newuidmap` and `newgidmap` may write such maps. Without them, or
//! without a range, the caller is the only user.

use pontoon_types::internal::suggest;
use std::fs;
use std::io;
use std::process::{Command, Stdio};

use nix::unistd::{User, getegid, geteuid};

use super::remedy;
use super::subordinate::{self, Owner};
use crate::id_map::{self, Extent};
use crate::limits::SUBORDINATE_IDS_COUNT;
use crate::linux::find_program;

/// What differs between users and groups.
struct Kind {
    ranges: &'static str,
    program: &'static str,
    map: &'static str,
}

const USERS: Kind = Kind {
    ranges: "/etc/subuid",
    program: "newuidmap",
    map: "uid_map",
};

const GROUPS: Kind = Kind {
    ranges: "/etc/subgid",
    program: "newgidmap",
    map: "gid_map",
};

/// Writes both maps of a new holder. Returns the complaint of a program that refused its map; the
/// caller's own id is then the only one of that map.
pub(super) fn map(holder: i32) -> io::Result<Option<String>> {
    let owner = owner();
    let (uid, gid) = (owner.uid, getegid().as_raw());
    let users = subordinate::map(&USERS.read_ranges(), &owner, uid);
    let groups = subordinate::map(&GROUPS.read_ranges(), &owner, gid);
    let write = |file: &str, text: &str| fs::write(format!("/proc/{holder}/{file}"), text);
    let users = USERS.map_ranges(holder, &users);
    if users != Ok(true) {
        write(USERS.map, &format!("0 {uid} 1"))?;
    }
    let groups = GROUPS.map_ranges(holder, &groups);
    if groups != Ok(true) {
        // Without this the kernel refuses the group's map (user_namespaces(7)).
        write("setgroups", "deny")?;
        write(GROUPS.map, &format!("0 {gid} 1"))?;
    }
    Ok(users.and(groups).err())
}

/// Why the holder lacks ids that images use, and what gives it them. `refusal` is what [`map`]
/// returned.
pub(super) fn shortage(holder: i32, refusal: Option<String>) -> Option<String> {
    let mapped = |kind: &Kind| id_map::read(&format!("/proc/{holder}/{}", kind.map));
    let mapped = id_map::count(&mapped(&USERS)).min(id_map::count(&mapped(&GROUPS)));
    let effect = match mapped {
        _ if mapped >= u64::from(SUBORDINATE_IDS_COUNT) => return None,
        0 | 1 => "Containers have no user but root, so most images do not run".to_owned(),
        _ => format!("Containers have no user or group above {}", mapped - 1),
    };
    let (causes, commands): (Vec<String>, Vec<String>) = obstacles().into_iter().unzip();
    let why = match refusal {
        _ if !causes.is_empty() => remedy::told(&causes.join(", and "), &commands.join(" && ")),
        Some(refusal) => format!(
            "{refusal}. That program must be setuid root, and your login must have your primary \
             group and no `no_new_privs` flag."
        ),
        None => "the pods of an earlier run keep the ids of that run. End `pontoon dev` with \
                 Ctrl-C and without --keep-pods, then start it again."
            .to_owned(),
    };
    Some(format!("{effect}: {why}"))
}

/// What the machine lacks for a whole map, each with the command that provides it.
fn obstacles() -> Vec<(String, String)> {
    let mut obstacles = Vec::new();
    let mut programs = [USERS.program, GROUPS.program].into_iter();
    if let Some(program) = programs.find(|program| find_program(program).is_none()) {
        let command = remedy::install("uidmap", "shadow-utils");
        obstacles.push((format!("{program} is not installed"), command));
    }
    let owner = owner();
    let (users, groups) = (USERS.read_ranges(), GROUPS.read_ranges());
    let free = subordinate::free_range(&[&users, &groups], &owner);
    let (mut files, mut usermod) = (Vec::new(), suggest!("sudo usermod"));
    for (kind, text, flag) in [(USERS, users, "subuids"), (GROUPS, groups, "subgids")] {
        let ids = id_map::count(&subordinate::map(&text, &owner, owner.uid));
        if ids < u64::from(SUBORDINATE_IDS_COUNT) {
            files.push(kind.ranges);
            usermod = suggest!(usermod => "--add-{} {}-{}", flag, free.start, free.end - 1);
        }
    }
    if !files.is_empty() {
        let user = owner.name.unwrap_or_else(|| owner.uid.to_string());
        let files = files.join(" and ");
        obstacles.push((
            format!("user {user} has no range of {SUBORDINATE_IDS_COUNT} ids in {files}"),
            suggest!(usermod => "{}", user).to_string(),
        ));
    }
    obstacles
}

fn owner() -> Owner {
    let uid = geteuid();
    Owner {
        uid: uid.as_raw(),
        name: User::from_uid(uid).ok().flatten().map(|user| user.name),
    }
}

impl Kind {
    /// A file that cannot be read gives no range.
    fn read_ranges(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.ranges).unwrap_or_default()).into_owned()
    }

    /// Whether the program wrote the map. It is not asked where there is no range.
    fn map_ranges(&self, holder: i32, extents: &[Extent]) -> Result<bool, String> {
        let Some(program) = find_program(self.program).filter(|_| extents.len() > 1) else {
            return Ok(false);
        };
        let numbers = extents
            .iter()
            .flat_map(|extent| [extent.inside, extent.outside, extent.count]);
        let output = Command::new(program)
            .arg(holder.to_string())
            .args(numbers.map(|number| number.to_string()))
            .stdin(Stdio::null())
            .output()
            .map_err(|error| format!("{} did not start ({error})", self.program))?;
        if output.status.success() {
            return Ok(true);
        }
        let words = String::from_utf8_lossy(&output.stderr);
        let words = words.lines().next().unwrap_or_default();
        Err(format!("{} failed ({words})", self.program))
    }
}
