//! System calls without a wrapper in `nix`: pidfds and the mount API of Linux 5.12.

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::Pid;
use pontoon_runtime::oci::capabilities::CapabilitySet;
use std::ffi::{CStr, CString};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

fn c_path(path: &Path) -> Result<CString, Errno> {
    CString::new(path.as_os_str().as_bytes()).map_err(|_| Errno::EINVAL)
}

/// Takes ownership of a descriptor that a raw system call has just returned.
fn owned(result: libc::c_long) -> Result<OwnedFd, Errno> {
    let fd = Errno::result(result)?;
    let fd = RawFd::try_from(fd).map_err(|_| Errno::EBADF)?;
    // SAFETY: the kernel returned it to us a moment ago and nobody else knows it.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// A descriptor of a process, readable once it has ended (pidfd_open(2)).
pub(crate) fn pidfd_open(pid: i32) -> Result<OwnedFd, Errno> {
    // SAFETY: takes two integers.
    owned(unsafe { libc::syscall(libc::SYS_pidfd_open, pid, libc::PIDFD_NONBLOCK) })
}

/// Signals exactly the process behind the descriptor (pidfd_send_signal(2)).
pub(crate) fn pidfd_send_signal(pidfd: BorrowedFd<'_>, signal: Signal) -> Result<(), Errno> {
    let info: *const libc::siginfo_t = std::ptr::null();
    // SAFETY: a null siginfo asks the kernel to fill one in as kill(2) does.
    let result = unsafe {
        libc::syscall(
            libc::SYS_pidfd_send_signal,
            pidfd.as_raw_fd(),
            signal as i32,
            info,
            0,
        )
    };
    Errno::result(result).map(drop)
}

/// A private copy of the mounts at and below a path, attached nowhere (open_tree(2)).
pub(crate) fn clone_tree(path: &Path) -> Result<OwnedFd, Errno> {
    open_tree(path, libc::AT_RECURSIVE as libc::c_uint)
}

/// As [`clone_tree`], without the mounts below the path.
pub(crate) fn clone_mount(path: &Path) -> Result<OwnedFd, Errno> {
    open_tree(path, 0)
}

fn open_tree(path: &Path, more_flags: libc::c_uint) -> Result<OwnedFd, Errno> {
    let path = c_path(path)?;
    let flags = libc::OPEN_TREE_CLONE | libc::OPEN_TREE_CLOEXEC | more_flags;
    // SAFETY: the path is a valid C string for the length of the call.
    owned(unsafe { libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, path.as_ptr(), flags) })
}

/// Whether the caller may mount a file system of this type without options (fsopen(2)).
pub(crate) fn can_mount(kind: &CStr) -> bool {
    const CREATE: libc::c_uint = 6;
    let (none, zero) = (std::ptr::null::<u8>(), 0);
    // SAFETY: the name is a valid C string for the length of the call.
    let Ok(context) = owned(unsafe { libc::syscall(libc::SYS_fsopen, kind.as_ptr(), zero) }) else {
        return false;
    };
    let context = context.as_raw_fd();
    // SAFETY: this command takes no key and no value, and fsmount(2) takes three integers.
    unsafe {
        libc::syscall(libc::SYS_fsconfig, context, CREATE, none, none, zero) == 0
            && owned(libc::syscall(libc::SYS_fsmount, context, zero, zero)).is_ok()
    }
}

/// Attaches a copy made by [`clone_tree`] on an open file or directory (move_mount(2)).
pub(crate) fn attach_tree_on(tree: BorrowedFd<'_>, place: BorrowedFd<'_>) -> Result<(), Errno> {
    let flags = libc::MOVE_MOUNT_F_EMPTY_PATH | libc::MOVE_MOUNT_T_EMPTY_PATH;
    let (from, to, empty) = (tree.as_raw_fd(), place.as_raw_fd(), c"".as_ptr());
    // SAFETY: both paths are valid C strings for the length of the call.
    let result = unsafe { libc::syscall(libc::SYS_move_mount, from, empty, to, empty, flags) };
    Errno::result(result).map(drop)
}

/// Attaches a copy made by [`clone_tree`] at a path. A link at its end is not followed.
pub(crate) fn attach_tree(tree: BorrowedFd<'_>, target: &Path) -> Result<(), Errno> {
    let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    attach_tree_on(tree, open(target, flags, Mode::empty())?.as_fd())
}

/// How a mount is restricted, together with the mounts below it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Restriction<'a> {
    /// It refuses writes.
    ReadOnly,
    /// Its device files do nothing.
    NoDevices,
    /// Its programs gain no rights.
    NoSetId,
    /// Its files cannot be executed.
    NoExecution,
    /// Later mounts do not reach it.
    Private,
    /// The owners of its files are those of this user namespace: root's files belong to its root.
    OwnersOf(BorrowedFd<'a>),
}

/// Restricts a copy made by [`clone_tree`], sub-mounts included (mount_setattr(2)).
pub(crate) fn restrict(tree: BorrowedFd<'_>, restriction: Restriction<'_>) -> Result<(), Errno> {
    let (attr_set, propagation, users) = match restriction {
        Restriction::ReadOnly => (libc::MOUNT_ATTR_RDONLY, 0, 0),
        Restriction::NoDevices => (libc::MOUNT_ATTR_NODEV, 0, 0),
        Restriction::NoSetId => (libc::MOUNT_ATTR_NOSUID, 0, 0),
        Restriction::NoExecution => (libc::MOUNT_ATTR_NOEXEC, 0, 0),
        Restriction::Private => (0, libc::MS_PRIVATE, 0),
        Restriction::OwnersOf(users) => (libc::MOUNT_ATTR_IDMAP, 0, users.as_raw_fd()),
    };
    let attributes = libc::mount_attr {
        attr_set,
        attr_clr: 0,
        propagation,
        userns_fd: users.cast_unsigned().into(),
    };
    // SAFETY: the structure outlives the call and its true size is passed.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            tree.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH | libc::AT_RECURSIVE,
            &raw const attributes,
            size_of::<libc::mount_attr>(),
        )
    };
    Errno::result(result).map(drop)
}

/// Closes every descriptor from this number on but one (close_range(2)). The caller never uses or
/// drops their owners: it executes a program, or ends by [`exit`].
pub(crate) fn close_others(first: u32, kept: BorrowedFd<'_>) -> Result<(), Errno> {
    let kept = kept.as_raw_fd().cast_unsigned();
    for (from, to) in [(first, kept.saturating_sub(1)), (kept + 1, u32::MAX)] {
        if from <= to {
            // SAFETY: takes three integers; see above for the owners.
            Errno::result(unsafe { libc::syscall(libc::SYS_close_range, from, to, 0) })?;
        }
    }
    Ok(())
}

/// Ends a forked process without running anything of its parent (_exit(2)).
pub(crate) fn exit(code: i32) -> ! {
    // SAFETY: takes an integer.
    unsafe { libc::_exit(code) }
}

/// As fork(2), but the new process is a child of the caller's parent. `None` in the new process.
pub(crate) fn fork_sibling() -> Result<Option<Pid>, Errno> {
    let flags = libc::c_long::from(libc::CLONE_PARENT | libc::SIGCHLD);
    let none: libc::c_long = 0;
    // SAFETY: without a stack, clone(2) copies the process as fork does. The shim has one thread,
    // so the copy holds no lock, and it starts none.
    let pid = unsafe { libc::syscall(libc::SYS_clone, flags, none, none, none, none) };
    Errno::result(pid).map(|pid| (pid != 0).then(|| Pid::from_raw(pid as i32)))
}

/// Leaves the agent's session keyring for an empty one (keyctl(2)).
pub(crate) fn leave_keyring() -> Result<(), Errno> {
    let (join, no_name) = (libc::KEYCTL_JOIN_SESSION_KEYRING, std::ptr::null::<u8>());
    // SAFETY: a null name asks for a keyring without one.
    match Errno::result(unsafe { libc::syscall(libc::SYS_keyctl, join, no_name) }) {
        // The kernel has no keys, or a filter withholds them also from the container.
        Ok(_) | Err(Errno::ENOSYS | Errno::EPERM) => Ok(()),
        Err(errno) => Err(errno),
    }
}

/// Opens the other end of a new pseudo-terminal (`TIOCGPTPEER`, tty_ioctl(4)).
pub(crate) fn open_terminal(master: BorrowedFd<'_>) -> Result<OwnedFd, Errno> {
    let (master, unlocked) = (master.as_raw_fd(), 0);
    // SAFETY: TIOCSPTLCK reads one integer, which outlives the call.
    Errno::result(unsafe { libc::ioctl(master, libc::TIOCSPTLCK, &raw const unlocked) })?;
    let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
    // SAFETY: TIOCGPTPEER takes an integer.
    owned(unsafe { libc::ioctl(master, libc::TIOCGPTPEER, flags) }.into())
}

/// Makes the terminal on standard input the controlling one of the calling session leader (tty_ioctl(4)).
pub(crate) fn take_terminal() -> Result<(), Errno> {
    // SAFETY: TIOCSCTTY takes an integer.
    Errno::result(unsafe { libc::ioctl(0, libc::TIOCSCTTY, 0) }).map(drop)
}

/// Sets the size of a terminal (tty_ioctl(4)).
pub(crate) fn set_terminal_size(
    terminal: BorrowedFd<'_>,
    columns: u16,
    rows: u16,
) -> Result<(), Errno> {
    let size = libc::winsize {
        ws_row: rows,
        ws_col: columns,
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    // SAFETY: TIOCSWINSZ reads one winsize, which outlives the call.
    Errno::result(unsafe { libc::ioctl(terminal.as_raw_fd(), libc::TIOCSWINSZ, &raw const size) })
        .map(drop)
}

/// Whether anybody holds the lock of [`try_lock`] on this file (fcntl_locking(2), open file description locks).
pub(crate) fn is_locked(file: &std::fs::File) -> Result<bool, Errno> {
    let mut lock = whole_file();
    nix::fcntl::fcntl(file, nix::fcntl::FcntlArg::F_OFD_GETLK(&mut lock))?;
    Ok(lock.l_type != libc::F_UNLCK as libc::c_short)
}

/// Takes the lock on a file for as long as the open file lives, children's copies of it included; false when another
/// holds it. Open file description locks, because asking about one ([`is_locked`]) does not take it, even for a moment.
pub(crate) fn try_lock(file: &std::fs::File) -> Result<bool, Errno> {
    match nix::fcntl::fcntl(file, nix::fcntl::FcntlArg::F_OFD_SETLK(&whole_file())) {
        Ok(_) => Ok(true),
        Err(Errno::EAGAIN | Errno::EACCES) => Ok(false),
        Err(errno) => Err(errno),
    }
}

fn whole_file() -> libc::flock {
    libc::flock {
        l_type: libc::F_WRLCK as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    }
}

/// Takes every other capability out of what this process and its children can ever gain
/// (PR_CAPBSET_DROP(2const)).
pub(crate) fn bound_capabilities(wanted: CapabilitySet) -> Result<(), Errno> {
    for number in 0..u64::BITS {
        // SAFETY: takes integers. A number that the kernel does not know answers -1.
        let has = unsafe { libc::prctl(libc::PR_CAPBSET_READ, libc::c_ulong::from(number)) };
        if has == 1 && wanted.bits() & (1 << number) == 0 {
            // SAFETY: as above.
            let dropped =
                unsafe { libc::prctl(libc::PR_CAPBSET_DROP, libc::c_ulong::from(number)) };
            Errno::result(dropped)?;
        }
    }
    Ok(())
}

#[repr(C)]
struct CapabilityHeader {
    version: u32,
    pid: i32,
}

/// One half of each set: 32 capabilities.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct CapabilityHalf {
    effective: u32,
    permitted: u32,
    inheritable: u32,
}

/// `_LINUX_CAPABILITY_VERSION_3`: two halves.
const CAPABILITY_VERSION: u32 = 0x2008_0522;

/// Keeps of the capabilities that this process has those in the set, and passes none on but by the
/// rules for root (capset(2)).
pub(crate) fn keep_capabilities(wanted: CapabilitySet) -> Result<(), Errno> {
    let ambient = libc::PR_CAP_AMBIENT_CLEAR_ALL as libc::c_ulong;
    let zero: libc::c_ulong = 0;
    // SAFETY: takes integers.
    Errno::result(unsafe { libc::prctl(libc::PR_CAP_AMBIENT, ambient, zero, zero, zero) })?;
    let header = CapabilityHeader {
        version: CAPABILITY_VERSION,
        pid: 0,
    };
    let mut halves = [CapabilityHalf::default(); 2];
    // SAFETY: the header names the version whose two halves follow; both outlive the call.
    let got = unsafe { libc::syscall(libc::SYS_capget, &raw const header, halves.as_mut_ptr()) };
    Errno::result(got)?;
    for (half, shift) in halves.iter_mut().zip([0, 32]) {
        half.permitted &= (wanted.bits() >> shift) as u32;
        half.effective = half.permitted;
        half.inheritable = 0;
    }
    // SAFETY: as above.
    let set = unsafe { libc::syscall(libc::SYS_capset, &raw const header, halves.as_ptr()) };
    Errno::result(set).map(drop)
}

/// Sends a signal by its number, which may be a real-time one. It fails only when the process has
/// ended.
pub(crate) fn send_signal(process: Pid, signal: i32) {
    // SAFETY: takes two integers.
    let _ = unsafe { libc::kill(process.as_raw(), signal) };
}

/// Gives a signal its default effect (rt_sigaction(2)). The C library refuses that for its own two
/// signals, which its `posix_spawn` leaves ignored.
pub(crate) fn reset_signal(signal: i32) -> Result<(), Errno> {
    // The kernel's `struct sigaction`: no handler, no flags, no restorer, an empty mask.
    let (default, former) = ([0u64; 4], std::ptr::null_mut::<u8>());
    let (default, mask_bytes) = (default.as_ptr(), size_of::<u64>());
    // SAFETY: the structure outlives the call, and the default effect runs no code of ours.
    let result =
        unsafe { libc::syscall(libc::SYS_rt_sigaction, signal, default, former, mask_bytes) };
    Errno::result(result).map(drop)
}

/// Filters the system calls of this process and of what it executes (seccomp(2)).
pub(crate) fn filter_calls(filter: &mut [libc::sock_filter]) -> Result<(), Errno> {
    let program = libc::sock_fprog {
        len: u16::try_from(filter.len()).map_err(|_| Errno::EINVAL)?,
        filter: filter.as_mut_ptr(),
    };
    // SAFETY: the program names as many steps as the slice has, which outlives the call.
    let result = unsafe {
        libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            0,
            &raw const program,
        )
    };
    Errno::result(result).map(drop)
}
