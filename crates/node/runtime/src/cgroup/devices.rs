//! Which devices the processes of a group may open.
//!
//! Version 1 has a controller for it (the kernel's `cgroup-v1/devices.rst`). Version 2 asks an eBPF
//! program at each access (`cgroup-v2.rst`, "Device controller").

#![allow(unsafe_code)] // bpf(2) has no wrapper in `nix`.

use nix::errno::Errno;
use nix::libc;
use oci_spec::runtime::{LinuxDeviceCgroup, LinuxDeviceType};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::path::Path;

use super::Group;

impl Group {
    /// Denies all devices except those that a rule allows. Nothing runs in the group yet.
    ///
    /// # Errors
    /// When the node has no means for it, or does not permit it.
    pub fn limit_devices(&self, rules: &[LinuxDeviceCgroup]) -> io::Result<()> {
        let allowed: Vec<&LinuxDeviceCgroup> = rules.iter().filter(|rule| rule.allow()).collect();
        if let Some((_, directory)) = self.directory_of("devices") {
            fs::write(directory.join("devices.deny"), "a")?;
            let allow = |rule: &&_| fs::write(directory.join("devices.allow"), line(rule));
            return allowed.iter().try_for_each(allow);
        }
        let unified = self.directories.iter().find(|(of, _)| of.unified);
        let (_, directory) = unified.ok_or(io::ErrorKind::Unsupported)?;
        attach(directory, &program(&allowed))
    }
}

fn line(rule: &LinuxDeviceCgroup) -> String {
    let number = |number: Option<i64>| number.map_or("*".to_owned(), |number| number.to_string());
    let kind = rule.typ().unwrap_or(LinuxDeviceType::A);
    let (major, minor) = (number(rule.major()), number(rule.minor()));
    format!("{} {major}:{minor} {}", kind.as_str(), access(rule))
}

fn access(rule: &LinuxDeviceCgroup) -> &str {
    rule.access().as_deref().unwrap_or("rwm")
}

/// `struct bpf_insn` of a little-endian machine (RFC 9669).
#[repr(C)]
#[derive(Clone, Copy, Debug)]
struct Instruction {
    opcode: u8,
    /// The source in the upper half, the destination in the lower one.
    registers: u8,
    offset: i16,
    immediate: i32,
}

const LOAD_WORD: u8 = 0x61;
const AND: u8 = 0x57;
const MOVE: u8 = 0xb7;
const JUMP_IF_NOT_EQUAL: u8 = 0x55;
const EXIT: u8 = 0x95;

/// One block for each rule: it returns 1 if the rule covers the access, and goes on otherwise.
///
/// Register 1 points to a `bpf_cgroup_dev_ctx` (`linux/bpf.h`). Its three words are the access above
/// the kind of device, the major number and the minor number.
fn program(allowed: &[&LinuxDeviceCgroup]) -> Vec<Instruction> {
    let step = |opcode, registers, offset, immediate| Instruction {
        opcode,
        registers,
        offset,
        immediate,
    };
    let answer = |verdict| [step(MOVE, 0, 0, verdict), step(EXIT, 0, 0, 0)];
    let mut program = Vec::new();
    for rule in allowed {
        let kind = match rule.typ() {
            Some(LinuxDeviceType::B) => Some(1),
            Some(LinuxDeviceType::C | LinuxDeviceType::U) => Some(2),
            _ => None,
        };
        let bits = [('m', 1), ('r', 2), ('w', 4)].into_iter();
        let denied = bits.filter(|(letter, _)| !access(rule).contains(*letter));
        let denied: i32 = denied.map(|(_, bit)| bit << 16).sum();
        // The offset of a word, the bits of it that count, and the value that they must have.
        let conditions = [
            (0, denied, Some(0)),
            (0, 0xffff, kind),
            (4, -1, rule.major()),
            (8, -1, rule.minor()),
        ];
        let mut block = answer(1).to_vec();
        for (offset, mask, value) in conditions {
            let Some(value) = value else { continue };
            // No device has a negative number, so one that is too large matches none.
            let value = i32::try_from(value).unwrap_or(-1);
            let compare = [
                step(LOAD_WORD, 0x12, offset, 0),
                step(AND, 2, 0, mask),
                step(JUMP_IF_NOT_EQUAL, 2, block.len() as i16, value),
            ];
            block.splice(0..0, compare);
        }
        program.extend(block);
    }
    program.extend(answer(0));
    program
}

/// Loads the program and attaches it. The group keeps it for life.
fn attach(group: &Path, program: &[Instruction]) -> io::Result<()> {
    const PROG_LOAD: libc::c_int = 5;
    const PROG_ATTACH: libc::c_int = 8;
    const PROG_TYPE_CGROUP_DEVICE: u32 = 15;
    const CGROUP_DEVICE: u32 = 6;
    /// A program of a group below cannot replace this one.
    const ALLOW_MULTI: u32 = 2;
    #[repr(C)]
    struct Load {
        kind: u32,
        length: u32,
        instructions: u64,
        license: u64,
    }
    let load = Load {
        kind: PROG_TYPE_CGROUP_DEVICE,
        length: u32::try_from(program.len()).map_err(io::Error::other)?,
        instructions: program.as_ptr() as u64,
        license: c"Apache-2.0".as_ptr() as u64,
    };
    // SAFETY: the structure is the beginning of `bpf_attr`, and what it points to outlives the call.
    let loaded = unsafe { libc::syscall(libc::SYS_bpf, PROG_LOAD, &load, size_of_val(&load)) };
    // SAFETY: the kernel has just returned the descriptor, and nobody else knows it.
    let loaded = unsafe { OwnedFd::from_raw_fd(Errno::result(loaded)? as i32) };
    let group = File::open(group)?;
    let [target, source] = [group.as_raw_fd(), loaded.as_raw_fd()].map(i32::cast_unsigned);
    let words = [target, source, CGROUP_DEVICE, ALLOW_MULTI];
    // SAFETY: the four words are the beginning of `bpf_attr`, and outlive the call.
    let done = unsafe { libc::syscall(libc::SYS_bpf, PROG_ATTACH, &words, size_of_val(&words)) };
    Ok(Errno::result(done).map(drop)?)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::ResourceLimits;
    use crate::cgroup::Cgroups;
    use serde_json::json;
    use std::process::Command;

    /// On a hybrid machine this tries the controller and the program, one after the other.
    #[test]
    fn only_allowed_devices_open_and_only_in_the_allowed_way() {
        let rules = json!([
            {"allow": false, "access": "rwm"},
            {"allow": true, "type": "c", "major": 1, "minor": 3, "access": "rw"},
            {"allow": true, "type": "c", "major": 1, "minor": 5, "access": "r"},
            {"allow": true, "type": "b", "major": 1, "access": "rwm"},
        ]);
        let rules: Vec<LinuxDeviceCgroup> = serde_json::from_value(rules).unwrap();
        let script = r#"echo 0 >$0
            for try in '>/dev/null' '</dev/zero' '>/dev/zero' '</dev/full'; do
                (eval ": $try") 2>&- && echo yes || echo no
            done"#;
        let parent = format!("pontoon-test-devices-{}", std::process::id());
        let cgroups = Cgroups::detect(parent.as_ref()).unwrap();
        let (whole, _) = cgroups.create("pod", None, &ResourceLimits::UNLIMITED);
        let able = whole.directories.iter().cloned();
        let able = able.filter(|(of, _)| of.unified || of.controllers.contains("devices"));
        let seen: Vec<_> = able
            .map(|place| {
                let group = Group {
                    directories: vec![place],
                };
                let limited = group.limit_devices(&rules).map_err(|e| e.to_string());
                let mut shell = Command::new("sh");
                let output = shell.args(["-c", script]).args(group.plan().procs).output();
                (limited, String::from_utf8(output.unwrap().stdout).unwrap())
            })
            .collect();
        assert!(whole.remove());
        cgroups.remove_empty_parents();
        assert!(!seen.is_empty(), "this test needs root and control groups");
        for one in seen {
            assert_eq!(one, (Ok(()), "yes\nyes\nno\nno\n".to_owned()));
        }
    }
}
