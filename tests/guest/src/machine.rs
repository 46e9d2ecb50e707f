//! One guest in QEMU, from its start to its end.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use crate::limits::{DISK_MIB, LOOK_PAUSE, MEMORY_MIB, STEP_WAIT};
use crate::report;

/// The word on the kernel's command line by which a process knows that it runs in a guest.
pub const MARK: &str = "pontoon.guest";

const QEMU_OPTIONS: [&str; 8] = [
    "-nodefaults -no-user-config -display none -nic none -no-reboot",
    // Software emulation of a plain processor is the same on every machine, and needs no KVM.
    "-machine q35 -accel tcg -cpu qemu64,+rdrand -smp 1",
    // While the guest computes, its clock counts instructions, one in two nanoseconds. So neither
    // the emulation nor a busy machine uses up the time limits and CPU quotas of a case.
    "-icount shift=1,sleep=on",
    "-serial file:console",
    "-serial file:report",
    "-drive file=disk,format=raw,if=virtio,cache=unsafe",
    "-fsdev local,id=machine,path=/,security_model=none,readonly=on,multidevs=remap",
    "-device virtio-9p-pci,fsdev=machine,mount_tag=machine",
];

const KERNEL_OPTIONS: [&str; 4] = [
    MARK,
    "console=ttyS0 quiet panic=-1 cgroup_no_v1=all",
    // QEMU translates code once if it always lies at the same address.
    "norandmaps nokaslr",
    // Work that costs much under emulation, and that no case depends on.
    "mitigations=off init_on_alloc=0 cryptomgr.notests no_timer_check tsc=reliable",
];

/// What a guest has left.
pub struct Output {
    /// The lines of `init.sh`, and the standard output of the test program.
    pub report: String,
    /// The messages of QEMU and the kernel, and the standard error of all programs.
    pub console: String,
    /// Why QEMU did not end well.
    pub failure: Option<String>,
}

/// Which of the kernel's modules a guest has.
#[derive(Debug, Clone, Copy)]
pub enum Modules {
    /// Those for containers.
    Basic,
    /// Also those for the network of nodes.
    OfNodes,
}

/// Boots a guest, lets it run a program with words that need no quotes, and waits for its end.
pub fn run(program: &Path, words: &str, modules: Modules) -> Output {
    let parts = parts(program);
    let directory = tempfile::Builder::new().prefix("pontoon-guest-").tempdir();
    let directory = directory.expect("TMPDIR is writable");
    let directory = directory.path();
    make_disk(directory, program, words, modules);
    let errors = File::create(directory.join("errors")).expect("TMPDIR is writable");
    // QEMU also ends if the test is killed.
    let qemu = Command::new("setpriv")
        .args(["--pdeathsig", "KILL"])
        .arg(parts.join("qemu"))
        .args(QEMU_OPTIONS.iter().flat_map(|words| words.split(' ')))
        .args(["-m", &MEMORY_MIB.to_string()])
        .args(["-append", &KERNEL_OPTIONS.join(" ")])
        .arg("-kernel")
        .arg(parts.join("kernel"))
        .arg("-initrd")
        .arg(parts.join("initramfs"))
        .current_dir(directory)
        .stdin(Stdio::null())
        .stderr(errors)
        .spawn()
        .expect("setpriv (package util-linux) is needed");
    let failure = wait(qemu, &directory.join("report")).err();
    Output {
        report: text(&directory.join("report")),
        console: text(&directory.join("errors")) + &text(&directory.join("console")),
        failure,
    }
}

/// The directory that `build.sh` has filled, below the target directory of the program.
fn parts(program: &Path) -> PathBuf {
    let mut places = program.ancestors().map(|path| path.join("guest"));
    places
        .find(|place| place.join("initramfs").exists())
        .expect("the guest's kernel is missing: run `make guest`")
}

/// Makes the scratch disk, with the script that `init.sh` runs.
fn make_disk(directory: &Path, program: &Path, words: &str, modules: Modules) {
    let program = program.to_string_lossy().replace('\'', r"'\''");
    let script = match modules {
        Modules::Basic => format!("exec '{program}' {words}\n"),
        // The agents of a machine share one control group, and leave it there when it is empty.
        Modules::OfNodes => format!(
            "for name in $(cat /node-modules/order); do busybox insmod /node-modules/$name.ko; done\n\
             '{program}' {words}; code=$?\nrmdir /sys/fs/cgroup/pontoon 2>/dev/null\nexit $code\n"
        ),
    };
    fs::create_dir(directory.join("files")).expect("TMPDIR is writable");
    fs::write(directory.join("files/tests"), script).expect("TMPDIR is writable");
    let made = Command::new("/sbin/mke2fs")
        .args("-q -t ext4 -O ^has_journal -d files disk".split(' '))
        .arg(format!("{DISK_MIB}M"))
        .current_dir(directory)
        .output()
        .expect("mke2fs (package e2fsprogs) is needed");
    assert!(made.status.success(), "no scratch disk: {made:?}");
}

/// Waits for QEMU's end, and kills it if the guest makes no progress.
fn wait(mut qemu: Child, report: &Path) -> Result<(), String> {
    let (mut begun, mut since) = (0, Instant::now());
    while since.elapsed() < STEP_WAIT {
        match qemu.try_wait().expect("QEMU is a child of this process") {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(format!("QEMU ended with {status}")),
            None => std::thread::sleep(LOOK_PAUSE),
        }
        let now_begun = report::cases_begun(&text(report));
        if now_begun > begun {
            (begun, since) = (now_begun, Instant::now());
        }
    }
    // Both fail only if it has ended by itself.
    let _ = qemu.kill();
    let _ = qemu.wait();
    Err(format!("the guest made no progress for {STEP_WAIT:?}"))
}

/// The text of a file. It is empty if QEMU has not made the file.
fn text(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}
